//! The input of the invariant checks: what actually happened in a run, regardless of what any component observed.
//!
//! The simulation and the planner's property tests fill it. A check passes trivially if its fields are left empty.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::mariadb::{GtidSet, Observations, Order, Phase, Plan, ProxyState, State};
use quorate_model::{Change, Epoch, Moment, NodeId, RouterId};

/// A client's write, unique in the run.
pub type Row = u64;

/// The record of a run. `at` is always simulated real time, not a component's clock.
#[derive(Debug, Clone, Default)]
pub struct Trace {
    /// The latest committed state.
    pub committed: State,
    /// The current state of each node.
    pub nodes: BTreeMap<NodeId, Node>,
    /// The ack set of each epoch, as last committed.
    pub ack_sets: BTreeMap<Epoch, BTreeSet<NodeId>>,
    /// Committed changes that took effect, in the order of the log.
    pub decisions: Vec<Decision>,
    /// Elections, with the elected node's actual data.
    pub elections: Vec<Election>,
    /// Openings, with the primary's actual data.
    pub openings: Vec<Opening>,
    /// Promises, in the order in which they were persisted.
    pub promises: Vec<(NodeId, Epoch)>,
    /// Orders that agents processed.
    pub processed_orders: Vec<ProcessedOrder>,
    /// Writes that were acknowledged to a client.
    pub writes: Vec<Write>,
    /// Revocations of replicas.
    pub revocations: Vec<Revocation>,
    /// Reads through routers.
    pub reads: Vec<Read>,
    /// Leases, including failsafe leases.
    pub leases: Vec<Lease>,
    /// Server starts.
    pub boots: Vec<Boot>,
    /// Relay log events that were discarded unapplied.
    pub discards: Vec<Discard>,
    /// Waiting commits that were released without an acknowledgement.
    pub releases: Vec<Release>,
    /// Executed plans, with their inputs.
    pub plans: Vec<Planned>,
    /// The final state, after all faults were removed.
    pub ending: Option<Ending>,
}

/// The current state of a node.
#[derive(Debug, Clone)]
pub struct Node {
    /// Its promise on disk.
    pub promised: Epoch,
    /// The epoch in which its server has the primary role, if any.
    pub primary: Option<Epoch>,
    /// Whether the server accepts client writes.
    pub writable: bool,
    /// Whether a switchover holds back all its commits.
    pub is_frozen: bool,
    /// Whether commits wait for an acknowledgement.
    pub semi_sync: bool,
    /// Nodes whose acknowledgement would reach its server now.
    pub ackers: BTreeSet<NodeId>,
    /// The state of its agent's proxy port.
    pub proxy: ProxyState,
    /// Whether it has a valid lease.
    pub leased: bool,
}

impl Default for Node {
    /// A node that is down.
    fn default() -> Self {
        Self {
            promised: Epoch::ZERO,
            primary: None,
            writable: false,
            is_frozen: false,
            semi_sync: true,
            ackers: BTreeSet::new(),
            proxy: ProxyState::Closed,
            leased: false,
        }
    }
}

/// A committed change that took effect.
#[derive(Debug, Clone)]
pub struct Decision {
    /// Its log index.
    pub index: u64,
    /// The requester: `planner` or an operator.
    pub by: String,
    /// Whether the cluster was paused before it.
    pub paused: bool,
    /// The change.
    pub change: Change,
}

/// An election.
#[derive(Debug, Clone)]
pub struct Election {
    /// The epoch.
    pub epoch: Epoch,
    /// The node.
    pub node: NodeId,
    /// The position that the previous election required.
    pub required_before: GtidSet,
    /// The position that the elected node reported.
    pub position: GtidSet,
    /// The acknowledged writes that it had actually received or applied.
    pub holds: BTreeSet<Row>,
    /// The writes that were acknowledged to clients by then.
    pub acknowledged: BTreeSet<Row>,
}

/// The opening of an epoch.
#[derive(Debug, Clone)]
pub struct Opening {
    /// The epoch.
    pub epoch: Epoch,
    /// The primary.
    pub node: NodeId,
    /// The time of the opening.
    pub at: Moment,
    /// Whether another node held the epoch row.
    pub row_acknowledged: bool,
    /// The writes that its server actually had.
    pub holds: BTreeSet<Row>,
}

/// An order that an agent processed.
#[derive(Debug, Clone)]
pub struct ProcessedOrder {
    /// The agent's node.
    pub node: NodeId,
    /// The order.
    pub order: Order,
    /// Its promise before the order.
    pub promised: Epoch,
    /// Whether the node already satisfied the order.
    pub already_satisfied: bool,
    /// Whether the promise, server, proxy port or relay changed.
    pub changed: bool,
}

/// A write that was acknowledged to a client.
#[derive(Debug, Clone)]
pub struct Write {
    /// The write.
    pub row: Row,
    /// Its epoch.
    pub epoch: Epoch,
    /// The primary that acknowledged it.
    pub node: NodeId,
    /// When the client received OK.
    pub at: Moment,
    /// Other nodes that held it then.
    pub held_by: BTreeSet<NodeId>,
    /// Whether unprotected commits were allowed then.
    pub unprotected: bool,
}

/// A revocation, after which the node acknowledges nothing in a lower epoch.
#[derive(Debug, Clone)]
pub struct Revocation {
    /// The node.
    pub node: NodeId,
    /// The new epoch.
    pub epoch: Epoch,
    /// When its replication stream was disconnected.
    pub at: Moment,
}

/// A read through a router.
#[derive(Debug, Clone)]
pub struct Read {
    /// The router.
    pub router: RouterId,
    /// The epoch of its connection.
    pub epoch: Epoch,
    /// When it started at the server.
    pub at: Moment,
}

/// A lease.
#[derive(Debug, Clone)]
pub struct Lease {
    /// The node.
    pub node: NodeId,
    /// The epoch.
    pub epoch: Epoch,
    /// When it expires for the holder.
    pub holder_end: Moment,
    /// When it expires for the grantor or the grantor's successor.
    pub grantor_end: Moment,
}

/// A server start.
#[derive(Debug, Clone)]
pub struct Boot {
    /// The node.
    pub node: NodeId,
    /// Whether it started read-only.
    pub read_only: bool,
    /// Whether a replication thread ran.
    pub replicating: bool,
    /// Whether primary-side semi-sync was enabled.
    pub armed: bool,
    /// Whether the proxy port was closed.
    pub proxy_closed: bool,
}

/// Relay log events that were discarded unapplied.
#[derive(Debug, Clone)]
pub struct Discard {
    /// The node.
    pub node: NodeId,
    /// The acknowledged writes among them.
    pub rows: BTreeSet<Row>,
    /// The writes that the elected primary or another vouching ack set member had then.
    pub covered: BTreeSet<Row>,
}

/// An event that released the waiting commits of a running server without an acknowledgement.
#[derive(Debug, Clone)]
pub struct Release {
    /// The node.
    pub node: NodeId,
    /// The number of waiting commits.
    pub waiting: u64,
    /// The cause: `semi-sync off`, `KILL` or `SIGTERM`.
    pub how: String,
}

/// An executed plan, with its inputs.
#[derive(Debug, Clone)]
pub struct Planned {
    /// The committed state.
    pub state: State,
    /// The observations.
    pub observed: Observations,
    /// The leader's clock.
    pub now: Moment,
    /// The resulting plan.
    pub plan: Plan,
}

/// The end of a run, after a period without faults.
#[derive(Debug, Clone)]
pub struct Ending {
    /// The length of that period.
    pub fault_free_for: Duration,
    /// The time within which an epoch must open.
    pub bound: Duration,
    /// Whether a supervisor quorum, the whole ack set and a candidate were available, with all their received data.
    pub all_available: bool,
    /// The phase.
    pub phase: Phase,
    /// The number of epoch changes in the second half of the period.
    pub late_epoch_changes: u64,
    /// The reasons for which the plan waits.
    pub held_back: Vec<String>,
}
