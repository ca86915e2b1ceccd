//! A streaming parser for the reply to one command, which translates it into the client's protocol variant.
//!
//! [`Reply::advance`] takes the bytes read so far, consumes as many as it can up to the end of the reply, and lists the
//! client's output in a [`ClientOutput`]. Rows and definitions of any size are streamed. Only the packets that end a
//! result, the column count and the prepare-OK must be complete. The caller therefore retains at most
//! [`BUFFERED_PACKET_MAX`] unconsumed bytes, and nearly always fewer than 5.
//!
//! ```text
//!         ┌────────────────────────── MORE_RESULTS ◄──────────────────────────┐
//!         ▼                                                                   │
//!   ──► Head ──count──► Columns ──(EOF made for old clients)──► Rows ──OK──► done?
//!         ├──OK, ERR──────────────────────────────────────────────────────────┤
//!         └──0xfb──► File ──[`Reply::file_sent`]──► Head                      └──► Done
//! ```
//!
//! Each inserted packet shifts the sequence ids of those that follow; they are patched in the chunk's headers.

mod body;
mod ending;
mod head;
mod outcome;
mod run;

#[cfg(test)]
mod allocation_test;
#[cfg(test)]
mod capture_test;
#[cfg(test)]
mod cases_test;
#[cfg(test)]
mod model_test;
#[cfg(test)]
mod reference_test;

use self::body::DefinitionCapture;
use self::run::ChunkCursor;
use super::capabilities::{ClientProtocol, TrackingLevel};
use super::checksum::Checksum;
use super::command::ReplyShape;
use super::forward::ClientOutput;
use super::ok::{ERR, Status};
use super::packet::{Malformed, PACKET_MAX, saturating_u32};
use super::track::Gtid;

pub(crate) use self::outcome::{Change, End, FirstValue, Outcome, Prepared};

/// The longest packet that is buffered completely, header included. An OK that tracks every system variable is a tenth
/// of this. A longer one is a protocol error.
pub(crate) const BUFFERED_PACKET_MAX: usize = 256 * 1024;

/// The result of [`Reply::advance`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Advance {
    /// Bytes consumed from the start of the chunk. Pass the rest again with the following input; after the end it
    /// belongs to the next reply.
    pub(crate) consumed: usize,
    /// The input needed next.
    pub(crate) progress: Progress,
}

/// The input that a reply needs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    /// More bytes from the server.
    More,
    /// A file from the client; the request for it is in the forwarded output. Relay it with
    /// [`super::command::InputScanner::file`], then call [`Reply::file_sent`].
    SendFile,
    /// None: the reply is complete.
    Done,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The first packet of a result.
    Head,
    /// The prepare-OK.
    PrepareHead,
    /// Definitions of a result set's columns.
    Columns { left: u32 },
    /// After the last definition. The client expects an EOF, unless the next packet reports a cursor.
    BeforeRows,
    /// Rows (or the definitions of COM_FIELD_LIST) up to an OK.
    Rows,
    /// A prepared statement's definitions: `left` in the current list, `then` columns after the parameters.
    Definitions { left: u16, then: u16 },
    /// The packet of a COM_STATISTICS.
    Text,
    /// The current packet is the last.
    LastPacket,
    /// The server has requested a file; the rest of that packet may still be outstanding.
    File,
    /// An unbounded stream.
    Stream,
    /// The reply is complete.
    Done,
}

/// Whether to capture the first value of the first row, and in which row format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FirstValueCapture {
    Nothing,
    /// Text protocol rows.
    Text,
    /// Binary protocol rows.
    Binary,
}

/// The state of one reply.
#[derive(Debug)]
pub(crate) struct Reply {
    protocol: ClientProtocol,
    is_internal: bool,
    first_value_capture: FirstValueCapture,
    allows_result_sets: bool,
    /// Whether the client has requested a cursor.
    opens_cursor: bool,
    state: State,
    /// Bytes of the current packet that have not arrived yet.
    left: u32,
    /// The current packet is full: the next one continues it.
    continued: bool,
    /// The sequence id expected in the next header; `None` before the first.
    sequence: Option<u8>,
    /// Added to the sequence ids for the client.
    sequence_shift: u8,
    /// The latest status flags, for generated EOF packets.
    status: Status,
    router_statement_id: u32,
    outcome: Outcome,
    checksum: Option<Box<Checksum>>,
    capturing_definitions: DefinitionCapture,
    /// Column definitions to insert if the server omits them.
    unsent_definitions: Box<[u8]>,
}

impl Reply {
    /// A parser for a reply of this shape. `status` is the session's latest flags, which generated EOF packets carry
    /// until the server sends newer ones.
    pub(crate) fn new(shape: ReplyShape, protocol: ClientProtocol, status: Status) -> Self {
        let state = match shape {
            ReplyShape::None => State::Done,
            // `Exchange` is the authentication that follows COM_CHANGE_USER.
            ReplyShape::Simple | ReplyShape::ResultSets | ReplyShape::Exchange => State::Head,
            ReplyShape::Prepare => State::PrepareHead,
            ReplyShape::Fetch | ReplyShape::FieldList => State::Rows,
            ReplyShape::Text => State::Text,
            ReplyShape::Stream => State::Stream,
        };
        Self {
            protocol,
            is_internal: false,
            first_value_capture: FirstValueCapture::Nothing,
            allows_result_sets: shape == ReplyShape::ResultSets,
            opens_cursor: false,
            state,
            left: 0,
            continued: false,
            sequence: None,
            sequence_shift: 0,
            status,
            router_statement_id: 0,
            outcome: Outcome::default(),
            checksum: None,
            capturing_definitions: DefinitionCapture::Off,
            unsent_definitions: Box::default(),
        }
    }

    /// A parser for the reply to COM_STMT_PREPARE. The client gets `router_statement_id` instead of the server's statement id.
    pub(crate) fn prepare(router_statement_id: u32, protocol: ClientProtocol, status: Status) -> Self {
        Self {
            router_statement_id,
            ..Self::new(ReplyShape::Prepare, protocol, status)
        }
    }

    /// A parser for the reply to an internal command, which forwards nothing. `cache_metadata` is the connection's
    /// negotiated capability.
    pub(crate) fn internal(shape: ReplyShape, cache_metadata: bool) -> Self {
        let tracking = TrackingLevel::Everything;
        let protocol = ClientProtocol {
            deprecate_eof: true,
            cache_metadata,
            extended_metadata: false,
            tracking,
        };
        Self {
            is_internal: true,
            first_value_capture: FirstValueCapture::Text,
            ..Self::new(shape, protocol, Status::default())
        }
    }

    /// Adds the reply to a checksum, which [`Self::finish`] returns.
    pub(crate) fn with_checksum(mut self, checksum: Box<Checksum>) -> Self {
        self.checksum = Some(checksum);
        self
    }

    /// Also captures the first value of the first row. With `binary`, the row is in the binary protocol and the value
    /// must be an integer.
    pub(crate) const fn capturing_first_value(mut self, binary: bool) -> Self {
        self.first_value_capture = if binary {
            FirstValueCapture::Binary
        } else {
            FirstValueCapture::Text
        };
        self
    }

    /// Collects the column definitions ([`Outcome::definitions`]), which servers send only once to clients that cache
    /// them.
    pub(crate) const fn capturing_definitions(mut self, enabled: bool) -> Self {
        if enabled {
            self.capturing_definitions = DefinitionCapture::On;
        }
        self
    }

    /// For an execution that requests a cursor. If it fails, a server sends no EOF between the definitions and the error.
    pub(crate) const fn opening_cursor(mut self, opens: bool) -> Self {
        self.opens_cursor = opens;
        self
    }

    /// Inserts these definitions if the server omits them because it has already sent them in an internal reply.
    pub(crate) fn with_unsent_definitions(mut self, definitions: Box<[u8]>) -> Self {
        self.unsent_definitions = definitions;
        self
    }

    /// Delivers the session tracking that the previous reply could not ([`Outcome::pending_tracking`]).
    pub(crate) fn with_pending_tracking(mut self, pending_tracking: Vec<u8>) -> Self {
        self.outcome.pending_tracking = pending_tracking;
        self
    }

    /// The outcome so far.
    #[cfg(test)]
    pub(crate) const fn outcome(&self) -> &Outcome {
        &self.outcome
    }

    /// The GTID of the latest commit reported so far.
    pub(crate) const fn committed(&self) -> Option<Gtid> {
        self.outcome.gtid
    }

    /// Returns the outcome and the borrowed checksum.
    pub(crate) fn finish(self) -> (Outcome, Option<Box<Checksum>>) {
        (self.outcome, self.checksum)
    }

    /// Whether the reply is complete.
    #[cfg(test)]
    pub(crate) fn is_done(&self) -> bool {
        self.state == State::Done
    }

    /// The amount to add to the sequence ids of a file's packets on their way to the server.
    pub(crate) const fn upload_shift(&self) -> u8 {
        self.sequence_shift.wrapping_neg()
    }

    /// Records that the requested file has been sent. The server's OK or ERR follows.
    pub(crate) fn file_sent(&mut self) {
        if self.state == State::File {
            self.state = State::Head;
            self.sequence = None;
        }
    }

    /// The next sequence id that the client expects, for an ERR from the router in place of the rest of the reply.
    pub(crate) fn next_sequence(&self) -> u8 {
        self.sequence.unwrap_or(1).wrapping_add(self.sequence_shift)
    }

    /// Whether the client has received only complete packets, so that the router can end the reply with an ERR
    /// ([`Self::next_sequence`]). Otherwise it can only close the connection.
    pub(crate) const fn is_between_packets(&self) -> bool {
        self.left == 0 && !self.continued
    }

    /// Consumes the available bytes of this reply.
    ///
    /// After an error, neither the parser nor its connection can be used. `forward` then holds a prefix of the correct
    /// output.
    pub(crate) fn advance(&mut self, chunk: &mut [u8], forward: &mut ClientOutput) -> Result<Advance, Malformed> {
        let mut cursor = ChunkCursor::new(chunk, forward, self.is_internal);
        while self.step(&mut cursor)? {}
        cursor.flush();
        self.outcome.bytes = self.outcome.bytes.saturating_add(cursor.at as u64);
        let progress = match self.state {
            State::Done => Progress::Done,
            State::File if self.left == 0 && !self.continued => Progress::SendFile,
            _ => Progress::More,
        };
        Ok(Advance {
            consumed: cursor.at,
            progress,
        })
    }

    /// Processes one packet, or the available part of it. False when nothing more can be done with this chunk.
    fn step(&mut self, cursor: &mut ChunkCursor<'_>) -> Result<bool, Malformed> {
        if self.left > 0 || self.state == State::Stream {
            self.forward_payload(cursor);
            if self.left > 0 {
                return Ok(false);
            }
        }
        if !self.continued && !self.at_packet_boundary(cursor) {
            return Ok(false);
        }
        let Some((length, sequence)) = cursor.header() else {
            return Ok(false);
        };
        if self.sequence.is_some_and(|expected| expected != sequence) {
            return Err(Malformed("sequence ids are out of order"));
        }
        if self.continued {
            self.begin_packet(cursor, length, sequence);
            return Ok(true);
        }
        if length == 0 && self.state != State::Text {
            return Err(Malformed("an empty packet in a reply"));
        }
        match self.state {
            State::Columns { left } => self.columns(cursor, left),
            State::Rows => self.rows(cursor),
            State::Head => self.head(cursor, length, sequence),
            State::PrepareHead => self.prepare_head(cursor, length, sequence),
            State::Definitions { left, then } => {
                self.begin_packet(cursor, length, sequence);
                if then == 0 && self.outcome.prepared.is_some_and(|prepared| prepared.columns > 0) {
                    self.begin_definition(length);
                }
                self.state = State::Definitions {
                    left: left.saturating_sub(1),
                    then,
                };
                Ok(true)
            }
            State::BeforeRows => self.before_rows(cursor, length, sequence),
            State::Text if length > 0 && cursor.first().is_none() => Ok(false),
            State::Text if cursor.first() == Some(ERR) => self.error(cursor, length, sequence),
            State::Text => {
                self.begin_packet(cursor, length, sequence);
                self.state = State::LastPacket;
                Ok(true)
            }
            State::LastPacket | State::File | State::Stream | State::Done => Ok(false),
        }
    }

    /// Handles a packet boundary. False if no further packet is expected.
    fn at_packet_boundary(&mut self, cursor: &mut ChunkCursor<'_>) -> bool {
        match self.state {
            State::Definitions { left: 0, then } => {
                self.make_eof(cursor);
                self.state = if then > 0 {
                    State::Definitions { left: then, then: 0 }
                } else {
                    State::Done
                };
                then > 0
            }
            State::LastPacket => {
                self.state = State::Done;
                false
            }
            State::File | State::Stream | State::Done => false,
            _ => true,
        }
    }

    /// Forwards the available bytes of the current packet.
    fn forward_payload(&mut self, cursor: &mut ChunkCursor<'_>) {
        let available = cursor.chunk.len().saturating_sub(cursor.at);
        let count = if self.state == State::Stream {
            available
        } else {
            available.min(self.left as usize)
        };
        let end = cursor.at.saturating_add(count);
        let bytes = cursor.chunk.get(cursor.at..end).unwrap_or_default();
        if let Some(checksum) = &mut self.checksum {
            checksum.write(bytes);
        }
        if self.capturing_definitions == DefinitionCapture::InDefinition {
            self.outcome.definitions.extend_from_slice(bytes);
        }
        self.left = self.left.saturating_sub(saturating_u32(count));
        cursor.at = end;
    }

    /// Reads the header of a packet that is streamed.
    fn begin_packet(&mut self, cursor: &mut ChunkCursor<'_>, length: u32, sequence: u8) {
        cursor.forward_header(self.sequence_shift);
        self.sequence = Some(sequence.wrapping_add(1));
        self.left = length;
        self.continued = length == PACKET_MAX;
        self.end_definition();
    }
}
