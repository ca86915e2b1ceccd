//! Rate-limits log messages that unauthenticated peers can trigger: one per source and interval, with a count of those
//! suppressed.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorate_model::Moment;

/// The number of tracked sources. Further ones are not logged until one of these has been idle for an interval.
const SOURCES_MAX: usize = 256;

/// The sources that were logged recently.
#[derive(Debug)]
pub struct LogLimit<K> {
    interval: Duration,
    logged: Mutex<HashMap<K, LastLogged>>,
}

#[derive(Debug)]
struct LastLogged {
    at: Moment,
    suppressed: u64,
}

impl<K: Eq + Hash> LogLimit<K> {
    /// Allows one message per source in each `interval`.
    #[must_use]
    pub fn new(interval: Duration) -> Self {
        Self {
            interval,
            logged: Mutex::default(),
        }
    }

    /// If a message about `source` may be logged, returns how many were suppressed since the last one.
    pub fn due(&self, source: K, now: Moment) -> Option<u64> {
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(before) = logged.get_mut(&source) {
            if now.since(before.at) < self.interval {
                before.suppressed = before.suppressed.saturating_add(1);
                return None;
            }
            before.at = now;
            return Some(std::mem::take(&mut before.suppressed));
        }
        if logged.len() >= SOURCES_MAX {
            logged.retain(|_, logged| now.since(logged.at) < self.interval);
        }
        if logged.len() >= SOURCES_MAX {
            return None;
        }
        logged.insert(source, LastLogged { at: now, suppressed: 0 });
        Some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Moment {
        Moment::from_micros(seconds * 1_000_000)
    }

    #[test]
    fn each_source_is_rate_limited_and_logs_its_suppressed_count() {
        let limit = LogLimit::new(Duration::from_secs(10));
        assert_eq!(limit.due("a", at(1)), Some(0));
        assert_eq!(limit.due("b", at(1)), Some(0));
        assert_eq!((limit.due("a", at(2)), limit.due("a", at(3))), (None, None));
        assert_eq!(limit.due("a", at(11)), Some(2));
        assert_eq!(limit.due("a", at(30)), Some(0));
    }

    #[test]
    fn many_sources_cannot_fill_the_log_or_the_memory() {
        let limit = LogLimit::new(Duration::from_secs(10));
        let lines = (0..10_000).filter(|source| limit.due(*source, at(1)).is_some());
        assert_eq!(lines.count(), SOURCES_MAX);
        assert_eq!(limit.due(10_001, at(12)), Some(0), "the old ones make room");
    }
}
