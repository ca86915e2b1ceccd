//! Settings for Redis that routers and supervisors share.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Encrypted connections to the nodes of a Redis Cluster, which then need `tls-port`, `tls-cluster` and `tls-replication`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisTls {
    /// PEM of the CA that signs the nodes' certificates.
    pub ca: PathBuf,
    /// PEM of the client certificate chain; required unless the nodes' `tls-auth-clients` is `no`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cert: Option<PathBuf>,
    /// PEM of its key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    /// A name that every node's certificate contains. If unset, each certificate must contain the address at which its
    /// node is dialled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}
