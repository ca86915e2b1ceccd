//! Passwords, tokens and certificates for `manifests` and `init`. Existing ones are kept, so both commands can be repeated.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use anyhow::Context as _;
use quorate_api::clock::Clock;
use quorate_api::pki::{Authority, is_outdated};
use quorate_api::tls::{Certificate, Role};
use quorate_output::Problem;
use rand::RngExt as _;
use rand::distr::Alphanumeric;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// The S3 identity with all permissions.
pub const S3_ADMIN: &str = "app";
pub(crate) const S3_ADMIN_ACTIONS: [&str; 5] = ["Admin", "Read", "Write", "List", "Tagging"];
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

/// The identities file of a lab's S3 gateways, which has only [`S3_ADMIN`].
pub fn s3_identities(key: &str) -> Value {
    let credentials = [json!({"accessKey": S3_ADMIN, "secretKey": key})];
    json!({"identities": [{"name": S3_ADMIN, "credentials": credentials, "actions": S3_ADMIN_ACTIONS}]})
}

/// The credentials file for that identity.
pub fn s3_credentials(key: &str) -> String {
    format!("AWS_ACCESS_KEY_ID={S3_ADMIN}\nAWS_SECRET_ACCESS_KEY={key}\n")
}

/// Creates a directory, and its parents, that only this user can read.
pub(crate) fn create_private_dir(path: &Path) -> anyhow::Result<()> {
    let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.with_context(|| format!("creating `{}`", path.display()))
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

/// The SHA-256 digest, as 64 hexadecimal digits.
pub(crate) fn sha256_hex(text: &str) -> String {
    hex::encode(Sha256::digest(text))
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
