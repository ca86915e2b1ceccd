//! The status of backups.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{EngineView, FindingView, PauseView};

/// `GET /v1/backup`. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct BackupStatus {
    /// The active worker's name.
    pub worker: Option<String>,
    /// The machine that it runs on, or last ran on; absent if the responding supervisor does not know it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Whether it reports. If not, `clusters` has its last known values.
    pub connected: bool,
    /// The repository's location.
    pub repository: Option<String>,
    /// Why the repository cannot be used.
    pub repository_error: Option<String>,
    /// Whether new files are encrypted.
    pub encrypted: bool,
    /// The ID under which this set of supervisors writes its backups to the repository.
    pub lineage: Option<String>,
    /// The restore of this new tier is incomplete, so nothing is backed up or pruned.
    pub restoring: bool,
    /// While set, no scheduled job starts. Binlog archiving continues.
    pub paused: Option<PauseView>,
    /// When the next scheduled backup is due.
    pub next_backup_unix_ms: Option<u64>,
    /// The last backup of the whole tier.
    pub last_backup: Option<BackupRunView>,
    /// The last restore drill.
    pub last_drill: Option<BackupRunView>,
    /// What can be restored.
    pub clusters: Vec<BackupClusterView>,
    /// Current problems.
    pub findings: Vec<FindingView>,
}

/// The last run of a scheduled job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupRunView {
    /// False if the last run that was not cancelled has failed.
    pub succeeded: bool,
    /// When a run last succeeded.
    pub succeeded_unix_ms: Option<u64>,
    /// The summary or error.
    pub detail: String,
}

/// The backups of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupClusterView {
    /// Its engine.
    pub engine: EngineView,
    /// Its name.
    pub cluster: String,
    /// The number of base backups or snapshots.
    pub backups: u64,
    /// The time of the newest.
    pub last_backup_unix_ms: Option<u64>,
    /// The start of the restorable window. Redis and SeaweedFS restore only to their snapshots.
    pub restorable_from_unix_ms: Option<u64>,
    /// Its end.
    pub restorable_to_unix_ms: Option<u64>,
    /// The last transaction in the binlog archive.
    pub archived_gtid: Option<String>,
    /// How far the binlog archive is behind, in milliseconds.
    pub archive_lag_ms: Option<u64>,
}
