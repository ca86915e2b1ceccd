//! The recent duration of each statement digest, in a fixed table without locks.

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

    pub(crate) fn record(&self, digest: u64, took: Duration) {
        let average = self
            .estimate(digest)
            .map_or(took, |old| old.saturating_mul(7).saturating_add(took) / 8);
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
    fn one_slow_run_makes_a_shape_heavy_and_a_colliding_shape_inherits_nothing() {
        let costs = DurationEstimates::new();
        assert_eq!(costs.estimate(5), None);
        costs.record(5, Duration::from_micros(80));
        assert_eq!(costs.estimate(5), Some(Duration::from_micros(80)));
        costs.record(5, Duration::from_secs(8));
        assert!(costs.estimate(5) > Some(Duration::from_secs(1)));
        assert_eq!(costs.estimate((1 << 40) | 5), None);
    }
}
