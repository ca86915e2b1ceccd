//! Selects the next change to propose, and replies to its requester.
//!
//! One proposal is in flight at a time. The priority is: a new declaration, a step of an epoch, an operator's request,
//! the expiry of a pause, the planner's other changes, and then watermarks.

use quorate_model::mariadb::{PLANNER, Plan};
use quorate_model::{Change, Moment, OperationId, UnixMillis};

use super::{Denied, Done, Effect, Machine, OperatorRequest, ProposalOutcome};
use crate::runner::{Completion, NewCommand};

/// How many recent entries of the journal, the cluster's list of committed changes, are searched for a proposal's own
/// entry.
const JOURNAL_SEARCH_DEPTH: usize = 16;

/// The proposal in flight.
#[derive(Debug)]
pub(super) struct Proposed {
    change: Change,
    operator_request: Option<OperatorRequest>,
}

impl Proposed {
    fn answer(self, answer: Result<Done, Denied>) -> Option<Effect> {
        self.operator_request.map(|operator_request| Effect::Answer {
            request: operator_request.id,
            answer,
        })
    }
}

impl Machine {
    /// Proposes the first of the planner's changes, unless an operator's request or another proposal comes first.
    pub(super) fn propose_next(&mut self, now: Moment, plan: &Plan, effects: &mut Vec<Effect>) {
        let changes = &plan.changes;
        if !self.proposals.is_ready(now) {
            return;
        }
        if self.is_declaration_due() {
            let spec = self.settings.spec.clone();
            self.propose(now, PLANNER, Change::PolicyChanged { spec }, None, effects);
            return;
        }
        // A failover takes priority over operator requests.
        let urgent = changes.first().filter(|change| {
            matches!(
                change,
                Change::Begin { .. } | Change::Elect { .. } | Change::Open { .. }
            )
        });
        if urgent.is_none() && (self.propose_queued(now, effects) || self.end_pause(now, effects)) {
            return;
        }
        // A *readmission* is a log entry that lets a member acknowledge again after its removal from the ack set was
        // cancelled: the ack set in the primary's order may grow only with a new log index.
        if let Some(change) = changes.first().filter(|change| self.is_due(change)) {
            self.propose(now, PLANNER, change.clone(), None, effects);
        } else if let Some(change) = self.readmission(&plan.orders) {
            self.propose(now, PLANNER, change, None, effects);
        } else if let Some(change) = self.due_watermarks(now, plan) {
            self.watermarks_proposed_at = now;
            self.propose(now, PLANNER, change, None, effects);
        }
    }

    /// Proposes the end of an expired pause, in the name of the operator who requested it.
    fn end_pause(&mut self, now: Moment, effects: &mut Vec<Effect>) -> bool {
        let has_expired = |until: UnixMillis| self.proposals.unix(now) >= until;
        let Some(by) = self.state.paused.as_ref().and_then(|pause| {
            let until = pause.until?;
            has_expired(until).then(|| pause.by.clone())
        }) else {
            return false;
        };
        let why = "the requested duration has passed".to_owned();
        self.propose(now, &by, Change::Resumed { why }, None, effects);
        true
    }

    /// Defers a removal from the ack set while an order that includes the member may still be in flight.
    fn is_due(&self, change: &Change) -> bool {
        match change {
            Change::AckSetChanged { ack_set, .. } => {
                let shrinks = self.state.ack_set.keys().any(|node| !ack_set.contains_key(node));
                !shrinks || self.is_exclusion_accepted(ack_set)
            }
            _ => true,
        }
    }

    pub(super) fn propose(
        &mut self,
        now: Moment,
        by: &str,
        change: Change,
        operator_request: Option<OperatorRequest>,
        effects: &mut Vec<Effect>,
    ) {
        let command = NewCommand {
            key: None,
            cluster: self.settings.spec.cluster.clone(),
            by: by.to_owned(),
            change: change.clone(),
        };
        effects.push(Effect::Propose(self.proposals.start(
            now,
            command,
            Proposed {
                change,
                operator_request,
            },
        )));
    }

    pub(super) fn proposal_done(
        &mut self,
        now: Moment,
        key: &OperationId,
        outcome: ProposalOutcome,
        effects: &mut Vec<Effect>,
    ) {
        match self.proposals.complete(now, key, outcome) {
            Completion::Pending => return,
            Completion::Committed => self.complete_if_applied(effects),
            Completion::Failed(proposed, denied) => effects.extend(proposed.answer(Err(denied))),
        }
        self.decide(now, effects);
    }

    /// Completes the proposal once the replicated state includes it.
    pub(super) fn complete_if_applied(&mut self, effects: &mut Vec<Effect>) {
        // A removed cluster has no state that could include it.
        let removed = self.is_proposing(|change| matches!(change, Change::Removed { .. }));
        let applied = if removed { u64::MAX } else { self.state.index };
        let mut journal = self.state.event_log.iter().rev().take(JOURNAL_SEARCH_DEPTH);
        let watermarks_at = self.has_proposed_watermarks().then_some(applied);
        let find = |key: &OperationId| {
            let entry = journal.find(|entry| entry.key == *key);
            entry.map(|entry| entry.index).or(watermarks_at)
        };
        if let Some((index, in_flight)) = self.proposals.finish_if_applied(applied, find) {
            let done = Done::Committed {
                operation: in_flight.key,
                epoch: self.state.epoch,
                index,
            };
            effects.extend(in_flight.data.answer(Ok(done)));
        }
    }

    /// Fails all pending requests when the term ends. A proposal in flight may still commit; only the log decides that.
    pub(super) fn forget_proposals(&mut self, effects: &mut Vec<Effect>) {
        effects.extend(
            self.proposals
                .reset()
                .and_then(|proposed| proposed.answer(Err(Denied::LeadershipLost))),
        );
        let waiting = self.queued_requests.drain(..);
        effects.extend(waiting.map(|operator_request| Effect::Answer {
            request: operator_request.id,
            answer: Err(Denied::NotLeader),
        }));
    }

    /// Whether the change in flight matches `which`.
    pub(super) fn is_proposing(&self, which: impl Fn(&Change) -> bool) -> bool {
        self.proposing().is_some_and(which)
    }

    /// The change in flight.
    pub(super) fn proposing(&self) -> Option<&Change> {
        self.proposals.in_flight().map(|in_flight| &in_flight.data.change)
    }
}
