//! Whether a leader can fail over. It is shown to people, and a leader without links gives way by it.

use std::time::Duration;

use quorate_model::{Hindrance, Moment, SupervisorId};

use super::Machine;
use crate::group::SILENT_AFTER;

/// A commit takes two writes to disks and one round trip.
const COMMITTED_WITHIN: Duration = Duration::from_secs(3);

impl Machine {
    /// Whether this supervisor leads, and a majority answers its heartbeats now.
    pub(crate) fn is_acknowledged(&self, now: Moment) -> bool {
        self.quorum_silence(now)
            .is_some_and(|silence| silence < SILENT_AFTER / 2)
    }

    /// The voters that this supervisor's log does not reach, while Raft has it lead.
    pub(crate) fn stragglers(&self) -> &[SupervisorId] {
        &self.standing.stragglers
    }

    /// What keeps this supervisor from failing over, although it is acknowledged as the leader.
    pub(crate) fn hindrance(&self, now: Moment) -> Option<Hindrance> {
        if !self.is_acknowledged(now) {
            return None;
        }
        let proposed = self.in_flight.as_ref().map(|flight| flight.since);
        if proposed.is_some_and(|since| now.since(since) >= COMMITTED_WITHIN) {
            return Some(Hindrance::Uncommitted);
        }
        let others = self.seen.voters.values();
        let linked = 1 + others.filter(|seen| now.since(seen.at) < SILENT_AFTER).count();
        (linked * 2 <= self.settings.supervisors && self.watches_for(now) >= SILENT_AFTER)
            .then_some(Hindrance::Unlinked)
    }
}
