//! What can be wrong with backups and their jobs, with the code, severity and grace period of each case.

use std::time::Duration;

use quorate_model::backup::ClusterBackups;
use quorate_model::cluster::JobState;
use quorate_model::{Bytes, Finding, FindingCode, Severity};

/// A finding that may be part of a normal start or retry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The finding.
    pub finding: Finding,
    /// It is only a notice until it has lasted this long.
    pub grace: Duration,
}

/// The facts of a backup finding.
#[derive(Debug, Clone, Copy)]
pub(super) enum Fault<'a> {
    WorkerDown,
    RepositoryUnusable {
        repository: &'a str,
        error: &'a str,
    },
    NoClusterReported,
    Unencrypted,
    /// The repository has an earlier tier's data, whose restore is not complete.
    RestorePending,
    BackupFailed {
        detail: &'a str,
    },
    PruneFailed {
        detail: &'a str,
    },
    DrillFailed {
        detail: &'a str,
    },
    NeverBackedUp(&'a ClusterBackups),
    BackupStale {
        cluster: &'a ClusterBackups,
        age_ms: u64,
        interval_s: u32,
    },
    // The *archive* is the continuously saved binlog; a restore applies it to a *base*, a full backup.
    ArchiveWithoutBase(&'a ClusterBackups),
    ArchiveBehind {
        cluster: &'a ClusterBackups,
        lag_ms: u64,
        error: Option<&'a str>,
    },
    SnapshotLacksObjects {
        cluster: &'a str,
        count: u64,
    },
    ScratchTooSmall {
        cluster: &'a str,
        base: Bytes,
        scratch: Bytes,
    },
}

impl Fault<'_> {
    /// The finding's code, and its grace period in seconds.
    pub(super) const fn code_and_grace_s(self) -> (FindingCode, u64) {
        match self {
            Self::WorkerDown => (FindingCode::BackupWorkerDown, 20),
            Self::RepositoryUnusable { .. } => (FindingCode::BackupRepository, 10),
            Self::NoClusterReported | Self::NeverBackedUp(_) => (FindingCode::BackupMissing, 600),
            Self::Unencrypted => (FindingCode::BackupUnencrypted, 0),
            Self::RestorePending => (FindingCode::BackupRestorePending, 600),
            Self::BackupFailed { .. } => (FindingCode::BackupFailed, 60),
            Self::PruneFailed { .. } => (FindingCode::BackupPruneFailed, 60),
            Self::DrillFailed { .. } => (FindingCode::BackupDrillFailed, 0),
            Self::BackupStale { .. } => (FindingCode::BackupStale, 0),
            Self::ArchiveWithoutBase(_) => (FindingCode::BackupArchiveGap, 30),
            Self::ArchiveBehind { .. } => (FindingCode::BackupArchiveLag, 30),
            Self::SnapshotLacksObjects { .. } => (FindingCode::BackupUnreadableObjects, 0),
            Self::ScratchTooSmall { .. } => (FindingCode::BackupScratch, 0),
        }
    }

    pub(super) const fn severity(self) -> Severity {
        if matches!(self, Self::Unencrypted) {
            Severity::Notice
        } else {
            Severity::Warning
        }
    }
}

/// Why a job ends without a result from the worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Abort {
    CancelledInQueue,
    CancelledWithoutWorker,
    WorkerSilent { timeout: Duration },
    WorkerKeepsRestarting { restarts: usize },
}

impl Abort {
    pub(super) const fn state(self) -> JobState {
        match self {
            Self::CancelledInQueue | Self::CancelledWithoutWorker => JobState::Cancelled,
            Self::WorkerSilent { .. } | Self::WorkerKeepsRestarting { .. } => JobState::Failed,
        }
    }
}
