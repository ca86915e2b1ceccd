//! Positions in a running server's binlog. Reading them from the files is cheap enough to do for every command.

use std::fs::File;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::PathBuf;
use std::sync::{PoisonError, RwLock};
use std::time::Duration;

use quorate_model::mariadb::Gtid;

use crate::error::SqlError;
use crate::layout::Layout;
use crate::parse::event::{EventReader, Kind};
use crate::parse::index::log_files;
use crate::session::{Session, cell};

const GTID_EVENT: u8 = 162;

/// A position in the binlog, ordered across files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The number in the file's name.
    pub file: u32,
    /// Bytes from the start of the file.
    pub offset: u64,
}

impl Position {
    /// Before every event.
    pub const START: Self = Self { file: 0, offset: 0 };
    /// After every event.
    pub const MAX: Self = Self {
        file: u32::MAX,
        offset: u64::MAX,
    };

    /// The position in a file named like `binlog.000007`.
    #[must_use]
    pub fn new(name: &str, offset: u64) -> Option<Self> {
        let file = name.rsplit_once('.')?.1.parse().ok()?;
        Some(Self { file, offset })
    }
}

/// The end of the last transaction that has left the semi-sync wait, with or without an acknowledgement. Just after a rotation the
/// result can be too high.
///
/// # Errors
/// If the server refuses, or does not answer within `limit`.
pub async fn committed(session: &mut Session, limit: Duration) -> Result<Position, SqlError> {
    let operation = "read the commit position";
    // Outside a transaction the session's value is the global one, and it is faster to read.
    let sql = "SHOW SESSION STATUS LIKE 'Binlog_snapshot_%'";
    let rows = session.rows(operation, sql, limit).await?;
    let position = || Position::new(&cell::<String>(rows.first()?, 1)?, cell(rows.get(1)?, 1)?);
    position().ok_or_else(|| SqlError::Unexpected {
        operation,
        detail: "the reply has no position".to_owned(),
    })
}

/// Follows the file that the server writes to.
#[derive(Debug)]
pub struct ActiveBinlog {
    index: PathBuf,
    open: RwLock<Option<OpenFile>>,
}

#[derive(Debug)]
struct OpenFile {
    number: u32,
    file: File,
    successor: PathBuf,
}

impl OpenFile {
    /// `None` if the file has been rotated or purged.
    fn end(&self) -> Option<Position> {
        // In this order, because a purge deletes this file before its successor.
        if self.successor.try_exists().ok()? {
            return None;
        }
        let metadata = self.file.metadata().ok()?;
        (metadata.nlink() > 0).then_some(Position {
            file: self.number,
            offset: metadata.len(),
        })
    }
}

impl ActiveBinlog {
    /// Opens no file until it is used.
    #[must_use]
    pub fn new(layout: &Layout) -> Self {
        Self {
            index: layout.binlog_index(),
            open: RwLock::default(),
        }
    }

    /// Closes the file. Required when the data directory has been replaced.
    pub fn close(&self) {
        *self.open.write().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// The end of the binlog. `None` if it cannot be read, or during a rotation.
    pub fn end(&self) -> Option<Position> {
        self.with_file(OpenFile::end).or_else(|| {
            let path = log_files(&self.index).ok()?.pop()?;
            let number = path.extension()?.to_str()?.parse::<u32>().ok()?;
            let open = OpenFile {
                number,
                file: File::open(path).ok()?,
                successor: self.path(number.checked_add(1)?),
            };
            self.open
                .write()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(open)
                .end()
        })
    }

    /// Whether a transaction that is later than `gtid` starts at `position`, which must be an event boundary.
    pub fn precedes(&self, gtid: Gtid, position: Position) -> bool {
        let is_later = self.with_file(|open| {
            // The 19-byte event header, the sequence number and the domain.
            let mut event = [0; 31];
            open.file.read_exact_at(&mut event, position.offset).ok()?;
            let (rest, domain) = event.split_last_chunk()?;
            let (header, seq) = rest.split_last_chunk()?;
            let is_gtid = open.number == position.file && header.get(4) == Some(&GTID_EVENT);
            Some(is_gtid && u32::from_le_bytes(*domain) == gtid.domain && gtid.seq < u64::from_le_bytes(*seq))
        });
        is_later == Some(true)
    }

    /// Skips the events after `position`, the end of a transaction, that belong to no transaction. Stops at a read error.
    pub fn next_transaction(&self, mut position: Position) -> Position {
        let mut from = position;
        loop {
            // Checked first: a file is complete once its successor exists.
            let file = from.file.saturating_add(1);
            let complete = self.path(file).exists();
            let Ok(mut reader) = EventReader::open_at(&self.path(from.file), from.offset) else {
                return position;
            };
            loop {
                match reader.next_event().map(|event| event.map(|event| event.kind)) {
                    Ok(None) if complete => break,
                    Ok(None | Some(Kind::Begin { .. })) | Err(_) => return position,
                    Ok(Some(_)) => {
                        position = Position {
                            offset: reader.offset(),
                            ..from
                        }
                    }
                }
            }
            from = Position { file, offset: 0 };
        }
    }

    fn with_file<T>(&self, read: impl FnOnce(&OpenFile) -> Option<T>) -> Option<T> {
        read(self.open.read().unwrap_or_else(PoisonError::into_inner).as_ref()?)
    }

    fn path(&self, number: u32) -> PathBuf {
        self.index.with_extension(format!("{number:06}"))
    }
}
