//! The inputs and outputs of a runner, which runs one cluster's controller.

use std::sync::Arc;
use std::time::Duration;

use quorate_model::cluster::{Engine, JobId};
use quorate_model::{Command, OperationId, RepairVote, SupervisorId, Tier, UnixMillis};

use super::{ActionId, Controller, Denied, ProposalOutcome, RequestId};

/// An input of [`Runner::handle`](super::Runner::handle).
#[derive(Debug)]
pub enum Event<C: Controller> {
    /// Time has passed; every 50 ms.
    Tick {
        /// Wall time.
        unix: UnixMillis,
    },
    /// Raft has applied entries.
    Applied(Arc<Tier>),
    /// Leadership has changed.
    Leadership {
        /// The term in which this supervisor leads; set only after all entries of earlier terms were applied.
        term: Option<u64>,
        /// Any supervisor is known to lead.
        has_leader: bool,
    },
    /// A quorum has acknowledged this leader.
    QuorumAcked {
        /// How long ago the heartbeat was sent.
        age: Duration,
    },
    /// A proposal has ended.
    ProposalDone {
        /// The command's key.
        key: OperationId,
        /// The result.
        outcome: ProposalOutcome,
    },
    /// Another supervisor reports its configuration.
    Declared {
        /// The supervisor.
        voter: SupervisorId,
        /// Its declaration; none if its configuration does not have this cluster.
        spec: Option<<C::Engine as Engine>::Spec>,
    },
    /// Another supervisor reports the repairs that it confirms.
    Vote(RepairVote<C::Vote>),
    /// An agent reports.
    Report {
        /// Its node name.
        node: String,
        /// The report.
        report: C::Report,
    },
    /// An agent's link has closed.
    AgentDisconnected {
        /// Its node name.
        node: String,
    },
    /// The driver has observed something.
    Observed(C::Observation),
    /// An action has ended.
    Finished {
        /// The action.
        id: ActionId,
        /// None if it was dropped.
        outcome: Option<C::Outcome>,
    },
    /// An operator requests something.
    Request {
        /// Echoed in [`Output::Answer`].
        id: RequestId,
        /// The request.
        submission: Submission<C::Request>,
    },
}

/// An output of [`Runner::handle`](super::Runner::handle).
#[derive(Debug)]
pub enum Output<C: Controller> {
    /// Propose to Raft, and return [`Event::ProposalDone`].
    Propose(Box<Command>),
    /// Send to the other supervisors.
    Vote(RepairVote<C::Vote>),
    /// Pass to the driver.
    Poll(C::Poll),
    /// Start an action, and return [`Event::Finished`].
    Execute {
        /// Its id.
        id: ActionId,
        /// The work.
        action: C::Action,
    },
    /// Cancel an action. [`Event::Finished`] is still due.
    Cancel(ActionId),
    /// Send to an agent.
    Order {
        /// Its node name.
        node: String,
        /// The order.
        order: C::Order,
    },
    /// Answer an operator.
    Answer {
        /// The request.
        id: RequestId,
        /// The result.
        answer: Result<Accepted, Denied>,
    },
}

/// An operator's request.
#[derive(Debug, Clone)]
pub struct Submission<R> {
    /// The authenticated operator.
    pub by: String,
    /// The reason, for the audit event.
    pub why: String,
    /// An idempotency key. While the record has the event of a request with this key, that request's result is returned.
    pub key: Option<OperationId>,
    /// Only return the plan.
    pub dry_run: bool,
    /// What to do.
    pub operation: Operation<R>,
}

/// An operation that an operator can request for a cluster.
#[derive(Debug, Clone)]
pub enum Operation<R> {
    /// Stop automatic actions.
    Pause {
        /// For how long; none means until resumed.
        duration: Option<Duration>,
    },
    /// Continue automatic actions.
    Resume,
    /// Begin or end maintenance of a node.
    Maintenance {
        /// Any name of the node that the controller knows.
        node: String,
        /// Whether it begins.
        on: bool,
        /// For how long; none means until ended.
        duration: Option<Duration>,
    },
    /// Cancel a job.
    CancelJob(JobId),
    /// An engine-specific operation.
    Engine(R),
}

/// The result of a successful request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Accepted {
    /// The steps, as text for the operator.
    pub plan: Vec<String>,
    /// Engine-specific data; may be null.
    pub details: serde_json::Value,
    /// The command's key; none after a dry run, or if there was nothing to do.
    pub operation: Option<OperationId>,
    /// The command's log index.
    pub index: Option<u64>,
    /// The job that was started or is being cancelled.
    pub job: Option<JobId>,
}
