//! The `secrets` directory: the CA, certificates, passwords, the admin token and the backup key.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_api::pki::{Authority, CA_CERT, CA_CRL, CA_KEY};
use quorate_api::tls::Role;
use quorate_output::Problem;

use super::component::Component;
use crate::config::check_password_file;
use crate::credentials::{self, CertificateSubject, replace_private, s3_credentials};
use crate::site::Secret;
use crate::site::hosts_yaml::Settings;
use crate::site::hosts_yaml::resolve::{BACKUP_CA, BACKUP_CREDENTIALS, BACKUP_KEY, REDIS_PASSWORD, TOKENS};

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
}

impl Secrets {
    /// Opens `dir` and generates the missing secrets.
    pub(super) fn ensure(dir: &Path, settings: &Settings) -> anyhow::Result<Self> {
        create_private_dir(dir)?;
        if !dir.join("pki").join(CA_CERT).exists() {
            Authority::create(&dir.join("pki"), "Quorate").context("creating the CA")?;
        }
        let mut files = vec![TOKEN.to_owned()];
        files.extend(
            settings
                .mariadb
                .iter()
                .flat_map(|_| ACCOUNTS.map(|name| format!("mariadb/{name}"))),
        );
        files.extend(settings.redis.iter().map(|_| REDIS_PASSWORD.to_owned()));
        files.extend(
            settings
                .seaweedfs
                .iter()
                .flat_map(|_| [FILER_PASSWORD, S3].map(str::to_owned)),
        );
        for file in &files {
            let path = dir.join(file);
            let password = credentials::password(&path)?;
            check_password_file(&path).map_err(|problem| Problem::usage(problem, ""))?;
            // This one becomes a literal in SQL and TOML.
            if file == FILER_PASSWORD && password.contains(['\'', '"', '\\']) {
                let what = format!("`{}` contains a quote or a backslash", path.display());
                return Err(Problem::usage(what, "choose a password without them").into());
            }
        }
        credentials::admin_token(&dir.join(TOKEN), &dir.join(TOKENS))?;
        files.push(TOKENS.to_owned());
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
            Secret::S3(_) => Ok(s3_credentials(self.read(S3)?.trim())),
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

pub(super) fn create_private_dir(path: &Path) -> anyhow::Result<()> {
    let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.with_context(|| format!("creating `{}`", path.display()))
}
