//! The clusters of a site's engines.

use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_agent::Sizes;
use quorate_router::KeylessScripts;
use quorate_supervisor::config::{RedisPolicy, RepairConfig};

use super::members::Member;

/// A MariaDB primary and its replicas.
#[derive(Debug, Clone)]
pub struct MariadbCluster {
    /// Its name in commands and in `quorate status`.
    pub name: String,
    /// Its id in certificates and data directories, if that differs from the name.
    pub id: Option<String>,
    /// The servers.
    pub nodes: Vec<MariadbNode>,
    /// The sizes of each server.
    pub sizes: Sizes,
    /// An option file with further server settings.
    pub include: Option<PathBuf>,
}

/// A MariaDB server and its agent.
#[derive(Debug, Clone)]
pub struct MariadbNode {
    /// The agent.
    pub member: Member,
    /// The server's `server_id`.
    pub server_id: u32,
    /// `host:port` at which routers and replicas reach the agent's proxy.
    pub address: String,
    /// Where the proxy listens.
    pub listen: SocketAddr,
    /// The agent's relay, through which its server replicates from the primary.
    pub relay: SocketAddr,
    /// Where the agent serves probes and metrics.
    pub metrics: SocketAddr,
    /// The server's Unix socket, if that is not in the state directory.
    pub socket: Option<PathBuf>,
    /// The directory with one password file per account.
    pub passwords_dir: PathBuf,
}

/// A Redis Cluster.
#[derive(Debug, Clone)]
pub struct RedisCluster {
    /// Its name in commands and in `quorate status`.
    pub name: String,
    /// `host:port` of its servers.
    pub servers: Vec<String>,
    /// What happens when a master and all its replicas are lost.
    pub policy: RedisPolicy,
    /// Whether faults are repaired or only reported.
    pub repair: RepairConfig,
    /// Whether the servers require mutual TLS.
    pub has_tls: bool,
    /// Whether the servers require a password.
    pub has_password: bool,
    /// Whether routers log in as [`RedisCluster::ROUTER_USER`] instead of `default`.
    pub has_router_user: bool,
    /// What routers do with a script that declares no keys.
    pub keyless_scripts: KeylessScripts,
}

/// A SeaweedFS cluster.
#[derive(Debug, Clone)]
pub struct SeaweedfsCluster {
    /// Its name in commands and in `quorate status`.
    pub name: String,
    /// `host:port` of the masters.
    pub masters: Vec<String>,
    /// `host:port` of the filers.
    pub filers: Vec<String>,
    /// `host:port` of the S3 gateways, in the order of their filers.
    pub gateways: Vec<String>,
    /// Whether faults are repaired or only reported.
    pub repair: RepairConfig,
    /// Whether the default storage policy is enabled.
    pub default_policy: bool,
    /// Whether calls to and between the servers use mutual TLS.
    pub has_tls: bool,
    /// Whether the content of objects uses it too.
    pub encrypts_content: bool,
}

impl RedisCluster {
    /// An ACL user that can read the topology, but no key.
    pub const ROUTER_USER: &str = "quorate-router";
}

impl MariadbCluster {
    /// Its id in certificates and data directories.
    pub fn id(&self) -> &str {
        self.id.as_deref().unwrap_or(&self.name)
    }
}
