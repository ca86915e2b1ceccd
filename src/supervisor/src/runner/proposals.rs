//! Serializes a proposer's Raft proposals.
//!
//! Rule: one proposal is in flight at a time. It ends when Raft refuses it, when the applied state contains it, or with
//! the term. Invariant: a proposal is never abandoned during its term, because it may be in the log, and a later one
//! that was planned without it could contradict it.

use std::time::Duration;

use quorate_model::{Change, ClusterId, Command, Moment, OperationId, Reply, UnixMillis};

use super::{Denied, Settings};

/// The pause after a refusal, so that a repeated mistake cannot fill the log.
const COOL_DOWN: Duration = Duration::from_millis(200);

/// How a proposal ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProposalOutcome {
    /// Committed and applied; the state machine's answer.
    Replied(Reply),
    /// It never entered the log; it may be proposed again.
    NotProposed(String),
    /// It may be in the log. Reported only when this leader's term ends; the next term decides whether it is committed.
    Unknown(String),
}

/// A Raft command before it gets its timestamp and, if it has none, its key.
#[derive(Debug)]
pub(crate) struct NewCommand {
    /// None generates a key.
    pub(crate) key: Option<OperationId>,
    pub(crate) cluster: ClusterId,
    pub(crate) by: String,
    pub(crate) change: Change,
}

/// The proposal under way, with its proposer's data `T`.
#[derive(Debug)]
pub(crate) struct InFlight<T> {
    pub(crate) key: OperationId,
    pub(crate) since: Moment,
    /// Its log index, once Raft has replied.
    pub(crate) applied_at: Option<u64>,
    pub(crate) data: T,
}

/// The meaning of an outcome for the proposer.
#[derive(Debug)]
pub(crate) enum Completion<T> {
    /// Nothing has changed.
    Pending,
    /// Committed; [`Proposals::finish_if_applied`] ends it.
    Committed,
    /// It has ended without effect.
    Failed(T, Denied),
}

/// One proposer's proposal in flight, if any.
#[derive(Debug)]
pub(crate) struct Proposals<T> {
    key_prefix: String,
    count: u64,
    in_flight: Option<InFlight<T>>,
    not_before: Moment,
    /// Both clocks at the last tick, so that commands carry wall time without a clock being read.
    clocks: (Moment, UnixMillis),
}

impl<T> Proposals<T> {
    /// `scope` separates the keys of proposers that can write to the same cluster.
    pub(crate) fn new(settings: &Settings, scope: &str, now: Moment) -> Self {
        Self {
            key_prefix: format!("{}-{:x}-{scope}", settings.me, settings.nonce),
            count: 0,
            in_flight: None,
            not_before: Moment::ZERO,
            clocks: (now, UnixMillis(0)),
        }
    }

    pub(crate) const fn tick(&mut self, now: Moment, unix: UnixMillis) {
        self.clocks = (now, unix);
    }

    pub(crate) fn unix(&self, now: Moment) -> UnixMillis {
        deadline(self.clocks.1, now.since(self.clocks.0))
    }

    pub(crate) const fn in_flight(&self) -> Option<&InFlight<T>> {
        self.in_flight.as_ref()
    }

    pub(crate) fn is_ready(&self, now: Moment) -> bool {
        self.in_flight.is_none() && now >= self.not_before
    }

    /// Marks a proposal as in flight, and returns the command for Raft.
    pub(crate) fn start(&mut self, now: Moment, command: NewCommand, data: T) -> Command {
        self.count += 1;
        let key = command
            .key
            .unwrap_or_else(|| OperationId::new(format!("{}{}", self.key_prefix, self.count)));
        self.in_flight = Some(InFlight {
            key: key.clone(),
            since: now,
            applied_at: None,
            data,
        });
        Command {
            key,
            cluster: command.cluster,
            at: self.unix(now),
            by: command.by,
            change: command.change,
            // A field that only the simulated later release of the upgrade tests has.
            #[cfg(feature = "next")]
            news: None,
        }
    }

    pub(crate) fn complete(&mut self, now: Moment, key: &OperationId, outcome: ProposalOutcome) -> Completion<T> {
        let Some(proposal) = self.in_flight.as_mut().filter(|proposal| proposal.key == *key) else {
            return Completion::Pending;
        };
        let denied = match outcome {
            ProposalOutcome::Replied(Reply::Applied { index } | Reply::Repeated { index }) => {
                proposal.applied_at = Some(index);
                return Completion::Committed;
            }
            ProposalOutcome::Replied(Reply::Refused { why }) => Denied::Refused { why: why.to_string() },
            ProposalOutcome::NotProposed(why) => Denied::NotCommitted { why },
            ProposalOutcome::Unknown(_) => return Completion::Pending,
        };
        self.not_before = now.after(COOL_DOWN);
        self.in_flight.take().map_or(Completion::Pending, |proposal| {
            Completion::Failed(proposal.data, denied)
        })
    }

    /// Ends the proposal if the state, which has reached index `applied`, contains it. `find` looks its key up there.
    pub(crate) fn finish_if_applied(
        &mut self,
        applied: u64,
        find: impl FnOnce(&OperationId) -> Option<u64>,
    ) -> Option<(u64, InFlight<T>)> {
        let proposal = self.in_flight.as_ref()?;
        let index = find(&proposal.key).or_else(|| proposal.applied_at.filter(|index| applied >= *index))?;
        Some((index, self.in_flight.take()?))
    }

    /// Forgets the proposal in flight at the end of a term.
    pub(crate) fn reset(&mut self) -> Option<T> {
        self.not_before = Moment::ZERO;
        self.in_flight.take().map(|proposal| proposal.data)
    }
}

/// `from` plus `span`.
pub(crate) fn deadline(from: UnixMillis, span: Duration) -> UnixMillis {
    UnixMillis(
        from.0
            .saturating_add(u64::try_from(span.as_millis()).unwrap_or(u64::MAX)),
    )
}
