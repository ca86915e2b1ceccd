//! How the API and the links reach a cluster's thread.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_model::Finding;
use quorate_model::cluster::{Record, Shared};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};

use super::{Accepted, Controller, Denied, Event, Submission};

/// The published state of one cluster.
#[derive(Debug)]
pub struct Snapshot<C: Controller> {
    /// None before the first observation.
    pub status: Option<C::Status>,
    /// The record.
    pub record: Shared<Record<C::Engine>>,
    /// Whether the record is in the Raft log. If not, the indices of its events are not log indices.
    pub is_replicated: bool,
    /// Findings about the configuration.
    pub findings: Vec<Finding>,
}

pub(super) type Responder = oneshot::Sender<Result<Accepted, Denied>>;

/// One running cluster.
#[derive(Debug)]
pub(crate) struct Handle<C: Controller> {
    pub(super) events: mpsc::Sender<Event<C>>,
    pub(super) requests: mpsc::Sender<(Submission<C::Request>, Responder)>,
    pub(super) snapshots: watch::Receiver<Arc<Snapshot<C>>>,
    /// This leader's latest order for each agent.
    pub(crate) orders: watch::Receiver<BTreeMap<String, C::Order>>,
}

impl<C: Controller> Handle<C> {
    /// The latest state. It includes every request that was answered, and never waits for the cluster's thread.
    pub(crate) fn snapshot(&self) -> Arc<Snapshot<C>> {
        self.snapshots.borrow().clone()
    }

    /// Plans and commits an operation. The caller sets the timeout.
    pub(crate) async fn submit(&self, submission: Submission<C::Request>) -> Result<Accepted, Denied> {
        let (answer, answered) = oneshot::channel();
        match self.requests.try_send((submission, answer)) {
            Ok(()) => answered.await.unwrap_or(Err(Denied::LeadershipLost)),
            Err(TrySendError::Full(_)) => Err(Denied::Busy),
            Err(TrySendError::Closed(_)) => Err(Denied::NotLeader),
        }
    }

    /// Passes on a frame from a link. A full queue drops it: peers repeat their frames, and no other cluster may wait.
    pub(crate) fn deliver(&self, event: Event<C>) {
        let _ = self.events.try_send(event);
    }
}
