//! Estimates the store's usual latency, from which the hedging delays are derived.
//!
//! A fault stalls many requests, which then end together. Counting them would delay the hedges just when these are
//! needed. Rule: a stalled attempt counts only if it began after another stalled one had ended, and none has been prompt
//! since. The store itself is slow then.

use std::time::Duration;

use quorate_model::Moment;

/// The approximate number of attempts in the moving average.
const WINDOW: u32 = 16;
/// The hedging delay as a multiple of the average, and its upper limit.
const HEDGE_FACTOR: u32 = 4;
const HEDGE_DELAY_MAX: Duration = Duration::from_secs(15);
/// An attempt has stalled if it outlasts the hedging delay, which is taken to be at least this.
const STALL_MIN: Duration = Duration::from_millis(500);

/// The successful attempts of reads, or of writes, at all gateways.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Latency {
    mean: Duration,
    last_success: Option<Moment>,
    /// The end of the first stalled attempt since the last prompt one.
    slow_since: Option<Moment>,
}

impl Latency {
    /// Records an attempt that has just succeeded.
    pub(super) fn record(&mut self, begun: Moment, now: Moment) {
        self.last_success = Some(now);
        let took = now.since(begun);
        if took <= self.hedge_delay(STALL_MIN) {
            self.slow_since = None;
        } else if begun < *self.slow_since.get_or_insert(now) {
            return;
        }
        self.mean = (self.mean - self.mean / WINDOW).saturating_add(took / WINDOW);
    }

    /// The delay before hedging. It grows with the average, so that a slow store does not get every request twice.
    pub(super) fn hedge_delay(self, min_delay: Duration) -> Duration {
        self.mean.saturating_mul(HEDGE_FACTOR).clamp(min_delay, HEDGE_DELAY_MAX)
    }

    pub(super) fn has_success_since(self, then: Moment) -> bool {
        self.last_success > Some(then)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(latency: &mut Latency, begun_ms: u64, took_ms: u64) {
        let at = |ms| Moment::default().after(Duration::from_millis(ms));
        latency.record(at(begun_ms), at(begun_ms + took_ms));
    }

    #[test]
    fn uploads_that_one_outage_stalled_do_not_delay_hedging() {
        let mut latency = Latency::default();
        (0..50).for_each(|nth| record(&mut latency, nth * 20, 30));
        (0..50).for_each(|nth| record(&mut latency, 1000 + nth * 20, 20_000));
        assert_eq!(latency.hedge_delay(STALL_MIN), STALL_MIN);
    }

    #[test]
    fn a_server_that_keeps_stalling_some_uploads_does_not_delay_hedging() {
        let mut latency = Latency::default();
        for second in 5..100 {
            record(&mut latency, (second - 5) * 1000, 5000);
            record(&mut latency, second * 1000, 30);
        }
        assert_eq!(latency.hedge_delay(STALL_MIN), STALL_MIN);
    }

    #[test]
    fn a_store_that_is_slow_for_all_is_hedged_later() {
        let mut latency = Latency::default();
        (0..6).for_each(|nth| record(&mut latency, nth * 2000, 2000));
        assert!(latency.hedge_delay(STALL_MIN) > Duration::from_secs(2), "{latency:?}");
    }
}
