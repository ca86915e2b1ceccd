//! Drifting host clocks. Each host reads its own clock; only the simulation knows the true time.

use quorate_model::Moment;

/// Microseconds of true time since the run began.
pub(crate) type Micros = u64;

/// One machine's clock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    offset: u64,
    /// The drift in parts per million; positive if the clock is fast.
    drift: i64,
}

impl Clock {
    pub(crate) const fn new(offset: u64, drift: i64) -> Self {
        Self { offset, drift }
    }

    /// The clock's reading at the true time `at`.
    pub(crate) fn local(&self, at: Micros) -> Moment {
        let skew = i64::try_from(at).unwrap_or(i64::MAX).saturating_mul(self.drift) / 1_000_000;
        Moment::from_micros(self.offset.saturating_add(at).saturating_add_signed(skew))
    }

    /// The earliest true time at which the clock reads at least `local`.
    pub(crate) fn real(&self, local: Moment) -> Micros {
        let shown = local.as_micros().saturating_sub(self.offset);
        let rate = u64::try_from(1_000_000 + self.drift).unwrap_or(1_000_000);
        let mut at = u64::try_from(u128::from(shown) * 1_000_000 / u128::from(rate)).unwrap_or(u64::MAX);
        // The division rounds down, so the estimate can be slightly early.
        while self.local(at) < local {
            at += 1;
        }
        at
    }
}

/// Measures for how long a condition has held without interruption.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Stopwatch {
    epoch: Option<u64>,
    since: Micros,
    now: Micros,
}

impl Stopwatch {
    /// Keeps running while the condition `holds`, and resets otherwise.
    pub(crate) fn run_if(&mut self, now: Micros, holds: bool) {
        self.run_in(now, holds.then_some(0));
    }

    /// Keeps running while `epoch`, such as a leader's term, is present and unchanged. Resets otherwise.
    pub(crate) fn run_in(&mut self, now: Micros, epoch: Option<u64>) {
        let since = if epoch.is_some() && epoch == self.epoch {
            self.since
        } else {
            now
        };
        *self = Self { epoch, since, now };
    }

    pub(crate) const fn elapsed(&self) -> Micros {
        self.now - self.since
    }
}
