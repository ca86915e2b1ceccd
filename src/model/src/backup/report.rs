//! The backup worker's report.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::{EngineKind, JobId, JobState};
use crate::mariadb::Gtid;
use crate::seaweedfs::PolicyFile;
use crate::{Finding, UnixMillis};

/// The limit of [`JobOutcome::output`].
pub const OUTPUT_BYTES_MAX: usize = 128 * 1024;

/// Sent to every supervisor at least once a second.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The name in the worker's certificate.
    pub worker: String,
    /// A random number, chosen when the process starts.
    pub instance: u64,
    /// The repository's location, without credentials.
    pub repository: String,
    /// Why the repository cannot be used.
    pub repository_error: Option<String>,
    /// Whether new files are encrypted.
    pub encrypted: bool,
    /// This lineage has no backup, but another one in the repository has. No job is scheduled until an operator restores or backs up.
    pub awaiting_restore: bool,
    /// What this lineage can restore. Empty until the worker has an order and has read the catalog.
    pub clusters: Vec<ClusterBackups>,
    /// The jobs of the current order.
    pub jobs: Vec<JobReport>,
    /// Further problems, such as a missing program.
    pub findings: Vec<Finding>,
}

/// The backups of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterBackups {
    /// Its engine.
    pub engine: EngineKind,
    /// Its name.
    pub cluster: String,
    /// The number of base backups or snapshots.
    pub backups: u64,
    /// The time of the newest.
    pub last_backup: Option<UnixMillis>,
    /// MariaDB: the newest range without a gap. Other engines: the oldest and newest snapshot.
    pub window: Option<Window>,
    /// The binlog archive, if it is enabled.
    pub archive: Option<Archive>,
}

/// A range of restorable times, inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// The earliest.
    pub from: UnixMillis,
    /// The latest.
    pub to: UnixMillis,
}

/// The state of a binlog archive.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Archive {
    /// The last stored transaction.
    pub position: Option<Gtid>,
    /// Milliseconds since the archive was last known to be complete, or since archiving began.
    pub lag_ms: u64,
    /// No base backup connects to the end of the archive, as after a gap or a major upgrade.
    pub needs_base: bool,
    /// Why archiving has stopped.
    pub error: Option<String>,
}

/// The progress or result of a job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct JobReport {
    /// The job.
    pub id: JobId,
    /// Completed units of work.
    pub done: u64,
    /// All units; 0 if unknown.
    pub total: u64,
    /// The current step.
    pub detail: String,
    /// Storage policies that a restore needs, by SeaweedFS cluster. The supervisors commit them before they end the job.
    pub policies: BTreeMap<String, PolicyFile>,
    /// Set once the job has ended.
    pub outcome: Option<JobOutcome>,
}

/// The result of a job. It is stored in the Raft log, so it must contain no secret or row data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobOutcome {
    /// `Succeeded`, `Failed`, `Refused` or `Cancelled`.
    pub state: JobState,
    /// A summary, or the error.
    pub detail: String,
    /// A JSON document of at most [`OUTPUT_BYTES_MAX`].
    pub output: Option<String>,
}
