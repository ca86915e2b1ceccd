//! The names of the engines.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The supported engines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EngineKind {
    /// A MariaDB primary and its replicas.
    Mariadb,
    /// Redis Cluster.
    Redis,
    /// SeaweedFS.
    Seaweedfs,
    /// The tier's backups, which have one record.
    Backup,
}

impl EngineKind {
    /// Names a record of this engine in a message.
    #[must_use]
    pub fn subject(self, name: &str) -> String {
        if self == Self::Backup {
            "the backup schedule".to_owned()
        } else {
            format!("{self} cluster `{name}`")
        }
    }

    /// The name in configuration files and JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Mariadb => "mariadb",
            Self::Redis => "redis",
            Self::Seaweedfs => "seaweedfs",
            Self::Backup => "backup",
        }
    }
}

impl fmt::Display for EngineKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Mariadb => "MariaDB",
            Self::Redis => "Redis",
            Self::Seaweedfs => "SeaweedFS",
            Self::Backup => "Backup",
        })
    }
}
