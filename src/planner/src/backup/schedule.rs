//! The schedule. It depends only on committed results, so a new leader neither repeats nor skips a job.
//!
//! A *gap* is a cluster without a backup, or a binlog archive without a base backup.

use quorate_model::UnixMillis;
use quorate_model::backup::{Backup, History, Report, Routine, State, Task};
use quorate_model::cluster::Record;

const HOUR_MS: u64 = 3_600_000;
const RETRY_MIN_MS: u64 = 5_000;
const RETRY_MAX_MS: u64 = 6 * HOUR_MS;
/// A start that lies further in the future was recorded by a wrong clock.
const CLOCK_SKEW_MAX_MS: u64 = HOUR_MS;

/// Whether the tier is new and may lack data that the repository has. Its backups would then hide the complete ones.
#[must_use]
pub fn is_restoring(state: &State, report: &Report) -> bool {
    let never_succeeded = |routine| state.history(routine).succeeded.is_none();
    report.awaiting_restore && never_succeeded(Routine::NewTier) && never_succeeded(Routine::Backup)
}

/// Whether every cluster has a backup, and every binlog archive a base backup to start from.
#[must_use]
pub fn is_fully_backed_up(report: &Report) -> bool {
    let mut clusters = report.clusters.iter();
    clusters.all(|it| it.backups > 0 && it.archive.as_ref().is_none_or(|archive| !archive.needs_base))
}

/// When the next backup is due, if there is a schedule.
#[must_use]
pub fn next_backup(record: &Record<Backup>, now: UnixMillis) -> Option<UnixMillis> {
    next_run(
        &record.state.history(Routine::Backup),
        record.spec.interval_s,
        record.spec.at_s,
        now,
    )
}

/// The job to start now. `was_fully_backed_up`: [`is_fully_backed_up`] has held at some time since the last backup.
#[must_use]
pub fn due(record: &Record<Backup>, report: &Report, was_fully_backed_up: bool, now: UnixMillis) -> Option<Task> {
    let is_usable =
        report.repository_error.is_none() && !report.clusters.is_empty() && !is_restoring(&record.state, report);
    if record.paused.is_some() || record.active_jobs().next().is_some() || !is_usable {
        return None;
    }
    let history = |routine| record.state.history(routine);
    let (next, backup) = (next_backup(record, now)?, history(Routine::Backup));
    // Also after a failure, whose cause may be a full repository.
    if backup.job > history(Routine::Prune).job && report.clusters.iter().any(|it| it.backups > 0) {
        return Some(Task::Prune { dry_run: false });
    }
    // A backup that did not close a gap is not repeated in a loop.
    let delay = if was_fully_backed_up { RETRY_MIN_MS } else { HOUR_MS };
    let has_gap =
        !is_fully_backed_up(report) && backup.failures == 0 && backup.ended.is_some_and(|at| at.0 + delay <= now.0);
    let is_backup_due = has_gap || next <= now;
    let drill = history(Routine::Drill);
    let is_drill_due = backup.succeeded.is_some()
        && next_run(&drill, record.spec.drill_interval_s, None, now).is_some_and(|at| at <= now);
    // If both are always due, they take turns.
    if is_drill_due && (!is_backup_due || drill.job < backup.job) {
        return Some(Task::Drill { cluster: None });
    }
    is_backup_due.then_some(Task::Create { cluster: None })
}

fn next_run(last: &History, interval_s: u32, at_s: Option<u32>, now: UnixMillis) -> Option<UnixMillis> {
    if interval_s == 0 {
        return None;
    }
    let Some(UnixMillis(started)) = last.started.filter(|at| at.0 <= now.0 + CLOCK_SKEW_MAX_MS) else {
        return Some(now);
    };
    let interval = u64::from(interval_s) * 1000;
    let offset_in_interval = at_s.map_or(0, |at| {
        (started + interval - u64::from(at) * 1000 % interval) % interval
    });
    let regular = started + interval - offset_in_interval;
    Some(UnixMillis(retry_at(last).map_or(regular, |retry| retry.min(regular))))
}

/// The delay starts at the failed job's duration, so that retries of a large backup leave its source mostly idle.
fn retry_at(last: &History) -> Option<u64> {
    let doublings = last.failures.checked_sub(1).filter(|_| !last.cancelled)?;
    let ended = last.ended?.0;
    let first = ended.saturating_sub(last.started?.0).max(RETRY_MIN_MS);
    Some(ended + first.saturating_mul(2_u64.saturating_pow(doublings)).min(RETRY_MAX_MS))
}
