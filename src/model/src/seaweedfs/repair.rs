//! What is wrong, and what mends it.

use std::fmt;

use super::{ObjectId, Placement, VolumeId};
use crate::Finding;

/// One change at one volume server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// A further copy of a volume.
    Copy {
        /// Which.
        volume: VolumeId,
        /// `host:port` of the server that has it.
        from: String,
        /// `host:port` of the one that gets it.
        to: String,
        /// In bytes.
        size: u64,
    },
    /// A volume that was written with fewer copies than its bucket shall have gets them.
    Raise {
        /// Which.
        volume: VolumeId,
        /// Where its copies belong from now on.
        placement: Placement,
        /// `host:port` of the servers that have it.
        holders: Vec<String>,
        /// `host:port` of those that get it.
        to: Vec<String>,
        /// In bytes.
        size: u64,
    },
    /// Copies that were not written to together are compared, and each gets what it lacks.
    Reconcile {
        /// Which.
        volume: VolumeId,
        /// `host:port` of all servers that have it.
        holders: Vec<String>,
    },
    /// A copy more than wanted is taken out of use: one that the others can do without. Its files stay.
    PutAside {
        /// Which.
        volume: VolumeId,
        /// `host:port` of all servers that have it.
        holders: Vec<String>,
        /// Those that may do without it, the best one first.
        any_of: Vec<String>,
        /// Those whose objects count even if no other copy has them: servers that have them may be away.
        valued: Vec<String>,
    },
    /// A torn copy is made anew on its own server, since no other one can take a copy. The others first get what only it has.
    Replace {
        /// Which.
        volume: VolumeId,
        /// `host:port` of the server with the torn copy.
        at: String,
        /// `host:port` of one with a sound copy.
        from: String,
        /// `host:port` of all servers that have it.
        holders: Vec<String>,
        /// In bytes.
        size: u64,
    },
    /// Corrupt objects of a copy are written again, from copies where they match their checksums.
    Restore {
        /// Which.
        volume: VolumeId,
        /// `host:port` of the server where they are corrupt.
        at: String,
        /// Those objects.
        objects: Vec<ObjectId>,
        /// `host:port` of all servers that have the volume.
        holders: Vec<String>,
    },
}

/// A further, empty volume for a bucket whose writable volumes all have a copy on one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Growth {
    /// The bucket.
    pub collection: String,
    /// Where its copies belong.
    pub placement: Placement,
    /// `host:port` of the server that all writes depend on.
    pub without: String,
    /// `host:port` of the server for the first copy. The masters choose the others.
    pub at: String,
}

/// An empty volume that is made at these servers, not by the masters: they would choose one that hangs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Allocation {
    /// The bucket.
    pub collection: String,
    /// Where its copies belong.
    pub placement: Placement,
    /// `host:port` of the server for each copy.
    pub servers: Vec<String>,
}

/// Something that is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    /// The finding. Its remedy is for what no step repairs.
    pub finding: Finding,
    /// What mends it, in this order.
    pub steps: Vec<Step>,
}

impl std::ops::Deref for Trouble {
    type Target = Finding;

    fn deref(&self) -> &Finding {
        &self.finding
    }
}

impl From<Finding> for Trouble {
    fn from(finding: Finding) -> Self {
        Self {
            finding,
            steps: Vec::new(),
        }
    }
}

/// What was found out about a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Examination {
    /// Volumes.
    pub volumes: usize,
    /// Those with all copies that they should have.
    pub complete: usize,
    /// What is wrong, worst first.
    pub troubles: Vec<Trouble>,
}

impl Step {
    /// Whose copies it is about.
    #[must_use]
    pub const fn volume(&self) -> VolumeId {
        match self {
            Self::Copy { volume, .. }
            | Self::Raise { volume, .. }
            | Self::Reconcile { volume, .. }
            | Self::PutAside { volume, .. }
            | Self::Replace { volume, .. }
            | Self::Restore { volume, .. } => *volume,
        }
    }

    /// The bytes that it is known to copy.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        match self {
            Self::Copy { size, .. } | Self::Replace { size, .. } => *size,
            Self::Raise { size, to, .. } => size.saturating_mul(to.len() as u64),
            Self::Reconcile { .. } | Self::PutAside { .. } | Self::Restore { .. } => 0,
        }
    }

    /// The servers that get an additional copy, and its size in bytes.
    #[must_use]
    pub fn new_copies(&self) -> (&[String], u64) {
        match self {
            Self::Copy { to, size, .. } => (std::slice::from_ref(to), *size),
            Self::Raise { to, size, .. } => (to, *size),
            Self::Reconcile { .. } | Self::PutAside { .. } | Self::Replace { .. } | Self::Restore { .. } => (&[], 0),
        }
    }

    /// The servers that it keeps busy.
    #[must_use]
    pub fn servers(&self) -> Vec<&str> {
        match self {
            Self::Copy { from, to, .. } => vec![from, to],
            Self::Raise { holders, to, .. } => holders.iter().chain(to).map(String::as_str).collect(),
            Self::Reconcile { holders, .. }
            | Self::PutAside { holders, .. }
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
            Self::Raise {
                volume, placement, to, ..
            } if to.is_empty() => {
                write!(f, "give all copies of volume {volume} the replication {placement}")
            }
            Self::Raise {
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
            Self::PutAside { volume, any_of, .. } if any_of.len() == 1 => {
                write!(
                    f,
                    "quarantine the copy of volume {volume} at {}; its files are kept",
                    any_of.concat()
                )
            }
            Self::PutAside { volume, holders, .. } => {
                write!(
                    f,
                    "quarantine one of the {} copies of volume {volume}; its files are kept",
                    holders.len()
                )
            }
            Self::Replace {
                volume, at, from, size, ..
            } => {
                write!(
                    f,
                    "replace the damaged copy of volume {volume} at {at} with one from {from} ({:.1} MiB)",
                    mib(*size)
                )
            }
            Self::Restore {
                volume, at, objects, ..
            } => {
                write!(
                    f,
                    "restore {} objects of volume {volume} at {at} from other copies",
                    objects.len()
                )
            }
        }
    }
}

impl fmt::Display for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "add a volume ({}) to `{}` at {}",
            self.placement,
            super::label(&self.collection),
            self.at
        )
    }
}

impl fmt::Display for Allocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (bucket, servers) = (super::label(&self.collection), self.servers.join(", "));
        write!(f, "add a volume ({}) to `{bucket}` at {servers}", self.placement)
    }
}

fn mib(bytes: u64) -> f64 {
    bytes as f64 / 1_048_576.0
}

/// A volume server that does not answer shall get no new data.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Fence {
    /// `host:port`.
    pub server: String,
}
