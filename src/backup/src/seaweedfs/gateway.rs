//! The tier's S3 endpoint.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
}

/// A client of the tier's S3 endpoint.
#[derive(Debug, Clone)]
pub struct Gateway(Client);

impl Gateway {
    /// Reads the credentials. Connects on first use.
    pub fn new(config: &GatewayConfig) -> Result<Self> {
        Self::build(
            &config.endpoint,
            config.credentials_file.as_deref().map(Keys::read).transpose()?,
        )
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
        .map(Self)
    }

    pub(crate) fn client(&self) -> &Client {
        &self.0
    }

    /// All buckets. SeaweedFS silently omits those that an identity cannot access, so a restricted one is refused.
    pub(super) async fn buckets(&self) -> Result<Vec<String>> {
        let buckets = self.0.buckets().await?;
        if self.0.denies("quorate-backup-permission-check").await? {
            return Err(Error::invalid(
                "the S3 credentials cannot access every bucket. Set credentials_file to an identity with the Admin action",
            ));
        }
        Ok(buckets)
    }
}
