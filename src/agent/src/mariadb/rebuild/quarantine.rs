//! Keeps replaced data directories, each with a note that describes it.
//!
//! Rule: directories are deleted, oldest first, when they exceed the age or size limit or a rebuild needs the space.
//! Invariant: a directory that has or may have transactions that the source lacked is never deleted.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_mariadb::backup::tree_bytes;
use quorate_model::mariadb::GtidSet;
use quorate_model::{Finding, FindingCode, Incarnation, NodeId, OperationId, Severity, UnixMillis};
use serde::{Deserialize, Serialize};

/// Folder in the node's home.
pub(super) const QUARANTINE: &str = "quarantine";
/// The file, in a quarantined directory, with the transactions that only it has.
pub(super) const LOST_SQL: &str = "lost.sql";
const NOTE: &str = "note.json";
const GIB: u64 = 1024 * 1024 * 1024;
/// Maximum number of directories with the same name. Normally each incarnation is replaced once.
const SAME_NAME_MAX: u32 = 1000;

/// The metadata of a quarantined directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct QuarantineNote {
    /// A human-readable reason.
    pub(super) why: String,
    /// The time of replacement, human-readable.
    pub(super) when: String,
    /// The same time, for computing the age.
    pub(super) at: UnixMillis,
    pub(super) operation: OperationId,
    pub(super) source: NodeId,
    pub(super) replaced: Incarnation,
    pub(super) replaced_by: Incarnation,
    /// The number of transactions that the source lacked, which are in `lost.sql`. `None` if it could not be
    /// determined.
    pub(super) lost: Option<u64>,
    /// The last of them.
    pub(super) lost_last: GtidSet,
}

impl QuarantineNote {
    pub(super) fn read(folder: &Path) -> io::Result<Option<Self>> {
        match fs::read(folder.join(NOTE)) {
            Ok(text) => Ok(Some(serde_json::from_slice(&text)?)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Writes the note atomically.
    pub(super) fn write(&self, folder: &Path) -> io::Result<()> {
        let text = serde_json::to_vec_pretty(self)?;
        quorate_fs::replace(&folder.join(NOTE), &text, quorate_fs::Options::DEFAULT)
    }

    /// Whether the directory is known to have no unique transactions.
    fn deletable(&self) -> bool {
        self.lost == Some(0)
    }
}

/// Moves `folder`, which contains a replaced directory and its note, into quarantine.
pub(super) fn move_to_quarantine(home: &Path, folder: &Path, note: &QuarantineNote) -> io::Result<()> {
    let quarantine = home.join(QUARANTINE);
    fs::create_dir_all(&quarantine)?;
    let name = |nth: u32| match nth {
        0 => quarantine.join(note.replaced.as_str()),
        _ => quarantine.join(format!("{}-{nth}", note.replaced)),
    };
    let free = (0..SAME_NAME_MAX).map(name).find(|path| !path.exists());
    let to = free.ok_or_else(|| io::Error::other("too many directories of one name are in quarantine"))?;
    fs::rename(folder, &to)?;
    sync(&quarantine)?;
    sync(home)?;
    tracing::warn!(kept = %to.display(), lost = ?note.lost, "the replaced data directory is in quarantine");
    Ok(())
}

/// The retention limits of the quarantine.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) age: Duration,
    pub(super) bytes: u64,
}

impl Limits {
    pub(super) fn new(days: u32, gib: u32) -> Self {
        Self {
            age: Duration::from_secs(u64::from(days) * 24 * 3600),
            bytes: u64::from(gib) * GIB,
        }
    }
}

struct Quarantined {
    path: PathBuf,
    note: QuarantineNote,
}

/// Deletes expendable directories that are too old or exceed the size limit, oldest first.
pub(super) fn enforce_retention(home: &Path, limits: Limits) -> io::Result<()> {
    let quarantined = deletable(home)?;
    let sizes = quarantined.iter().map(|quarantined| tree_bytes(&quarantined.path));
    let sizes = sizes.collect::<io::Result<Vec<_>>>()?;
    let mut total: u64 = sizes.iter().sum();
    let age = u64::try_from(limits.age.as_millis()).unwrap_or(u64::MAX);
    for (old, bytes) in quarantined.into_iter().zip(sizes) {
        if total > limits.bytes || Clock.unix().0.saturating_sub(old.note.at.0) > age {
            total = total.saturating_sub(bytes);
            tracing::info!(path = %old.path.display(), "deleting a quarantined data directory: its retention has expired");
            fs::remove_dir_all(&old.path)?;
        }
    }
    Ok(())
}

/// Deletes expendable directories, oldest first, until `needed` bytes are free. Returns the free space.
pub(super) fn free_up_space(home: &Path, needed: u64) -> io::Result<u64> {
    for old in deletable(home)? {
        if free(home)? >= needed {
            break;
        }
        tracing::warn!(path = %old.path.display(), "deleting a replaced data directory: its space is needed");
        fs::remove_dir_all(&old.path)?;
    }
    free(home)
}

/// The directories that [`free_up_space`] could delete; none if that cannot be read.
pub(crate) fn reclaimable(home: &Path) -> Vec<PathBuf> {
    deletable(home)
        .into_iter()
        .flatten()
        .map(|quarantined| quarantined.path)
        .collect()
}

fn free(home: &Path) -> io::Result<u64> {
    let found = rustix::fs::statvfs(home)?;
    Ok(found.f_bavail.saturating_mul(found.f_frsize))
}

/// A finding about the newest directory that has or may have unique transactions. Only an operator can decide whether
/// they are needed.
pub(crate) fn lost_transactions_finding(home: &Path) -> Option<Finding> {
    let mut quarantined = all(home).ok()?;
    quarantined.retain(|quarantined| !quarantined.note.deletable());
    let Quarantined { path, note } = quarantined.pop()?;
    let (what, advice) = match note.lost {
        Some(lost) => (
            format!("has transactions that the primary lacked then ({lost})"),
            format!(
                "read {}; replay the transactions that you need on the primary, only once: another node's quarantine may have the same ones",
                path.join(LOST_SQL).display()
            ),
        ),
        None => (
            "could not be compared with the other nodes".to_owned(),
            "inspect its binlog with mariadb-binlog".to_owned(),
        ),
    };
    let more = match quarantined.len() {
        0 => String::new(),
        more => format!("; older ones of the kind lie beside it ({more})"),
    };
    Some(Finding {
        code: FindingCode::QuarantineLost,
        severity: Severity::Notice,
        problem: format!("the data directory that was replaced at {} {what}{more}", note.when),
        lost_guarantee:
            "none, unless `--accept-loss` or a write that bypassed Quorate left data here that is still needed"
                .to_owned(),
        remedy: format!(
            "{advice}. Then move or delete {}, which is kept until you do",
            path.display()
        ),
    })
}

/// The directories that may be deleted, oldest first.
fn deletable(home: &Path) -> io::Result<Vec<Quarantined>> {
    let mut quarantined = all(home)?;
    quarantined.retain(|quarantined| quarantined.note.deletable());
    Ok(quarantined)
}

/// All quarantined directories, oldest first.
fn all(home: &Path) -> io::Result<Vec<Quarantined>> {
    let entries = match fs::read_dir(home.join(QUARANTINE)) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let mut quarantined = Vec::new();
    for entry in entries {
        let path = entry?.path();
        // A directory without a readable note is not managed by the agent.
        let Ok(Some(note)) = QuarantineNote::read(&path) else {
            continue;
        };
        quarantined.push(Quarantined { path, note });
    }
    quarantined.sort_by_key(|quarantined| quarantined.note.at);
    Ok(quarantined)
}

#[cfg(test)]
impl QuarantineNote {
    pub(super) fn example(replaced: &str, by: &str) -> Self {
        Self {
            why: "test".to_owned(),
            when: "now".to_owned(),
            at: UnixMillis(0),
            operation: "op".into(),
            source: "m2".into(),
            replaced: Incarnation::new(replaced),
            replaced_by: Incarnation::new(by),
            lost: Some(0),
            lost_last: GtidSet::new(),
        }
    }
}

pub(super) fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keep(home: &Path, name: &str, at: UnixMillis, lost: Option<u64>, bytes: usize) {
        let folder = home.join(QUARANTINE).join(name);
        fs::create_dir_all(folder.join("data")).unwrap();
        fs::write(folder.join("data/ibdata1"), vec![0; bytes]).unwrap();
        let note = QuarantineNote::example(name, "new");
        QuarantineNote { at, lost, ..note }.write(&folder).unwrap();
    }

    fn left(home: &Path) -> Vec<String> {
        let entries = fs::read_dir(home.join(QUARANTINE)).unwrap();
        let mut names: Vec<_> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn the_only_copy_of_data_is_exempt_from_quarantine_limits() {
        let home = tempfile::tempdir().unwrap();
        let now = Clock.unix();
        keep(home.path(), "old", UnixMillis(1), Some(0), 10);
        keep(home.path(), "only-copy", UnixMillis(1), Some(3), 10);
        keep(home.path(), "unknown", UnixMillis(1), None, 10);
        keep(home.path(), "recent", now, Some(0), 10);
        fs::create_dir(home.path().join("quarantine/somebody-elses")).unwrap();
        enforce_retention(home.path(), Limits::new(1, 1)).unwrap();
        assert_eq!(left(home.path()), ["only-copy", "recent", "somebody-elses", "unknown"]);
        free_up_space(home.path(), u64::MAX).unwrap();
        assert_eq!(left(home.path()), ["only-copy", "somebody-elses", "unknown"]);
    }

    #[test]
    fn lost_transactions_are_reported_until_their_quarantine_is_removed() {
        let home = tempfile::tempdir().unwrap();
        keep(home.path(), "same", UnixMillis(3), Some(0), 10);
        assert_eq!(lost_transactions_finding(home.path()), None);
        keep(home.path(), "unknown", UnixMillis(1), None, 10);
        keep(home.path(), "only-copy", UnixMillis(2), Some(3), 10);
        let found = lost_transactions_finding(home.path()).unwrap();
        assert!(found.problem.contains("(3); older ones"), "{found:?}");
        assert!(found.remedy.contains("only-copy/lost.sql"), "{found:?}");
        fs::remove_dir_all(home.path().join("quarantine/only-copy")).unwrap();
        assert!(
            lost_transactions_finding(home.path())
                .unwrap()
                .problem
                .contains("could not be compared")
        );
    }

    #[test]
    fn the_oldest_directory_is_deleted_first_above_the_limit() {
        let home = tempfile::tempdir().unwrap();
        let now = Clock.unix();
        keep(home.path(), "a", UnixMillis(now.0 - 10), Some(0), 9000);
        keep(home.path(), "b", now, Some(0), 9000);
        let limits = Limits {
            age: Duration::from_secs(60),
            bytes: 12_000,
        };
        enforce_retention(home.path(), limits).unwrap();
        assert_eq!(left(home.path()), ["b"]);
    }
}
