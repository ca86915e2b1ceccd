//! The text of backup findings and job outcomes.

use std::fmt;
use std::time::Duration;

use quorate_model::backup::{ClusterBackups, OUTPUT_BYTES_MAX};
use quorate_model::{Finding, FindingCode, Severity};

use super::problem::{Abort, Fault, Problem};

/// The guarantee that most faults put at risk.
const RECOVERY: &str = "recovery: recent changes may not be restorable; writes are not affected";

impl Problem {
    /// A warning with a grace period in seconds.
    #[must_use]
    pub fn warning(code: FindingCode, grace_s: u64, problem: String, remedy: &str) -> Self {
        let mut finding = Finding::new(code, Severity::Warning, problem, remedy.to_owned());
        RECOVERY.clone_into(&mut finding.lost_guarantee);
        Self {
            finding,
            grace: Duration::from_secs(grace_s),
        }
    }
}

impl From<Fault<'_>> for Problem {
    fn from(fault: Fault<'_>) -> Self {
        let (code, grace_s) = fault.code_and_grace_s();
        Self {
            finding: Finding {
                lost_guarantee: lost_guarantee(fault).to_owned(),
                ..Finding::new(code, fault.severity(), problem(fault), remedy(fault).to_owned())
            },
            grace: Duration::from_secs(grace_s),
        }
    }
}

fn problem(fault: Fault<'_>) -> String {
    let name = |it: &ClusterBackups| format!("{} cluster `{}`", it.engine, it.cluster);
    match fault {
        Fault::WorkerDown => "no backup worker is connected".to_owned(),
        Fault::RepositoryUnusable { repository, error } => {
            format!("the backup repository {repository} cannot be used: {error}")
        }
        Fault::NoClusterReported => "the backup worker reports no cluster".to_owned(),
        Fault::Unencrypted => "backups are not encrypted, so they omit the secrets".to_owned(),
        Fault::RestorePending => {
            "backups are suspended: the repository has an earlier tier's data, and its restore is not complete"
                .to_owned()
        }
        Fault::BackupFailed { detail } => format!("the last backup failed: {detail}"),
        Fault::PruneFailed { detail } => format!("the last pruning of backups failed: {detail}"),
        Fault::DrillFailed { detail } => format!("the last restore drill failed: {detail}"),
        Fault::NeverBackedUp(cluster) => format!("{} has no backup", name(cluster)),
        Fault::BackupStale {
            cluster,
            age_ms,
            interval_s,
        } => format!(
            "the last backup of {} is {} s old; the interval is {interval_s} s",
            name(cluster),
            age_ms / 1000
        ),
        Fault::ArchiveWithoutBase(cluster) => format!(
            "the binlog archive of {} does not connect to a base backup",
            name(cluster)
        ),
        Fault::ArchiveBehind { cluster, lag_ms, error } => {
            let cause = error.map(|error| format!(": {error}")).unwrap_or_default();
            format!(
                "the binlog archive of {} is {} s behind{cause}",
                name(cluster),
                lag_ms / 1000
            )
        }
        Fault::SnapshotLacksObjects { cluster, count } => {
            format!("the last snapshot of SeaweedFS cluster `{cluster}` lacks {count} unreadable object(s)")
        }
        Fault::ScratchTooSmall { cluster, base, scratch } => format!(
            "a drill of MariaDB cluster `{cluster}` needs {base} and its binlogs; the backup worker has {scratch}"
        ),
    }
}

const fn remedy(fault: Fault<'_>) -> &'static str {
    match fault {
        Fault::WorkerDown => "start `quorate backup serve`, or check its log",
        Fault::RepositoryUnusable { .. } => "check its free space, network path and credentials",
        Fault::NoClusterReported => "check its log and `backup.exclude`",
        Fault::Unencrypted => "keep a copy of the secrets, or use a repository with a key",
        Fault::RestorePending => {
            "run `quorate restore --new-tier --finish`, or `quorate backup create` to keep this tier as it is"
        }
        Fault::BackupFailed { .. } => "fix the cause, then run `quorate backup create`",
        Fault::PruneFailed { .. } => "fix the cause, then run `quorate backup prune`",
        Fault::DrillFailed { .. } => "fix the cause, then run `quorate backup verify --drill`",
        Fault::NeverBackedUp(_) | Fault::BackupStale { .. } | Fault::ArchiveWithoutBase(_) => {
            "check `quorate job list`, and run `quorate backup create` unless a backup is running"
        }
        Fault::ArchiveBehind { .. } => "see docs/runbooks/backup-failing.md",
        Fault::SnapshotLacksObjects { .. } => {
            "`quorate job list` names them. Run `quorate storage repair --scrub`, or replace or delete them; then `quorate backup create`"
        }
        Fault::ScratchTooSmall { .. } => "enlarge the worker's `work_dir`, or `backup.scratch` in quorate.yaml",
    }
}

const fn lost_guarantee(fault: Fault<'_>) -> &'static str {
    match fault {
        Fault::Unencrypted => "confidentiality: read access to the repository exposes all data",
        Fault::PruneFailed { .. } => "none until the repository is full",
        Fault::DrillFailed { .. } => "recovery: the backups may not be restorable",
        Fault::ScratchTooSmall { .. } => "recovery: drills and table restores that do not fit are refused",
        _ => RECOVERY,
    }
}

impl fmt::Display for Abort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CancelledInQueue => f.write_str("it had not started"),
            Self::CancelledWithoutWorker => {
                f.write_str("the backup worker is unreachable; if it still runs the job, it stops when it reconnects")
            }
            Self::WorkerSilent { timeout } => write!(
                f,
                "the backup worker has not reported for {} s; restart it and repeat the job",
                timeout.as_secs()
            ),
            Self::WorkerKeepsRestarting { restarts } => write!(
                f,
                "the backup worker restarted {restarts} times during this job; check its log and memory limit"
            ),
        }
    }
}

/// The detail of a job whose output was too large to keep.
pub(super) fn without_output(detail: &str) -> String {
    format!("{detail} (the full result exceeds {OUTPUT_BYTES_MAX} bytes and was dropped)")
}
