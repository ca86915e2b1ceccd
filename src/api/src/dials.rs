//! Tracks the agents' proxy ports that this router or agent cannot reach. Agents dial the supervisors, so the
//! supervisors would not notice a wrong address or a firewall themselves.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorate_model::{Moment, NodeId};

/// Dials must fail for this long before they are reported. A failed node leaves the route table sooner.
const FAILING_MIN: Duration = Duration::from_secs(3);
/// Failures are forgotten if the peer was not dialled for this long.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(8);

/// Consecutive failed dials, by peer.
#[derive(Debug)]
pub struct DialFailures<P = NodeId>(Mutex<BTreeMap<P, Failing>>);

#[derive(Debug)]
struct Failing {
    first: Moment,
    last: Moment,
    why: String,
}

impl<P> Default for DialFailures<P> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<P: Ord + Clone> DialFailures<P> {
    /// Records a dial. `failure` is `None` if it succeeded.
    pub fn record(&self, node: &P, failure: Option<String>, now: Moment) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let before = all
            .remove(node)
            .filter(|before| now.since(before.last) < FORGOTTEN_AFTER);
        if let Some(why) = failure {
            let first = before.map_or(now, |before| before.first);
            all.insert(node.clone(), Failing { first, last: now, why });
        }
    }

    /// Forgets all failures.
    pub fn clear(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// The peers whose dials keep failing, with the last error.
    pub fn unreachable(&self, now: Moment) -> BTreeMap<P, String> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, failing| now.since(failing.last) < FORGOTTEN_AFTER);
        let persistent = all
            .iter()
            .filter(|(_, failing)| failing.last.since(failing.first) >= FAILING_MIN);
        persistent
            .map(|(node, failing)| (node.clone(), failing.why.clone()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_that_last_are_reported() {
        let (dials, m1) = (DialFailures::default(), NodeId::new("m1"));
        let at = |seconds: u64| Moment::from_micros(seconds * 1_000_000);
        for (second, fails, reported) in [(1, true, 0), (4, true, 1), (5, false, 0), (6, true, 0), (9, true, 1)] {
            dials.record(&m1, fails.then(|| "refused".to_owned()), at(second));
            assert_eq!(dials.unreachable(at(second)).len(), reported, "{second}");
        }
        assert!(dials.unreachable(at(20)).is_empty());
    }
}
