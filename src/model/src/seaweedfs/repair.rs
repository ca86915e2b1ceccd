//! Findings about a SeaweedFS cluster, and the steps that repair them.

use std::fmt;

use super::{ObjectId, Placement, VolumeId};
use crate::Finding;

/// One repair action on one volume.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// Creates an additional copy of a volume.
    Copy {
        /// The volume.
        volume: VolumeId,
        /// `host:port` of the source server.
        from: String,
        /// `host:port` of the target server.
        to: String,
        /// The volume's size in bytes.
        size: u64,
    },
    /// Raises a volume's replication to its bucket's target, and creates the additional copies.
    RaiseReplication {
        /// The volume.
        volume: VolumeId,
        /// Its new placement.
        placement: Placement,
        /// `host:port` of the servers that have a copy.
        holders: Vec<String>,
        /// `host:port` of the servers that receive one.
        to: Vec<String>,
        /// The volume's size in bytes.
        size: u64,
    },
    /// Compares copies that may have received different writes, and gives each the objects that it lacks.
    Reconcile {
        /// The volume.
        volume: VolumeId,
        /// `host:port` of all servers that have a copy.
        holders: Vec<String>,
    },
    /// Quarantines one surplus copy that the others make redundant. Its files are kept.
    Quarantine {
        /// The volume.
        volume: VolumeId,
        /// `host:port` of all servers that have a copy.
        holders: Vec<String>,
        /// The servers whose copy may be removed, best first.
        candidate_servers: Vec<String>,
        /// Servers whose objects are kept even if no other copy has them, because their other copies may be offline.
        protected: Vec<String>,
    },
    /// Recreates a torn copy on its own server, because no other server can take a copy. The other copies first receive
    /// the objects that only the torn one has.
    Replace {
        /// The volume.
        volume: VolumeId,
        /// `host:port` of the server with the torn copy.
        server_addr: String,
        /// `host:port` of a server with an intact copy.
        from: String,
        /// `host:port` of all servers that have a copy.
        holders: Vec<String>,
        /// The volume's size in bytes.
        size: u64,
    },
    /// Rewrites the corrupt objects of a copy from copies in which their checksums match.
    Restore {
        /// The volume.
        volume: VolumeId,
        /// `host:port` of the server with the corrupt objects.
        server_addr: String,
        /// The corrupt objects.
        objects: Vec<ObjectId>,
        /// `host:port` of all servers that have the volume.
        holders: Vec<String>,
    },
}

/// An additional empty volume for a bucket whose writable volumes all have a copy on the same server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrowRequest {
    /// The bucket.
    pub collection: String,
    /// The new volume's placement.
    pub placement: Placement,
    /// `host:port` of the server that all writes depend on.
    pub critical_server: String,
    /// `host:port` of the server for the first copy. The masters choose the others.
    pub server_addr: String,
}

/// An empty volume that Quorate creates directly on these servers, because the masters might choose a hung one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Allocation {
    /// The bucket.
    pub collection: String,
    /// The new volume's placement.
    pub placement: Placement,
    /// `host:port` of the server for each copy.
    pub servers: Vec<String>,
}

/// A finding together with the steps that repair it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorageFinding {
    /// The finding. Its remedy covers the part that no step repairs.
    pub finding: Finding,
    /// The repair steps, in order.
    pub steps: Vec<Step>,
}

impl std::ops::Deref for StorageFinding {
    type Target = Finding;

    fn deref(&self) -> &Finding {
        &self.finding
    }
}

impl From<Finding> for StorageFinding {
    fn from(finding: Finding) -> Self {
        Self {
            finding,
            steps: Vec::new(),
        }
    }
}

/// The result of checking a cluster's volumes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HealthReport {
    /// The number of volumes.
    pub volumes: usize,
    /// The number of volumes with exactly their required copies.
    pub fully_replicated: usize,
    /// The findings, most severe first.
    pub findings: Vec<StorageFinding>,
}

impl Step {
    /// The volume that the step acts on.
    #[must_use]
    pub const fn volume(&self) -> VolumeId {
        match self {
            Self::Copy { volume, .. }
            | Self::RaiseReplication { volume, .. }
            | Self::Reconcile { volume, .. }
            | Self::Quarantine { volume, .. }
            | Self::Replace { volume, .. }
            | Self::Restore { volume, .. } => *volume,
        }
    }

    /// The number of bytes that the step is known to copy.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        match self {
            Self::Copy { size, .. } | Self::Replace { size, .. } => *size,
            Self::RaiseReplication { size, to, .. } => size.saturating_mul(to.len() as u64),
            Self::Reconcile { .. } | Self::Quarantine { .. } | Self::Restore { .. } => 0,
        }
    }

    /// The servers that get an additional copy, and its size in bytes.
    #[must_use]
    pub fn new_copies(&self) -> (&[String], u64) {
        match self {
            Self::Copy { to, size, .. } => (std::slice::from_ref(to), *size),
            Self::RaiseReplication { to, size, .. } => (to, *size),
            Self::Reconcile { .. } | Self::Quarantine { .. } | Self::Replace { .. } | Self::Restore { .. } => (&[], 0),
        }
    }

    /// The servers that the step puts load on.
    #[must_use]
    pub fn servers(&self) -> Vec<&str> {
        match self {
            Self::Copy { from, to, .. } => vec![from, to],
            Self::RaiseReplication { holders, to, .. } => holders.iter().chain(to).map(String::as_str).collect(),
            Self::Reconcile { holders, .. }
            | Self::Quarantine { holders, .. }
            | Self::Replace { holders, .. }
            | Self::Restore { holders, .. } => holders.iter().map(String::as_str).collect(),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Copy { volume, from, to, size } => {
                write!(f, "copy volume {volume} from {from} to {to} ({:.1} MiB)", mib(*size))
            }
            Self::RaiseReplication {
                volume, placement, to, ..
            } if to.is_empty() => {
                write!(f, "give all copies of volume {volume} the replication {placement}")
            }
            Self::RaiseReplication {
                volume,
                holders,
                to,
                size,
                ..
            } => write!(
                f,
                "give volume {volume} {} copies instead of {}: to {} ({:.1} MiB each)",
                holders.len() + to.len(),
                holders.len(),
                to.join(", "),
                mib(*size)
            ),
            Self::Reconcile { volume, holders } => {
                write!(f, "synchronise the copies of volume {volume}: {}", holders.join(", "))
            }
            Self::Quarantine {
                volume,
                candidate_servers,
                ..
            } if candidate_servers.len() == 1 => {
                write!(
                    f,
                    "quarantine the copy of volume {volume} at {}; its files are kept",
                    candidate_servers.concat()
                )
            }
            Self::Quarantine { volume, holders, .. } => {
                write!(
                    f,
                    "quarantine one of the {} copies of volume {volume}; its files are kept",
                    holders.len()
                )
            }
            Self::Replace {
                volume,
                server_addr,
                from,
                size,
                ..
            } => {
                write!(
                    f,
                    "replace the damaged copy of volume {volume} at {server_addr} with one from {from} ({:.1} MiB)",
                    mib(*size)
                )
            }
            Self::Restore {
                volume,
                server_addr,
                objects,
                ..
            } => {
                write!(
                    f,
                    "restore {} objects of volume {volume} at {server_addr} from other copies",
                    objects.len()
                )
            }
        }
    }
}

impl fmt::Display for GrowRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "add a volume ({}) to `{}` at {}",
            self.placement,
            super::collection_label(&self.collection),
            self.server_addr
        )
    }
}

impl fmt::Display for Allocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (bucket, servers) = (super::collection_label(&self.collection), self.servers.join(", "));
        write!(f, "add a volume ({}) to `{bucket}` at {servers}", self.placement)
    }
}

fn mib(bytes: u64) -> f64 {
    bytes as f64 / 1_048_576.0
}

/// A proposal to stop writes to an unresponsive volume server.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct FenceProposal {
    /// `host:port`.
    pub server: String,
}
