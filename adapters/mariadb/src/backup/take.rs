//! The donor's side of a copy: streams a running server's data with `mariabackup`.

use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use quorate_model::mariadb::GtidSet;
use tokio::process::{Child, ChildStderr};
use tokio::sync::watch;

use super::BackupError;
use super::tools::{Tools, read_lines};
use crate::layout::Layout;
use crate::parse::groups::state_at;
use crate::secrets::Account;

const PROGRAM: &str = "mariabackup";

/// The locks that the backup currently holds on its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// Files are being copied; nothing is blocked.
    Copying,
    /// DDL is blocked.
    BlockingDdl,
    /// Commits are blocked.
    BlockingCommits,
    /// All locks are released.
    Released,
}

/// A running backup. Dropping it kills the program and releases its locks.
#[derive(Debug)]
pub struct Backup {
    child: Child,
    messages: ChildStderr,
    stage: watch::Sender<Stage>,
    scratch: Scratch,
    datadir: PathBuf,
}

impl Backup {
    /// Starts copying the running server that `layout` describes. Read the `mbstream` data from the returned
    /// descriptor.
    ///
    /// The redo log is polled every 10 ms instead of every second. The last poll happens while commits are blocked, and
    /// with the default it blocked them for a second (measured).
    ///
    /// # Errors
    /// If the program is missing or cannot be started.
    pub fn start(tools: &Tools, layout: &Layout, account: &Account) -> Result<(Self, OwnedFd), BackupError> {
        let scratch = Scratch::new(layout.home().join("backup.tmp"))?;
        let options = scratch.options(layout, account)?;
        let run = |source| BackupError::Run {
            program: PROGRAM,
            source,
        };
        let mut command = tools.command(&tools.backup);
        command
            .arg(format!("--defaults-file={}", options.display()))
            .args(["--backup", "--stream=mbstream", "--log-copy-interval=10"])
            .arg(format!("--extra-lsndir={}", scratch.0.display()))
            .arg(format!("--target-dir={}", scratch.0.display()))
            .stdout(Stdio::piped());
        let mut child = command.spawn().map_err(run)?;
        let (Some(stdout), Some(stderr)) = (child.stdout.take(), child.stderr.take()) else {
            return Err(run(io::ErrorKind::BrokenPipe.into()));
        };
        let stdout = stdout.into_owned_fd().map_err(run)?;
        let backup = Self {
            child,
            messages: stderr,
            stage: watch::channel(Stage::Copying).0,
            scratch,
            datadir: layout.datadir(),
        };
        Ok((backup, stdout))
    }

    /// Subscribes to the stage, which is updated while [`Backup::wait`] runs.
    #[must_use]
    pub fn stage(&self) -> watch::Receiver<Stage> {
        self.stage.subscribe()
    }

    /// Waits for the backup to end; the stream must be read meanwhile. Returns the server's binlog state at the point
    /// of the copy.
    ///
    /// # Errors
    /// If the backup fails. The error includes the program's output.
    pub async fn wait(mut self) -> Result<GtidSet, BackupError> {
        let stage = &self.stage;
        let on_line = |line: &str| {
            if let Some(next) = stage_after(line) {
                stage.send_replace(next);
            }
        };
        let tail = read_lines(&mut self.messages, on_line).await;
        let status = self.child.wait().await.map_err(|source| BackupError::Run {
            program: PROGRAM,
            source,
        })?;
        if !status.success() {
            return Err(BackupError::Failed {
                program: PROGRAM,
                status: status.to_string(),
                tail: tail.text(),
            });
        }
        let (file, offset) = self.scratch.position().ok_or(BackupError::NoPosition)?;
        Ok(state_at(&self.datadir.join(file), offset)?)
    }
}

/// The stage that a log line of `mariabackup` announces.
fn stage_after(line: &str) -> Option<Stage> {
    if line.contains("All tables unlocked") {
        Some(Stage::Released)
    } else if line.contains("Starting BACKUP STAGE BLOCK_COMMIT") {
        Some(Stage::BlockingCommits)
    } else if line.contains("Started BACKUP STAGE BLOCK_DDL") || line.contains("Starting BACKUP STAGE BLOCK_DDL") {
        Some(Stage::BlockingDdl)
    } else {
        None
    }
}

/// A temporary directory for the program's option file, which contains the password, and for its metadata files.
/// Removed on drop.
#[derive(Debug)]
struct Scratch(PathBuf);

impl Scratch {
    fn new(path: PathBuf) -> Result<Self, BackupError> {
        let made = match fs::remove_dir_all(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => fs::create_dir(&path),
        };
        match made {
            Ok(()) => Ok(Self(path)),
            Err(source) => Err(BackupError::Files { path, source }),
        }
    }

    fn options(&self, layout: &Layout, account: &Account) -> Result<PathBuf, BackupError> {
        let path = self.0.join("options.cnf");
        let text = format!(
            "[mariabackup]\nsocket={}\nuser={}\npassword={}\n",
            quoted(&layout.socket().display().to_string()),
            quoted(&account.user),
            quoted(account.password.reveal()),
        );
        match quorate_fs::replace(&path, text.as_bytes(), quorate_fs::Options::PRIVATE) {
            Ok(()) => Ok(path),
            Err(source) => Err(BackupError::Files { path, source }),
        }
    }

    /// The backup's binlog file and offset. The metadata file was renamed in MariaDB 11.1.
    fn position(&self) -> Option<(String, u64)> {
        let read = |name: &str| fs::read_to_string(self.0.join(name)).ok();
        position_in(&read("xtrabackup_info").or_else(|| read("mariadb_backup_info"))?)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _removed_next_time = fs::remove_dir_all(&self.0);
    }
}

/// Quotes a value for an option file.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// `binlog_pos = filename 'binlog.000001', position '1944', GTID of the last change '0-11-8'`
fn position_in(info: &str) -> Option<(String, u64)> {
    let line = info.lines().find(|line| line.starts_with("binlog_pos"))?;
    let mut quoted = line.split('\'').skip(1).step_by(2);
    let file = Path::new(quoted.next()?).file_name()?.to_str()?.to_owned();
    Some((file, quoted.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backup_end_position_is_parsed_from_the_program_output() {
        let info =
            "lock_time = 0\nbinlog_pos = filename 'binlog.000001', position '1944', GTID of the last change '0-11-8'\n";
        assert_eq!(position_in(info), Some(("binlog.000001".to_owned(), 1944)));
        assert_eq!(position_in("binlog_pos = \n"), None);
    }

    #[test]
    fn locks_are_detected_from_the_program_output() {
        let stages: Vec<_> = [
            "[00] 2026-12-17 19:05:12 Started BACKUP STAGE BLOCK_DDL",
            "[00] 2026-12-17 19:05:13 Starting BACKUP STAGE BLOCK_COMMIT",
            "[00] 2026-12-17 19:05:14 Finishing BACKUP STAGE BLOCK_COMMIT",
            "[00] 2026-12-17 19:05:14 All tables unlocked",
        ]
        .into_iter()
        .filter_map(stage_after)
        .collect();
        assert_eq!(stages, [Stage::BlockingDdl, Stage::BlockingCommits, Stage::Released]);
    }

    #[test]
    fn a_password_with_quotes_stays_one_value() {
        assert_eq!(quoted(r#"a"b\c#"#), r#""a\"b\\c#""#);
    }
}
