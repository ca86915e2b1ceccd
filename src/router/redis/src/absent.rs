//! A circuit breaker for the cache port: masters that timed out are skipped until they respond again.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::redis::NodeId;

/// Interval at which one request is let through to test whether the master is back.
const TRY_EVERY: Duration = Duration::from_millis(250);

/// The masters that timed out, each with the time of the timeout and of the last test request.
#[derive(Debug, Default)]
pub(crate) struct Absent(BTreeMap<NodeId, Silence>);

#[derive(Debug, Clone, Copy)]
struct Silence {
    since: Moment,
    tried: Moment,
}

impl Absent {
    /// Records that `master` timed out.
    pub(crate) fn note(&mut self, master: &NodeId, now: Moment) {
        let silence = Silence { since: now, tried: now };
        self.0.entry(master.clone()).or_insert(silence);
    }

    /// Whether a request should skip `master`. `heard` returns when bytes were last received from it.
    pub(crate) fn is(&mut self, master: &NodeId, heard: impl FnOnce() -> Moment, now: Moment) -> bool {
        let Some(silence) = self.0.get_mut(master) else {
            return false;
        };
        if heard() > silence.since {
            self.0.remove(master);
            return false;
        }
        if now.since(silence.tried) >= TRY_EVERY {
            silence.tried = now;
            return false;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_master_is_tried_now_and_then_until_it_speaks() {
        let mut absent = Absent::default();
        let at = |ms: u64| Moment::from_micros(ms * 1000);
        let master = NodeId::new("a");
        assert!(!absent.is(&master, || at(0), at(10)));
        absent.note(&master, at(100));
        assert!(absent.is(&master, || at(50), at(101)));
        assert!(!absent.is(&master, || at(50), at(360)), "one tries it");
        assert!(absent.is(&master, || at(50), at(361)));
        assert!(!absent.is(&master, || at(370), at(371)), "it speaks again");
        assert!(!absent.is(&master, || at(370), at(372)));
    }
}
