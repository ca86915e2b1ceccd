//! Detects two processes with the same id, whose connections keep replacing each other.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quorate_model::Moment;

/// The window in which replacements are counted.
const WINDOW: Duration = Duration::from_secs(30);
/// The replacements that indicate a duplicate. A peer that restarts after an undetected network failure causes one too, as
/// does each reconnection of an earlier release, which sends no nonce.
const REPLACEMENTS_MIN: usize = 4;
/// The most peers tracked; there are no more links than that.
const PEERS_MAX: usize = 1024;

/// The times at which open connections were replaced, by the peer's full name.
#[derive(Debug, Default)]
pub(super) struct DuplicateIdDetector(BTreeMap<String, VecDeque<Moment>>);

impl DuplicateIdDetector {
    pub(super) fn replaced(&mut self, now: Moment, peer: String) {
        self.0
            .retain(|_, times| times.back().is_some_and(|last| now.since(*last) <= WINDOW));
        if self.0.len() >= PEERS_MAX {
            return;
        }
        let times = self.0.entry(peer).or_default();
        times.push_back(now);
        if times.len() > REPLACEMENTS_MIN {
            times.pop_front();
        }
    }

    pub(super) fn names(&self, now: Moment) -> Vec<&str> {
        let is_frequent = |times: &VecDeque<Moment>| {
            times.len() >= REPLACEMENTS_MIN && times.front().is_some_and(|first| now.since(*first) <= WINDOW)
        };
        let names = self.0.iter().filter(|(_, times)| is_frequent(times));
        names.map(|(name, _)| name.as_str()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copied_router_is_distinguished_from_a_broken_network() {
        let mut detector = DuplicateIdDetector::default();
        let at = |seconds| Moment::ZERO.after(Duration::from_secs(seconds));
        for seconds in [0, 20, 40, 60, 80] {
            detector.replaced(at(seconds), "m1.agent.quorate".to_owned());
            assert!(detector.names(at(seconds)).is_empty());
        }
        for seconds in 81..85 {
            detector.replaced(at(seconds), "r1.router.quorate".to_owned());
        }
        assert_eq!(detector.names(at(85)), ["r1.router.quorate"]);
        assert!(
            detector.names(at(120)).is_empty(),
            "it is over once one of them is gone"
        );
    }
}
