//! Derives backup findings from the job history and the worker's report.

use std::time::Duration;

use quorate_model::backup::{Backup, Coverage, Report, Routine};
use quorate_model::cluster::Record;
use quorate_model::{Bytes, Finding, FindingCode, Severity, UnixMillis};

use super::is_restoring;

/// Longer than a failover, during which the archive waits.
const ARCHIVE_LAG_MAX_MS: u64 = 30_000;
/// A backup is stale after two intervals and this time.
const STALE_MARGIN_MS: u64 = 600_000;

/// A finding that may be part of a normal start or retry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The finding.
    pub finding: Finding,
    /// It is only a notice until it has lasted this long.
    pub grace: Duration,
}

impl Problem {
    /// A warning with a grace period in seconds.
    #[must_use]
    pub fn warning(code: FindingCode, grace_s: u64, problem: String, remedy: &str) -> Self {
        let mut finding = Finding::new(code, Severity::Warning, problem, remedy.to_owned());
        "recovery: recent changes may not be restorable; writes are not affected"
            .clone_into(&mut finding.lost_guarantee);
        Self {
            finding,
            grace: Duration::from_secs(grace_s),
        }
    }

    fn with_impact(mut self, severity: Severity, impact: &str) -> Self {
        self.finding.severity = severity;
        impact.clone_into(&mut self.finding.lost_guarantee);
        self
    }
}

/// The current problems. `report` is the last one, even if the worker is no longer `connected`.
#[must_use]
pub fn findings(record: &Record<Backup>, report: Option<&Report>, connected: bool, now: UnixMillis) -> Vec<Problem> {
    let mut all = Vec::new();
    if !connected {
        all.push(Problem::warning(
            FindingCode::BackupWorkerDown,
            20,
            "no backup worker is connected".to_owned(),
            "start `quorate backup serve`, or check its log",
        ));
    }
    all.extend(failed_jobs(record));
    let Some(report) = report else { return all };
    all.extend(report.findings.iter().cloned().map(|finding| Problem {
        finding,
        grace: Duration::ZERO,
    }));
    if let Some(error) = &report.repository_error {
        let problem = format!("the backup repository {} cannot be used: {error}", report.repository);
        all.push(Problem::warning(
            FindingCode::BackupRepository,
            10,
            problem,
            "check its free space, network path and credentials",
        ));
    } else if report.clusters.is_empty() {
        let problem = "the backup worker reports no cluster".to_owned();
        all.push(Problem::warning(
            FindingCode::BackupMissing,
            600,
            problem,
            "check its log and `backup.exclude`",
        ));
    } else if !report.encrypted {
        let problem = "backups are not encrypted, so they omit the secrets".to_owned();
        let problem = Problem::warning(
            FindingCode::BackupUnencrypted,
            0,
            problem,
            "keep a copy of the secrets, or use a repository with a key",
        );
        all.push(problem.with_impact(
            Severity::Notice,
            "confidentiality: read access to the repository exposes all data",
        ));
    }
    if is_restoring(&record.state, report) {
        let problem =
            "backups are suspended: the repository has an earlier tier's data, and its restore is not complete"
                .to_owned();
        let remedy = "run `quorate restore --new-tier --finish`, or `quorate backup create` to keep this tier as it is";
        all.push(Problem::warning(
            FindingCode::BackupRestorePending,
            600,
            problem,
            remedy,
        ));
    } else {
        all.extend(
            report
                .clusters
                .iter()
                .flat_map(|it| of_cluster(it, record.spec.interval_s, now)),
        );
    }
    all
}

/// The worker's finding for a snapshot that lacks objects.
#[must_use]
pub fn unreadable_objects(cluster: &str, count: u64) -> Finding {
    Problem::warning(
        FindingCode::BackupUnreadableObjects,
        0,
        format!("the last snapshot of SeaweedFS cluster `{cluster}` lacks {count} unreadable object(s)"),
        "`quorate job list` names them. Run `quorate storage repair --scrub`, or replace or delete them; then `quorate backup create`",
    )
    .finding
}

/// The worker's finding for a base backup that comes within a quarter of its scratch space.
#[must_use]
pub fn scratch_space(cluster: &str, base_bytes: u64, scratch_bytes: u64) -> Option<Finding> {
    (base_bytes.saturating_add(base_bytes / 4) > scratch_bytes).then(|| {
        let (base, scratch) = (Bytes(base_bytes), Bytes(scratch_bytes));
        let problem = format!(
            "a drill of MariaDB cluster `{cluster}` needs {base} and its binlogs; the backup worker has {scratch}"
        );
        Problem::warning(
            FindingCode::BackupScratch,
            0,
            problem,
            "enlarge the worker's `work_dir`, or `backup.scratch` in quorate.yaml",
        )
        .with_impact(
            Severity::Warning,
            "recovery: drills and table restores that do not fit are refused",
        )
        .finding
    })
}

fn failed_jobs(record: &Record<Backup>) -> impl Iterator<Item = Problem> {
    let failed = |routine, code, grace_s, name: &str, command: &str| {
        let last = record.state.history(routine);
        let remedy = format!("fix the cause, then run `quorate backup {command}`");
        (last.failures > 0).then(|| {
            Problem::warning(
                code,
                grace_s,
                format!("the last {name} failed: {}", last.detail),
                &remedy,
            )
        })
    };
    [
        failed(Routine::Backup, FindingCode::BackupFailed, 60, "backup", "create"),
        failed(
            Routine::Prune,
            FindingCode::BackupPruneFailed,
            60,
            "pruning of backups",
            "prune",
        )
        .map(|it| it.with_impact(Severity::Warning, "none until the repository is full")),
        failed(
            Routine::Drill,
            FindingCode::BackupDrillFailed,
            0,
            "restore drill",
            "verify --drill",
        )
        .map(|it| it.with_impact(Severity::Warning, "recovery: the backups may not be restorable")),
    ]
    .into_iter()
    .flatten()
}

fn of_cluster(coverage: &Coverage, interval_s: u32, now: UnixMillis) -> Vec<Problem> {
    let name = format!("{} cluster `{}`", coverage.engine, coverage.cluster);
    let create = "check `quorate job list`, and run `quorate backup create` unless a backup is running";
    let Some(last) = coverage.last_backup else {
        return vec![Problem::warning(
            FindingCode::BackupMissing,
            600,
            format!("{name} has no backup"),
            create,
        )];
    };
    let mut all = Vec::new();
    let age_ms = now.0.saturating_sub(last.0);
    if interval_s > 0 && age_ms > u64::from(interval_s) * 2000 + STALE_MARGIN_MS {
        let problem = format!(
            "the last backup of {name} is {} s old; the interval is {interval_s} s",
            age_ms / 1000
        );
        all.push(Problem::warning(FindingCode::BackupStale, 0, problem, create));
    }
    let Some(archive) = &coverage.archive else { return all };
    if archive.needs_base {
        let problem = format!("the binlog archive of {name} does not connect to a base backup");
        all.push(Problem::warning(FindingCode::BackupArchiveGap, 30, problem, create));
    }
    if archive.lag_ms > ARCHIVE_LAG_MAX_MS || archive.error.is_some() {
        let cause = archive
            .error
            .as_ref()
            .map(|error| format!(": {error}"))
            .unwrap_or_default();
        let problem = format!(
            "the binlog archive of {name} is {} s behind{cause}",
            archive.lag_ms / 1000
        );
        all.push(Problem::warning(
            FindingCode::BackupArchiveLag,
            30,
            problem,
            "see docs/runbooks/backup-failing.md",
        ));
    }
    all
}
