//! In which order steps run, and how long they take.

use std::time::Duration;

use quorate_model::seaweedfs::{Busy, Step};

/// What can be begun at once: each server is busy with one copy, since that takes all that its disk gives.
#[must_use]
pub fn together<'a>(steps: impl Iterator<Item = &'a Step>) -> Vec<&'a Step> {
    let mut busy = Busy::default();
    steps.filter(|step| busy.begin(step)).collect()
}

/// How long these steps take if each copies so many bytes a second, and begins as soon as its servers are free.
#[must_use]
pub fn duration(steps: &[&Step], bytes_per_second: impl Fn(&Step) -> u64) -> Duration {
    let takes = |step: &Step| Duration::from_secs_f64(step.bytes() as f64 / bytes_per_second(step).max(1) as f64);
    let (mut busy, mut now) = (Busy::default(), Duration::ZERO);
    let (mut waiting, mut running) = (steps.to_vec(), Vec::new());
    loop {
        running.extend(
            waiting
                .extract_if(.., |step| busy.begin(step))
                .map(|step| (now + takes(step), step)),
        );
        running.sort_by_key(|(ends, _)| std::cmp::Reverse(*ends));
        let Some((ends, step)) = running.pop() else { return now };
        busy.end(step);
        now = ends;
    }
}
