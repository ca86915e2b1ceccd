//! The planner's output: actions, their reasons, and the status of the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::mariadb::{GtidSet, Order, RouteTable, StuckCode};
use crate::{Change, Epoch, Moment, NodeId};

/// The planner's decision. The same value serves for execution, dry runs and `quorate explain`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The changes to commit, in order. Each may depend on the earlier ones.
    pub changes: Vec<Change>,
    /// The order for each node. A node that is absent gets none.
    pub orders: BTreeMap<NodeId, Order>,
    /// The route table for the routers.
    pub routes: Option<RouteTable>,
    /// The node and epoch for which a lease may be granted.
    pub lease: Option<(NodeId, Epoch)>,
    /// The reasons for the changes and orders.
    pub reasons: Vec<Reason>,
    /// Deferred actions, with their conditions and deadlines.
    pub held_back: Vec<HeldBack>,
    /// The status of each node.
    pub nodes: BTreeMap<NodeId, NodeAssessment>,
    /// Why writes are blocked; none while they succeed, or during a brief change of primary.
    pub blocked: Option<Blocked>,
    /// What would happen if the primary's machine were lost now.
    pub forecast: Forecast,
}

/// Why no write is being acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blocked {
    /// The cause.
    pub why: String,
    /// The operator's next step; none if the supervisors recover automatically.
    pub remedy: Option<String>,
    /// Too few agents report to be sure: writes may still succeed.
    pub unknown: bool,
}

/// One justification: an observation and what follows from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reason {
    /// The subject: a node, a router or the cluster.
    pub about: String,
    /// The observation and its consequence.
    pub because: String,
}

/// A deferred action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldBack {
    /// The action.
    pub what: String,
    /// The condition that it waits for.
    pub waiting_for: String,
    /// When the wait times out, if it does.
    pub until: Option<Moment>,
}

/// A node's role in the current epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeRole {
    /// The primary or the elected candidate.
    Primary,
    /// Replicates.
    Replica,
    /// Neither.
    None,
}

/// A node's condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// It performs its role.
    Healthy,
    /// It is starting or changing role.
    Joining,
    /// Behind by more than the policy allows.
    Lagging,
    /// Its server does not answer, its disk accepts no writes, or it cannot recover by itself.
    Stuck,
    /// Server not running.
    Down,
    /// Its agent has stopped reporting.
    Silent,
    /// Its data differs from the primary's, and it needs a rebuild.
    Diverged,
    /// Its data directory is being replaced by a copy of another node's.
    Rebuilding,
    /// Not seen yet.
    Unknown,
}

/// The planner's assessment of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAssessment {
    /// Its role.
    pub role: NodeRole,
    /// Its condition.
    pub state: NodeState,
    /// The cause of [`NodeState::Stuck`], if it has a code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stuck: Option<StuckCode>,
    /// Its applied position.
    pub gtid: GtidSet,
    /// Replication lag in milliseconds; none if it is unknown or the reading is stale.
    pub lag_ms: Option<u64>,
    /// The age of the server's last response; none while the server is not running.
    pub age: Option<Duration>,
    /// An explanation for operators.
    pub note: String,
}

/// The expected outcome if the primary's machine were lost now.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forecast {
    /// The node that would be promoted; none if the failover would be blocked.
    pub successor: Option<NodeId>,
    /// Transactions it would have to apply first.
    pub backlog: u64,
    /// The estimated time to apply them: at least as long as its applier has already been busy.
    pub applying: Duration,
    /// An explanation of the choice, or of why there is no successor.
    pub note: String,
    /// How long the primary may be silent before it is suspected.
    pub silence_threshold: Option<Duration>,
}
