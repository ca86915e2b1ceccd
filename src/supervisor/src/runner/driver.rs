//! The IO side of a controller, which is the state machine that makes the decisions for one cluster.

use std::time::Duration;

use quorate_raft::Node;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::{Controller, leads};

/// Observes and changes one cluster's servers. All calls run concurrently on the cluster's own thread.
pub(crate) trait Driver<C: Controller>: Send + 'static {
    /// How long a cancelled action may continue before it is dropped. At shutdown the supervisor waits five seconds at most.
    const CANCEL_TIMEOUT: Duration = Duration::from_secs(4);

    /// Observes until dropped. `poll` says what to observe next: it has the controller's latest
    /// [`Effect::Poll`](super::Effect::Poll).
    async fn observe(&self, poll: watch::Receiver<C::Poll>, observations: mpsc::Sender<C::Observation>) -> !;

    /// Runs an action. After cancellation it must stop at a safe point and release its locks.
    async fn execute(&self, action: C::Action, execution: Execution<C>) -> C::Outcome;

    /// Exports a new status as metrics.
    fn export(&self, status: &C::Status);
}

/// A running action's connection to its cluster's event loop.
#[derive(Debug)]
pub(crate) struct Execution<C: Controller> {
    /// Cancelled by the controller, at the end of leadership, and at shutdown.
    pub(crate) cancel: CancellationToken,
    /// For progress reports. They reach the controller before the outcome.
    pub(crate) progress: mpsc::Sender<C::Observation>,
    pub(super) node: Node,
    pub(super) term: Option<u64>,
}

impl<C: Controller> Execution<C> {
    /// Confirms with a quorum that this supervisor still leads in the term in which the action started. It ignores `cancel`.
    pub(crate) async fn confirm_leadership(&self) -> bool {
        let in_term = || self.term.is_some_and(|term| leads(&self.node, term));
        in_term() && self.node.read_index().await.is_ok() && in_term()
    }
}
