//! A circuit breaker for the cache listener: masters that timed out are skipped until they respond again.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::redis::NodeId;

/// Interval at which one request is let through to test whether the master is back.
const TRY_EVERY: Duration = Duration::from_millis(250);

/// The masters that timed out, each with the time of the timeout and of the last test request.
#[derive(Debug, Default)]
pub(crate) struct CircuitBreaker(BTreeMap<NodeId, Outage>);

#[derive(Debug, Clone, Copy)]
struct Outage {
    since: Moment,
    tried: Moment,
}

impl CircuitBreaker {
    /// Records that `master` timed out.
    pub(crate) fn record_timeout(&mut self, master: &NodeId, now: Moment) {
        let outage = Outage { since: now, tried: now };
        self.0.entry(master.clone()).or_insert(outage);
    }

    /// Whether a request should skip `master`. `last_received` returns when bytes were last received from it.
    pub(crate) fn should_skip(&mut self, master: &NodeId, last_received: impl FnOnce() -> Moment, now: Moment) -> bool {
        let Some(outage) = self.0.get_mut(master) else {
            return false;
        };
        if last_received() > outage.since {
            self.0.remove(master);
            return false;
        }
        if now.since(outage.tried) >= TRY_EVERY {
            outage.tried = now;
            return false;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_master_is_tried_periodically_until_it_responds() {
        let mut breaker = CircuitBreaker::default();
        let at = |ms: u64| Moment::from_micros(ms * 1000);
        let master = NodeId::new("a");
        assert!(!breaker.should_skip(&master, || at(0), at(10)));
        breaker.record_timeout(&master, at(100));
        assert!(breaker.should_skip(&master, || at(50), at(101)));
        assert!(
            !breaker.should_skip(&master, || at(50), at(360)),
            "one request tests the master"
        );
        assert!(breaker.should_skip(&master, || at(50), at(361)));
        assert!(
            !breaker.should_skip(&master, || at(370), at(371)),
            "the master has responded"
        );
        assert!(!breaker.should_skip(&master, || at(370), at(372)));
    }
}
