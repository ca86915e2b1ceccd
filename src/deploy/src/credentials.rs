//! Passwords, tokens and certificates for `manifests` and `init`. Existing ones are kept, so both commands can be repeated.

use std::fs;
use std::path::Path;

use anyhow::Context as _;
use quorate_api::clock::Clock;
use quorate_api::pki::{Authority, is_outdated};
use quorate_api::rest::{AccessRole, TokenRecord, token_hash};
use quorate_api::tls::{Certificate, Role};
use quorate_output::Problem;
use rand::Rng as _;
use rand::distr::Alphanumeric;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};

use crate::redis_conf;

/// Characters of a generated secret: about 190 bits.
const SECRET_CHARS: usize = 32;

/// A process with a certificate of its own.
#[derive(Debug)]
pub(crate) struct CertificateSubject {
    pub(crate) role: Role,
    pub(crate) name: String,
    /// Additional host names or addresses that the certificate must cover.
    pub(crate) hosts: Vec<String>,
    /// The clusters for which the certificate is valid.
    pub(crate) clusters: Vec<String>,
}

/// Reads a password, which is generated if it is missing.
pub(crate) fn password(path: &Path) -> anyhow::Result<String> {
    if let Some(dir) = path.parent() {
        fs::create_dir_all(dir).with_context(|| format!("creating `{}`", dir.display()))?;
    }
    ensure(path)?;
    let text = fs::read_to_string(path).with_context(|| format!("reading `{}`", path.display()))?;
    Ok(text.trim().to_owned())
}

/// Generates the administrator's token and the supervisors' tokens file.
pub(crate) fn admin_token(token: &Path, records: &Path) -> anyhow::Result<()> {
    ensure(token)?;
    if records.exists() {
        return Ok(());
    }
    let record = TokenRecord {
        name: "admin".to_owned(),
        role: AccessRole::Admin,
        clusters: None,
        sha256: token_hash(&password(token)?),
    };
    replace_private(records, &serde_json::to_vec_pretty(&[record])?)
}

/// The S3 gateways' identities file: the account `app` with all permissions, and `others`.
pub fn s3_identities(key: &str, others: Vec<Value>) -> Value {
    let all = [
        vec![s3_identity("app", key, &["Admin", "Read", "Write", "List", "Tagging"])],
        others,
    ]
    .concat();
    json!({"identities": all})
}

pub(crate) fn s3_identity(name: &str, key: &str, actions: &impl serde::Serialize) -> Value {
    json!({"name": name, "credentials": [{"accessKey": name, "secretKey": key}], "actions": actions})
}

/// The credentials file of `app`, for the backup worker.
pub fn s3_credentials(key: &str) -> String {
    format!("AWS_ACCESS_KEY_ID=app\nAWS_SECRET_ACCESS_KEY={key}\n")
}

/// The lines of redis.conf that set the password.
pub(crate) fn redis_login(password: &str) -> String {
    format!("requirepass {0}\nmasterauth {0}\n", redis_conf::argument(password))
}

/// Generates a password file if it is missing.
pub fn ensure(path: &Path) -> anyhow::Result<()> {
    if path.exists() {
        return Ok(());
    }
    replace_private(path, random_secret().as_bytes())
}

/// Issues a certificate, unless the existing one covers the holder's clusters and hosts and is not yet due for renewal.
pub(crate) fn issue(pki: &Path, subject: &CertificateSubject) -> anyhow::Result<()> {
    let CertificateSubject {
        role,
        name,
        hosts,
        clusters,
    } = subject;
    let present = CertificateDer::from_pem_file(pki.join(format!("{name}.crt"))).ok();
    let present = present.and_then(|it| Certificate::read(&[it]).ok());
    let good = present.is_some_and(|it| {
        !is_outdated(it.validity, Clock.unix())
            && clusters
                .iter()
                .all(|cluster| it.clusters.iter().any(|named| named == cluster))
            && hosts.iter().all(|host| it.hosts.contains(host))
    });
    if !good {
        Authority::load(pki)?
            .with_clusters(clusters)
            .issue(*role, name, hosts)
            .with_context(|| format!("making the certificate of {name}"))?;
    }
    Ok(())
}

/// Generates a random alphanumeric secret.
pub fn random_secret() -> String {
    rand::rng()
        .sample_iter(Alphanumeric)
        .take(SECRET_CHARS)
        .map(char::from)
        .collect()
}

/// Atomically replaces a file with one that only this user can read.
pub fn replace_private(path: &Path, content: &[u8]) -> anyhow::Result<()> {
    quorate_fs::replace(path, content, quorate_fs::Options::PRIVATE.unsynced()).map_err(|error| {
        Problem::new(
            format!("cannot write `{}`", path.display()),
            "check the free space and the permissions of its folder",
        )
        .because(error)
        .into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_write_blames_the_files_folder() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("file"), "").unwrap();
        let error = replace_private(&dir.path().join("file/below"), b"").unwrap_err();
        let remedy = &error.downcast_ref::<Problem>().unwrap().remedy;
        assert_eq!(remedy, "check the free space and the permissions of its folder");
    }
}
