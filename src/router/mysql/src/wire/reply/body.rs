//! Parses column definitions and rows, which make up most of a reply.

use super::super::ok::{EOF, ERR, EofPacket, Status};
use super::super::packet::{HEADER_BYTES, Malformed, PACKET_MAX, header_bytes, narrow, shift_sequence};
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
    fn forward_plain_packets(&mut self, run: &mut ChunkCursor<'_>, max: u64) -> u64 {
        let Some(mut expected) = self.sequence else { return 0 };
        self.end_definition();
        let (mut at, mut end, mut count) = (run.at, run.at, 0_u64);
        let defines = self.gathering != DefinitionCapture::Off && matches!(self.state, State::Columns { .. });
        while count < max {
            let Some(&[a, b, c, sequence, first]) = run.chunk.get(at..).and_then(<[u8]>::first_chunk) else {
                break;
            };
            let length = u32::from_le_bytes([a, b, c, 0]);
            if first >= EOF || length == PACKET_MAX || length == 0 || sequence != expected {
                break;
            }
            shift_sequence(run.chunk, at, self.shift);
            let body = at.saturating_add(HEADER_BYTES);
            end = body.saturating_add(length as usize);
            at = end.min(run.chunk.len());
            let bytes = run.chunk.get(body..at).unwrap_or_default();
            if let Some(checksum) = &mut self.checksum {
                checksum.write(bytes);
            }
            if defines {
                self.begin_definition(length);
                self.outcome.definitions.extend_from_slice(bytes);
            }
            expected = expected.wrapping_add(1);
            count = count.saturating_add(1);
        }
        run.at = at;
        self.sequence = Some(expected);
        self.left = narrow(end.saturating_sub(at));
        count
    }

    pub(super) fn columns(&mut self, run: &mut ChunkCursor<'_>, left: u32) -> Result<bool, Malformed> {
        let passed = self.forward_plain_packets(run, u64::from(left));
        let left = left.saturating_sub(u32::try_from(passed).unwrap_or(left));
        self.state = if left > 0 {
            State::Columns { left }
        } else {
            self.after_columns()
        };
        if passed > 0 {
            return Ok(true);
        }
        let (Some((length, sequence)), Some(first)) = (run.header(), run.first()) else {
            return Ok(false);
        };
        if first == ERR && length < PACKET_MAX {
            return self.error(run, length, sequence);
        }
        self.begin(run, length, sequence);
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
        if self.dialect.deprecate_eof {
            State::Rows
        } else {
            State::BeforeRows
        }
    }

    pub(super) fn rows(&mut self, run: &mut ChunkCursor<'_>) -> Result<bool, Malformed> {
        if self.first_value_capture != FirstValueCapture::Nothing && self.outcome.rows == 0 && !self.first_value(run)? {
            return Ok(false);
        }
        let passed = self.forward_plain_packets(run, u64::MAX);
        self.outcome.rows = self.outcome.rows.saturating_add(passed);
        if passed > 0 {
            return Ok(true);
        }
        let (Some((length, sequence)), Some(first)) = (run.header(), run.first()) else {
            return Ok(false);
        };
        match first {
            EOF if length < PACKET_MAX => self.ok(run, length, sequence),
            ERR => self.error(run, length, sequence),
            _ => {
                self.begin(run, length, sequence);
                self.outcome.rows = self.outcome.rows.saturating_add(1);
                Ok(true)
            }
        }
    }

    /// Inserts the EOF that a client without DEPRECATE_EOF expects before the first row. With a cursor there are no
    /// rows, and the current packet becomes the only EOF.
    pub(super) fn before_rows(
        &mut self,
        run: &mut ChunkCursor<'_>,
        length: u32,
        sequence: u8,
    ) -> Result<bool, Malformed> {
        let Some(first) = run.first() else { return Ok(false) };
        if first == ERR && self.opens_cursor {
            return self.error(run, length, sequence);
        }
        if first == EOF && length < PACKET_MAX {
            let Some(status) = Self::peek_status(run, length)? else {
                return Ok(false);
            };
            // A procedure's own cursor sets the flag too, on results that are never the last.
            if status.any(Status::CURSOR_EXISTS) && !status.any(Status::MORE_RESULTS) {
                return self.ok(run, length, sequence);
            }
        }
        self.make_eof(run);
        self.state = State::Rows;
        Ok(true)
    }

    /// Inserts an EOF packet if the client expects one.
    pub(super) fn make_eof(&mut self, run: &mut ChunkCursor<'_>) {
        if self.dialect.deprecate_eof {
            return;
        }
        let status = self.visible(self.status);
        run.insert(self.next_sequence(), &EofPacket { warnings: 0, status }.payload());
        self.shift = self.shift.wrapping_add(1);
    }

    /// Stops treating the current packet as a column definition.
    pub(super) fn end_definition(&mut self) {
        if self.gathering == DefinitionCapture::InDefinition {
            self.gathering = DefinitionCapture::On;
        }
    }

    /// Marks the packet that is starting as a column definition.
    pub(super) fn begin_definition(&mut self, length: u32) {
        if self.gathering != DefinitionCapture::Off {
            self.gathering = DefinitionCapture::InDefinition;
            self.outcome.definitions.extend_from_slice(&header_bytes(length, 0));
        }
    }
}
