//! Reads a binlog one transaction at a time, with checksums verified and bounded memory.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use quorate_binlog::checksum::{CHECKSUM_BYTES, Hasher};
use quorate_binlog::format::{self, declares_checksums};
use quorate_binlog::table_map::TableMap;
use quorate_binlog::{HEADER_BYTES, Header, MAGIC, clear_in_use, code};
use quorate_model::mariadb::{Gtid, ServerVersion};

use super::LogError;
use super::event::{Kind, interpret};

/// Only this much of an event is kept in memory. One BLOB can make an event of 1 GiB.
const EVENT_KEPT_BYTES: usize = 1024 * 1024;

/// A complete transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// Its GTID.
    pub gtid: Gtid,
    /// Its offsets in the file.
    pub bytes: Range<u64>,
    /// When its last statement started, in Unix seconds. A client can override this with `SET timestamp`.
    pub seconds: u32,
}

/// An event of a transaction.
#[derive(Debug, Clone, Copy)]
pub struct RawEvent<'a> {
    /// The event type.
    pub code: u8,
    /// The event without header and checksum, truncated to about 1 MiB.
    pub body: &'a [u8],
}

impl<'a> RawEvent<'a> {
    /// The event as a table map; `None` if it is another event or malformed.
    pub fn table_map(self) -> Option<TableMap<'a>> {
        (self.code == code::TABLE_MAP).then(|| TableMap::parse(self.body).ok())?
    }
}

/// Whether this is the table to which the primary's agent writes its clock.
pub fn is_heartbeat(map: &TableMap<'_>) -> bool {
    map.schema == b"quorate" && map.table == b"heartbeat"
}

/// Reads one binlog file or archive segment.
#[derive(Debug)]
pub struct TransactionReader {
    input: BufReader<File>,
    path: PathBuf,
    offset: u64,
    format: Vec<u8>,
    event: Vec<u8>,
}

impl TransactionReader {
    /// Opens a file.
    pub fn open(path: &Path) -> Result<Self, LogError> {
        Self::new(File::open(path).map_err(|source| unreadable(path, source))?, path)
    }

    /// Reads an open file from its start. `path` names it in errors.
    pub fn new(file: File, path: &Path) -> Result<Self, LogError> {
        let mut reader = Self {
            input: BufReader::with_capacity(64 * 1024, file),
            path: path.to_owned(),
            offset: MAGIC.len() as u64,
            format: Vec::new(),
            event: Vec::new(),
        };
        let mut magic = [0; MAGIC.len()];
        let read = reader.input.rewind().and_then(|()| reader.input.read_exact(&mut magic));
        read.map_err(|source| unreadable(path, source))?;
        if magic != MAGIC || reader.next_event()?.is_none() || reader.format.is_empty() {
            return Err(LogError::NotALog { path: path.to_owned() });
        }
        Ok(reader)
    }

    /// Skips forward to an event boundary.
    pub fn skip_to(&mut self, offset: u64) -> Result<(), LogError> {
        self.offset = self.offset.max(offset);
        let sought = self.input.seek(SeekFrom::Start(self.offset));
        sought.map(drop).map_err(|source| unreadable(&self.path, source))
    }

    /// The format description event that applies to the last transaction.
    pub fn format(&self) -> &[u8] {
        &self.format
    }

    /// The version of the server that wrote the last transaction.
    pub fn server_version(&self) -> Option<ServerVersion> {
        let text = String::from_utf8_lossy(format::server_version(&self.format)?);
        let mut numbers = text.split(['.', '-', '\0']).map_while(|number| number.parse().ok());
        Some(ServerVersion::new(numbers.next()?, numbers.next()?, numbers.next()?))
    }

    /// The file, for positional reads.
    pub fn file(&self) -> &File {
        self.input.get_ref()
    }

    /// The next transaction, whose events are passed to `visit`. `None` if it is incomplete or ends after the offset `limit`.
    pub fn next_transaction(
        &mut self,
        limit: u64,
        mut visit: impl FnMut(RawEvent<'_>),
    ) -> Result<Option<Transaction>, LogError> {
        let mut open: Option<(Transaction, bool)> = None;
        loop {
            let start = self.offset;
            if start >= limit {
                return Ok(None);
            }
            let Some(header) = self.next_event()?.filter(|_| self.offset <= limit) else {
                return Ok(None);
            };
            let body = &self.event[HEADER_BYTES..];
            let kind = interpret(header, body).map_err(|detail| self.damaged(start, detail))?;
            if let Kind::Begin { gtid, standalone, .. } = kind {
                if open
                    .replace((
                        Transaction {
                            gtid,
                            bytes: start..start,
                            seconds: header.seconds,
                        },
                        standalone,
                    ))
                    .is_some()
                {
                    return Err(self.damaged(start, "the previous transaction has no end"));
                }
            } else if let Some((transaction, standalone)) = &mut open {
                visit(RawEvent {
                    code: header.code,
                    body,
                });
                if kind == Kind::End || (kind == Kind::Change && *standalone) {
                    transaction.bytes.end = self.offset;
                    return Ok(Some(transaction.clone()));
                }
            }
        }
    }

    /// Reads an event into the buffer, and returns its header. `None` at the end of the file, also within an event.
    fn next_event(&mut self) -> Result<Option<Header>, LogError> {
        match self.read_event() {
            Ok(header) => Ok(Some(header)),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Err(self.damaged(self.offset, "an event has a wrong length or checksum"))
            }
            Err(source) => Err(unreadable(&self.path, source)),
        }
    }

    fn read_event(&mut self) -> io::Result<Header> {
        let mut head = [0; HEADER_BYTES];
        self.input.read_exact(&mut head)?;
        let header = Header::parse(&head);
        let is_format = header.code == code::FORMAT_DESCRIPTION;
        if is_format {
            clear_in_use(&mut head);
        }
        let trailer = if is_format || declares_checksums(&self.format) {
            CHECKSUM_BYTES
        } else {
            0
        };
        let mut left = (header.size as usize)
            .checked_sub(HEADER_BYTES + trailer)
            .ok_or(io::ErrorKind::InvalidData)?;
        let mut hasher = Hasher::default();
        hasher.update(&head);
        self.event.clear();
        self.event.extend_from_slice(&head);
        while left > 0 {
            let buffered = self.input.fill_buf()?;
            let count = buffered.len().min(left);
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            hasher.update(&buffered[..count]);
            if self.event.len() < EVENT_KEPT_BYTES {
                self.event.extend_from_slice(&buffered[..count]);
            }
            self.input.consume(count);
            left -= count;
        }
        let mut checksum = [0; CHECKSUM_BYTES];
        self.input.read_exact(&mut checksum[..trailer])?;
        if is_format {
            self.format = [self.event.as_slice(), checksum.as_slice()].concat();
        }
        if declares_checksums(&self.format) && hasher.finish() != checksum {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.offset += u64::from(header.size);
        Ok(header)
    }

    fn damaged(&self, offset: u64, detail: &'static str) -> LogError {
        LogError::Damaged {
            path: self.path.clone(),
            offset,
            detail,
        }
    }
}

pub(crate) fn unreadable(path: &Path, source: io::Error) -> LogError {
    LogError::Read {
        path: path.to_owned(),
        source,
    }
}
