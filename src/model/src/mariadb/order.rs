//! What the supervisors tell an agent.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::mariadb::{Admission, GtidSet};
use crate::{Epoch, NodeId, OperationId};

/// An absolute order: what the node shall *be*. Carrying it out twice is harmless.
///
/// An agent refuses an order whose epoch is lower than its promise, and within an epoch one whose `index` is lower
/// than the highest it has seen, so a late message of a deposed leader bounces (invariants I2, I16).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The epoch it belongs to.
    pub epoch: Epoch,
    /// Raft log index of the state that it was derived from.
    pub index: u64,
    /// For a primary: commits wait for nobody, since nobody can acknowledge and that was agreed to.
    #[serde(default)]
    pub unprotected: bool,
    /// For a server that died while it led: the end of what others have of its binlog. That much stays when it starts again, and
    /// nothing after it. Without this the server truncates by itself, which takes away transactions that others have received.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<GtidSet>,
    /// What to be.
    pub task: Task,
}

/// What a node shall be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "be")]
pub enum Task {
    /// Harmless and silent: a primary is killed and booted behind the gate; a replica cuts its tunnel and stops
    /// receiving; a server that is down is booted behind the gate and salvaged. Then: positions.
    Revoke,
    /// A primary whose commits are frozen, for a handover. Ends by itself after `limit` unless a further order came.
    Freeze {
        /// Longest freeze.
        limit: Duration,
    },
    /// A replica of `source`.
    Follow {
        /// The primary.
        source: NodeId,
        /// `host:port` of its agent's door.
        source_door: String,
        /// End of what the primary once logged for itself ([`crate::mariadb::LOCAL_DOMAIN`]): the replica begins after it. Otherwise the
        /// primary would look for it in binlogs that are long or purged.
        #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
        source_local: GtidSet,
        /// What the primary holds for certain. A replica that can never apply what it has received gives that up if it is in here: it
        /// receives it again, and acknowledges.
        #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
        source_holds: GtidSet,
    },
    /// Primary to be: drain, arm, write the epoch row, wait for its acknowledgement; clients stay out.
    Promote {
        /// The operation that caused it; written into the epoch row.
        operation: OperationId,
        /// Whose acknowledgements count.
        ack_set: BTreeSet<NodeId>,
        /// What it must hold before anything else.
        required: GtidSet,
    },
    /// Primary, open to clients while leased.
    Serve {
        /// Whose acknowledgements count.
        ack_set: BTreeSet<NodeId>,
        /// Which routers are admitted.
        routers: Admission,
    },
    /// Out of service while its data directory is replaced by a copy of `source`'s. Given only to a node that may acknowledge
    /// nothing and that no proof rests on (invariant I3).
    Rebuild {
        /// Which rebuild.
        operation: OperationId,
        /// The node that the copy comes from.
        source: NodeId,
        /// `host:port` of its agent's door.
        source_door: String,
    },
}

/// Leave for a primary's door to serve clients until `sent + ttl`, where `sent` is the time at which the agent
/// sent report number `seq`. Counting from its own send time makes the holder's end earlier than the grantor's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseGrant {
    /// For which epoch.
    pub epoch: Epoch,
    /// The report it answers.
    pub seq: u64,
    /// How long, from the sending of that report.
    pub ttl: Duration,
}
