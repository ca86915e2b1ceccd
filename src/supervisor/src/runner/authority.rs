//! Decides whether a supervisor may act.
//!
//! Inputs: the Raft term and the quorum's acknowledgements of heartbeats. Rule: a leader may act for
//! `Settings::authority` from the time it sent the last acknowledged heartbeat of its term. Invariant: a leader that is
//! cut off from the quorum stops acting, even if it never learns that its term has ended.

use std::time::Duration;

use quorate_model::{Moment, SupervisorId};

use super::Denied;

/// A supervisor's identity and the parameters of its group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// This supervisor.
    pub me: SupervisorId,
    /// The number of supervisors.
    pub supervisors: usize,
    /// Unique for each start of a supervisor; makes the keys of commands unique.
    pub nonce: u64,
    /// How long a quorum's acknowledgement permits a leader to act.
    pub authority: Duration,
}

/// Leadership, and the latest acknowledgement by a quorum.
#[derive(Debug)]
pub(crate) struct Authority {
    pub(crate) settings: Settings,
    term: Option<u64>,
    acked: Option<Moment>,
}

impl Authority {
    pub(crate) const fn new(settings: Settings) -> Self {
        Self {
            settings,
            term: None,
            acked: None,
        }
    }

    /// The term in which this supervisor leads.
    pub(crate) const fn term(&self) -> Option<u64> {
        self.term
    }

    /// When the last acknowledged heartbeat of this term was sent.
    pub(crate) const fn acked(&self) -> Option<Moment> {
        self.acked
    }

    /// Returns whether the term has changed.
    pub(crate) fn set_term(&mut self, term: Option<u64>) -> bool {
        let changed = self.term != term;
        if changed {
            (self.term, self.acked) = (term, None);
        }
        changed
    }

    /// Returns whether this acknowledgement has given or restored the right to act.
    pub(crate) fn acknowledge(&mut self, now: Moment, age: Duration) -> bool {
        let could_act = self.may_act(now);
        if self.term.is_some() {
            self.acked = self.acked.max(Some(now.before(age)));
        }
        !could_act && self.may_act(now)
    }

    pub(crate) fn silence(&self, now: Moment) -> Option<Duration> {
        self.acked.map(|acked| now.since(acked))
    }

    pub(crate) fn may_act(&self, now: Moment) -> bool {
        self.silence(now)
            .is_some_and(|silence| silence < self.settings.authority)
    }

    /// Checks that operators' requests can be accepted.
    pub(crate) fn check(&self, now: Moment) -> Result<(), Denied> {
        self.term.ok_or(Denied::NotLeader)?;
        self.may_act(now).then_some(()).ok_or(Denied::NoQuorum)
    }
}
