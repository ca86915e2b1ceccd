//! One proposal at a time.
//!
//! A proposal is never given up while this leader's term lasts: it may be in the log, and a later one planned without it could
//! contradict it (a removal from the ack set that still commits after the replica was let back in). So it ends only when
//! Raft says how it ended, when its key shows up in the journal, or with the term.

use std::time::Duration;

use quorate_model::{Change, Command, Moment, OperationId, PLANNER, Plan, Reply, UnixMillis};

use super::requests::millis;
use super::{Asked, Denied, Done, Effect, Machine, ProposalOutcome};

/// After a refusal the next proposal waits this long, lest a misunderstanding fill the log.
const COOL_DOWN: Duration = Duration::from_millis(200);
/// How far back in the journal a proposal's own entry is looked for.
const JOURNAL_LOOK: usize = 16;

/// The proposal under way.
#[derive(Debug)]
pub(super) struct InFlight {
    key: OperationId,
    change: Change,
    asked: Option<Asked>,
    /// When it was proposed.
    pub(super) since: Moment,
    /// The log index that the state must reach before the next proposal is planned.
    applied_at: Option<u64>,
}

impl Machine {
    /// Proposes the first of the planner's changes, unless an operator's request or another proposal comes first.
    pub(super) fn propose_next(&mut self, now: Moment, plan: &Plan, effects: &mut Vec<Effect>) {
        let changes = &plan.changes;
        if self.in_flight.is_some() || now < self.cooling {
            return;
        }
        if self.is_declaration_due() {
            let spec = self.settings.spec.clone();
            self.propose(now, PLANNER, Change::PolicyChanged { spec }, None, effects);
            return;
        }
        // Failover outranks everything that an operator may have asked for meanwhile.
        let urgent = changes.first().filter(|change| {
            matches!(
                change,
                Change::Begin { .. } | Change::Elect { .. } | Change::Open { .. }
            )
        });
        if urgent.is_none() && (self.propose_waiting(now, effects) || self.end_pause(now, effects)) {
            return;
        }
        if let Some(change) = changes.first().filter(|change| self.is_due(change)) {
            self.propose(now, PLANNER, change.clone(), None, effects);
        } else if let Some(change) = self.readmission(&plan.orders) {
            self.propose(now, PLANNER, change, None, effects);
        } else if changes.is_empty()
            && let Some(format) = self.understood.common(now, &self.state, &self.seen, &self.settings)
        {
            self.propose(now, PLANNER, Change::FormatRaised { format }, None, effects);
        }
    }

    /// Wall time, as far as the ticks tell it.
    pub(super) fn unix(&self, now: Moment) -> UnixMillis {
        let (read, unix) = self.wall;
        UnixMillis(unix.0.saturating_add(millis(now.since(read))))
    }

    /// The end that was agreed for the pause has come: in the name of who gave it.
    fn end_pause(&mut self, now: Moment, effects: &mut Vec<Effect>) -> bool {
        let over = |until: UnixMillis| self.unix(now) >= until;
        let Some(by) = self.state.paused.as_ref().and_then(|pause| {
            let until = pause.until?;
            over(until).then(|| pause.by.clone())
        }) else {
            return false;
        };
        let why = "the pause was agreed to end now".to_owned();
        self.propose(now, &by, Change::Resumed { why }, None, effects);
        true
    }

    /// Nobody leaves the ack set while an order that lets it in may still be on its way.
    fn is_due(&self, change: &Change) -> bool {
        match change {
            Change::AckSetChanged { ack_set, .. } => {
                let shrinks = self.state.ack_set.keys().any(|node| !ack_set.contains_key(node));
                !shrinks || self.cut_is_taken(ack_set)
            }
            _ => true,
        }
    }

    pub(super) fn propose(
        &mut self,
        now: Moment,
        by: &str,
        change: Change,
        asked: Option<Asked>,
        effects: &mut Vec<Effect>,
    ) {
        self.proposals += 1;
        let key = OperationId::new(format!(
            "{}-{:x}-{}",
            self.settings.me, self.settings.nonce, self.proposals
        ));
        let at = self.unix(now);
        self.in_flight = Some(InFlight {
            key: key.clone(),
            change: change.clone(),
            asked,
            since: now,
            applied_at: None,
        });
        effects.push(Effect::Propose(Command {
            key,
            cluster: self.settings.spec.cluster.clone(),
            at,
            by: by.to_owned(),
            change,
            #[cfg(feature = "next")]
            news: (self.state.format >= quorate_model::FORMAT).then(|| "of the next version".to_owned()),
        }));
    }

    pub(super) fn proposal_done(
        &mut self,
        now: Moment,
        key: &OperationId,
        outcome: ProposalOutcome,
        effects: &mut Vec<Effect>,
    ) {
        if self.in_flight.as_ref().is_none_or(|flight| flight.key != *key) {
            return;
        }
        match outcome {
            ProposalOutcome::Replied(Reply::Applied { index } | Reply::Repeated { index }) => {
                if let Some(flight) = &mut self.in_flight {
                    flight.applied_at = Some(index);
                }
                self.settle(effects);
            }
            ProposalOutcome::Replied(Reply::Refused { why }) => {
                self.end(now, Denied::Refused { why: why.to_string() }, effects);
            }
            ProposalOutcome::NotProposed(why) => self.end(now, Denied::NotCommitted { why }, effects),
            // Settled by the next term, or by the journal.
            ProposalOutcome::Unknown(_) => return,
        }
        self.decide(now, effects);
    }

    fn end(&mut self, now: Moment, denied: Denied, effects: &mut Vec<Effect>) {
        self.cooling = now.after(COOL_DOWN);
        if let Some(asked) = self.in_flight.take().and_then(|flight| flight.asked) {
            effects.push(Effect::Answer {
                request: asked.id,
                answer: Err(denied),
            });
        }
    }

    /// Ends the proposal once the agreed state holds it.
    pub(super) fn settle(&mut self, effects: &mut Vec<Effect>) {
        let Some(flight) = &self.in_flight else { return };
        let journal = self.state.journal.iter().rev().take(JOURNAL_LOOK);
        let entry = journal.into_iter().find(|entry| entry.key == flight.key);
        // A removed cluster has no state that could hold it.
        let removed = matches!(flight.change, Change::Removed { .. });
        let done = entry.is_some()
            || flight
                .applied_at
                .is_some_and(|index| removed || self.state.index >= index);
        if !done {
            return;
        }
        let index = entry
            .map(|entry| entry.index)
            .or(flight.applied_at)
            .unwrap_or(self.state.index);
        let Some(InFlight {
            key,
            asked: Some(asked),
            ..
        }) = self.in_flight.take()
        else {
            return;
        };
        let done = Done::Committed {
            operation: key,
            epoch: self.state.epoch,
            index,
        };
        effects.push(Effect::Answer {
            request: asked.id,
            answer: Ok(done),
        });
    }

    /// The term is over: what was in flight is settled by the log, not by memory.
    pub(super) fn forget_proposals(&mut self, effects: &mut Vec<Effect>) {
        let flying = self.in_flight.take().and_then(|flight| flight.asked);
        if let Some(asked) = flying {
            effects.push(Effect::Answer {
                request: asked.id,
                answer: Err(Denied::LeadershipLost),
            });
        }
        let waiting = self.waiting.drain(..);
        effects.extend(waiting.map(|asked| Effect::Answer {
            request: asked.id,
            answer: Err(Denied::NotLeader),
        }));
    }

    /// Whether such a change is under way.
    pub(super) fn is_proposing(&self, which: impl Fn(&Change) -> bool) -> bool {
        self.in_flight.as_ref().is_some_and(|flight| which(&flight.change))
    }

    /// The change under way.
    pub(super) fn proposing(&self) -> Option<&Change> {
        self.in_flight.as_ref().map(|flight| &flight.change)
    }
}
