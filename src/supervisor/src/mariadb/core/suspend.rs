//! Detects that the host was suspended.
//!
//! Raft's clock stops during a suspend, so an earlier quorum acknowledgement appears more recent than it is. Leases
//! must not be based on it.

use std::time::Duration;

use quorate_model::Moment;
use tokio::time::Instant;

/// The two clocks are read in sequence. A larger difference between their advances means a suspend.
const SUSPEND_MIN: Duration = Duration::from_millis(20);

/// Compares the clock that counts suspended time with the one that does not.
#[derive(Debug)]
pub(crate) struct SuspendDetector {
    last: (Moment, Instant),
    since: Moment,
}

impl SuspendDetector {
    pub(crate) fn new(now: Moment) -> Self {
        Self {
            last: (now, Instant::now()),
            since: Moment::ZERO,
        }
    }

    /// The time since the last detected suspend.
    pub(crate) fn awake_for(&mut self, now: Moment) -> Duration {
        self.awake_at(now, Instant::now())
    }

    fn awake_at(&mut self, now: Moment, instant: Instant) -> Duration {
        let (moment, before) = self.last;
        let slept = now
            .since(moment)
            .saturating_sub(instant.saturating_duration_since(before));
        if slept >= SUSPEND_MIN {
            self.since = now;
        }
        self.last = (now, instant);
        now.since(self.since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspend_invalidates_older_reports() {
        let mut wake = SuspendDetector::new(Moment::from_micros(1_000_000));
        let (moment, instant) = wake.last;
        let second = Duration::from_secs(1);
        assert!(wake.awake_at(moment.after(second), instant + second) > second);
        // Three seconds passed, two of them asleep.
        assert_eq!(
            wake.awake_at(moment.after(second * 4), instant + second * 2),
            Duration::ZERO
        );
        assert_eq!(wake.awake_at(moment.after(second * 5), instant + second * 3), second);
    }
}
