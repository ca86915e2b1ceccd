//! What goes in and what comes out.

use std::sync::Arc;
use std::time::Duration;

use quorate_model::mariadb::{AgentReport, LeaseGrant, Order, RouteTable, RouterReport, State, VoterView};
use quorate_model::{Command, DiskSpace, NodeId, OperationId, RouterId, UnixMillis};
use quorate_planner::Violation;

use super::{Asked, Denied, Done, ProposalOutcome, RequestId, Standing};

/// Something happened.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// Raft applied something: the agreed state now.
    Applied(Arc<State>),
    /// This supervisor began or ceased to lead. Sent with `leading` only after every entry of earlier terms was applied,
    /// so that a new leader never plans on a state that lacks a command already in its log.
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
    /// An agent's link stands (again).
    AgentConnected {
        /// Its node.
        node: NodeId,
    },
    /// An agent's link ended.
    AgentDisconnected {
        /// Its node.
        node: NodeId,
        /// By a reset or an end of file rather than by silence.
        reset: bool,
    },
    /// A router closed its link: it has ended, and is not cut off.
    RouterLeft(RouterId),
    /// A new connection took the place of one that was still open. Seen again and again, two processes run under one id.
    Replaced {
        /// The peer's full name, as in its certificate.
        peer: String,
    },
    /// An agent reports.
    Report(Box<AgentReport>),
    /// A router reports.
    RouterReport(RouterReport),
    /// Another supervisor says what it sees.
    VoterView(VoterView),
    /// The room on the disk that holds this supervisor's log.
    Disk(DiskSpace),
    /// A write to that disk has not returned for seconds. The next measurement ends it.
    DiskHangs,
    /// Where this supervisor stopped to understand the log: its build is older than its peers'.
    Outdated(Option<String>),
    /// How this supervisor stands in its group, to be told to the others.
    Standing(Standing),
    /// A proposal ended.
    ProposalDone {
        /// The command's key.
        key: OperationId,
        /// How.
        outcome: ProposalOutcome,
    },
    /// An operator asks for something.
    Request(Asked),
    /// Time passed; every 20 to 50 ms.
    Tick {
        /// Wall time, for audit.
        unix: UnixMillis,
    },
}

/// Something is to be done.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Propose to Raft; its end comes back as [`Event::ProposalDone`].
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
    /// The audit stopped a plan: a defect of this program. Sent when the findings change.
    Alarm(Vec<Violation>),
}
