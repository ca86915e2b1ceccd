//! Certificates, passwords and tokens. What exists is kept, so that the command can be repeated.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_api::clock::Clock;
use quorate_api::pki::{Authority, CA_CERT, CA_KEY, ROUTERS_CERT, ROUTERS_KEY, RouterAuthority};
use quorate_api::rest::{AccessRole, TokenRecord, token_hash};
use quorate_api::tls::{Age, Certificate};
use quorate_seaweedfs::store;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::answers::Answers;
use super::certificates::{Holder, holders};
use super::files::{ADMIN_TOKEN, ADMIN_TOKENS, CA, PASSWORDS, RENEWAL_KEY};
use super::routers::TUNNEL;
use super::{redis, seaweedfs};
use crate::lab::{inventory::replace_private, random_secret};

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

    /// Makes what is missing.
    pub(super) fn ensure(&self, answers: &Answers) -> anyhow::Result<()> {
        let pki = self.dir.join("pki");
        if !pki.join(CA_KEY).exists() {
            Authority::create(&pki, "Quorate").context("making the root certificate")?;
        }
        if !pki.join(ROUTERS_KEY).exists() {
            RouterAuthority::create(&pki).context("making the routers' authority")?;
        }
        let read = |name: &str| fs::read(pki.join(name)).with_context(|| format!("reading `{name}`"));
        let issuer = answers.cert_manager.as_ref().map(|it| it.ca.clone().into_bytes());
        let roots = [read(CA_CERT)?, read(ROUTERS_CERT)?, issuer.unwrap_or_default()].concat();
        replace_private(&self.dir.join(CA), &roots)?;
        let renewal = self.dir.join(RENEWAL_KEY);
        if answers.renew_certificates {
            replace_private(&renewal, &read(CA_KEY)?)?;
        } else if renewal.exists() {
            fs::remove_file(&renewal).with_context(|| format!("removing `{}`", renewal.display()))?;
        }
        if answers.cert_manager.is_none() {
            holders(answers).iter().try_for_each(|holder| issue(&pki, holder))?;
        }
        for cluster in answers.clusters.keys() {
            let dir = self.dir.join(cluster);
            fs::create_dir_all(&dir).with_context(|| format!("making `{}`", dir.display()))?;
            for account in PASSWORDS {
                ensure(&dir.join(account))?;
            }
        }
        for servers in answers.redis.iter() {
            let password = self.password(&servers.secret_file(redis::PASSWORD))?;
            let login = format!("requirepass {0}\nmasterauth {0}\n", redis_argument(&password));
            replace_private(&self.root.join(servers.secret_file(redis::LOGIN)), login.as_bytes())?;
        }
        for config in answers.seaweedfs.iter() {
            let schema = seaweedfs::schema(config);
            let secret = |name| self.password(&config.secret_file(name));
            let (password, key) = (secret(seaweedfs::PASSWORD)?, secret(seaweedfs::KEY)?);
            for (name, text) in [
                (
                    seaweedfs::STORE,
                    store::settings(&schema, "127.0.0.1", TUNNEL, &password),
                ),
                (seaweedfs::SECURITY, seaweedfs::security(config)),
                (seaweedfs::DATABASE, store::database(&schema, &password)),
                (
                    seaweedfs::IDENTITIES,
                    serde_json::to_string_pretty(&seaweedfs::identities(&key))?,
                ),
            ] {
                replace_private(&self.root.join(config.secret_file(name)), text.as_bytes())?;
            }
        }
        self.token()
    }

    /// Reads a password, which is generated if it is missing.
    fn password(&self, file: &str) -> anyhow::Result<String> {
        let path = self.root.join(file);
        fs::create_dir_all(path.parent().unwrap_or(&self.dir))
            .with_context(|| format!("making the folder of `{file}`"))?;
        ensure(&path)?;
        let text = fs::read_to_string(&path).with_context(|| format!("reading `{file}`"))?;
        Ok(text.trim().to_owned())
    }

    fn token(&self) -> anyhow::Result<()> {
        let path = self.dir.join(ADMIN_TOKEN);
        ensure(&path)?;
        let records = self.dir.join(ADMIN_TOKENS);
        if records.exists() {
            return Ok(());
        }
        let token = fs::read_to_string(&path).context("reading the token")?;
        let record = TokenRecord {
            name: "admin".to_owned(),
            role: AccessRole::Admin,
            clusters: None,
            sha256: token_hash(token.trim()),
        };
        replace_private(&records, &serde_json::to_vec_pretty(&[record])?)
    }
}

/// One argument in redis.conf. It is quoted only if necessary, so that existing Secrets stay unchanged.
fn redis_argument(text: &str) -> String {
    if text.contains(|c: char| c.is_ascii_whitespace() || matches!(c, '"' | '\'')) {
        format!("\"{}\"", text.as_bytes().escape_ascii())
    } else {
        text.to_owned()
    }
}

fn ensure(path: &Path) -> anyhow::Result<()> {
    if path.exists() {
        return Ok(());
    }
    replace_private(path, random_secret().as_bytes())
}

/// Issues a certificate unless there is one that will do for a while.
fn issue(pki: &Path, holder: &Holder) -> anyhow::Result<()> {
    let Holder {
        role,
        name,
        hosts,
        clusters,
    } = holder;
    let present = CertificateDer::from_pem_file(pki.join(format!("{name}.crt"))).ok();
    let present = present.and_then(|it| Certificate::read(&[it]).ok());
    let good = present.is_some_and(|it| {
        it.life.age(Clock.unix()) == Age::Young
            && clusters
                .iter()
                .all(|cluster| it.clusters.iter().any(|named| named == cluster))
            && hosts.iter().all(|host| it.hosts.contains(host))
    });
    if !good {
        Authority::load(pki)?
            .naming_all(clusters)
            .issue(*role, name, hosts)
            .with_context(|| format!("making the certificate of {name}"))?;
    }
    Ok(())
}
