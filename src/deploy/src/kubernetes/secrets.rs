//! Certificates, passwords and tokens. Existing ones are kept, so that the command can be repeated.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_api::pki::{Authority, CA_CERT, CA_KEY, ROUTERS_CERT, ROUTERS_KEY, RouterAuthority};
use quorate_seaweedfs::store;

use super::certificates::subjects;
use super::routers::TUNNEL;
use super::{redis, seaweedfs};
use crate::credentials::replace_private;
use crate::credentials::{
    admin_token, ensure, issue, password, redis_login, s3_credentials, s3_identities, s3_identity,
};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::backup::S3_CREDENTIALS;
use crate::site::quorate_yaml::layout::files::{ADMIN_TOKEN, ADMIN_TOKENS, CA, PASSWORDS, RENEWAL_KEY};

/// The folder `secrets`.
#[derive(Debug)]
pub(super) struct Secrets {
    /// The tier's folder.
    root: PathBuf,
    dir: PathBuf,
}

impl Secrets {
    pub(super) fn new(dir: &Path) -> Self {
        Self {
            root: dir.to_owned(),
            dir: dir.join("secrets"),
        }
    }

    /// Generates the missing secrets, and rewrites the files derived from them.
    pub(super) fn ensure(&self, values: &Values) -> anyhow::Result<()> {
        let pki = self.dir.join("pki");
        if !pki.join(CA_KEY).exists() {
            Authority::create(&pki, "Quorate").context("making the root certificate")?;
        }
        if !pki.join(ROUTERS_KEY).exists() {
            RouterAuthority::create(&pki).context("making the routers' authority")?;
        }
        let read = |name: &str| fs::read(pki.join(name)).with_context(|| format!("reading `{name}`"));
        let issuer = values.cert_manager.as_ref().map(|it| it.ca.clone().into_bytes());
        let roots = [read(CA_CERT)?, read(ROUTERS_CERT)?, issuer.unwrap_or_default()].concat();
        replace_private(&self.dir.join(CA), &roots)?;
        let renewal = self.dir.join(RENEWAL_KEY);
        if values.renew_certificates {
            replace_private(&renewal, &read(CA_KEY)?)?;
        } else if renewal.exists() {
            fs::remove_file(&renewal).with_context(|| format!("removing `{}`", renewal.display()))?;
        }
        if values.cert_manager.is_none() {
            subjects(values).iter().try_for_each(|holder| issue(&pki, holder))?;
        }
        for cluster in values.clusters.keys() {
            let dir = self.dir.join(cluster);
            fs::create_dir_all(&dir).with_context(|| format!("making `{}`", dir.display()))?;
            for account in PASSWORDS {
                ensure(&dir.join(account))?;
            }
        }
        for servers in values.redis.iter() {
            let login = redis_login(&password(&self.root.join(servers.secret_file(redis::PASSWORD)))?);
            replace_private(&self.root.join(servers.secret_file(redis::LOGIN)), login.as_bytes())?;
        }
        for config in values.seaweedfs.iter() {
            let schema = seaweedfs::schema(config);
            let mut accounts = Vec::new();
            for account in super::platform::accounts::of(values, config) {
                let key = password(&self.root.join(account.key_file))?;
                accounts.push(s3_identity(account.name, &key, &account.actions));
            }
            let secret = |name| password(&self.root.join(config.secret_file(name)));
            let (password, key) = (secret(seaweedfs::PASSWORD)?, secret(seaweedfs::KEY)?);
            if values.backup.is_some() {
                replace_private(
                    &self.root.join(config.secret_file(S3_CREDENTIALS)),
                    s3_credentials(&key).as_bytes(),
                )?;
            }
            for (name, text) in [
                (
                    seaweedfs::STORE,
                    store::settings(&schema, "127.0.0.1", TUNNEL, &password),
                ),
                (seaweedfs::SECURITY, seaweedfs::security(config)),
                (seaweedfs::DATABASE, store::database(&schema, &password)),
                (
                    seaweedfs::IDENTITIES,
                    serde_json::to_string_pretty(&s3_identities(&key, accounts))?,
                ),
            ] {
                replace_private(&self.root.join(config.secret_file(name)), text.as_bytes())?;
            }
        }
        super::platform::secrets::ensure(&self.root, values)?;
        admin_token(&self.dir.join(ADMIN_TOKEN), &self.dir.join(ADMIN_TOKENS))
    }
}
