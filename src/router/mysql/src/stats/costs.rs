//! How long each statement digest takes on an idle server, in a fixed table without locks.
//!
//! A measured duration includes queueing. A statement that took `t` among `n` concurrent ones needed between `t / n` and
//! `t` by itself. An estimate moves only if it lies outside that range, so load alone does not raise it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Digests that share a slot evict each other.
const SLOTS: u64 = 16_384;
/// A slot has microseconds in these bits, and the upper half of the digest's hash in the others.
const MICROS: u64 = 0xffff_ffff;

/// Moving averages by digest. A lost update between threads drops one sample.
#[derive(Debug)]
pub(crate) struct DurationEstimates(Box<[AtomicU64]>);

impl DurationEstimates {
    pub(crate) fn new() -> Self {
        Self((0..SLOTS).map(|_| AtomicU64::new(0)).collect())
    }

    /// Returns `None` for a digest that has not run yet, or was evicted.
    pub(crate) fn estimate(&self, digest: u64) -> Option<Duration> {
        let entry = self.slot(digest)?.load(Ordering::Relaxed);
        (entry != 0 && entry & !MICROS == digest & !MICROS).then(|| Duration::from_micros(entry & MICROS))
    }

    /// Adds a statement that shared its server with `others`.
    pub(crate) fn record(&self, digest: u64, took: Duration, others: u32) {
        let average = self.estimate(digest).map_or(took, |old| {
            let sample = old.clamp(took / others.saturating_add(1), took);
            old.saturating_mul(7).saturating_add(sample) / 8
        });
        let micros = u64::try_from(average.as_micros()).unwrap_or(MICROS).clamp(1, MICROS);
        if let Some(slot) = self.slot(digest) {
            slot.store((digest & !MICROS) | micros, Ordering::Relaxed);
        }
    }

    fn slot(&self, digest: u64) -> Option<&AtomicU64> {
        self.0.get(usize::try_from(digest % SLOTS).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_run_makes_a_digest_heavy_and_a_colliding_digest_inherits_nothing() {
        let costs = DurationEstimates::new();
        assert_eq!(costs.estimate(5), None);
        costs.record(5, Duration::from_micros(80), 0);
        assert_eq!(costs.estimate(5), Some(Duration::from_micros(80)));
        costs.record(5, Duration::from_secs(8), 0);
        assert!(costs.estimate(5) > Some(Duration::from_secs(1)));
        assert_eq!(costs.estimate((1 << 40) | 5), None);
    }

    /// The estimate after a first run and a thousand more, each among 64 statements.
    fn under_load(first: Duration, later: impl Fn(u32) -> Duration) -> Duration {
        let costs = DurationEstimates::new();
        costs.record(5, first, 63);
        (0..1000).for_each(|run| costs.record(5, later(run), 63));
        costs.estimate(5).unwrap()
    }

    #[test]
    fn queueing_does_not_raise_an_estimate() {
        let alone = Duration::from_micros(100);
        assert_eq!(under_load(alone, |_| alone * 64), alone);
        // First seen at the end of a full queue, and later at every position.
        assert!(under_load(alone * 64, |run| alone * (1 + run % 64)) < alone * 3);
    }

    #[test]
    fn load_does_not_hide_a_slow_statement() {
        let report = Duration::from_millis(50);
        assert_eq!(under_load(report, |_| report), report);
        assert!(under_load(Duration::from_micros(100), |_| report * 64) > report * 9 / 10);
    }
}
