//! Estimates the duration of repair steps.

use std::time::Duration;

use quorate_model::seaweedfs::{RepairLimiter, Step};

/// The most steps that an estimate simulates, since the cost is quadratic.
const SAMPLE_MAX: usize = 512;
/// The assumed rate of a copy without a limit, in MiB/s: a network of 1 Gbit/s.
pub(super) const ASSUMED_MIB: u64 = 100;

/// The cost of some steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Estimate {
    /// Bytes to copy.
    pub bytes: u64,
    /// The expected duration.
    pub seconds: u64,
    pub(super) is_rate_assumed: bool,
}

/// Estimates steps with these limits in bytes a second; 0: no limit. A long list is extrapolated from an even sample.
#[must_use]
pub fn estimate(steps: &[&Step], limit: impl Fn(&Step) -> u64) -> Estimate {
    let stride = steps.len().div_ceil(SAMPLE_MAX).max(1);
    let sample: Vec<&Step> = steps.iter().copied().step_by(stride).collect();
    let rate = |step: &Step| Some(limit(step)).filter(|rate| *rate > 0).unwrap_or(ASSUMED_MIB << 20);
    Estimate {
        bytes: steps.iter().map(|step| step.bytes()).sum(),
        seconds: duration(&sample, rate).mul_f64(stride as f64).as_secs(),
        is_rate_assumed: sample.iter().any(|step| limit(step) == 0),
    }
}

/// The total duration of `steps`, if each copies at its `bytes_per_second` and starts as soon as its servers are free.
///
/// It assumes one copy at a time per server and rate, since two would share the disk.
#[must_use]
pub fn duration(steps: &[&Step], bytes_per_second: impl Fn(&Step) -> u64) -> Duration {
    let step_duration =
        |step: &Step| Duration::from_secs_f64(step.bytes() as f64 / bytes_per_second(step).max(1) as f64);
    let (mut limiter, mut now) = (RepairLimiter::default(), Duration::ZERO);
    let (mut waiting, mut running) = (steps.to_vec(), Vec::new());
    loop {
        running.extend(
            waiting
                .extract_if(.., |step| limiter.begin(step, bytes_per_second(step).max(1)))
                .map(|step| (now + step_duration(step), step)),
        );
        running.sort_by_key(|(ends, _)| std::cmp::Reverse(*ends));
        let Some((ends, step)) = running.pop() else { return now };
        limiter.end(step);
        now = ends;
    }
}
