//! Members and load of a cluster, in the same form for every engine.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A cluster's engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EngineView {
    /// MariaDB.
    Mariadb,
    /// Redis Cluster or Valkey.
    Redis,
    /// SeaweedFS.
    Seaweedfs,
    /// The tier's backups. Their jobs, events and pause have the cluster name `backup`.
    Backup,
}

impl EngineView {
    /// The name in JSON, and in qualified cluster names such as `redis/cache`.
    #[must_use]
    pub const fn key(self) -> &'static str {
        match self {
            Self::Mariadb => "mariadb",
            Self::Redis => "redis",
            Self::Seaweedfs => "seaweedfs",
            Self::Backup => "backup",
        }
    }

    /// The heading of a cluster, such as `Redis cache`.
    #[must_use]
    pub fn title(self, name: &str) -> String {
        if self == Self::Backup {
            "Backups".to_owned()
        } else {
            format!("{self} {name}")
        }
    }

    /// Whether `selector`, which is `NAME` or `ENGINE/NAME`, selects the cluster `name` of this engine.
    #[must_use]
    pub fn selects(self, name: &str, selector: &str) -> bool {
        selector == name || selector.split_once('/') == Some((self.key(), name))
    }
}

impl fmt::Display for EngineView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Mariadb => "MariaDB",
            Self::Redis => "Redis",
            Self::Seaweedfs => "SeaweedFS",
            Self::Backup => "Backup",
        })
    }
}

/// One server of a Redis or SeaweedFS cluster. A dead server stays listed until it is removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServerView {
    /// The name that operations accept: its agent's name, or else its address.
    pub name: String,
    /// The node id of a Redis server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// `host:port`.
    pub address: String,
    /// The machine that it runs on, or else the host of its address.
    pub host: String,
    /// Its role.
    pub role: ServerRole,
    /// Its condition.
    pub state: NodeStateView,
    /// A short description, such as its slots or its number of volumes.
    pub detail: String,
    /// Whether it is in maintenance mode.
    pub maintenance: bool,
    /// A counter: commands processed by a Redis server, or chunks stored on a volume server.
    pub requests: Option<u64>,
}

impl ServerView {
    /// Whether `node` is its name, address or id.
    #[must_use]
    pub fn is(&self, node: &str) -> bool {
        self.name == node || self.address == node || self.id.as_deref() == Some(node)
    }
}

/// A node's condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeStateView {
    /// It fulfils its role.
    Healthy,
    /// It is taking up its role.
    Joining,
    /// It is too far behind the primary.
    Lagging,
    /// Its server does not respond, its disk accepts no writes, or it cannot continue without intervention. See the
    /// note.
    Stuck,
    /// Its server is not running.
    Down,
    /// Its agent is not reporting.
    Silent,
    /// It needs a rebuild.
    Diverged,
    /// Its data directory is being replaced.
    Rebuilding,
    /// It has not reported yet.
    Unknown,
}

/// The role of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ServerRole {
    /// A Redis or SeaweedFS master.
    Master,
    /// A Redis replica.
    Replica,
    /// A volume server.
    Volume,
    /// A filer.
    Filer,
    /// An S3 gateway.
    Gateway,
}

/// Availability and replication lag of a cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VitalsView {
    /// Whether some or all writes cannot be served now.
    pub writes_blocked: bool,
    /// A counter: milliseconds for which this supervisor has seen writes blocked, including an outage in progress.
    pub write_gap_ms: u64,
    /// Redis: the largest replica lag in bytes. SeaweedFS: the number of under-replicated volumes.
    pub lag: Option<u64>,
}
