//! The commands of the Raft log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::backup::Backup;
use crate::cluster::RecordChange;
use crate::mariadb::{Admission, ClusterSpec, Evidence, Gtid, GtidSet, Watermark};
use crate::redis::{MapUpdate, Redis};
use crate::seaweedfs::Seaweedfs;
use crate::{Cause, ClusterId, Epoch, Incarnation, NodeId, OperationId, RouterId, UnixMillis};

/// One Raft log entry: an irreversible fact. A repeated `key` changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Idempotency key.
    pub key: OperationId,
    /// The target cluster. Empty in commands from single-cluster releases.
    #[serde(default)]
    pub cluster: ClusterId,
    /// Wall time of the proposal, for audit only.
    pub at: UnixMillis,
    /// The requester: `planner` or an operator's name.
    pub by: String,
    /// The state change.
    pub change: Change,
    /// Simulates a field added by a later release, in builds for `make test-upgrade`.
    #[cfg(feature = "next")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub news: Option<String>,
}

/// A change of the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "type")]
pub enum Change {
    /// Declares the cluster's nodes and policy.
    PolicyChanged {
        /// The declaration.
        spec: ClusterSpec,
    },
    /// Registers a node's first or replacement data directory.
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
        /// Why the epoch begins.
        cause: Cause,
        /// The observations that justify it.
        evidence: Vec<Evidence>,
    },
    /// The primary of the epoch is chosen.
    Elect {
        /// The epoch.
        epoch: Epoch,
        /// The elected node.
        candidate: NodeId,
        /// The position that the candidate must hold. It includes every acknowledged write.
        required: GtidSet,
        /// The ack set of the new epoch.
        ack_set: BTreeMap<NodeId, Incarnation>,
        /// The node positions that prove the election safe.
        positions: BTreeMap<NodeId, GtidSet>,
        /// The observations that justify it.
        evidence: Vec<Evidence>,
    },
    /// The epoch is open for clients.
    Open {
        /// The epoch.
        epoch: Epoch,
        /// GTID of its first transaction, the epoch row.
        #[serde(rename = "barrier")]
        epoch_row: Gtid,
        /// The observations that justify it, including the read fence.
        evidence: Vec<Evidence>,
    },
    /// The ack set of the epoch changes.
    AckSetChanged {
        /// The epoch.
        epoch: Epoch,
        /// The new set.
        ack_set: BTreeMap<NodeId, Incarnation>,
        /// The observations that justify it.
        evidence: Vec<Evidence>,
    },
    /// Sets whether commits wait for an acknowledgement while the ack set is empty, which is called *protection*. They
    /// must wait again before a replica joins it.
    Protection {
        /// The epoch.
        epoch: Epoch,
        /// Whether commits wait.
        on: bool,
        /// The observations that justify it.
        evidence: Vec<Evidence>,
    },
    /// Raises the watermarks of MariaDB nodes. It is frequent, so it records no event.
    WatermarksRaised {
        /// The new watermarks.
        watermarks: BTreeMap<NodeId, Watermark>,
    },
    /// Starts replacing a node's data directory with a copy from another node. Repeating it for the same directory
    /// updates the source and options.
    RebuildBegan {
        /// The node.
        node: NodeId,
        /// The directory to replace. The command is refused unless this is the registered one.
        incarnation: Incarnation,
        /// The node that the copy comes from; none lets the planner choose.
        source: Option<NodeId>,
        /// Commits may continue unprotected during the rebuild if no other replica can acknowledge.
        #[serde(default)]
        unprotected: bool,
        /// The node is permanently lost, and the operator accepts losing acknowledged writes that only it had.
        #[serde(default)]
        accept_loss: bool,
        /// The reason.
        why: String,
    },
    /// Cancels a rebuild that has not replaced the directory yet.
    RebuildCancelled {
        /// The node.
        node: NodeId,
        /// The reason.
        why: String,
    },
    /// Sets the routers that agents may admit. Each named router must confirm every epoch.
    RoutersAdmitted {
        /// The routers.
        routers: Admission,
    },
    /// Admits one router. Only in logs that predate [`Change::RoutersAdmitted`].
    RouterAdmitted {
        /// The router.
        router: RouterId,
    },
    /// Removes one router. Only in logs that predate `RoutersAdmitted`.
    RouterRemoved {
        /// The router.
        router: RouterId,
    },
    /// Enables a log [format](crate::FORMAT) that every supervisor supports.
    FormatRaised {
        /// The format.
        format: u32,
    },
    /// Suspends automatic action.
    Paused {
        /// The operator's reason.
        why: String,
        /// When the pause expires, if it does.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        until: Option<UnixMillis>,
    },
    /// Resumes automatic action.
    Resumed {
        /// The reason.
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
        /// The operator's reason.
        why: String,
    },
    /// The stored topology of a Redis cluster changes. The command's `cluster` is its name.
    RedisMapped {
        /// The update.
        update: MapUpdate,
    },
    /// The record of a Redis cluster changes. The command's `cluster` is its name.
    Redis {
        /// The change.
        change: Box<RecordChange<Redis>>,
        /// The operator's reason.
        why: Option<String>,
    },
    /// The record of a SeaweedFS cluster changes. The command's `cluster` is its name.
    Seaweedfs {
        /// The change.
        change: Box<RecordChange<Seaweedfs>>,
        /// The operator's reason.
        why: Option<String>,
    },
    /// The backup record changes.
    Backup {
        /// The change.
        change: Box<RecordChange<Backup>>,
        /// The operator's reason.
        why: Option<String>,
    },
    /// An audit entry without effect.
    Noted {
        /// The action to record.
        what: String,
        /// The reason.
        why: String,
    },
}
