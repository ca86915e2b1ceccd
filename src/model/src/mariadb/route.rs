//! What routers follow.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{ClusterId, Epoch, NodeId, RouterId};

/// Where a node can be reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// The node.
    pub node: NodeId,
    /// `host:port` of its agent's door.
    pub door: String,
}

/// An immutable routing snapshot. `writable` is none while the epoch is not open: then new connections are held.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteTable {
    /// Whose table.
    pub cluster: ClusterId,
    /// The epoch; a router never lowers its highest.
    pub epoch: Epoch,
    /// Raft log index of the state that it was derived from.
    pub index: u64,
    /// Grows with each change between two log entries (a replica came or went).
    pub revision: u64,
    /// The primary, if its epoch is open.
    pub writable: Option<Endpoint>,
    /// Who becomes the primary once its epoch opens: routers may wait at its door, which lets nobody in before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elected: Option<Endpoint>,
    /// Where reads may go, best first; empty means the primary.
    pub readable: Vec<Endpoint>,
    /// The replicas that serve no reads. A failover may still promote one, so routers resolve their names in advance.
    ///
    /// A lost primary whose failover is held back is listed here as well as in `writable`: its epoch is still open, and it may return.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub standby: Vec<Endpoint>,
    /// There are too many routers to wait for each by name: their next regular report is confirmation enough.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub nobody_waits: bool,
}

impl RouteTable {
    /// Order of issue: by epoch, log index and revision.
    #[must_use]
    pub fn cmp_issue(&self, other: &Self) -> Ordering {
        (self.epoch, self.index, self.revision).cmp(&(other.epoch, other.index, other.revision))
    }
}

/// A router's confirmation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouterReport {
    /// Who.
    pub router: RouterId,
    /// It has no connection left of an epoch below this one, and never will.
    pub confirmed: Epoch,
    /// The table in use.
    pub index: u64,
    /// Client connections open.
    pub connections: u64,
    /// Client connections waiting for a primary.
    pub held: u64,
    /// Nodes whose door it has been dialling in vain for seconds, with the last error.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unreachable: BTreeMap<NodeId, String>,
    /// Why it cannot write its state file, and so could not confirm the next epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_fault: Option<String>,
    /// Why it has not been able to read the servers' accounts for seconds, until somebody acts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_fault: Option<String>,
    /// While the primary is unreachable, the nodes that accept its new connections. None from older routers, which do not probe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alternatives: Option<BTreeSet<NodeId>>,
}

impl RouterReport {
    /// An older report says nothing of the present: routers report more often.
    pub const AGE_MAX: Duration = Duration::from_secs(5);
}
