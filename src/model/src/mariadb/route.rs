//! The route table that routers follow, and their reports.
//!
//! The read fence waits for each router to confirm the epoch, unless agents admit any router instead of a list of
//! names.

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
    /// `host:port` of its agent's proxy port.
    pub door: String,
}

/// An immutable routing snapshot. `writable` is none while the epoch is not open: then new connections are held.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteTable {
    /// The cluster.
    pub cluster: ClusterId,
    /// The epoch; a router never lowers its highest.
    pub epoch: Epoch,
    /// Raft log index of the state that it was derived from.
    pub index: u64,
    /// Grows with each change between two log entries (a replica came or went).
    pub revision: u64,
    /// The primary, if its epoch is open.
    pub writable: Option<Endpoint>,
    /// The elected candidate. Routers may connect to its proxy early; it admits them once the epoch opens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elected: Option<Endpoint>,
    /// Where reads may go, best first; empty means the primary.
    pub readable: Vec<Endpoint>,
    /// The replicas that serve no reads. A failover may still promote one, so routers resolve their names in advance.
    ///
    /// A lost primary whose failover is held back is listed here as well as in `writable`: its epoch is still open, and it may return.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub standby: Vec<Endpoint>,
    /// There are too many routers to wait for each by name, so a router may confirm the epoch in its next regular
    /// report.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "nobody_waits")]
    pub lazy_confirmation: bool,
}

impl RouteTable {
    /// Orders tables from oldest to newest: by epoch, log index and revision.
    #[must_use]
    pub fn cmp_version(&self, other: &Self) -> Ordering {
        (self.epoch, self.index, self.revision).cmp(&(other.epoch, other.index, other.revision))
    }
}

/// A router's report to the supervisors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouterReport {
    /// The reporting router.
    pub router: RouterId,
    /// The router has closed all connections of lower epochs, and opens no new ones.
    pub confirmed: Epoch,
    /// The log index of the route table in use.
    pub index: u64,
    /// Client connections open.
    pub connections: u64,
    /// Client connections waiting for a primary.
    #[serde(rename = "held")]
    pub held_connections: u64,
    /// The nodes whose proxy port it has failed to reach for seconds, with the last error.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unreachable: BTreeMap<NodeId, String>,
    /// Why it cannot write its state file, and so could not confirm the next epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_fault: Option<String>,
    /// Why it has been unable to read the servers' accounts for seconds. An operator must fix this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_fault: Option<String>,
    /// While the primary is unreachable, the nodes that accept its new connections. None from older routers, which do not probe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "alternatives")]
    pub reachable_alternatives: Option<BTreeSet<NodeId>>,
}

impl RouterReport {
    /// Older reports are stale: routers report more often than this.
    pub const AGE_MAX: Duration = Duration::from_secs(5);
}
