//! Syncs a replica's relay logs, so that received transactions survive a power failure before they are acknowledged or
//! reported.
//!
//! The server can only sync after every event (`sync_relay_log=1`) or never, and a transaction has at least four
//! events. Here one sync covers everything written before it. The agent requests one before it forwards
//! acknowledgements and before it reports a position. After a failed sync nothing more is acknowledged. See
//! docs/decisions/mariadb-durability.md.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::sync::Mutex;

use crate::durable::sync_dir;
use crate::layout::RELAY_LOG;

/// The relay logs of one data directory, opened as they appear.
#[derive(Debug)]
pub struct RelayLogs {
    /// An async mutex, so that callers blocked behind a hung sync can time out.
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    datadir: PathBuf,
    /// Sorted by file number.
    open: Vec<Log>,
    /// The error of a failed sync. It is remembered because the kernel may drop the unwritten pages and reports that
    /// only once.
    failed: Option<String>,
}

#[derive(Debug)]
struct Log {
    listed: LogEntry,
    file: File,
    /// Whether the file has a successor and was synced since, so that it needs no further sync.
    complete: bool,
}

/// A relay log's directory entry. Names are reused after replication is reset, so the inode is part of the identity.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LogEntry {
    number: u64,
    name: OsString,
    inode: u64,
}

impl RelayLogs {
    /// Creates the tracker. The data directory need not exist yet.
    #[must_use]
    pub fn of(datadir: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            state: Arc::new(Mutex::new(State {
                datadir,
                open: Vec::new(),
                failed: None,
            })),
        })
    }

    /// Clears the open files and any sync failure, after the data directory was replaced.
    pub async fn clear_cache(&self) {
        let mut state = self.state.lock().await;
        state.open.clear();
        state.failed = None;
    }

    /// Returns once everything that the server wrote to its relay logs before the call is on disk. Cancel-safe: a sync
    /// that has begun continues, and its failure is recorded.
    ///
    /// # Errors
    /// If a file operation fails. After a failed sync, every later call fails too. Only a restart of the agent, which first applies
    /// all relay logs, makes the node trustworthy again.
    pub async fn make_durable(&self) -> io::Result<()> {
        let mut state = self.state.clone().lock_owned().await;
        tokio::task::spawn_blocking(move || state.make_durable())
            .await
            .map_err(io::Error::other)?
    }
}

impl State {
    fn make_durable(&mut self) -> io::Result<()> {
        if let Some(why) = &self.failed {
            return Err(io::Error::other(format!("an earlier flush failed: {why}")));
        }
        let has_new_files = self.refresh_files()?;
        let flushed = self.flush().and_then(|()| {
            // The server syncs its index, but not the directory entry of a new file.
            if has_new_files {
                sync_master_info(&self.datadir).and_then(|()| sync_dir(&self.datadir))
            } else {
                Ok(())
            }
        });
        if let Err(error) = &flushed {
            tracing::error!(
                %error,
                "relay logs cannot be flushed: nothing is acknowledged until the agent is restarted; check the disk"
            );
            self.failed = Some(error.to_string());
        }
        flushed
    }

    /// Opens new files and closes deleted ones. Returns whether there was a new file.
    fn refresh_files(&mut self) -> io::Result<bool> {
        let listed = list(&self.datadir)?;
        self.open.retain(|log| listed.contains(&log.listed));
        let mut has_new_files = false;
        for found in listed {
            if self.open.iter().any(|log| log.listed == found) {
                continue;
            }
            let file = match File::open(self.datadir.join(&found.name)) {
                Ok(file) => file,
                // Applied and deleted meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            let inode = file.metadata()?.ino();
            self.open.push(Log {
                listed: LogEntry { inode, ..found },
                file,
                complete: false,
            });
            has_new_files = true;
        }
        self.open.sort_by_key(|log| log.listed.number);
        Ok(has_new_files)
    }

    /// Syncs the open files. The server closes a file before it starts the next, so an older file needs at most one
    /// more sync.
    fn flush(&mut self) -> io::Result<()> {
        let newest = self.open.len().saturating_sub(1);
        for (at, log) in self.open.iter_mut().enumerate() {
            if !log.complete {
                log.file.sync_data()?;
                log.complete = at < newest;
            }
        }
        Ok(())
    }
}

/// `CHANGE MASTER` starts a new relay log, and writes this file without syncing it. A server that has lost it cannot apply its relay logs.
fn sync_master_info(datadir: &Path) -> io::Result<()> {
    match File::open(datadir.join("master.info")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        file => file?.sync_data(),
    }
}

fn list(datadir: &Path) -> io::Result<Vec<LogEntry>> {
    let mut listed = Vec::new();
    for entry in datadir.read_dir()? {
        let entry = entry?;
        let name = entry.file_name();
        if let Some(number) = number(&name) {
            listed.push(LogEntry {
                number,
                inode: entry.ino(),
                name,
            });
        }
    }
    Ok(listed)
}

/// The number in a relay log's name. `None` for any other file.
fn number(name: &OsStr) -> Option<u64> {
    let digits = name.to_str()?.strip_prefix(RELAY_LOG)?.strip_prefix('.')?;
    digits
        .bytes()
        .all(|byte| byte.is_ascii_digit())
        .then(|| digits.parse().ok())?
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn complete(logs: &RelayLogs) -> Vec<(u64, bool)> {
        let state = logs.state.try_lock().unwrap();
        state.open.iter().map(|log| (log.listed.number, log.complete)).collect()
    }

    #[test]
    fn only_relay_logs_count() {
        assert_eq!(number(OsStr::new("relay.000017")), Some(17));
        for other in [
            "relay.index",
            "relay",
            "relay-log.info",
            "binlog.000001",
            "relay.",
            "relay.00001x",
        ] {
            assert_eq!(number(OsStr::new(other)), None, "{other}");
        }
    }

    #[tokio::test]
    async fn files_are_tracked_as_they_are_created_deleted_and_recreated() {
        let dir = tempfile::tempdir().unwrap();
        let at = |number: u32| dir.path().join(format!("relay.{number:06}"));
        let logs = RelayLogs::of(dir.path().to_owned());
        logs.make_durable().await.unwrap();
        assert_eq!(complete(&logs), []);
        fs::write(at(1), "one").unwrap();
        logs.make_durable().await.unwrap();
        assert_eq!(complete(&logs), [(1, false)]);
        fs::write(at(2), "two").unwrap();
        logs.make_durable().await.unwrap();
        assert_eq!(complete(&logs), [(1, true), (2, false)]);
        // Replication is reset. The old file is kept open elsewhere, so that its inode is not reused.
        let old = File::open(at(1)).unwrap();
        fs::remove_file(at(1)).unwrap();
        fs::remove_file(at(2)).unwrap();
        fs::write(at(1), "another one").unwrap();
        logs.make_durable().await.unwrap();
        assert_eq!(complete(&logs), [(1, false)]);
        drop(old);
    }

    #[tokio::test]
    async fn a_missing_directory_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let datadir = dir.path().join("data");
        let logs = RelayLogs::of(datadir.clone());
        assert_eq!(logs.make_durable().await.unwrap_err().kind(), io::ErrorKind::NotFound);
        fs::create_dir(&datadir).unwrap();
        logs.make_durable().await.unwrap();
    }

    /// A relay log is replaced by something that cannot be flushed.
    #[tokio::test]
    async fn after_a_flush_that_failed_nothing_is_durable_any_more() {
        let dir = tempfile::tempdir().unwrap();
        let logs = RelayLogs::of(dir.path().to_owned());
        let unflushable = Path::new("/proc/self/status");
        std::os::unix::fs::symlink(unflushable, dir.path().join("relay.000001")).unwrap();
        logs.make_durable().await.unwrap_err();
        fs::remove_file(dir.path().join("relay.000001")).unwrap();
        let error = logs.make_durable().await.unwrap_err();
        assert!(error.to_string().contains("an earlier flush failed"), "{error}");
    }
}
