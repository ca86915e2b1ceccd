//! The only place that reads clocks.

use std::sync::LazyLock;

use quorate_model::{Moment, UnixMillis};
use rustix::time::{ClockId, clock_gettime};

/// Reads this machine's clocks. Deadlines use `CLOCK_BOOTTIME`, which counts suspend; wall time is for audit only.
#[derive(Debug, Clone, Copy, Default)]
pub struct Clock;

impl Clock {
    /// The monotonic time, for deadlines.
    #[must_use]
    pub fn now(self) -> Moment {
        let time = clock_gettime(ClockId::Boottime);
        Moment::from_micros(scaled(time.tv_sec, 1_000_000) + scaled(time.tv_nsec, 1) / 1000)
    }

    /// The wall-clock time, for display and audit.
    #[must_use]
    pub fn unix(self) -> UnixMillis {
        let time = clock_gettime(ClockId::Realtime);
        let millis = scaled(time.tv_sec, 1000) + scaled(time.tv_nsec, 1) / 1_000_000;
        UnixMillis(millis.saturating_add_signed(injected_offset_ms()))
    }
}

/// A wrong wall clock for tests, in debug builds only. A preloaded library cannot shift a clock that is read through
/// the vDSO.
fn injected_offset_ms() -> i64 {
    static OFFSET: LazyLock<i64> = LazyLock::new(|| {
        let offset = std::env::var("QUORATE_TEST_CLOCK_OFFSET_MS").ok();
        offset.and_then(|ms| ms.parse().ok()).unwrap_or_default()
    });
    if cfg!(debug_assertions) { *OFFSET } else { 0 }
}

fn scaled(value: i64, scale: u64) -> u64 {
    u64::try_from(value).unwrap_or_default().saturating_mul(scale)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_does_not_go_back() {
        let first = Clock.now();
        assert!(Clock.now() >= first && first > Moment::ZERO);
        assert!(Clock.unix().0 > 1_700_000_000_000);
    }
}
