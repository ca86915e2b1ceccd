//! Where a repository is, and how to access it.

use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::folder::Folder;
use super::store::Store;
use crate::s3::{Client, Connection, Keys, validate_endpoint};
use crate::{Error, Result};

/// A backup repository outside the tier.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RepositoryConfig {
    /// A folder, or `s3://BUCKET/PREFIX`. The bucket must exist.
    pub location: String,
    /// The age key from `quorate backup keygen` or `age-keygen`. Without it, backups are not encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_file: Option<PathBuf>,
    /// The URL of the S3 store. Default: `AWS_ENDPOINT_URL`, or else Amazon S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The S3 region. Default: `AWS_REGION`, or else `us-east-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// A file with the lines `AWS_ACCESS_KEY_ID=...` and `AWS_SECRET_ACCESS_KEY=...`. Default: the environment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_file: Option<PathBuf>,
    /// The CA certificates of the S3 store, as PEM. Default: `AWS_CA_BUNDLE`, or else the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
}

impl RepositoryConfig {
    /// An unencrypted repository in a folder.
    pub fn folder(path: &Path) -> Self {
        Self {
            location: path.display().to_string(),
            ..Self::default()
        }
    }

    /// Checks the settings without accessing anything.
    pub fn validate(&self) -> Result<()> {
        let location = &self.location;
        if location.contains("://") && location.contains('@') {
            return Err(Error::invalid(
                "the repository location contains credentials. Move them to credentials_file",
            ));
        }
        let is_valid = match self.bucket() {
            Some((bucket, prefix)) => {
                !bucket.is_empty()
                    && bucket.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
                    && !prefix.split_terminator('/').any(|part| matches!(part, "" | "." | ".."))
            }
            None => !location.trim().is_empty() && !location.contains("://") && !location.starts_with("s3:"),
        };
        if !is_valid || location.contains(char::is_control) {
            return Err(Error::invalid(format!(
                "repository location {location:?} is invalid. Use a folder or s3://BUCKET/PREFIX"
            )));
        }
        let has_s3_settings = self.endpoint.is_some()
            || self.region.is_some()
            || self.credentials_file.is_some()
            || self.ca_file.is_some();
        if has_s3_settings && self.bucket().is_none() {
            return Err(Error::invalid(format!(
                "repository location {location:?} is a folder. Use s3://BUCKET/PREFIX, or remove endpoint, region, \
                 credentials_file and ca_file"
            )));
        }
        self.endpoint.as_deref().map_or(Ok(()), validate_endpoint)
    }

    fn bucket(&self) -> Option<(&str, &str)> {
        let rest = self.location.strip_prefix("s3://")?.trim_end_matches('/');
        Some(rest.split_once('/').unwrap_or((rest, "")))
    }

    pub(super) fn store(&self) -> Result<Store> {
        self.validate()?;
        let Some((bucket, prefix)) = self.bucket() else {
            return Ok(Store::Folder(Folder::new(Path::new(&self.location))));
        };
        let ca_file = self
            .ca_file
            .clone()
            .or_else(|| variable(&["AWS_CA_BUNDLE"]).map(PathBuf::from));
        let client = Client::new(Connection {
            endpoint: self
                .endpoint
                .clone()
                .or_else(|| variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"])),
            region: self
                .region
                .clone()
                .or_else(|| variable(&["AWS_REGION", "AWS_DEFAULT_REGION"])),
            keys: Some(
                self.credentials_file
                    .as_deref()
                    .map_or_else(Keys::from_environment, Keys::read)?,
            ),
            ca_file: ca_file.as_deref(),
        })?;
        Ok(Store::S3 {
            client,
            bucket: bucket.to_owned(),
            prefix: if prefix.is_empty() {
                String::new()
            } else {
                format!("{prefix}/")
            },
        })
    }
}

/// The first of these environment variables that has a value.
fn variable(names: &[&str]) -> Option<String> {
    names
        .iter()
        .filter_map(|name| std::env::var(name).ok())
        .find(|value| !value.is_empty())
}
