//! One cluster's record, and the queue of changes to it.
//!
//! While the record is only in this supervisor's memory, and not in the Raft log, changes apply at once.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_model::cluster::{Engine, Origin, Record, RecordChange, Shared};
use quorate_model::mariadb::{PLANNER, Pause};
use quorate_model::{Change, ClusterId, Moment, OperationId, Reply, Tier};

use super::{Accepted, Controller, Denied, NewCommand, Output, Proposals, RequestId, Settings, Submission};

/// The limit on queued changes. Further ones are dropped, and the controller proposes them again.
const QUEUE_MAX: usize = 256;
/// Requests are refused from this queue length on, which leaves room for the controller.
const REQUESTS_MAX: usize = 128;

/// An entry that waits until no proposal is in flight.
#[derive(Debug)]
pub(super) enum Queued<C: Controller> {
    Record(RecordChange<C::Engine>),
    /// A change outside the record.
    Other(ClusterId, Box<Change>),
    /// Planned only when its turn comes, on a record that has all earlier changes.
    Request(RequestId, Submission<C::Request>),
}

/// The proposal in flight.
#[derive(Debug)]
pub(super) struct PendingChange<E: Engine> {
    /// None for a change outside the record.
    change: Option<RecordChange<E>>,
    request: Option<(RequestId, Accepted)>,
}

impl<E: Engine> PendingChange<E> {
    pub(super) fn deny<C: Controller>(self, denied: Denied) -> Option<Output<C>> {
        self.request.map(|(id, _)| Output::Answer {
            id,
            answer: Err(denied),
        })
    }
}

/// The author of a change and the reason for it.
#[derive(Debug)]
pub(super) struct Author {
    pub(super) by: String,
    pub(super) why: Option<String>,
    pub(super) key: Option<OperationId>,
}

impl Author {
    pub(super) fn planner() -> Self {
        Self {
            by: PLANNER.to_owned(),
            why: None,
            key: None,
        }
    }
}

/// The record and its pending changes.
#[derive(Debug)]
pub(super) struct Commits<C: Controller> {
    pub(super) name: ClusterId,
    pub(super) tier: Arc<Tier>,
    pub(super) record: Shared<Record<C::Engine>>,
    pub(super) is_replicated: bool,
    pub(super) proposals: Proposals<PendingChange<C::Engine>>,
    pub(super) queue: VecDeque<Queued<C>>,
}

impl<C: Controller> Commits<C> {
    pub(super) fn new(settings: &Settings, name: &str, record: Record<C::Engine>, now: Moment) -> Self {
        Self {
            name: name.into(),
            tier: Arc::default(),
            record: Shared::new(record),
            is_replicated: false,
            proposals: Proposals::new(settings, "", now),
            queue: VecDeque::new(),
        }
    }

    pub(super) fn pending(&self) -> impl Iterator<Item = &RecordChange<C::Engine>> {
        let queued = self.queue.iter().filter_map(|queued| match queued {
            Queued::Record(change) => Some(change),
            Queued::Other(..) | Queued::Request(..) => None,
        });
        let in_flight = self
            .proposals
            .in_flight()
            .and_then(|proposal| proposal.data.change.as_ref());
        in_flight.into_iter().chain(queued)
    }

    pub(super) fn enqueue(&mut self, change: RecordChange<C::Engine>) {
        if self.queue.len() < QUEUE_MAX && self.pending().all(|pending| *pending != change) {
            self.queue.push_back(Queued::Record(change));
        }
    }

    /// A change computed while another one is in flight is stale, and is dropped.
    pub(super) fn enqueue_other(&mut self, cluster: ClusterId, change: Change) {
        if self
            .proposals
            .in_flight()
            .is_none_or(|proposal| proposal.data.change.is_some())
        {
            self.queue.retain(|queued| !matches!(queued, Queued::Other(..)));
            self.queue.push_back(Queued::Other(cluster, Box::new(change)));
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.queue.len() >= REQUESTS_MAX
    }

    /// Applies a change to the record in memory. Returns whether it took effect.
    pub(super) fn apply_locally(&mut self, now: Moment, change: &RecordChange<C::Engine>) -> bool {
        let index = self.record.index + 1;
        let origin = Origin {
            index,
            key: &OperationId::new(format!("local-{index}")),
            at: self.proposals.unix(now),
            by: PLANNER,
            why: None,
        };
        matches!(self.record.apply(&origin, change), Reply::Applied { .. })
    }

    /// The end of a pause or maintenance that has expired, in the name of the operator who set it.
    pub(super) fn expired(&self, now: Moment) -> Option<(Author, RecordChange<C::Engine>)> {
        let author = |pause: &Pause| {
            (pause.until? <= self.proposals.unix(now)).then(|| Author {
                by: pause.by.clone(),
                why: Some("the requested duration has passed".to_owned()),
                key: None,
            })
        };
        if let Some(author) = self.record.paused.as_ref().and_then(author) {
            return Some((author, RecordChange::Resumed));
        }
        self.record.maintenance.iter().find_map(|(node, pause)| {
            Some((
                author(pause)?,
                RecordChange::Maintenance {
                    node: node.clone(),
                    on: false,
                    until: None,
                },
            ))
        })
    }

    pub(super) fn propose(
        &mut self,
        now: Moment,
        author: Author,
        change: RecordChange<C::Engine>,
        request: Option<(RequestId, Accepted)>,
    ) -> Output<C> {
        let command = NewCommand {
            key: author.key,
            cluster: self.name.clone(),
            by: author.by,
            change: C::Engine::to_log_change(Box::new(change.clone()), author.why),
        };
        let proposal = PendingChange {
            change: Some(change),
            request,
        };
        Output::Propose(Box::new(self.proposals.start(now, command, proposal)))
    }

    pub(super) fn propose_other(&mut self, now: Moment, cluster: ClusterId, change: Change) -> Output<C> {
        let command = NewCommand {
            // Generated keys are unique only within one cluster.
            key: (cluster != self.name).then(|| OperationId::new(format!("{}-{}", self.name, self.tier.index))),
            cluster,
            by: PLANNER.to_owned(),
            change,
        };
        let proposal = PendingChange {
            change: None,
            request: None,
        };
        Output::Propose(Box::new(self.proposals.start(now, command, proposal)))
    }

    /// Ends the proposal in flight if the state contains it, and answers its operator.
    pub(super) fn finish_if_applied(&mut self) -> Option<Output<C>> {
        let record = &self.record;
        let find = |key: &OperationId| (record.last_key.as_ref() == Some(key)).then_some(record.index);
        let (index, proposal) = self.proposals.finish_if_applied(self.tier.index, find)?;
        let (id, accepted) = proposal.data.request?;
        Some(Output::Answer {
            id,
            answer: Ok(accepted.committed(record, proposal.key, index)),
        })
    }

    /// Drops everything pending at the end of a term.
    pub(super) fn abandon(&mut self, outputs: &mut Vec<Output<C>>) {
        outputs.extend(
            self.proposals
                .reset()
                .and_then(|proposal| proposal.deny::<C>(Denied::LeadershipLost)),
        );
        for queued in self.queue.drain(..) {
            if let Queued::Request(id, _) = queued {
                outputs.push(Output::Answer {
                    id,
                    answer: Err(Denied::NotLeader),
                });
            }
        }
    }
}
