//! The parameters of backup and restore jobs.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::UnixMillis;
use crate::mariadb::Gtid;

/// A job for the backup worker. It starts from the beginning after a worker restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Task {
    /// Takes a backup.
    Create {
        /// Only this cluster; none: all that are not excluded.
        cluster: Option<String>,
    },
    /// Lists the repository's backups.
    List,
    /// Checks the repository's files against their checksums.
    Verify,
    /// Restores into a scratch server and checks the result.
    Drill {
        /// Only this cluster.
        cluster: Option<String>,
    },
    /// Deletes what the retention policy no longer covers.
    Prune {
        /// Only lists it.
        dry_run: bool,
    },
    /// Searches the binlog archive for destructive statements.
    Find(Find),
    /// Restores into the running tier.
    Restore(Box<Restore>),
}

/// A search for DROP, TRUNCATE, and large deletes and updates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Find {
    /// The MariaDB cluster; optional if there is only one.
    pub cluster: Option<String>,
    /// The lineage to search; none: this tier's.
    pub lineage: Option<String>,
    /// The earliest time.
    pub since: Option<UnixMillis>,
    /// The latest time.
    pub until: Option<UnixMillis>,
    /// The fewest rows of a reported delete or update; none: the worker's default.
    pub min_rows: Option<u64>,
}

/// A restore into the running tier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// The cluster. The supervisors fill it in, except for [`Scope::NewTier`].
    pub cluster: Option<String>,
    /// What to restore.
    pub scope: Scope,
    /// The state to restore.
    pub point: RestorePoint,
    /// Whether existing data may be replaced.
    pub overwrite: bool,
    /// Whether tables are restored even if some of their columns cannot be reproduced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_changes: bool,
    /// Only checks and describes the restore.
    pub dry_run: bool,
}

/// A state in the repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestorePoint {
    /// The lineage that contains it; none lets the worker choose.
    pub lineage: Option<String>,
    /// The position in that lineage.
    pub target: Target,
}

/// Where a restore stops.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// At the end of the archive, or at the last snapshot.
    #[default]
    Latest,
    /// At this time, or at the last earlier snapshot.
    Time(UnixMillis),
    /// After this transaction.
    Gtid(Gtid),
}

/// The data that a restore writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// One table.
    Table {
        /// Its name in the backup.
        from: TableName,
        /// Its name in the tier.
        to: TableName,
    },
    /// One database.
    Database {
        /// Its name in the backup.
        from: String,
        /// Its name in the tier.
        to: String,
    },
    /// One bucket.
    Bucket {
        /// Its name in the backup.
        from: String,
        /// Its name in the tier.
        to: String,
    },
    /// All keys, functions and users of a Redis cluster.
    Redis,
    /// All Redis clusters and buckets of a new tier, whose MariaDB was restored before it started.
    NewTier,
}

/// A qualified table name, without quoting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableName {
    /// The database.
    pub database: String,
    /// The table.
    pub table: String,
}

/// The jobs whose results drive the schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Routine {
    /// A backup of the whole tier.
    Backup,
    /// Retention.
    Prune,
    /// A restore drill of the whole tier.
    Drill,
    /// See [`Scope::NewTier`].
    NewTier,
}

impl Task {
    /// The job's stable name.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Create { .. } => "backup",
            Self::List => "list",
            Self::Verify => "verify",
            Self::Drill { .. } => "drill",
            Self::Prune { .. } => "prune",
            Self::Find(_) => "find",
            Self::Restore(_) => "restore",
        }
    }

    /// The scheduled job that this one counts as, even if an operator starts it.
    #[must_use]
    pub fn routine(&self) -> Option<Routine> {
        match self {
            Self::Create { cluster } => cluster.is_none().then_some(Routine::Backup),
            Self::Drill { cluster } => cluster.is_none().then_some(Routine::Drill),
            Self::Prune { dry_run } => (!dry_run).then_some(Routine::Prune),
            Self::Restore(restore) => (restore.scope == Scope::NewTier && !restore.dry_run).then_some(Routine::NewTier),
            Self::List | Self::Verify | Self::Find(_) => None,
        }
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create { cluster: None } => f.write_str("back up the tier"),
            Self::Create { cluster: Some(name) } => write!(f, "back up cluster `{name}`"),
            Self::List => f.write_str("list the backups"),
            Self::Verify => f.write_str("verify the repository"),
            Self::Drill { cluster: None } => f.write_str("test a restore on a scratch server"),
            Self::Drill { cluster: Some(name) } => write!(f, "test a restore of `{name}` on a scratch server"),
            Self::Prune { dry_run: true } => f.write_str("list expired backups"),
            Self::Prune { dry_run: false } => f.write_str("delete expired backups"),
            Self::Find(_) => f.write_str("search the binlog archive for destructive statements"),
            Self::Restore(restore) if restore.dry_run => write!(f, "check a restore of {}", restore.scope),
            Self::Restore(restore) if restore.overwrite => {
                write!(f, "restore {}, replacing existing data", restore.scope)
            }
            Self::Restore(restore) => write!(f, "restore {}", restore.scope),
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Table { from, to } => write!(f, "table {from} as {to}"),
            Self::Database { from, to } => write!(f, "database {from} as {to}"),
            Self::Bucket { from, to } => write!(f, "bucket {from} as {to}"),
            Self::Redis => f.write_str("the Redis cluster"),
            Self::NewTier => f.write_str("the Redis clusters and buckets of the new tier"),
        }
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.database, self.table)
    }
}
