//! How long steps take.

use std::time::Duration;

use quorate_model::seaweedfs::{Busy, Step};

/// How long these steps take if each copies so many bytes a second, and begins as soon as its servers are free.
///
/// It counts with one copy at a time for each server and rate: two would share its disk.
#[must_use]
pub fn duration(steps: &[&Step], bytes_per_second: impl Fn(&Step) -> u64) -> Duration {
    let takes = |step: &Step| Duration::from_secs_f64(step.bytes() as f64 / bytes_per_second(step).max(1) as f64);
    let (mut busy, mut now) = (Busy::default(), Duration::ZERO);
    let (mut waiting, mut running) = (steps.to_vec(), Vec::new());
    loop {
        running.extend(
            waiting
                .extract_if(.., |step| busy.begin(step, bytes_per_second(step).max(1)))
                .map(|step| (now + takes(step), step)),
        );
        running.sort_by_key(|(ends, _)| std::cmp::Reverse(*ends));
        let Some((ends, step)) = running.pop() else { return now };
        busy.end(step);
        now = ends;
    }
}
