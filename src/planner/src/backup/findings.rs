//! Derives backup findings from the job history and the worker's report.
//!
//! A problem is only a notice until it has lasted for its grace period.

use std::time::Duration;

use quorate_model::backup::{Backup, ClusterBackups, Report, Routine};
use quorate_model::cluster::Record;
use quorate_model::{Bytes, Finding, UnixMillis};

use super::is_restoring;
use super::problem::{Fault, Problem};

/// Longer than a failover, during which the archive waits.
const ARCHIVE_LAG_MAX_MS: u64 = 30_000;
/// A backup is stale after two intervals and this time.
const STALE_MARGIN_MS: u64 = 600_000;

/// The current problems. `report` is the last one, even if the worker is no longer `connected`.
#[must_use]
pub fn findings(record: &Record<Backup>, report: Option<&Report>, connected: bool, now: UnixMillis) -> Vec<Problem> {
    let worker = (!connected).then_some(Fault::WorkerDown);
    let mut all: Vec<Problem> = worker
        .into_iter()
        .chain(failed_jobs(record))
        .map(Problem::from)
        .collect();
    let Some(report) = report else { return all };
    all.extend(report.findings.iter().cloned().map(|finding| Problem {
        finding,
        grace: Duration::ZERO,
    }));
    all.extend(repository_fault(report).map(Problem::from));
    if is_restoring(&record.state, report) {
        all.push(Fault::RestorePending.into());
    } else {
        let faults = report
            .clusters
            .iter()
            .flat_map(|it| cluster_faults(it, record.spec.interval_s, now));
        all.extend(faults.map(Problem::from));
    }
    all
}

/// The worker's finding for a snapshot that lacks objects.
#[must_use]
pub fn unreadable_objects(cluster: &str, count: u64) -> Finding {
    Problem::from(Fault::SnapshotLacksObjects { cluster, count }).finding
}

/// The worker's finding for a base backup that comes within a quarter of its scratch space.
#[must_use]
pub fn scratch_space(cluster: &str, base_bytes: u64, scratch_bytes: u64) -> Option<Finding> {
    (base_bytes.saturating_add(base_bytes / 4) > scratch_bytes).then(|| {
        let (base, scratch) = (Bytes(base_bytes), Bytes(scratch_bytes));
        Problem::from(Fault::ScratchTooSmall { cluster, base, scratch }).finding
    })
}

fn failed_jobs(record: &Record<Backup>) -> impl Iterator<Item = Fault<'_>> {
    let failure = |routine| {
        let last = record.state.history.get(&routine)?;
        (last.failures > 0).then_some(last.detail.as_str())
    };
    let faults = [
        failure(Routine::Backup).map(|detail| Fault::BackupFailed { detail }),
        failure(Routine::Prune).map(|detail| Fault::PruneFailed { detail }),
        failure(Routine::Drill).map(|detail| Fault::DrillFailed { detail }),
    ];
    faults.into_iter().flatten()
}

fn repository_fault(report: &Report) -> Option<Fault<'_>> {
    if let Some(error) = &report.repository_error {
        let repository = &report.repository;
        Some(Fault::RepositoryUnusable { repository, error })
    } else if report.clusters.is_empty() {
        Some(Fault::NoClusterReported)
    } else {
        (!report.encrypted).then_some(Fault::Unencrypted)
    }
}

fn cluster_faults(cluster: &ClusterBackups, interval_s: u32, now: UnixMillis) -> Vec<Fault<'_>> {
    let Some(last) = cluster.last_backup else {
        return vec![Fault::NeverBackedUp(cluster)];
    };
    let mut all = Vec::new();
    let age_ms = now.0.saturating_sub(last.0);
    if interval_s > 0 && age_ms > u64::from(interval_s) * 2000 + STALE_MARGIN_MS {
        all.push(Fault::BackupStale {
            cluster,
            age_ms,
            interval_s,
        });
    }
    let Some(archive) = &cluster.archive else { return all };
    if archive.needs_base {
        all.push(Fault::ArchiveWithoutBase(cluster));
    }
    let (lag_ms, error) = (archive.lag_ms, archive.error.as_deref());
    if lag_ms > ARCHIVE_LAG_MAX_MS || error.is_some() {
        all.push(Fault::ArchiveBehind { cluster, lag_ms, error });
    }
    all
}
