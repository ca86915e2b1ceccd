//! The tier's S3 endpoint, and the filers behind it.

use std::path::PathBuf;

use quorate_api::tls::Tls;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::filers::Filers;
use super::walk;
use crate::s3::{Client, Connection, Keys};
use crate::{Error, Result};

/// Access to the buckets of one SeaweedFS cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GatewayConfig {
    /// The S3 port of a router, as `HOST:PORT` or a URL.
    pub endpoint: String,
    /// A file with the lines `AWS_ACCESS_KEY_ID=...` and `AWS_SECRET_ACCESS_KEY=...`, for an identity with the `Admin`
    /// action. Without it, requests are anonymous.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_file: Option<PathBuf>,
    /// `host:port` of the filers' HTTP ports. A backup reads their entries to find the objects that an S3 listing omits.
    /// Without them, a snapshot can be incomplete without notice.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub filers: Vec<String>,
    /// Connects to the filers with the worker's certificate. Set it if they have a `security.toml`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub filers_tls: bool,
}

/// A client of the tier's S3 endpoint.
#[derive(Debug, Clone)]
pub struct Gateway {
    client: Client,
    pub(super) filers: Option<Filers>,
}

impl Gateway {
    /// Reads the credentials. Connects on first use.
    pub fn new(config: &GatewayConfig) -> Result<Self> {
        Self::build(
            &config.endpoint,
            config.credentials_file.as_deref().map(Keys::read).transpose()?,
        )
    }

    /// Adds the filers at these addresses, which may be none.
    pub fn with_filers(self, addresses: &[String], tls: Option<&Tls>) -> Result<Self> {
        let filers = Filers::new(addresses, tls)?;
        Ok(Self { filers, ..self })
    }

    /// Like [`Gateway::new`], with the credentials given directly.
    pub fn with_keys(endpoint: &str, access: &str, secret: &str) -> Result<Self> {
        Self::build(endpoint, Some(Keys::new(access, secret, None)))
    }

    fn build(endpoint: &str, keys: Option<Keys>) -> Result<Self> {
        let scheme = if endpoint.contains("://") { "" } else { "http://" };
        Client::new(Connection {
            endpoint: Some(format!("{scheme}{endpoint}")),
            keys,
            ..Connection::default()
        })
        .map(|client| Self { client, filers: None })
    }

    /// Creates those of the buckets that do not exist. Creating an existing one could reset its settings.
    pub async fn create_missing(&self, buckets: &[String]) -> Result<()> {
        let present = self.client.buckets().await?;
        for bucket in buckets.iter().filter(|it| !present.contains(it)) {
            self.client.create_bucket(bucket).await?;
        }
        Ok(())
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    pub(super) const fn filers(&self) -> Option<&Filers> {
        self.filers.as_ref()
    }

    /// All buckets. SeaweedFS silently omits those that an identity cannot access, so a restricted one is refused.
    pub(super) async fn buckets(&self) -> Result<Vec<String>> {
        let mut buckets = self.client.buckets().await?;
        if self.client.denies("quorate-backup-permission-check").await? {
            return Err(Error::invalid(
                "the S3 credentials cannot access every bucket. Set credentials_file to an identity with the Admin action",
            ));
        }
        if let Some(filers) = &self.filers {
            buckets.extend(walk::buckets(filers).await?);
            buckets.sort();
            buckets.dedup();
        }
        Ok(buckets)
    }

    /// Whether the metadata store proves a bucket empty. An empty listing does not.
    pub(super) async fn is_empty(&self, bucket: &str) -> Result<bool> {
        match &self.filers {
            Some(filers) => walk::is_empty(filers, bucket).await,
            None => Ok(false),
        }
    }
}
