//! Decides when an event loop that does not answer counts as stalled.

use std::time::Duration;

use quorate_model::Moment;

/// The interval between requests to the loop, and between samples while one is unanswered.
pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The stall at which the leadership is handed over.
const STALL_MAX: Duration = Duration::from_secs(5);
/// The same within [`COOLDOWN`] of a handover. A loop that stays stalled must not keep a leadership that has returned.
const REPEATED_STALL_MAX: Duration = Duration::from_secs(30);
const COOLDOWN: Duration = Duration::from_secs(300);

/// The kernel's view of the loop's thread.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ThreadSample {
    /// It runs, or waits for a CPU.
    pub(super) is_runnable: bool,
    /// The CPU time that it has used.
    pub(super) cpu: Duration,
}

/// Adds up the time that the loop's thread spends blocked or computing while a request is unanswered.
///
/// Waiting for a CPU does not count, so overload moves nothing. Blocked time is counted in samples, so neither does a
/// freeze of the whole process, which Raft's election handles.
#[derive(Debug, Default)]
pub(super) struct StallDetector {
    stalled: Duration,
    cpu: Duration,
    handed_over_at: Option<Moment>,
}

impl StallDetector {
    /// Starts the count for a new request.
    pub(super) const fn begin(&mut self, sample: ThreadSample) {
        (self.stalled, self.cpu) = (Duration::ZERO, sample.cpu);
    }

    /// Adds a sample that was taken while the request is unanswered.
    pub(super) fn is_handover_due(&mut self, now: Moment, sample: ThreadSample) -> bool {
        let computed = sample.cpu.saturating_sub(self.cpu);
        self.stalled += if sample.is_runnable { computed } else { SAMPLE_INTERVAL };
        self.cpu = sample.cpu;
        let is_repeated = self.handed_over_at.is_some_and(|at| now.since(at) < COOLDOWN);
        self.stalled >= if is_repeated { REPEATED_STALL_MAX } else { STALL_MAX }
    }

    pub(super) const fn stalled(&self) -> Duration {
        self.stalled
    }

    pub(super) const fn handed_over(&mut self, now: Moment) {
        self.handed_over_at = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Moment {
        Moment::ZERO.after(Duration::from_secs(seconds))
    }

    /// The seconds until a handover, if within a minute. `share` is the percentage of a CPU that a runnable thread gets.
    fn due_after(detector: &mut StallDetector, start: u64, share: Option<u64>) -> Option<u64> {
        let sample = |second: u64| ThreadSample {
            is_runnable: share.is_some(),
            cpu: Duration::from_millis(90_000 + second * 10 * share.unwrap_or_default()),
        };
        detector.begin(sample(0));
        (1..=60).find(|second| detector.is_handover_due(at(start + second), sample(*second)))
    }

    #[test]
    fn a_blocked_or_spinning_loop_is_stalled_but_a_starved_one_is_not() {
        let mut detector = StallDetector::default();
        assert_eq!(due_after(&mut detector, 0, None), Some(5));
        assert_eq!(due_after(&mut detector, 100, Some(100)), Some(5));
        assert_eq!(due_after(&mut detector, 200, Some(5)), None);
    }

    #[test]
    fn a_freeze_of_the_whole_process_is_no_stall() {
        assert!(!StallDetector::default().is_handover_due(at(600), ThreadSample::default()));
    }

    #[test]
    fn only_a_long_stall_moves_the_leadership_twice_in_five_minutes() {
        let mut detector = StallDetector::default();
        detector.handed_over(at(0));
        assert_eq!(due_after(&mut detector, 10, None), Some(30));
        assert_eq!(due_after(&mut detector, 300, None), Some(5));
    }
}
