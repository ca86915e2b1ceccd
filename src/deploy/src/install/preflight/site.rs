//! The input of the preflight checks.

use serde_json::Value;

/// A cluster, and what is to be installed in it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Site<'a> {
    /// The API server's `gitVersion`.
    pub version: &'a str,
    /// The DNS domain that the manifests assume.
    pub cluster_domain: &'a str,
    /// The cluster's [`RESOURCES`](super::RESOURCES), and CoreDNS's ConfigMap if there is one.
    pub present: &'a [Value],
    /// The objects to install.
    pub wanted: &'a [Value],
    /// Whether only a NetworkPolicy protects some SeaweedFS cluster's volume servers.
    pub has_open_volume_servers: bool,
}
