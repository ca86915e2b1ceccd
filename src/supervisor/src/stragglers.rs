//! Detects voters that the leader's log does not reach. Their links may still work, because Raft has its own port.

use std::collections::VecDeque;

use quorate_raft::{NodeMetrics, RaftId};

/// The number of checks, a second apart, within which a voter must respond and store an entry.
const RESPONSE_CHECKS: usize = 3;
const RESPONSE_TIMEOUT_MS: u64 = 3_000;

/// Compares each voter's log position with the leader's of a few seconds ago. The result is only displayed.
#[derive(Debug, Default)]
pub(crate) struct LaggingVoters {
    /// The end of the leader's log at the last checks, oldest first.
    log_ends: VecDeque<Option<u64>>,
    term: u64,
}

impl LaggingVoters {
    /// Records the end of the leader's log. Call it once a second.
    pub(crate) fn note(&mut self, raft: &NodeMetrics) {
        if !self.still_leads(raft) {
            self.term = raft.term;
            self.log_ends.clear();
        }
        if self.log_ends.len() > RESPONSE_CHECKS {
            self.log_ends.pop_front();
        }
        self.log_ends.push_back(raft.last_log);
    }

    fn still_leads(&self, raft: &NodeMetrics) -> bool {
        raft.leader == Some(raft.id) && raft.term == self.term
    }

    /// The other members that are behind, rewound or silent; none unless this node has led for some checks.
    pub(crate) fn of(&self, raft: &NodeMetrics) -> Vec<RaftId> {
        if !self.still_leads(raft) || self.log_ends.len() <= RESPONSE_CHECKS {
            return Vec::new();
        }
        let due = self.log_ends.front().copied().flatten();
        let answers = |id| raft.response_age_ms.get(id).is_some_and(|ms| *ms < RESPONSE_TIMEOUT_MS);
        let others = raft.matched.iter().filter(|(id, _)| **id != raft.id);
        let late = others.filter(|(id, matched)| **matched < due || !answers(id) || raft.rewound.contains(id));
        late.map(|(id, _)| *id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A supervisor that receives heartbeats but no entries must not be shown as healthy.
    #[test]
    fn a_voter_is_lagging_once_it_lacks_an_entry_for_seconds() {
        let mut stragglers = LaggingVoters::default();
        let mut check = |last_log: u64, third: u64| {
            let raft = NodeMetrics {
                id: 1,
                leader: Some(1),
                last_log: Some(last_log),
                // The second is always one entry behind.
                matched: [(1, Some(last_log)), (2, Some(last_log - 1)), (3, Some(third))].into(),
                response_age_ms: [(2, 10), (3, 10)].into(),
                ..NodeMetrics::default()
            };
            stragglers.note(&raft);
            stragglers.of(&raft)
        };
        for last_log in 10..14 {
            assert!(check(last_log, 10).is_empty());
        }
        assert_eq!(check(14, 10), [3]);
        assert!(check(15, 15).is_empty());
    }
}
