//! Requests for backup and restore jobs, and the audit events of an adoption.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// `POST /v1/backup/create` and `/v1/backup/drill`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupRequest {
    /// Only this cluster; by default all that are not excluded.
    pub cluster: Option<String>,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Return the plan and start no job.
    #[serde(default)]
    pub dry_run: bool,
}

/// `POST /v1/backup/list`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupListRequest {
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Return the plan and start no job.
    #[serde(default)]
    pub dry_run: bool,
}

/// `POST /v1/backup/verify`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupVerifyRequest {
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Return the plan and start no job.
    #[serde(default)]
    pub dry_run: bool,
}

/// `POST /v1/backup/prune`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupPruneRequest {
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Start a job that lists the expired backups and deletes nothing.
    #[serde(default)]
    pub dry_run: bool,
}

/// `POST /v1/backup/find`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupFindRequest {
    /// The MariaDB cluster; optional if there is only one.
    pub cluster: Option<String>,
    /// The lineage whose backups are read, as shown in the list of backups.
    pub lineage: Option<String>,
    /// The earliest time, in milliseconds since 1970.
    pub since_unix_ms: Option<u64>,
    /// The latest time.
    pub until_unix_ms: Option<u64>,
    /// The fewest rows of a reported delete or update.
    pub min_rows: Option<u64>,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Return the plan and start no job.
    #[serde(default)]
    pub dry_run: bool,
}

/// What a restore writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RestoreScope {
    /// `table` in `database`.
    #[default]
    Table,
    /// `database`.
    Database,
    /// `bucket`.
    Bucket,
    /// A Redis cluster.
    Redis,
    /// All Redis clusters and buckets of a new tier.
    NewTier,
}

/// `POST /v1/restore`. Names are not quoted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreRequest {
    /// What to restore.
    pub scope: RestoreScope,
    /// The cluster; optional if its engine has only one.
    pub cluster: Option<String>,
    /// The database in the backup.
    pub database: Option<String>,
    /// The table in the backup.
    pub table: Option<String>,
    /// The bucket in the backup.
    pub bucket: Option<String>,
    /// The database to write; by default `database`.
    pub as_database: Option<String>,
    /// The table to write; by default `table`.
    pub as_table: Option<String>,
    /// The bucket to write; by default `bucket`.
    pub as_bucket: Option<String>,
    /// The time to restore, in milliseconds since 1970; by default the latest.
    pub to_unix_ms: Option<u64>,
    /// The last MariaDB transaction to restore, instead of a time.
    pub to_gtid: Option<String>,
    /// The lineage whose backups are read, as shown in the list of backups.
    pub lineage: Option<String>,
    /// Replace existing data.
    #[serde(default)]
    pub overwrite: bool,
    /// Restore a table or database even if some columns cannot be reproduced. The result lists them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_changes: bool,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Start a job that checks and describes the restore, and changes nothing.
    #[serde(default)]
    pub dry_run: bool,
}

/// `POST /v1/adopt/events`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AdoptEventRequest {
    /// The MariaDB cluster; optional if there is only one.
    pub cluster: Option<String>,
    /// The step of the adoption, in one line.
    #[schema(min_length = 1, max_length = 500)]
    pub what: String,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
}
