//! Reads the events of a binlog or relay log file (format version 4) without a server.
//!
//! It decodes only transaction boundaries, GTIDs and statement texts. A torn tail, left by a kill or a power failure during a
//! write, is treated as the end of the file and not as an error.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

pub use quorate_binlog::MAGIC;
use quorate_binlog::{GtidEvent, HEADER_BYTES, Header, QueryEvent, checksum, code, format, gtid_list};
use quorate_model::mariadb::Gtid;

use super::LogError;

/// Larger than any event a server writes (`max_allowed_packet` is at most 1 GiB).
const EVENT_BYTES_MAX: u32 = 1 << 30;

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
    Change,
    /// A GTID list: the binlog state at the start of this file.
    GtidList(Vec<Gtid>),
    /// Belongs to the file, not to a transaction: format, rotation, heartbeats.
    FileMetadata,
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

    fn next_as<T>(&mut self, take: impl FnOnce(Event, Header, &[u8]) -> T) -> Result<Option<T>, LogError> {
        let offset = self.offset;
        let mut head = [0; HEADER_BYTES];
        if !self.fill(&mut head)? {
            return Ok(None);
        }
        let header = Header::parse(&head);
        if header.size > EVENT_BYTES_MAX || (header.size as usize) < HEADER_BYTES {
            let zeroes = head.iter().all(|byte| *byte == 0);
            return self.torn_or_damaged(offset, zeroes, "its length makes no sense");
        }
        let mut bytes = head.to_vec();
        bytes.resize(header.size as usize, 0);
        if !self.fill(bytes.get_mut(HEADER_BYTES..).unwrap_or_default())? {
            self.offset = offset;
            return Ok(None);
        }
        if header.code == code::FORMAT_DESCRIPTION {
            self.checksummed = format::declares_checksums(&bytes);
        }
        let Some(body) = self.body(&bytes) else {
            return self.torn_or_damaged(offset, true, "its checksum is wrong");
        };
        let kind = interpret(header, body).map_err(|detail| LogError::Damaged {
            path: self.path.clone(),
            offset,
            detail,
        })?;
        Ok(Some(take(Event { offset, kind }, header, body)))
    }

    /// The event without header and checksum; `None` if the checksum is wrong.
    fn body<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let covered = if self.checksummed {
            checksum::verified(bytes)?
        } else {
            bytes
        };
        covered.get(HEADER_BYTES..)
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

pub(super) fn interpret(header: Header, body: &[u8]) -> Result<Kind, &'static str> {
    Ok(match header.code {
        code::GTID => {
            let event = GtidEvent::parse(header.server, body).map_err(|_| "a GTID event is too short")?;
            Kind::Begin {
                gtid: event.gtid,
                standalone: event.is_standalone(),
                transactional: event.is_transactional() && !(event.is_standalone() || event.is_ddl() || event.is_xa()),
            }
        }
        code::GTID_LIST => Kind::GtidList(gtid_list(body).map_err(|_| "a GTID list is too short")?),
        code::XID | code::XA_PREPARE => Kind::End,
        code::QUERY => {
            let query = QueryEvent::parse(body).map_err(|_| "a query event is too short")?;
            if ends_transaction(query.text) {
                Kind::End
            } else {
                Kind::Change
            }
        }
        code::INTVAR | code::RAND | code::USER_VAR | code::ANNOTATE_ROWS => Kind::Context,
        code::START_ENCRYPTION => return Err("it is encrypted"),
        // Rows and table maps of both generations, compressed ones included, and LOAD DATA blocks.
        code::APPEND_BLOCK..=code::NEW_LOAD
        | code::BEGIN_LOAD_QUERY..=code::INCIDENT
        | code::WRITE_ROWS_V2..=code::DELETE_ROWS_V2
        | code::QUERY_COMPRESSED..=code::PARTIAL_ROW_DATA => Kind::Change,
        _ => Kind::FileMetadata,
    })
}

fn statement(header: Header, body: &[u8]) -> Option<Statement> {
    let (schema, text) = match header.code {
        code::QUERY => QueryEvent::parse(body).ok().map(|query| (query.schema, query.text))?,
        code::ANNOTATE_ROWS => (&[][..], body),
        _ => return None,
    };
    Some(Statement {
        text: String::from_utf8_lossy(text).into_owned(),
        schema: String::from_utf8_lossy(schema).into_owned(),
        session_bound: header.is_thread_specific(),
        generated: header.suppresses_use(),
    })
}

fn ends_transaction(statement: &[u8]) -> bool {
    statement == b"COMMIT"
        || statement == b"ROLLBACK"
        || statement.starts_with(b"XA COMMIT")
        || statement.starts_with(b"XA ROLLBACK")
}
