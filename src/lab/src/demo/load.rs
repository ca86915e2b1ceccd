//! When to kill a server and when to stop writing: both wait for a number of acknowledged writes, so that a slow
//! machine proves as much as a fast one.

use std::cell::{Cell, OnceCell};

use tokio::time::{Instant, sleep};

use super::{AFTER_RECOVERY, BEFORE_KILL, POLL_INTERVAL, RECOVERY_MAX};

/// The progress of the writers of one engine.
#[derive(Debug, Default)]
pub(super) struct Load {
    /// Acknowledged writes that are required before the kill, and again after it.
    writes_min: usize,
    before: Cell<usize>,
    after: Cell<usize>,
    killed_at: OnceCell<Instant>,
    /// When the first write that was sent after the kill was acknowledged.
    recovered_at: OnceCell<Instant>,
}

impl Load {
    pub(super) fn new(writes_min: usize) -> Self {
        Self {
            writes_min,
            ..Self::default()
        }
    }

    /// Counts an acknowledged write.
    pub(super) fn acknowledge(&self, sent: Instant) {
        if self.killed_at.get().is_some_and(|at| sent > *at) {
            self.recovered_at.get_or_init(Instant::now);
            self.after.set(self.after.get() + 1);
        } else {
            self.before.set(self.before.get() + 1);
        }
    }

    /// Returns when it is time for the kill.
    pub(super) async fn warm_up(&self) {
        let deadline = Instant::now() + RECOVERY_MAX;
        sleep(BEFORE_KILL).await;
        while self.before.get() < self.writes_min && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Records the kill, and returns its time.
    pub(super) fn killed(&self) -> Instant {
        *self.killed_at.get_or_init(Instant::now)
    }

    pub(super) fn has_recovered(&self) -> bool {
        self.recovered_at.get().is_some()
    }

    /// Whether enough was written after the recovery, or the recovery is overdue.
    pub(super) fn is_over(&self) -> bool {
        let has_lasted = self.recovered_at.get().is_some_and(|at| at.elapsed() >= AFTER_RECOVERY);
        let is_overdue = self.killed_at.get().is_some_and(|at| at.elapsed() >= RECOVERY_MAX);
        is_overdue || (has_lasted && self.after.get() >= self.writes_min)
    }
}
