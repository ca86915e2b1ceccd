//! Two processes under one id: each connection ends the other's, again and again.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quorate_model::Moment;

/// Over how long replacements are counted.
const WINDOW: Duration = Duration::from_secs(30);
/// A peer whose network broke off unseen replaces its own connection, but not so often.
const TIMES: usize = 4;
/// Peers that are remembered; there are no more links than that.
const PEERS_MAX: usize = 1024;

/// When connections were replaced that were still open, by the peer's full name.
#[derive(Debug, Default)]
pub(super) struct Rivalry(BTreeMap<String, VecDeque<Moment>>);

impl Rivalry {
    pub(super) fn replaced(&mut self, now: Moment, peer: String) {
        self.0
            .retain(|_, times| times.back().is_some_and(|last| now.since(*last) <= WINDOW));
        if self.0.len() >= PEERS_MAX {
            return;
        }
        let times = self.0.entry(peer).or_default();
        times.push_back(now);
        if times.len() > TIMES {
            times.pop_front();
        }
    }

    pub(super) fn names(&self, now: Moment) -> Vec<&str> {
        let often = |times: &VecDeque<Moment>| {
            times.len() >= TIMES && times.front().is_some_and(|first| now.since(*first) <= WINDOW)
        };
        let names = self.0.iter().filter(|(_, times)| often(times));
        names.map(|(name, _)| name.as_str()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copied_router_is_told_from_a_network_that_broke_off() {
        let mut rivalry = Rivalry::default();
        let at = |seconds| Moment::ZERO.after(Duration::from_secs(seconds));
        for seconds in [0, 20, 40, 60, 80] {
            rivalry.replaced(at(seconds), "m1.agent.quorate".to_owned());
            assert!(rivalry.names(at(seconds)).is_empty());
        }
        for seconds in 81..85 {
            rivalry.replaced(at(seconds), "r1.router.quorate".to_owned());
        }
        assert_eq!(rivalry.names(at(85)), ["r1.router.quorate"]);
        assert!(rivalry.names(at(120)).is_empty(), "it is over once one of them is gone");
    }
}
