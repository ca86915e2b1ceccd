//! Finds the transactions of a data directory that are outside the cluster's timeline, and exports them as SQL.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use quorate_model::mariadb::{Gtid, GtidSet};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::BackupError;
use super::mask::Masker;
use super::tools::Tools;
use crate::binaries::find;
use crate::layout::{BINLOG, RELAY_LOG};
use crate::parse::LogError;
use crate::parse::event::{EventReader, Kind};
use crate::parse::index::log_files;
use crate::tail::SAVED_TAIL;

const PROGRAM: &str = "mariadb-binlog";

/// Transactions that only one data directory holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LostTransactions {
    /// The number of transactions.
    pub count: u64,
    /// The last one of each domain and server.
    pub last: GtidSet,
    /// Their locations in the log files.
    ranges: Vec<FileRange>,
}

/// A byte range of consecutive transactions in one file.
#[derive(Debug, Clone, PartialEq, Eq)]
struct FileRange {
    file: PathBuf,
    from: u64,
    to: u64,
}

/// Searches the binlogs and relay logs of a stopped server. `agreed` is a binlog state that covers every legitimate
/// write.
///
/// # Errors
/// If a file is unreadable or damaged. The directory's content is then unknown.
pub fn find_lost(datadir: &Path, agreed: &GtidSet) -> Result<LostTransactions, LogError> {
    let mut lost = LostTransactions::default();
    let logs = |name: &str| log_files(&datadir.join(name).with_extension("index"));
    for file in files_to_search(logs(BINLOG)?, agreed)? {
        search(&file, agreed, &mut lost)?;
    }
    // Committed without an acknowledgement, and then truncated from the binlog.
    let tail = datadir.join(SAVED_TAIL);
    if tail.exists() {
        search(&tail, agreed, &mut lost)?;
    }
    // Transactions that were received but not applied are in no binlog of this server.
    for file in logs(RELAY_LOG)? {
        search(&file, agreed, &mut lost)?;
    }
    Ok(lost)
}

/// The files that need searching. Each file starts with a GTID list of everything before it; if `agreed` covers that
/// list, the earlier files are skipped.
fn files_to_search(mut files: Vec<PathBuf>, agreed: &GtidSet) -> Result<Vec<PathBuf>, LogError> {
    for at in (0..files.len()).rev() {
        let Some(file) = files.get(at) else { continue };
        let mut reader = EventReader::open(file)?;
        while let Some(event) = reader.next_event()? {
            match event.kind {
                Kind::GtidList(before) if before.iter().all(|gtid| includes_gtid(agreed, *gtid)) => {
                    return Ok(files.split_off(at));
                }
                Kind::GtidList(_) | Kind::Begin { .. } => break,
                Kind::End | Kind::Change | Kind::Context | Kind::FileMetadata => {}
            }
        }
    }
    Ok(files)
}

fn search(file: &Path, agreed: &GtidSet, lost: &mut LostTransactions) -> Result<(), LogError> {
    let mut reader = EventReader::open(file)?;
    let mut open: Option<u64> = None;
    while let Some(event) = reader.next_event()? {
        let Kind::Begin { gtid, .. } = event.kind else { continue };
        if includes_gtid(agreed, gtid) || includes_gtid(&lost.last, gtid) {
            lost.close(file, open.take(), event.offset);
            continue;
        }
        lost.count = lost.count.saturating_add(1);
        lost.last.insert(gtid);
        open.get_or_insert(event.offset);
    }
    lost.close(file, open, reader.offset());
    Ok(())
}

impl LostTransactions {
    /// Whether no transaction was found.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    fn close(&mut self, file: &Path, from: Option<u64>, to: u64) {
        if let Some(from) = from {
            let file = file.to_owned();
            self.ranges.push(FileRange { file, from, to });
        }
    }
}

/// Whether `state` includes `gtid`. A binlog state has each server's last GTID, which implies its earlier ones.
fn includes_gtid(state: &GtidSet, gtid: Gtid) -> bool {
    state
        .iter()
        .any(|last| last.domain == gtid.domain && last.server == gtid.server && last.seq >= gtid.seq)
}

/// Writes the transactions as SQL that the `mariadb` client can replay. Row events appear both decoded, in comments,
/// and as `BINLOG` statements. Passwords are masked, and only the owner can read the file. The `SET` statements for the
/// original domain, server ID and sequence number are omitted.
///
/// # Errors
/// If `mariadb-binlog` is missing or fails, or the file cannot be written.
pub async fn write_lost(tools: &Tools, lost: &LostTransactions, path: &Path) -> Result<(), BackupError> {
    let failed = |source| BackupError::Files {
        path: path.to_owned(),
        source,
    };
    let program = find(PROGRAM, "mariadb-client")?;
    let mut output = create(path).map_err(failed)?;
    writeln!(
        output,
        "-- {} transactions that this data directory held and the primary lacked; the last: {}.\n\
         -- Read them, and replay what is still wanted on the primary, once (another node's file may have the same): mariadb < {}\n\
         -- Passwords are masked, and rows of tables in `mysql` are left out.",
        lost.count,
        lost.last,
        path.file_name().unwrap_or_default().to_string_lossy()
    )
    .map_err(failed)?;
    for range in &lost.ranges {
        let mut command = tools.command(&program);
        command
            .args(["--no-defaults", "--verbose", "--force-if-open"])
            .arg(format!("--start-position={}", range.from))
            .arg(format!("--stop-position={}", range.to))
            .arg(&range.file)
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let run = |source| BackupError::Run {
            program: PROGRAM,
            source,
        };
        let mut child = command.spawn().map_err(run)?;
        let stdout = child
            .stdout
            .take()
            .ok_or_else(|| run(io::ErrorKind::BrokenPipe.into()))?;
        let mut lines = BufReader::new(stdout).split(b'\n');
        let mut masker = Masker::default();
        while let Some(line) = lines.next_segment().await.map_err(run)? {
            if let Some(line) = masker.line(&line) {
                output
                    .write_all(&line)
                    .and_then(|()| output.write_all(b"\n"))
                    .map_err(failed)?;
            }
        }
        let status = child.wait().await.map_err(run)?;
        if !status.success() {
            return Err(BackupError::Failed {
                program: PROGRAM,
                status: status.to_string(),
                tail: format!("reading {}", range.file.display()),
            });
        }
    }
    output
        .into_inner()
        .map_err(io::IntoInnerError::into_error)
        .and_then(|file| file.sync_all())
        .map_err(failed)
}

fn create(path: &Path) -> io::Result<BufWriter<File>> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    Ok(BufWriter::new(file))
}
