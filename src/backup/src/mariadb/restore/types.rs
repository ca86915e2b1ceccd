//! The inputs and the result of a MariaDB restore.

use std::fmt;
use std::path::PathBuf;

use quorate_model::UnixMillis;
use quorate_model::backup::RestorePoint;
use quorate_model::cluster::JobId;
use quorate_model::mariadb::Gtid;
use serde::{Deserialize, Serialize};

use super::Selection;
use crate::mariadb::archive::Plan;
use crate::repository::Lineage;
use crate::rfc3339;

/// Notes are part of a job's result, which must stay small.
const NOTES_MAX: usize = 20;

/// Where the scratch server runs.
#[derive(Debug, Clone)]
pub struct Workspace {
    /// Needs room for one uncompressed base backup and its binlog.
    pub directory: PathBuf,
    /// The most bytes that it may hold, if its file system does not show that.
    pub limit: Option<u64>,
    /// The buffer pool that the machine has memory for, if that is known.
    pub buffer_pool_mib: Option<u32>,
    /// An option file with settings that the data depends on, such as plugins.
    pub include: Option<PathBuf>,
    /// Taken from the running cluster.
    pub settings: Option<Settings>,
}

/// The settings of a cluster that decide what a binlog event does.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Whether it has `lower_case_table_names=1`.
    pub folds_names: bool,
    /// The default zone, in which a replay computes indexed virtual columns.
    pub time_zone: String,
}

/// The state to recover.
#[derive(Debug, Clone, Copy)]
pub struct Source<'a> {
    /// Holds the files of the plan.
    pub lineage: &'a Lineage,
    /// The base backup, the binlog and the target.
    pub plan: &'a Plan,
    /// Scratch space.
    pub workspace: &'a Workspace,
}

/// An administrator's login to the running cluster.
#[derive(Clone)]
pub struct Tier {
    /// `host:port` of a router's tunnel.
    pub address: String,
    /// The account.
    pub user: String,
    /// Its password.
    pub password: String,
}

/// A restore into the running cluster.
#[derive(Debug, Clone)]
pub struct Request {
    /// The job, which keeps its id when the worker restarts.
    pub job: JobId,
    /// The state to restore, as the operator named it.
    pub point: RestorePoint,
    /// Columns that cannot be reproduced may change.
    pub allow_changes: bool,
    /// The table or database, and its new name.
    pub selection: Selection,
    /// Existing objects may be replaced.
    pub overwrite: bool,
    /// Recover, rehearse and count the rows, but do not write to the cluster.
    pub dry_run: bool,
}

/// What was restored or checked.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Outcome {
    /// The last transaction included.
    pub gtid: Gtid,
    /// The time of the restore point.
    pub time: UnixMillis,
    /// The number of tables.
    pub tables: u64,
    /// Their rows. [`into_directory`](super::into_directory) does not count them.
    pub rows: u64,
    /// The rows that a table restore leaves without their parent, counted before the exchange.
    #[serde(default)]
    pub orphans: u64,
    /// Differences from the original that the operator should know about.
    pub notes: Vec<String>,
    /// The columns and definitions that `--allow-changes` has let change.
    pub changes: Vec<String>,
}

impl Outcome {
    pub(super) fn new(plan: &Plan) -> Self {
        let mut outcome = Self {
            gtid: plan.target.gtid,
            time: plan.target.time,
            tables: 0,
            rows: 0,
            orphans: 0,
            notes: Vec::new(),
            changes: Vec::new(),
        };
        outcome.note_skipped(plan);
        if let Some(last) = plan.unplaced {
            outcome.warn(format!(
                "{} transaction(s) are left out that were committed so close to that time, usually within 250 ms, that \
                 they may precede it; to include them, restore with --to-gtid {last}",
                last.seq - plan.target.gtid.seq
            ));
        }
        outcome
    }

    pub(super) fn note_skipped(&mut self, plan: &Plan) {
        for error in &plan.skipped {
            self.note(format!("used the older base backup {}: {error}", plan.base.id));
        }
    }

    /// Adds a note that comes first, and is never omitted.
    pub(crate) fn warn(&mut self, text: impl AsRef<str>) {
        let text = text.as_ref().replace(char::is_control, " ");
        self.notes.insert(0, format!("warning: {text}"));
    }

    pub(super) fn note(&mut self, text: impl AsRef<str>) {
        match self.notes.len() {
            ..NOTES_MAX => self.notes.push(text.as_ref().replace(char::is_control, " ")),
            NOTES_MAX => self.notes.push("further notes are omitted".to_owned()),
            _ => {}
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} table(s)", self.tables)?;
        if self.rows > 0 {
            write!(f, " with {} row(s)", self.rows)?;
        }
        write!(f, " as of {} (GTID {})", rfc3339(self.time), self.gtid)
    }
}

impl fmt::Debug for Tier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tier")
            .field("address", &self.address)
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}
