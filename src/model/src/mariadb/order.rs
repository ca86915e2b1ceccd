//! Orders and lease grants from the supervisors to an agent.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::mariadb::{Admission, GtidSet};
use crate::{Epoch, NodeId, OperationId};

/// The desired state of a node. Executing an order twice is harmless.
///
/// An agent refuses an order whose epoch is below its promise, or whose `index` is below the highest that it has seen
/// in that epoch. This rejects delayed messages from a deposed leader (I2 and I16 in docs/protocol.md).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The epoch it belongs to.
    pub epoch: Epoch,
    /// Raft log index of the state that it was derived from.
    pub index: u64,
    /// For a primary: commits do not wait for an acknowledgement, because the committed ack set is empty and the policy
    /// permits that.
    #[serde(default)]
    pub unprotected: bool,
    /// For a crashed primary: the position up to which it keeps its binlog at restart. Everything later is truncated.
    /// Without it, MariaDB's own truncation can remove transactions that replicas have received.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "kept")]
    pub keep_binlog_until: Option<GtidSet>,
    /// The desired role.
    pub task: Task,
}

/// The role that a node is ordered to take.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "be")]
pub enum Task {
    /// Stop taking part in older epochs, then report positions. A primary is killed and restarted behind the boot gate.
    /// A replica closes its connection to the primary and stops receiving. A stopped server starts behind the boot gate
    /// and salvages its relay logs.
    Revoke,
    /// A primary freezes commits for a switchover. The freeze ends after `limit` unless another order arrives.
    Freeze {
        /// The maximum duration of the freeze.
        limit: Duration,
    },
    /// A replica of `source`.
    Follow {
        /// The primary.
        source: NodeId,
        /// `host:port` of its agent's proxy port.
        source_door: String,
        /// The primary's position in [`crate::mariadb::LOCAL_DOMAIN`]. The replica starts after it; otherwise the
        /// primary would search for it in long or purged binlogs.
        #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
        #[serde(rename = "source_local")]
        source_local_position: GtidSet,
        /// A position that the primary is known to hold. A replica discards a relay log that it cannot apply if this
        /// covers it, then receives and acknowledges it again.
        #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
        #[serde(rename = "source_holds")]
        source_min_position: GtidSet,
    },
    /// Apply the relay log, enable semi-sync, write the epoch row and wait for its acknowledgement. Clients are not
    /// admitted yet.
    Promote {
        /// The operation that caused it; written into the epoch row.
        operation: OperationId,
        /// The replicas whose acknowledgements count.
        ack_set: BTreeSet<NodeId>,
        /// The position that it must hold first.
        required: GtidSet,
    },
    /// Serve clients as the primary while holding a lease.
    Serve {
        /// The replicas whose acknowledgements count.
        ack_set: BTreeSet<NodeId>,
        /// The routers whose connections the agent's proxy accepts.
        routers: Admission,
    },
    /// Replace the data directory with a copy from `source`. Sent only to a node that is outside the ack set and on
    /// which no safety proof depends (I3).
    Rebuild {
        /// The rebuild's id.
        operation: OperationId,
        /// The node that the copy comes from.
        source: NodeId,
        /// `host:port` of its agent's proxy port.
        source_door: String,
    },
}

/// Permission for a primary to serve clients until `sent + ttl`, where `sent` is the time at which its agent sent
/// report `seq`. Counting from that time makes the lease expire earlier for the holder than for the grantor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseGrant {
    /// The epoch in which it is valid.
    pub epoch: Epoch,
    /// The report it answers.
    pub seq: u64,
    /// Its duration, from the sending of that report.
    pub ttl: Duration,
}
