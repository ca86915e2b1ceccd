//! The configuration of `quorate model serve`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Error, Result};

/// The registry's default port.
pub const PORT: u16 = 7020;

/// A model registry. Replicas share one database and one bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The address of the REST API, the page, the probes and the metrics.
    #[serde(default = "listen")]
    pub listen: SocketAddr,
    /// Stores versions and deployments.
    pub mariadb: MariaDbConfig,
    /// Stores the models' files.
    pub s3: S3Config,
    /// Bearer tokens, one per file. Changes of the files apply without a restart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tokens: Vec<TokenConfig>,
    /// Further tokens, as records of `quorate token new`. Those restricted to clusters are not accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens_file: Option<PathBuf>,
    /// The address of the supervisors' status page, which the registry's page links to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status_url: Option<String>,
    /// Serves HTTPS instead of HTTP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsConfig>,
}

/// The registry's database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MariaDbConfig {
    /// The router's read-write port, as `host:port`.
    #[serde(default = "address")]
    pub address: String,
    /// Created if missing. The tables' names start with `registry_`.
    #[serde(default = "app")]
    pub database: String,
    /// An account with all privileges on the database.
    #[serde(default = "app")]
    pub user: String,
    /// A file with its password.
    pub password_file: PathBuf,
}

/// The registry's bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct S3Config {
    /// The router's S3 endpoint, as `http://host:port`.
    #[serde(default = "endpoint")]
    pub endpoint: String,
    /// Created if missing. Do not share it with a registry that uses another database.
    #[serde(default = "bucket")]
    pub bucket: String,
    /// The access key id.
    #[serde(default = "app")]
    pub access_key: String,
    /// A file with the access key id, which then replaces `access_key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_key_file: Option<PathBuf>,
    /// A file with the secret access key.
    pub secret_key_file: PathBuf,
}

/// One bearer token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenConfig {
    /// Recorded as the author of versions and deployments.
    pub name: String,
    /// What the token allows.
    pub role: Role,
    /// A file with at least 16 random characters.
    pub token_file: PathBuf,
}

/// What a token allows. Each role includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// List versions and deployments.
    Viewer,
    /// Download models and report a pod's state.
    Syncer,
    /// Push, deploy, roll back and prune.
    Operator,
}

/// The server's certificate, read at start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TlsConfig {
    /// The certificate chain (PEM).
    pub cert: PathBuf,
    /// The private key (PEM).
    pub key: PathBuf,
}

fn listen() -> SocketAddr {
    ([127, 0, 0, 1], PORT).into()
}

fn address() -> String {
    "127.0.0.1:3306".to_owned()
}

fn endpoint() -> String {
    "http://127.0.0.1:8333".to_owned()
}

fn bucket() -> String {
    "model-registry".to_owned()
}

fn app() -> String {
    "app".to_owned()
}

impl Config {
    /// The invalid settings, each starting with its field.
    #[must_use]
    pub fn complaints(&self) -> Vec<String> {
        let (database, bucket) = (&self.mariadb.database, &self.s3.bucket);
        let is_database = (1..=64).contains(&database.len())
            && database.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
        let is_bucket = (3..=63).contains(&bucket.len())
            && bucket.trim_matches(['-', '.']) == bucket
            && bucket.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-' | '.'));
        let is_endpoint =
            self.s3.endpoint.starts_with("http://") && crate::client::check_url(&self.s3.endpoint).is_ok();
        let rules = [
            (
                self.mariadb.host_and_port().is_some(),
                format!(
                    "mariadb.address: found {:?}, expected `host:port`",
                    self.mariadb.address
                ),
            ),
            (
                is_database,
                format!("mariadb.database: found {database:?}, expected 1 to 64 letters, digits, `_` and `-`"),
            ),
            (
                is_bucket,
                format!(
                    "s3.bucket: found {bucket:?}, expected 3 to 63 lower-case letters and digits, with `-` or `.` between them"
                ),
            ),
            (
                is_endpoint,
                "s3.endpoint: expected the router's URL without credentials, such as http://127.0.0.1:8333".to_owned(),
            ),
            (
                !self.tokens.is_empty() || self.tokens_file.is_some(),
                "tokens: no token is configured. Add one, or set tokens_file".to_owned(),
            ),
            (
                self.tokens.iter().all(|token| !token.name.is_empty()),
                "tokens: a name is empty. Name the token's owner".to_owned(),
            ),
        ];
        rules
            .into_iter()
            .filter_map(|(holds, complaint)| (!holds).then_some(complaint))
            .collect()
    }
}

impl MariaDbConfig {
    pub(crate) fn host_and_port(&self) -> Option<(&str, u16)> {
        let (host, port) = self.address.rsplit_once(':').filter(|(host, _)| !host.is_empty())?;
        Some((host.trim_matches(['[', ']']), port.parse().ok()?))
    }
}

/// Reads a password or key without its line ending.
pub(crate) fn read_secret(path: &Path) -> Result<String> {
    let text = std::fs::read_to_string(path).map_err(|error| Error::io("read", path, &error))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn defaults_are_valid_and_each_complaint_names_its_field() {
        let minimal = json!({"mariadb": {"password_file": "p"}, "s3": {"secret_key_file": "k"}, "tokens_file": "t"});
        let complaints = |value| serde_json::from_value::<Config>(value).unwrap().complaints().join("\n");
        assert_eq!(complaints(minimal.clone()), "");
        for (section, key, value) in [
            ("mariadb", "address", "localhost"),
            ("mariadb", "database", "a`b"),
            ("s3", "bucket", "Models"),
            ("s3", "endpoint", "http://app:secret@localhost"),
        ] {
            let mut config = minimal.clone();
            config[section][key] = json!(value);
            let found = complaints(config);
            assert!(
                found.starts_with(&format!("{section}.{key}: ")) && !found.contains("secret"),
                "{found}"
            );
        }
    }
}
