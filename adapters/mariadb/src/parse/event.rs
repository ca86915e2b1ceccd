//! Reads the events of a binlog or relay log file (format version 4) without a server.
//!
//! ```text
//! fe 'b' 'i' 'n' │ header (19): time 4, type 1, server id 4, size 4, end 4, flags 2 │ body │ crc32 4 │ next header …
//! ```
//!
//! It decodes only transaction boundaries, GTIDs and statement texts. A torn tail, left by a kill or a power failure during a
//! write, is treated as the end of the file and not as an error.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use quorate_model::mariadb::Gtid;

use super::LogError;

/// The first bytes of every binlog file.
pub const MAGIC: [u8; 4] = [0xfe, b'b', b'i', b'n'];
pub(super) const HEADER_BYTES: usize = 19;
pub(super) const CHECKSUM_BYTES: usize = 4;
/// Larger than any event a server writes (`max_allowed_packet` is at most 1 GiB).
const EVENT_BYTES_MAX: u32 = 1 << 30;

const QUERY: u8 = 2;
const INTVAR: u8 = 5;
const RAND: u8 = 13;
const USER_VAR: u8 = 14;
pub(super) const FORMAT_DESCRIPTION: u8 = 15;
const XID: u8 = 16;
const XA_PREPARE: u8 = 38;
const ANNOTATE_ROWS: u8 = 160;
const GTID: u8 = 162;
const GTID_LIST: u8 = 163;
const START_ENCRYPTION: u8 = 164;

const GTID_STANDALONE: u8 = 1;
const GTID_TRANSACTIONAL: u8 = 4;
/// The flags of a DDL statement and of the two halves of an XA transaction.
const GTID_SPECIAL: u8 = 32 | 64 | 128;
/// `LOG_EVENT_THREAD_SPECIFIC_F`
const FLAG_THREAD_SPECIFIC: u8 = 4;
/// `LOG_EVENT_SUPPRESS_USE_F`
const FLAG_SUPPRESS_USE: u8 = 8;

/// What an event means for positions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// A transaction (or a single statement) begins.
    Begin {
        /// Its GTID.
        gtid: Gtid,
        /// It consists of the next statement only.
        standalone: bool,
        /// Whether the storage engine can roll back all of it until it commits.
        transactional: bool,
    },
    /// The transaction ends.
    End,
    /// Context for the next statement, such as a user variable or an annotation.
    Context,
    /// A statement, or a row event.
    Work,
    /// A GTID list: the binlog state at the start of this file.
    List(Vec<Gtid>),
    /// Belongs to the file, not to a transaction: format, rotation, heartbeats.
    Artificial,
}

/// One event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The event's offset in the file.
    pub offset: u64,
    /// The event's meaning.
    pub kind: Kind,
}

/// The SQL text of an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    /// The text.
    pub text: String,
    /// The default schema. Empty if there was none, and for an `ANNOTATE_ROWS` event.
    pub schema: String,
    /// Whether it used session-specific state, usually a temporary table.
    pub session_bound: bool,
    /// Whether the server generated it, instead of a client.
    pub generated: bool,
}

/// Reads one file from its beginning.
#[derive(Debug)]
pub struct EventReader<R = BufReader<File>> {
    input: R,
    path: PathBuf,
    offset: u64,
    checksummed: bool,
}

impl EventReader {
    /// Opens a file.
    ///
    /// # Errors
    /// If it cannot be read or is not a log. An empty or torn file is not an error; it has no events.
    pub fn open(path: &Path) -> Result<Self, LogError> {
        let file = File::open(path).map_err(|source| LogError::Read {
            path: path.to_owned(),
            source,
        })?;
        Self::new(BufReader::with_capacity(64 * 1024, file), path)
    }

    /// Opens a file at an event boundary, as returned by [`EventReader::offset`].
    ///
    /// # Errors
    /// See [`EventReader::open`].
    pub fn open_at(path: &Path, offset: u64) -> Result<Self, LogError> {
        let mut reader = Self::open(path)?;
        // The format description declares whether the other events have checksums.
        let _format = reader.next_event()?;
        if offset > reader.offset {
            reader
                .input
                .seek(SeekFrom::Start(offset))
                .map_err(|source| LogError::Read {
                    path: path.to_owned(),
                    source,
                })?;
            reader.offset = offset;
        }
        Ok(reader)
    }
}

impl<R: Read> EventReader<R> {
    /// Reads from anything; `path` is for errors.
    ///
    /// # Errors
    /// See [`EventReader::open`].
    pub fn new(input: R, path: &Path) -> Result<Self, LogError> {
        let mut reader = Self {
            input,
            path: path.to_owned(),
            offset: 0,
            checksummed: false,
        };
        let mut magic = [0; MAGIC.len()];
        if reader.fill(&mut magic)? && magic != MAGIC {
            return Err(LogError::NotALog { path: path.to_owned() });
        }
        Ok(reader)
    }

    /// Where the next event begins, or where the readable part ends.
    #[must_use]
    pub const fn offset(&self) -> u64 {
        self.offset
    }

    /// The next complete event. `None` at the end of the file or at a torn tail.
    ///
    /// # Errors
    /// If the file cannot be read, or a complete event is invalid.
    pub fn next_event(&mut self) -> Result<Option<Event>, LogError> {
        self.next_as(|event, _, _| event)
    }

    /// Like [`Self::next_event`], with the statement of a query or `ANNOTATE_ROWS` event.
    ///
    /// # Errors
    /// See [`Self::next_event`].
    pub fn next_statement(&mut self) -> Result<Option<(Event, Option<Statement>)>, LogError> {
        self.next_as(|event, header, body| (event, statement(header, body)))
    }

    fn next_as<T>(&mut self, take: impl FnOnce(Event, &[u8], &[u8]) -> T) -> Result<Option<T>, LogError> {
        let offset = self.offset;
        let mut bytes = vec![0; HEADER_BYTES];
        if !self.fill(&mut bytes)? {
            return Ok(None);
        }
        let size = le_u32(&bytes, 9).unwrap_or_default();
        if size > EVENT_BYTES_MAX || (size as usize) < HEADER_BYTES {
            let zeroes = bytes.iter().all(|byte| *byte == 0);
            return self.torn_or_damaged(offset, zeroes, "its length makes no sense");
        }
        bytes.resize(size as usize, 0);
        if !self.fill(bytes.get_mut(HEADER_BYTES..).unwrap_or_default())? {
            self.offset = offset;
            return Ok(None);
        }
        let kind = bytes.get(4).copied().unwrap_or_default();
        if kind == FORMAT_DESCRIPTION {
            self.checksummed = declares_checksums(&bytes);
        }
        let Some(body) = self.body(&bytes) else {
            return self.torn_or_damaged(offset, true, "its checksum is wrong");
        };
        let server = le_u32(&bytes, 5).unwrap_or_default();
        let kind = interpret(kind, server, body).map_err(|detail| LogError::Damaged {
            path: self.path.clone(),
            offset,
            detail,
        })?;
        Ok(Some(take(Event { offset, kind }, &bytes, body)))
    }

    /// The event without header and checksum; `None` if the checksum is wrong.
    fn body<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        if !self.checksummed {
            return bytes.get(HEADER_BYTES..);
        }
        let end = bytes.len().checked_sub(CHECKSUM_BYTES)?;
        let (covered, sum) = bytes.split_at_checked(end)?;
        let mut covered_as_summed = covered;
        let patched;
        // The in-use flag of a format description is cleared when the file is closed, after the sum was taken.
        if covered.get(4) == Some(&FORMAT_DESCRIPTION) {
            let mut copy = covered.to_vec();
            if let Some(flags) = copy.get_mut(17) {
                *flags &= !1;
            }
            patched = copy;
            covered_as_summed = &patched;
        }
        let good = le_u32(sum, 0) == Some(crc32fast::hash(covered_as_summed));
        good.then(|| covered.get(HEADER_BYTES..)).flatten()
    }

    /// Classifies an invalid event. It is a torn tail if only zeros follow it: it was being written at a crash, and
    /// allocated but unwritten blocks read as zeros. If other data follows, the event was once complete, and stopping
    /// silently would drop the later events.
    fn torn_or_damaged<T>(
        &mut self,
        offset: u64,
        torn_so_far: bool,
        detail: &'static str,
    ) -> Result<Option<T>, LogError> {
        let mut rest = [0; 4096];
        let mut torn = torn_so_far;
        while torn {
            match self.input.read(&mut rest) {
                Ok(0) => {
                    self.offset = offset;
                    return Ok(None);
                }
                Ok(n) => torn = rest.iter().take(n).all(|byte| *byte == 0),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(source) => {
                    return Err(LogError::Read {
                        path: self.path.clone(),
                        source,
                    });
                }
            }
        }
        Err(LogError::Damaged {
            path: self.path.clone(),
            offset,
            detail,
        })
    }

    /// Fills the buffer; false at the end of the file.
    fn fill(&mut self, buffer: &mut [u8]) -> Result<bool, LogError> {
        match self.input.read_exact(buffer) {
            Ok(()) => {
                self.offset += buffer.len() as u64;
                Ok(true)
            }
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            Err(source) => Err(LogError::Read {
                path: self.path.clone(),
                source,
            }),
        }
    }
}

pub(super) fn interpret(kind: u8, server: u32, body: &[u8]) -> Result<Kind, &'static str> {
    Ok(match kind {
        GTID => {
            let seq = le_u64(body, 0).ok_or("a GTID event is too short")?;
            let domain = le_u32(body, 8).ok_or("a GTID event is too short")?;
            let flags = body.get(12).copied().ok_or("a GTID event is too short")?;
            Kind::Begin {
                gtid: Gtid { domain, server, seq },
                standalone: flags & GTID_STANDALONE != 0,
                transactional: flags & (GTID_STANDALONE | GTID_TRANSACTIONAL | GTID_SPECIAL) == GTID_TRANSACTIONAL,
            }
        }
        GTID_LIST => Kind::List(gtid_list(body).ok_or("a GTID list is too short")?),
        XID | XA_PREPARE => Kind::End,
        QUERY if ends_transaction(query(body).ok_or("a query event is too short")?.1) => Kind::End,
        INTVAR | RAND | USER_VAR | ANNOTATE_ROWS => Kind::Context,
        START_ENCRYPTION => return Err("it is encrypted"),
        // Rows and table maps of both generations, compressed ones included, and LOAD DATA blocks.
        QUERY | 9..=12 | 17..=26 | 30..=32 | 165..=172 => Kind::Work,
        _ => Kind::Artificial,
    })
}

fn statement(header: &[u8], body: &[u8]) -> Option<Statement> {
    let (schema, text) = match *header.get(4)? {
        QUERY => query(body)?,
        ANNOTATE_ROWS => (&[][..], body),
        _ => return None,
    };
    let flags = header.get(17)?;
    Some(Statement {
        text: String::from_utf8_lossy(text).into_owned(),
        schema: String::from_utf8_lossy(schema).into_owned(),
        session_bound: flags & FLAG_THREAD_SPECIFIC != 0,
        generated: flags & FLAG_SUPPRESS_USE != 0,
    })
}

/// The algorithm byte sits before the checksum at the end of the format description.
pub(super) fn declares_checksums(bytes: &[u8]) -> bool {
    bytes.len().checked_sub(CHECKSUM_BYTES + 1).and_then(|at| bytes.get(at)) == Some(&1)
}

fn gtid_list(body: &[u8]) -> Option<Vec<Gtid>> {
    // The upper four bits are flags.
    let count = le_u32(body, 0)? & 0x0fff_ffff;
    (0..count as usize)
        .map(|i| {
            let at = 4 + i * 16;
            Some(Gtid {
                domain: le_u32(body, at)?,
                server: le_u32(body, at + 4)?,
                seq: le_u64(body, at + 8)?,
            })
        })
        .collect()
}

/// Default schema and statement of a query event: after the fixed part come status variables, the schema and a zero.
pub(super) fn query(body: &[u8]) -> Option<(&[u8], &[u8])> {
    let schema = usize::from(*body.get(8)?);
    let status = usize::from(u16::from_le_bytes(body.get(11..13)?.try_into().ok()?));
    let (schema, rest) = body.get(13 + status..)?.split_at_checked(schema)?;
    Some((schema, rest.get(1..)?))
}

fn ends_transaction(statement: &[u8]) -> bool {
    statement == b"COMMIT"
        || statement == b"ROLLBACK"
        || statement.starts_with(b"XA COMMIT")
        || statement.starts_with(b"XA ROLLBACK")
}

pub(super) fn le_u32(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

fn le_u64(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.get(at..at + 8)?.try_into().ok()?))
}
