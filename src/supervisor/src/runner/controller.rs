//! The interface between one engine's decisions (the controller) and the runner, the event loop that calls it. The
//! driver does the controller's IO with the servers.

use std::collections::BTreeMap;
use std::fmt::Debug;

use quorate_model::cluster::{Engine, Record, RecordChange, Shared};
use quorate_model::{Change, ClusterId, Moment, RepairVote, SupervisorId, Tier, UnixMillis};

use super::Denied;

/// Identifies an action among those of its controller, which chooses it.
pub type ActionId = u64;

/// The decisions about one cluster. A controller has no IO, clock or randomness, and runs on every supervisor.
pub trait Controller: Debug + Sized + Send + 'static {
    /// The engine.
    type Engine: Engine;
    /// An observation by the driver, including the progress of actions.
    type Observation: Debug + Send;
    /// What the driver should observe next.
    type Poll: Debug + Clone + Default + Send + Sync;
    /// Work for the driver.
    type Action: Debug + Send;
    /// The result of an action.
    type Outcome: Debug + Send;
    /// One element of a vote, which lists the repairs that a supervisor confirms from its own observations.
    type Vote: Debug + Clone + Send + Sync;
    /// An engine-specific operation.
    type Request: Debug + Send;
    /// An agent's report.
    type Report: Debug + Send;
    /// An order to an agent.
    type Order: Debug + Clone + PartialEq + Send + Sync;
    /// The status for the API.
    type Status: Debug + Clone + Send + Sync;

    /// Reacts to an input.
    fn handle(&mut self, cx: &Context<'_, Self>, input: Input<Self>) -> Vec<Effect<Self>>;

    /// Plans an operation on the leader. The record has every earlier change. Unless it is a dry run, the result is committed.
    ///
    /// # Errors
    /// The operation is invalid or not possible now.
    fn request(&self, cx: &Context<'_, Self>, request: &Self::Request) -> Result<Prepared<Self::Engine>, Denied>;

    /// Translates an operator's name for a node into its key in [`Record::maintenance`]. `entering` is false when maintenance ends.
    ///
    /// # Errors
    /// The node is unknown, or cannot enter maintenance now.
    fn maintenance_node(&self, cx: &Context<'_, Self>, node: &str, entering: bool) -> Result<String, Denied>;

    /// The status; none before the first observation. It is called several times a second, so it must not plan.
    fn status(&self, cx: &Context<'_, Self>) -> Option<Self::Status>;
}

/// The runner's state, as passed to a controller.
#[derive(Debug)]
pub struct Context<'a, C: Controller> {
    /// The cluster's name.
    pub name: &'a str,
    /// This supervisor.
    pub me: &'a SupervisorId,
    /// Monotonic time.
    pub now: Moment,
    /// Wall time.
    pub unix: UnixMillis,
    /// The cluster's record: its settings, jobs, events and engine state.
    pub record: &'a Record<C::Engine>,
    /// The whole replicated state.
    pub tier: &'a Tier,
    /// The term in which this supervisor leads. While set, the record has every change of earlier terms.
    pub term: Option<u64>,
    /// This supervisor leads, and a quorum has acknowledged it recently.
    pub leads: bool,
    /// Any supervisor is known to lead.
    pub has_leader: bool,
    /// [`Effect::Propose`] is accepted: this supervisor leads, or the record is local (not in the Raft log yet).
    pub may_record: bool,
    /// The record is in the Raft log. Otherwise it is in this supervisor's memory, and proposals apply at once.
    pub is_replicated: bool,
    /// The log index for orders. It grows with each committed change of the record and each new leader.
    pub order_index: u64,
    /// The controller's proposals that are queued or in flight.
    pub pending: Vec<&'a RecordChange<C::Engine>>,
    /// The other supervisors' votes of the last three seconds.
    pub votes: &'a [RepairVote<C::Vote>],
    /// How many other supervisors make a majority with this one.
    pub others_needed: usize,
    /// The agents that have reported recently, by node name.
    pub agents: &'a BTreeMap<String, Agent<C::Report>>,
}

/// An agent's last report.
#[derive(Debug, Clone)]
pub struct Agent<R> {
    /// The report.
    pub report: R,
    /// When it arrived.
    pub at: Moment,
    /// Whether the link is open.
    pub connected: bool,
}

/// The reason for a call to a controller.
#[derive(Debug)]
pub enum Input<C: Controller> {
    /// About 50 ms have passed.
    Tick,
    /// The driver has observed something.
    Observed(C::Observation),
    /// The record has changed.
    RecordChanged,
    /// The committed record has replaced the local one. `RecordChanged` follows.
    Replicated {
        /// The local record, from which the controller imports what it needs.
        local: Shared<Record<C::Engine>>,
    },
    /// [`Context::term`] has changed. Pending proposals were dropped, and running actions are being cancelled.
    LeadershipChanged,
    /// Another supervisor has voted.
    Voted,
    /// An agent has reported, or its link has closed.
    Reported {
        /// Its key in [`Context::agents`].
        node: String,
    },
    /// An action has returned, possibly after cancellation.
    Finished {
        /// The action.
        id: ActionId,
        /// Its result.
        outcome: C::Outcome,
    },
    /// An action was not started, or was dropped because it ignored its cancellation.
    Aborted {
        /// The action.
        id: ActionId,
    },
}

/// An effect that a controller requests.
#[derive(Debug)]
pub enum Effect<C: Controller> {
    /// Queues a change, unless an equal one is pending. It can be dropped or refused: propose it until the record shows it.
    Propose(RecordChange<C::Engine>),
    /// Commits a change outside the record, if this supervisor leads. It replaces an earlier one that is still queued.
    Commit(Change),
    /// The same for another cluster.
    CommitTo {
        /// Its name.
        cluster: ClusterId,
        /// The change.
        change: Change,
    },
    /// Sends a vote to the other supervisors. It expires unless repeated.
    Vote(Vec<C::Vote>),
    /// Directs the driver's observations. The latest value counts.
    Poll(C::Poll),
    /// Starts an action that requires [`Context::leads`], and is cancelled when leadership ends.
    Execute {
        /// Its id.
        id: ActionId,
        /// The work.
        action: C::Action,
    },
    /// Starts an action that is safe on any supervisor, such as writing a local file or barring a stale replica from elections.
    ExecuteLocal {
        /// Its id.
        id: ActionId,
        /// The work.
        action: C::Action,
    },
    /// Cancels an action.
    Cancel(ActionId),
    /// Sends an order, if this supervisor leads and the agent does not have it yet.
    Order {
        /// The agent's key in [`Context::agents`].
        node: String,
        /// The order.
        order: C::Order,
    },
}

/// A planned operation.
#[derive(Debug)]
pub struct Prepared<E: Engine> {
    /// The steps, as text for the operator.
    pub plan: Vec<String>,
    /// Engine-specific data for the reply; may be null.
    pub details: serde_json::Value,
    /// What to commit; none if there is nothing to do.
    pub change: Option<RecordChange<E>>,
}
