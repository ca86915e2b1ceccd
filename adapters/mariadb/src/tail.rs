//! Truncates a stopped server's binlog to the position that other nodes have received, so that it can restart with the
//! rest.
//!
//! Crash recovery treats all transactions that are in the binlog but not committed in the storage engine alike: a
//! replica truncates them, and a master commits them. Neither is right if other nodes received only some. Rule: remove
//! the unreceived ones here and start the server as a master, which commits what remains in the binlog and rolls back
//! the rest.
//!
//! A waiting commit whose session was killed is in the storage engine without an acknowledgement. Truncation cannot
//! undo it, and no position would reveal it. InnoDB logs its last committed binlog offset at each start, which
//! [`last_engine_commit`] reads. The removed transactions are saved until then, and the committed ones are kept for the
//! *quarantine note*, which tells the operator what only a quarantined data directory has.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use quorate_model::mariadb::{GtidSet, HISTORY_DOMAIN};

use crate::durable::sync_parent;
use crate::parse::LogError;
use crate::parse::event::{EventReader, Kind};
use crate::parse::groups::{LogOffset, torn_at};
use crate::parse::index::log_files;

/// A binlog file in the data directory with the transactions that [`cut`] removed.
pub(crate) const SAVED_TAIL: &str = "quorate-binlog-tail";

/// The result of trying to truncate a binlog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tail {
    /// The binlog has nothing after the position to keep.
    NothingToTruncate,
    /// The file was truncated at this offset.
    Truncated(LogOffset),
    /// The tail contains DDL or something else that the engine cannot roll back. The file is unchanged.
    NonTransactional,
    /// The tail begins in an earlier file, or is interleaved with transactions that must stay. The file is unchanged.
    Mixed,
}

/// Truncates the binlog after the position `kept` in the replicated domain (`HISTORY_DOMAIN`). The server must not be
/// running.
///
/// # Errors
/// If a file cannot be read or written, or is damaged.
pub fn cut(index: &Path, kept: &GtidSet) -> Result<Tail, LogError> {
    let Some(file) = log_files(index)?.pop() else {
        return Ok(Tail::NothingToTruncate);
    };
    let tail = find_truncation_point(&file, kept.seq(HISTORY_DOMAIN).unwrap_or_default())?;
    if let Tail::Truncated(location) = &tail {
        // A full disk must not prevent the start. Without the copy, the quarantine note reports an unknown count.
        if let Err(error) = save(location) {
            tracing::warn!(%error, "cannot save the end of the binlog before truncating it");
            let _may_not_exist = fs::remove_file(location.file.with_file_name(SAVED_TAIL));
        }
        truncate(location)?;
    }
    Ok(tail)
}

/// Copies the file's header events and everything after `cut`.
fn save(cut: &LogOffset) -> io::Result<()> {
    let path = cut.file.with_file_name(SAVED_TAIL);
    let mut saved = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&path)?;
    let mut binlog = File::open(&cut.file)?;
    io::copy(&mut (&binlog).take(header_len(&cut.file)?), &mut saved)?;
    binlog.seek(SeekFrom::Start(cut.offset))?;
    io::copy(&mut binlog, &mut saved)?;
    saved.sync_all()?;
    sync_parent(&path)
}

/// The offset of a file's first transaction.
fn header_len(file: &Path) -> io::Result<u64> {
    let mut reader = EventReader::open(file).map_err(io::Error::other)?;
    while let Some(event) = reader.next_event().map_err(io::Error::other)? {
        if matches!(event.kind, Kind::Begin { .. }) {
            return Ok(event.offset);
        }
    }
    Ok(reader.offset())
}

/// Drops the saved transactions that crash recovery has rolled back. `engine` is the result of [`last_engine_commit`].
///
/// # Errors
/// If the saved file cannot be read or changed.
pub fn discard_rolled_back(cut: &LogOffset, engine: &LogOffset) -> io::Result<()> {
    let file = cut.file.with_file_name(SAVED_TAIL);
    if is_within(engine, cut) {
        return fs::remove_file(file);
    }
    if engine.file.file_name() != cut.file.file_name() {
        return Ok(());
    }
    let offset = header_len(&file)?.saturating_add(engine.offset.saturating_sub(cut.offset));
    truncate(&LogOffset { file, offset }).map_err(io::Error::other)
}

/// Truncates a transaction that a full disk or a power failure left partly written, and returns the offset. The server
/// must not be running.
///
/// No replica has received it, and the engine rolls it back. The server would leave it in the file, however, and then
/// fail the stream of every replica that has to read past it ("binlog truncated in the middle of event").
///
/// # Errors
/// If a file cannot be read or written, or is damaged.
pub fn truncate_torn_transaction(index: &Path) -> Result<Option<LogOffset>, LogError> {
    let Some(file) = log_files(index)?.pop() else {
        return Ok(None);
    };
    let location = torn_at(&file)?.map(|offset| LogOffset { file, offset });
    location.as_ref().map(truncate).transpose()?;
    Ok(location)
}

fn truncate(location: &LogOffset) -> Result<(), LogError> {
    let written = OpenOptions::new().write(true).open(&location.file).and_then(|opened| {
        opened.set_len(location.offset)?;
        opened.sync_all()
    });
    written.map_err(|source| LogError::Write {
        path: location.file.clone(),
        source,
    })
}

/// Where the last file must end so that it holds no transaction after `last`.
fn find_truncation_point(file: &Path, last: u64) -> Result<Tail, LogError> {
    let mut reader = EventReader::open(file)?;
    let mut end = None;
    while let Some(event) = reader.next_event()? {
        match event.kind {
            // The tail begins in an earlier file.
            Kind::GtidList(gtids)
                if gtids
                    .iter()
                    .any(|gtid| gtid.domain == HISTORY_DOMAIN && gtid.seq > last) =>
            {
                return Ok(Tail::Mixed);
            }
            Kind::Begin {
                gtid, transactional, ..
            } => {
                let is_removed = gtid.domain == HISTORY_DOMAIN && gtid.seq > last;
                if is_removed && end.is_none() {
                    end = Some(event.offset);
                }
                match end {
                    Some(_) if !transactional => return Ok(Tail::NonTransactional),
                    Some(_) if !is_removed => return Ok(Tail::Mixed),
                    _ => {}
                }
            }
            Kind::GtidList(_) | Kind::End | Kind::Context | Kind::Change | Kind::FileMetadata => {}
        }
    }
    Ok(end.map_or(Tail::NothingToTruncate, |offset| {
        Tail::Truncated(LogOffset {
            file: file.to_owned(),
            offset,
        })
    }))
}

/// The last binlog offset that InnoDB had committed, from its startup message in the error log. `from` is the log's
/// length before that start.
///
/// # Errors
/// If the log cannot be read.
pub fn last_engine_commit(error_log: &Path, from: u64) -> io::Result<Option<LogOffset>> {
    let log = fs::read(error_log)?;
    let since = usize::try_from(from).ok().and_then(|from| log.get(from..));
    Ok(parse_last_engine_commit(&String::from_utf8_lossy(
        since.unwrap_or_default(),
    )))
}

fn parse_last_engine_commit(log: &str) -> Option<LogOffset> {
    let (_, rest) = log.rsplit_once("InnoDB: Last binlog file '")?;
    let (file, rest) = rest.split_once("', position ")?;
    let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
    Some(LogOffset {
        file: PathBuf::from(file),
        offset: digits.parse().ok()?,
    })
}

/// Whether the engine had committed nothing after `end`, the offset at which the binlog was truncated.
#[must_use]
pub fn is_within(engine: &LogOffset, end: &LogOffset) -> bool {
    let number = |location: &LogOffset| -> Option<u64> { location.file.extension()?.to_str()?.parse().ok() };
    match (number(engine), number(end)) {
        (Some(engine_file), Some(end_file)) => (engine_file, engine.offset) <= (end_file, end.offset),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn location(file: &str, offset: u64) -> LogOffset {
        LogOffset {
            file: file.into(),
            offset,
        }
    }

    #[test]
    fn the_engine_reports_its_last_committed_position() {
        let log = "2026-12-21  4:47:39 0 [Note] InnoDB: Last binlog file './binlog.000002', position 249685\n\
                   2026-12-21  4:47:47 0 [Note] InnoDB: Last binlog file './binlog.000003', position 538000\n2026-12-21 …";
        assert_eq!(
            parse_last_engine_commit(log),
            Some(location("./binlog.000003", 538_000))
        );
        assert_eq!(
            parse_last_engine_commit("2026-12-21  4:47:39 0 [Note] Recovering after a crash using binlog"),
            None
        );
    }

    #[test]
    fn a_commit_after_the_truncation_point_is_found_in_the_same_file_and_in_a_later_one() {
        let end = location("/data/binlog.000009", 500);
        assert!(is_within(&location("./binlog.000009", 500), &end));
        assert!(is_within(&location("./binlog.000008", 9_000), &end));
        assert!(!is_within(&location("./binlog.000009", 501), &end));
        assert!(!is_within(&location("./binlog.000010", 4), &end));
        assert!(
            !is_within(&location("unnamed", 4), &end),
            "positions that cannot be compared prove nothing"
        );
    }
}
