//! Derives an agent's adaptive silence threshold, the time without a report after which it is suspected, from the
//! intervals between its reports.
//!
//! The threshold is the mean plus six standard deviations, within the policy's floor and cap.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::mariadb::Policy;

/// The number of intervals kept: thirteen seconds at five reports a second.
const WINDOW: usize = 64;
/// Standard deviations above the mean. A normal distribution exceeds six with a probability of 10^-9 (phi 9 in the
/// accrual failure detector of Hayashibara et al., 2004).
const DEVIATIONS: u64 = 6;

/// The recent report intervals of one agent.
#[derive(Debug, Default)]
pub(super) struct HeartbeatStats {
    last: Option<Moment>,
    intervals: VecDeque<u64>,
}

impl HeartbeatStats {
    /// Records a report. A gap beyond the cap is an outage, and is excluded from the statistics.
    pub(super) fn record(&mut self, now: Moment, policy: &Policy) {
        if let Some(last) = self.last {
            let gap = now.since(last);
            if gap <= policy.silence_cap {
                if self.intervals.len() == WINDOW {
                    self.intervals.pop_front();
                }
                self.intervals
                    .push_back(u64::try_from(gap.as_micros()).unwrap_or(u64::MAX));
            }
        }
        self.last = Some(now);
    }

    /// Excludes the current interval, because the link has ended.
    pub(super) const fn interrupt(&mut self) {
        self.last = None;
    }

    /// The silence threshold, within the policy's floor and cap.
    pub(super) fn threshold(&self, policy: &Policy) -> Duration {
        let count = u64::try_from(self.intervals.len()).unwrap_or(u64::MAX);
        if count == 0 {
            return policy.silence_cap;
        }
        let mean = self.intervals.iter().sum::<u64>() / count;
        let variance = self
            .intervals
            .iter()
            .map(|&gap| gap.abs_diff(mean).saturating_pow(2))
            .sum::<u64>()
            / count;
        let micros = mean.saturating_add(DEVIATIONS.saturating_mul(variance.isqrt()));
        Duration::from_micros(micros)
            .max(policy.silence_floor)
            .min(policy.silence_cap.max(policy.silence_floor))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(gaps_ms: &[u64]) -> Duration {
        let policy = Policy::default();
        let mut stats = HeartbeatStats::default();
        let mut now = Moment::from_micros(1);
        stats.record(now, &policy);
        for gap in gaps_ms {
            now = now.after(Duration::from_millis(*gap));
            stats.record(now, &policy);
        }
        stats.threshold(&policy)
    }

    #[test]
    fn a_steady_agent_times_out_at_the_floor_and_an_unsteady_one_later() {
        let policy = Policy::default();
        assert_eq!(after(&[]), policy.silence_cap, "no intervals known yet");
        assert_eq!(after(&[100; 64]), policy.silence_floor);
        let unsteady = after(&[100, 100, 100, 700].repeat(16));
        assert!(
            unsteady > Duration::from_millis(1500) && unsteady <= policy.silence_cap,
            "{unsteady:?}"
        );
    }

    #[test]
    fn the_threshold_follows_heartbeat_gaps_both_ways_and_forgets_old_ones() {
        let mut gaps = [100, 100, 100, 700].repeat(16);
        gaps.extend([100; 64]);
        assert_eq!(after(&gaps), Policy::default().silence_floor);
    }

    #[test]
    fn an_outage_does_not_raise_the_silence_threshold() {
        let mut gaps = [100; 32].to_vec();
        gaps.push(30_000);
        gaps.extend([100; 8]);
        assert_eq!(after(&gaps), Policy::default().silence_floor);
    }
}
