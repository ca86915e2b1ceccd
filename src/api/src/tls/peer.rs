//! The role and name that a certificate gives its holder.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The role of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// A supervisor.
    Supervisor,
    /// An agent.
    Agent,
    /// A router.
    Router,
    /// A Redis server. It accepts connections from Quorate's components but dials none of them.
    Redis,
    /// A master, volume server, filer or S3 gateway of SeaweedFS. These dial only each other.
    Seaweedfs,
    /// The backup worker. Agents let it read all MariaDB data.
    Backup,
}

impl Role {
    /// DNS name that every certificate of the role carries, for peers that dial by address.
    #[must_use]
    pub const fn dns_suffix(self) -> &'static str {
        match self {
            Self::Supervisor => "supervisor.quorate",
            Self::Agent => "agent.quorate",
            Self::Router => "router.quorate",
            Self::Redis => "redis.quorate",
            Self::Seaweedfs => "seaweedfs.quorate",
            Self::Backup => "backup.quorate",
        }
    }

    /// DNS name of one peer, for example `m1.agent.quorate`.
    #[must_use]
    pub fn dns_name(self, name: &str) -> String {
        format!("{name}.{}", self.dns_suffix())
    }
}

/// A peer's authenticated name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerName {
    /// Its role.
    pub role: Role,
    /// Its id.
    pub name: String,
}

impl fmt::Display for PeerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.role.dns_name(&self.name))
    }
}
