//! The `secrets` directory: the CA, certificates, passwords, the admin token and the backup key.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_api::pki::{Authority, CA_CERT, CA_CRL, CA_KEY};
use quorate_api::tls::Role;
use quorate_output::Problem;

use super::component::Component;
use crate::config::check_password_file;
use crate::credentials::{self, CertificateSubject, create_private_dir, replace_private};
use crate::secrets::state::SUFFIX;
use crate::secrets::{Entry, Kind, SecretSet, s3};
use crate::site::Secret;
use crate::site::hosts_yaml::Settings;
use crate::site::hosts_yaml::resolve::{self, BACKUP_CA, BACKUP_CREDENTIALS, BACKUP_KEY, REDIS_PASSWORD, TOKENS};

pub(super) const TOKEN: &str = "token";
pub(super) const ACCOUNTS: [&str; 5] = ["agent", "replication", "router", "admin", "app"];
/// The password of the filers' database account.
pub(super) const FILER_PASSWORD: &str = "seaweedfs";
/// The secret key of the S3 account `app`.
pub(super) const S3: &str = "s3";

pub(super) struct Secrets {
    dir: PathBuf,
    cluster: String,
    /// The files in use, other than the CA and its certificates.
    pub(super) files: Vec<String>,
    pub(super) values: SecretSet,
}

impl Secrets {
    /// Opens `dir` and generates the missing secrets.
    pub(super) fn ensure(dir: &Path, settings: &Settings) -> anyhow::Result<Self> {
        create_private_dir(dir)?;
        if !dir.join("pki").join(CA_CERT).exists() {
            Authority::create(&dir.join("pki"), "Quorate").context("creating the CA")?;
        }
        let (entries, mut files) = (catalogue(settings), vec![TOKENS.to_owned()]);
        for file in entries.iter().map(|it| &it.name) {
            check_own_password(&dir.join(file), file == FILER_PASSWORD)?;
            files.extend([file.clone(), format!("{file}{SUFFIX}")]);
        }
        let values = SecretSet::open(dir, entries)?;
        if let Some(backup) = &settings.backup {
            if backup.is_s3() && !dir.join(BACKUP_CREDENTIALS).exists() {
                return Err(Problem::usage(
                    format!("the S3 repository needs `{}`", dir.join(BACKUP_CREDENTIALS).display()),
                    "create it with the lines AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=...",
                )
                .into());
            }
            if !dir.join(BACKUP_KEY).exists() {
                replace_private(
                    &dir.join(BACKUP_KEY),
                    quorate_backup::repository::generate_key().as_bytes(),
                )?;
            }
            let present = [BACKUP_KEY, BACKUP_CREDENTIALS, BACKUP_CA]
                .into_iter()
                .filter(|name| dir.join(name).exists());
            files.extend(present.map(str::to_owned));
        }
        Ok(Self {
            dir: dir.to_owned(),
            cluster: settings.name.clone(),
            files,
            values,
        })
    }

    pub(super) fn has(&self, file: &str) -> bool {
        self.dir.join(file).exists()
    }

    pub(super) fn read(&self, file: &str) -> anyhow::Result<String> {
        let path = self.dir.join(file);
        fs::read_to_string(&path).with_context(|| format!("reading `{}`", path.display()))
    }

    /// The content of the file in which a member receives a secret.
    pub(super) fn content(&self, secret: &Secret) -> anyhow::Result<String> {
        match secret {
            Secret::Tokens => self.read(TOKENS),
            Secret::CaKey => self.read(&format!("pki/{CA_KEY}")),
            Secret::MariadbRouter => self.read("mariadb/router"),
            Secret::MariadbAdmin(_) => self.read("mariadb/admin"),
            Secret::Redis(_) => self.read(REDIS_PASSWORD),
            Secret::S3(_) => Ok(s3::admin_credentials(self.values.state(S3)?)),
        }
    }

    /// Adds the files of [`Component::tls`]. The certificate is issued if it is missing or due for renewal.
    pub(super) fn certify(
        &self,
        component: &mut Component,
        role: Role,
        name: &str,
        address: &str,
    ) -> anyhow::Result<()> {
        let holder = CertificateSubject {
            role,
            name: name.to_owned(),
            hosts: vec![address.to_owned()],
            clusters: vec![self.cluster.clone()],
        };
        credentials::issue(&self.dir.join("pki"), &holder)?;
        component.file(CA_CERT, self.read(&format!("pki/{CA_CERT}"))?);
        for extension in ["crt", "key"] {
            component.file(
                &format!("tls.{extension}"),
                self.read(&format!("pki/{name}.{extension}"))?,
            );
        }
        let revoked = format!("pki/{CA_CRL}");
        if self.has(&revoked) {
            component.file(CA_CRL, self.read(&revoked)?);
        }
        Ok(())
    }
}

/// The passwords, keys and tokens that the site needs.
pub(crate) fn catalogue(settings: &Settings) -> Vec<Entry> {
    let mut entries = vec![Entry::new(TOKEN, Kind::AdminToken)];
    if settings.mariadb.is_some() {
        entries.extend(ACCOUNTS.map(|file| Entry::of_agent("mariadb", file, &settings.name)));
    }
    if settings.redis.is_some() {
        entries.push(Entry {
            used_by_routers: true,
            ..Entry::new(REDIS_PASSWORD, Kind::Redis)
        });
    }
    if settings.seaweedfs.is_some() {
        entries.push(Entry::mariadb(
            FILER_PASSWORD,
            &settings.name,
            quorate_seaweedfs::store::SCHEMA,
        ));
        entries.push(Entry::new(S3, Kind::S3));
    }
    entries.extend(resolve::accounts(settings).map(Entry::account));
    entries
}

/// Checks a file that the operator may have written. `is_literal` is set if it becomes a literal in SQL and TOML.
fn check_own_password(path: &Path, is_literal: bool) -> Result<(), Problem> {
    if !path.exists() {
        return Ok(());
    }
    check_password_file(path).map_err(|problem| Problem::usage(problem, ""))?;
    if is_literal && fs::read_to_string(path).is_ok_and(|it| it.contains(['\'', '"', '\\'])) {
        let what = format!("`{}` contains a quote or a backslash", path.display());
        return Err(Problem::usage(what, "choose a password without them"));
    }
    Ok(())
}
