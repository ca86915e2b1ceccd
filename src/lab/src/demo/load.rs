//! When to inject the fault and when to stop writing: both wait for a number of acknowledged writes, so that a slow
//! machine proves as much as a fast one.

use std::cell::{Cell, OnceCell};
use std::time::Duration;

use quorate_output::Problem;
use tokio::time::{Instant, sleep};

use crate::dir::LabDir;

/// Concurrent writers of each engine, as in the acceptance tests.
pub(super) const WRITERS: u32 = 4;
/// The longest write outage before the demo fails. SeaweedFS can take 20 s to elect a master.
pub(super) const RECOVERY_MAX: Duration = Duration::from_secs(90);
/// How long the writers run before the kill.
const BEFORE_KILL: Duration = Duration::from_secs(3);
/// How long the writers continue after the recovery.
const AFTER_RECOVERY: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The progress of the writers of one engine.
#[derive(Debug, Default)]
pub(super) struct Load {
    /// Acknowledged writes that are required before the kill, and again in a row after it.
    writes_min: usize,
    before: Cell<usize>,
    /// Since the kill or the last failure.
    after: Cell<usize>,
    killed_at: OnceCell<Instant>,
    /// When the first of the writes in `after` was acknowledged.
    recovered_at: Cell<Option<Instant>>,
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
        if self.is_after_kill(sent) {
            self.recovered_at
                .set(self.recovered_at.get().or_else(|| Some(Instant::now())));
            self.after.set(self.after.get() + 1);
        } else {
            self.before.set(self.before.get() + 1);
        }
    }

    /// Records a failed write. An engine that serves only some of the writes has not recovered.
    pub(super) fn fail(&self) {
        self.after.set(0);
        self.recovered_at.set(None);
    }

    /// Returns when it is time for the kill.
    pub(super) async fn warm_up(&self) {
        let deadline = Instant::now() + RECOVERY_MAX;
        sleep(BEFORE_KILL).await;
        while self.before.get() < self.writes_min && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Records that the kill is complete.
    pub(super) fn killed(&self) {
        self.killed_at.get_or_init(Instant::now);
    }

    pub(super) fn is_after_kill(&self, moment: Instant) -> bool {
        self.killed_at.get().is_some_and(|at| moment > *at)
    }

    /// Whether enough was written after the recovery, or the recovery is overdue.
    pub(super) fn is_over(&self) -> bool {
        let has_lasted = self.recovered_at.get().is_some_and(|at| at.elapsed() >= AFTER_RECOVERY);
        self.is_overdue() || (has_lasted && self.after.get() >= self.writes_min)
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.killed_at.get().is_some_and(|at| at.elapsed() >= RECOVERY_MAX)
    }

    /// Once the writers have ended: fails unless their last write was acknowledged.
    pub(super) fn require_recovery(&self, engine: &str, dir: &LabDir) -> Result<(), Problem> {
        self.recovered_at.get().map(drop).ok_or_else(|| {
            Problem::new(
                format!(
                    "{engine} still failed writes {} s after the kill",
                    RECOVERY_MAX.as_secs()
                ),
                format!("the logs are in {}", dir.path().join("log").display()),
            )
        })
    }

    /// The longest time between two acknowledgements of one writer that ends after the kill.
    pub(super) fn gap(&self, times: impl Iterator<Item = Instant> + Clone) -> Duration {
        let pairs = times.clone().zip(times.skip(1));
        let gaps = pairs.filter(|(_, end)| self.is_after_kill(*end));
        gaps.map(|(start, end)| end - start).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn killed_at(moment: Instant) -> Load {
        Load {
            killed_at: moment.into(),
            ..Load::new(2)
        }
    }

    #[test]
    fn the_gap_is_the_longest_one_that_ends_after_the_kill() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let times = [at(0), at(900), at(910), at(1_100), at(1_110)];
        assert_eq!(killed_at(at(950)).gap(times.into_iter()), Duration::from_millis(190));
        assert_eq!(killed_at(at(0)).gap([at(0)].into_iter()), Duration::ZERO);
    }

    #[test]
    fn only_an_unbroken_run_of_writes_sent_after_the_kill_is_a_recovery() {
        let (kill, dir) = (Instant::now(), LabDir::at("/lab".as_ref()).unwrap());
        let load = killed_at(kill);
        load.acknowledge(kill);
        assert!(load.require_recovery("Redis", &dir).is_err());
        load.acknowledge(kill + POLL_INTERVAL);
        assert!(load.require_recovery("Redis", &dir).is_ok());
        load.fail();
        assert!(load.require_recovery("Redis", &dir).is_err());
    }
}
