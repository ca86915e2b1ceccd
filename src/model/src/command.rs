//! What is committed.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::backup::Backup;
use crate::cluster::RecordChange;
use crate::mariadb::{Admission, ClusterSpec, Evidence, Gtid, GtidSet};
use crate::redis::{MapUpdate, Redis};
use crate::seaweedfs::Seaweedfs;
use crate::{ClusterId, Epoch, Incarnation, NodeId, OperationId, RouterId, UnixMillis};

/// One Raft log entry: an irreversible fact. A repeated `key` changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Idempotency key.
    pub key: OperationId,
    /// The cluster that it is about. Commands of the first version name none: there was one.
    #[serde(default)]
    pub cluster: ClusterId,
    /// Wall time of the proposal, for audit only.
    pub at: UnixMillis,
    /// Who asked for it: `planner` or an operator's name.
    pub by: String,
    /// What changes.
    pub change: Change,
    /// Stands for what a later version adds, in builds for `make test-upgrade`.
    #[cfg(feature = "next")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub news: Option<String>,
}

/// What changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "type")]
pub enum Change {
    /// The declared cluster and policy, as the leader was configured.
    PolicyChanged {
        /// The declaration.
        spec: ClusterSpec,
    },
    /// A node's data directory became known, or was replaced.
    NodeRegistered {
        /// The node.
        node: NodeId,
        /// Its data directory.
        incarnation: Incarnation,
        /// Its `server_id`.
        server_id: u32,
    },
    /// A new epoch begins; the old primary's term is over.
    Begin {
        /// The new epoch.
        epoch: Epoch,
        /// Why.
        cause: Cause,
        /// What was seen.
        evidence: Vec<Evidence>,
    },
    /// The primary of the epoch is chosen.
    Elect {
        /// The epoch.
        epoch: Epoch,
        /// Who.
        candidate: NodeId,
        /// What it holds: nothing acknowledged lies beyond.
        required: GtidSet,
        /// Who may acknowledge under it.
        ack_set: BTreeMap<NodeId, Incarnation>,
        /// The positions that prove it.
        positions: BTreeMap<NodeId, GtidSet>,
        /// What was seen.
        evidence: Vec<Evidence>,
    },
    /// The epoch is open for clients.
    Open {
        /// The epoch.
        epoch: Epoch,
        /// GTID of its first transaction, the epoch row.
        barrier: Gtid,
        /// What was seen, the read fence included.
        evidence: Vec<Evidence>,
    },
    /// The ack set of the epoch changes.
    AckSetChanged {
        /// The epoch.
        epoch: Epoch,
        /// The new set.
        ack_set: BTreeMap<NodeId, Incarnation>,
        /// Why.
        evidence: Vec<Evidence>,
    },
    /// Whether commits wait for an acknowledgement while the ack set is empty: they do again before a replica joins it.
    Protection {
        /// The epoch.
        epoch: Epoch,
        /// They wait.
        on: bool,
        /// Why.
        evidence: Vec<Evidence>,
    },
    /// A node's data directory is given up and made anew from another node's. Repeated for the same directory it names another source.
    RebuildBegan {
        /// The node.
        node: NodeId,
        /// The directory that is given up; a command that names another one than the registered is refused.
        incarnation: Incarnation,
        /// The node that the copy comes from; none lets the planner choose.
        source: Option<NodeId>,
        /// Commits may go on without protection meanwhile, if nobody else can acknowledge.
        #[serde(default)]
        unprotected: bool,
        /// The node is lost for good, and with it acknowledged writes that only it may have had.
        #[serde(default)]
        accept_loss: bool,
        /// Why.
        why: String,
    },
    /// A rebuild that has not replaced anything yet is called off.
    RebuildCancelled {
        /// The node.
        node: NodeId,
        /// Why.
        why: String,
    },
    /// Which routers doors may admit from now on. Each that is named must confirm every epoch.
    RoutersAdmitted {
        /// The routers.
        routers: Admission,
    },
    /// One more router may be admitted. Only in logs from before there was [`Change::RoutersAdmitted`].
    RouterAdmitted {
        /// The router.
        router: RouterId,
    },
    /// A router is forgotten. Only in such logs.
    RouterRemoved {
        /// The router.
        router: RouterId,
    },
    /// Every supervisor understands this [format](crate::FORMAT): from now on it is written.
    FormatRaised {
        /// The format.
        format: u32,
    },
    /// No automatic action from now on.
    Paused {
        /// Why.
        why: String,
        /// When it ends by itself, if it does.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        until: Option<UnixMillis>,
    },
    /// Automatic action again.
    Resumed {
        /// Why.
        why: String,
    },
    /// A MariaDB node enters or leaves maintenance.
    Maintenance {
        /// The node.
        node: NodeId,
        /// Whether it enters.
        on: bool,
        /// The operator's reason.
        why: String,
    },
    /// The cluster is no longer supervised, and its id is never used again.
    Removed {
        /// Why.
        why: String,
    },
    /// The map of a Redis Cluster changes. The command's `cluster` is that one's name.
    RedisMapped {
        /// What changes in it.
        update: MapUpdate,
    },
    /// The record of a Redis cluster changes. The command's `cluster` is its name.
    Redis {
        /// What changes in it.
        change: Box<RecordChange<Redis>>,
        /// The operator's reason.
        why: Option<String>,
    },
    /// The record of a SeaweedFS cluster changes. The command's `cluster` is its name.
    Seaweedfs {
        /// What changes in it.
        change: Box<RecordChange<Seaweedfs>>,
        /// The operator's reason.
        why: Option<String>,
    },
    /// The backup record changes.
    Backup {
        /// What changes in it.
        change: Box<RecordChange<Backup>>,
        /// The operator's reason.
        why: Option<String>,
    },
    /// An audit entry without effect.
    Noted {
        /// What was done.
        what: String,
        /// Why.
        why: String,
    },
}

/// Why an epoch begins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "cause")]
pub enum Cause {
    /// The first primary.
    Bootstrap,
    /// The primary's server ended or was restarted.
    PrimaryDown,
    /// Nothing heard of the primary.
    PrimarySilent,
    /// The primary lives but no replica can acknowledge.
    ReplicationCut,
    /// The primary's disk takes no writes.
    DiskStalled,
    /// The elected candidate was lost before it opened, or did not get ready while another could.
    CandidateLost,
    /// Asked for by an operator or by a planned stop.
    Switchover {
        /// Who shall take over; none means the best.
        target: Option<NodeId>,
        /// Why.
        why: String,
    },
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bootstrap => f.write_str("first primary"),
            Self::PrimaryDown => f.write_str("the primary's server ended"),
            Self::PrimarySilent => f.write_str("the primary is silent"),
            Self::ReplicationCut => f.write_str("no replica can acknowledge the primary"),
            Self::DiskStalled => f.write_str("the primary's disk takes no writes"),
            Self::CandidateLost => f.write_str("the elected candidate was lost, or did not get ready"),
            Self::Switchover {
                target: Some(target),
                why,
            } => {
                write!(f, "switchover to {target}: {why}")
            }
            Self::Switchover { target: None, why } => write!(f, "switchover: {why}"),
        }
    }
}

/// The answer to a committed command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "reply")]
pub enum Reply {
    /// It took effect.
    Applied {
        /// Its log index.
        index: u64,
    },
    /// It was applied before under the same key.
    Repeated {
        /// The first one's log index.
        index: u64,
    },
    /// It had no effect.
    Refused {
        /// Why.
        why: Refusal,
    },
}

/// Why a committed command had no effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "code")]
pub enum Refusal {
    /// It belongs to another epoch.
    StaleEpoch {
        /// The agreed epoch.
        current: Epoch,
    },
    /// The phase does not allow it.
    WrongPhase {
        /// For people.
        why: String,
    },
    /// It names a node that is not declared.
    UnknownNode {
        /// The node.
        node: NodeId,
    },
    /// No such cluster was ever declared.
    UnknownCluster {
        /// The cluster.
        cluster: ClusterId,
    },
    /// The cluster was removed; another one needs an id of its own.
    Removed {
        /// The cluster.
        cluster: ClusterId,
    },
    /// Already so.
    NoChange,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StaleEpoch { current } => write!(f, "stale epoch: epoch {current} is agreed"),
            Self::WrongPhase { why } => f.write_str(why),
            Self::UnknownNode { node } => write!(f, "node `{node}` is not declared"),
            Self::UnknownCluster { cluster } => write!(f, "cluster `{cluster}` is not declared"),
            Self::Removed { cluster } => {
                write!(
                    f,
                    "cluster `{cluster}` was removed; give a new cluster an id of its own"
                )
            }
            Self::NoChange => f.write_str("already so"),
        }
    }
}
