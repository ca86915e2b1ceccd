//! Parses column definitions and rows, which make up most of a reply.

use super::super::ok::{EOF, ERR, EofPacket, Status};
use super::super::packet::{HEADER_BYTES, Malformed, PACKET_MAX, header_bytes, saturating_u32, shift_sequence};
use super::run::ChunkCursor;
use super::{FirstValueCapture, Reply, State};

/// Whether column definitions are being collected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DefinitionCapture {
    Off,
    On,
    /// Collecting, and the current packet is a column definition.
    InDefinition,
}

impl Reply {
    /// The fast path: forwards up to `max` ordinary packets, of which only the last may be incomplete. Returns their
    /// number.
    fn forward_plain_packets(&mut self, cursor: &mut ChunkCursor<'_>, max: u64) -> u64 {
        let Some(mut expected) = self.sequence else { return 0 };
        self.end_definition();
        let (mut at, mut end, mut count) = (cursor.at, cursor.at, 0_u64);
        let captures_definitions =
            self.capturing_definitions != DefinitionCapture::Off && matches!(self.state, State::Columns { .. });
        while count < max {
            let Some(&[a, b, c, sequence, first]) = cursor.chunk.get(at..).and_then(<[u8]>::first_chunk) else {
                break;
            };
            let length = u32::from_le_bytes([a, b, c, 0]);
            if first >= EOF || length == PACKET_MAX || length == 0 || sequence != expected {
                break;
            }
            shift_sequence(cursor.chunk, at, self.sequence_shift);
            let body = at.saturating_add(HEADER_BYTES);
            end = body.saturating_add(length as usize);
            at = end.min(cursor.chunk.len());
            let bytes = cursor.chunk.get(body..at).unwrap_or_default();
            if let Some(checksum) = &mut self.checksum {
                checksum.write(bytes);
            }
            if captures_definitions {
                self.begin_definition(length);
                self.outcome.definitions.extend_from_slice(bytes);
            }
            expected = expected.wrapping_add(1);
            count = count.saturating_add(1);
        }
        cursor.at = at;
        self.sequence = Some(expected);
        self.left = saturating_u32(end.saturating_sub(at));
        count
    }

    pub(super) fn columns(&mut self, cursor: &mut ChunkCursor<'_>, left: u32) -> Result<bool, Malformed> {
        let forwarded = self.forward_plain_packets(cursor, u64::from(left));
        let left = left.saturating_sub(u32::try_from(forwarded).unwrap_or(left));
        self.state = if left > 0 {
            State::Columns { left }
        } else {
            self.after_columns()
        };
        if forwarded > 0 {
            return Ok(true);
        }
        let (Some((length, sequence)), Some(first)) = (cursor.header(), cursor.first()) else {
            return Ok(false);
        };
        if first == ERR && length < PACKET_MAX {
            return self.error(cursor, length, sequence);
        }
        self.begin_packet(cursor, length, sequence);
        self.begin_definition(length);
        let left = left.saturating_sub(1);
        self.state = if left > 0 {
            State::Columns { left }
        } else {
            self.after_columns()
        };
        Ok(true)
    }

    pub(super) const fn after_columns(&self) -> State {
        if self.protocol.deprecate_eof {
            State::Rows
        } else {
            State::BeforeRows
        }
    }

    pub(super) fn rows(&mut self, cursor: &mut ChunkCursor<'_>) -> Result<bool, Malformed> {
        if self.first_value_capture != FirstValueCapture::Nothing
            && self.outcome.rows == 0
            && !self.first_value(cursor)?
        {
            return Ok(false);
        }
        let forwarded = self.forward_plain_packets(cursor, u64::MAX);
        self.outcome.rows = self.outcome.rows.saturating_add(forwarded);
        if forwarded > 0 {
            return Ok(true);
        }
        let (Some((length, sequence)), Some(first)) = (cursor.header(), cursor.first()) else {
            return Ok(false);
        };
        match first {
            EOF if length < PACKET_MAX => self.ok(cursor, length, sequence),
            ERR => self.error(cursor, length, sequence),
            _ => {
                self.begin_packet(cursor, length, sequence);
                self.outcome.rows = self.outcome.rows.saturating_add(1);
                Ok(true)
            }
        }
    }

    /// Inserts the EOF that a client without DEPRECATE_EOF expects before the first row. With a cursor there are no
    /// rows, and the current packet becomes the only EOF.
    pub(super) fn before_rows(
        &mut self,
        cursor: &mut ChunkCursor<'_>,
        length: u32,
        sequence: u8,
    ) -> Result<bool, Malformed> {
        let Some(first) = cursor.first() else { return Ok(false) };
        if first == ERR && self.opens_cursor {
            return self.error(cursor, length, sequence);
        }
        if first == EOF && length < PACKET_MAX {
            let Some(status) = Self::peek_status(cursor, length)? else {
                return Ok(false);
            };
            // A procedure's own cursor sets the flag too, on results that are never the last.
            if status.any(Status::CURSOR_EXISTS) && !status.any(Status::MORE_RESULTS) {
                return self.ok(cursor, length, sequence);
            }
        }
        self.make_eof(cursor);
        self.state = State::Rows;
        Ok(true)
    }

    /// Inserts an EOF packet if the client expects one.
    pub(super) fn make_eof(&mut self, cursor: &mut ChunkCursor<'_>) {
        if self.protocol.deprecate_eof {
            return;
        }
        let status = self.client_status(self.status);
        cursor.insert(self.next_sequence(), &EofPacket { warnings: 0, status }.payload());
        self.sequence_shift = self.sequence_shift.wrapping_add(1);
    }

    /// Stops treating the current packet as a column definition.
    pub(super) fn end_definition(&mut self) {
        if self.capturing_definitions == DefinitionCapture::InDefinition {
            self.capturing_definitions = DefinitionCapture::On;
        }
    }

    /// Marks the packet that is starting as a column definition.
    pub(super) fn begin_definition(&mut self, length: u32) {
        if self.capturing_definitions != DefinitionCapture::Off {
            self.capturing_definitions = DefinitionCapture::InDefinition;
            self.outcome.definitions.extend_from_slice(&header_bytes(length, 0));
        }
    }
}
