//! The inputs and outputs of the state machine.

use std::sync::Arc;
use std::time::Duration;

use quorate_model::mariadb::{AgentReport, LeaseGrant, Order, RouteTable, RouterReport, State, VoterView};
use quorate_model::{Command, DiskSpace, NodeId, OperationId, RouterId, UnixMillis};
use quorate_planner::Violation;

use super::{Denied, Done, OperatorRequest, ProposalOutcome, RaftStatus, RequestId};

/// An input of the state machine.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// The replicated state after Raft applied new entries.
    Applied(Arc<State>),
    /// This supervisor gained or lost the leadership. `leading` is set only after all entries of earlier terms are
    /// applied, so a new leader never plans on a state that lacks a command from its log.
    Leadership {
        /// Whether it leads.
        leading: bool,
        /// The Raft term.
        term: u64,
    },
    /// A quorum acknowledged this leader `age` ago.
    QuorumAcked {
        /// How long ago the acknowledged heartbeat was sent.
        age: Duration,
    },
    /// An agent connected or reconnected.
    AgentConnected {
        /// Its node.
        node: NodeId,
    },
    /// An agent's link ended.
    AgentDisconnected {
        /// Its node.
        node: NodeId,
        /// Whether it ended with a reset or EOF, rather than a timeout.
        reset: bool,
    },
    /// A router closed its link, so it has shut down rather than been partitioned.
    RouterLeft(RouterId),
    /// A connection of another process replaced an open one. If this repeats, two processes are using the same id.
    ConnectionReplaced {
        /// The peer's full name, as in its certificate.
        peer: String,
    },
    /// An agent reports.
    Report(Box<AgentReport>),
    /// A router reports.
    RouterReport(RouterReport),
    /// Another supervisor's view: which agents it reaches, and its own health.
    VoterView(VoterView),
    /// The space on the disk that holds this supervisor's log.
    Disk(DiskSpace),
    /// A write to that disk has not returned for seconds. The next measurement ends it.
    DiskHangs,
    /// The point from which this supervisor cannot decode the log, because its build is older than its peers'.
    UndecodableLog(Option<String>),
    /// This supervisor's status in the Raft group, which it sends to its peers.
    RaftStatusChanged(RaftStatus),
    /// A proposal ended.
    ProposalDone {
        /// The command's key.
        key: OperationId,
        /// The outcome.
        outcome: ProposalOutcome,
    },
    /// An operator's request.
    Request(OperatorRequest),
    /// Time passed; every 20 to 50 ms.
    Tick {
        /// Wall time, for the timestamps of committed changes.
        unix: UnixMillis,
    },
}

/// An action for the main event loop to execute.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Propose to Raft. The outcome returns as [`Event::ProposalDone`].
    Propose(Command),
    /// Send to an agent; a newer order replaces one that is still queued.
    Send {
        /// Its node.
        node: NodeId,
        /// The order.
        order: Order,
    },
    /// Lease to an agent; a newer grant replaces one that is still queued.
    Grant {
        /// Its node.
        node: NodeId,
        /// The grant.
        grant: LeaseGrant,
    },
    /// Send to every router; a newer table replaces one that is still queued.
    Routes(RouteTable),
    /// Send to every other supervisor.
    View(VoterView),
    /// Answer an operator.
    Answer {
        /// Which request.
        request: RequestId,
        /// The answer.
        answer: Result<Done, Denied>,
    },
    /// The audit rejected a plan, which indicates a bug in Quorate. Sent when the violations change.
    Alarm(Vec<Violation>),
}
