//! The first packet of a result, the prepare-OK, and the first value of a result set.

use super::super::ok::{EOF, ERR, INFILE, OK};
use super::super::packet::{Fields, HEADER_BYTES, Malformed, PACKET_MAX, header};
use super::run::ChunkCursor;
use super::{FirstValue, FirstValueCapture, Prepared, Reply, State};

/// Nine bytes of column count, plus the flag for whether definitions follow.
const COUNT_BYTES_MAX: u32 = 10;
const PREPARE_OK_BYTES: u32 = 12;
/// The first value of a longer row is not captured.
const FIRST_ROW_BYTES_MAX: u32 = 1024;

impl Reply {
    pub(super) fn head(&mut self, cursor: &mut ChunkCursor<'_>, length: u32, sequence: u8) -> Result<bool, Malformed> {
        let Some(first) = cursor.first() else { return Ok(false) };
        match first {
            OK | EOF => self.ok(cursor, length, sequence),
            ERR => self.error(cursor, length, sequence),
            _ if !self.allows_result_sets => Err(Malformed("a result set answers a command that has none")),
            INFILE if self.is_internal => Err(Malformed("a file is asked for by a command of the router's own")),
            INFILE => {
                self.begin_packet(cursor, length, sequence);
                self.state = State::File;
                Ok(true)
            }
            _ => self.column_count(cursor, length, sequence),
        }
    }

    fn column_count(&mut self, cursor: &mut ChunkCursor<'_>, length: u32, sequence: u8) -> Result<bool, Malformed> {
        if length > COUNT_BYTES_MAX {
            return Err(Malformed("a column count is too long"));
        }
        let Some(payload) = cursor.payload(length) else {
            return Ok(false);
        };
        let mut fields = Fields(payload);
        let count = u16::try_from(fields.lenenc()?).map_err(|_| Malformed("more columns than a table can have"))?;
        if count == 0 {
            return Err(Malformed("a result set without columns"));
        }
        let has_definitions = !self.protocol.cache_metadata || fields.is_empty() || fields.u8()? != 0;
        if !fields.is_empty() {
            return Err(Malformed("a column count has trailing bytes"));
        }
        let unsent_definitions = std::mem::take(&mut self.unsent_definitions);
        if !has_definitions && !unsent_definitions.is_empty() {
            self.insert_definitions(cursor, length, sequence, &unsent_definitions);
            return Ok(true);
        }
        self.begin_packet(cursor, length, sequence);
        self.state = if has_definitions {
            State::Columns { left: u32::from(count) }
        } else {
            self.after_columns()
        };
        Ok(true)
    }

    /// Inserts column definitions that the server omitted but the client lacks. The checksum covers only the server's
    /// bytes.
    fn insert_definitions(&mut self, cursor: &mut ChunkCursor<'_>, length: u32, sequence: u8, definitions: &[u8]) {
        if let (Some(checksum), Some(payload)) = (&mut self.checksum, cursor.payload(length)) {
            checksum.write(payload);
        }
        cursor.replace(length, sequence.wrapping_add(self.sequence_shift), |payload, out| {
            let (_follow, count) = payload.split_last().unwrap_or((&0, &[]));
            out.extend_from_slice(count);
            out.push(1);
        });
        self.sequence = Some(sequence.wrapping_add(1));
        let mut rest = definitions;
        while let Some((length, _)) = header(rest) {
            let (packet, remaining) = rest.split_at(rest.len().min(HEADER_BYTES.saturating_add(length as usize)));
            cursor.insert(self.next_sequence(), packet.get(HEADER_BYTES..).unwrap_or_default());
            self.sequence_shift = self.sequence_shift.wrapping_add(1);
            rest = remaining;
        }
        self.outcome.definitions = definitions.to_vec();
        self.state = self.after_columns();
    }

    pub(super) fn prepare_head(
        &mut self,
        cursor: &mut ChunkCursor<'_>,
        length: u32,
        sequence: u8,
    ) -> Result<bool, Malformed> {
        match cursor.first() {
            None => return Ok(false),
            Some(ERR) => return self.error(cursor, length, sequence),
            Some(OK) if length == PREPARE_OK_BYTES => {}
            Some(_) => return Err(Malformed("no prepare-OK where one must be")),
        }
        let Some(payload) = cursor.payload_mut(length) else {
            return Ok(false);
        };
        let mut fields = Fields(payload);
        fields.u8()?;
        let prepared = Prepared {
            id: fields.u32()?,
            columns: fields.u16()?,
            params: fields.u16()?,
        };
        fields.u8()?;
        self.outcome.warnings = fields.u16()?;
        if let Some(id) = payload.get_mut(1..5) {
            id.copy_from_slice(&self.router_statement_id.to_le_bytes());
        }
        self.outcome.prepared = Some(prepared);
        self.begin_packet(cursor, length, sequence);
        self.state = match (prepared.params, prepared.columns) {
            (0, 0) => State::LastPacket,
            (0, columns) => State::Definitions { left: columns, then: 0 },
            (params, columns) => State::Definitions {
                left: params,
                then: columns,
            },
        };
        Ok(true)
    }

    /// Keeps the first value of the first row. False if the row is not whole yet.
    pub(super) fn first_value(&mut self, cursor: &ChunkCursor<'_>) -> Result<bool, Malformed> {
        let (Some((length, _)), Some(first)) = (cursor.header(), cursor.first()) else {
            return Ok(false);
        };
        if first >= EOF || length > FIRST_ROW_BYTES_MAX {
            return Ok(true);
        }
        let Some(row) = cursor.payload(length) else {
            return Ok(false);
        };
        self.outcome.first_value = if self.first_value_capture == FirstValueCapture::Binary {
            binary_value(row)
        } else if first == INFILE {
            Some(FirstValue::new(None))
        } else {
            Some(FirstValue::new(Some(Fields(row).string()?)))
        };
        Ok(true)
    }

    /// The current packet's payload, if it is complete; an error if it is too long to buffer.
    pub(super) fn complete_payload<'a>(
        cursor: &'a ChunkCursor<'_>,
        length: u32,
    ) -> Result<Option<&'a [u8]>, Malformed> {
        if length == PACKET_MAX || length as usize > super::BUFFERED_PACKET_MAX.saturating_sub(HEADER_BYTES) {
            return Err(Malformed("the packet that ends a result is too long"));
        }
        Ok(cursor.payload(length))
    }
}

/// The integer in a single-column binary row; `None` for any other row.
fn binary_value(row: &[u8]) -> Option<FirstValue> {
    const NULL: u8 = 1 << 2;
    let (&[0, nulls], value) = row.split_first_chunk()? else {
        return None;
    };
    if nulls == NULL {
        return Some(FirstValue::new(None));
    }
    let number = match *value {
        [a, b, c, d] => i64::from(i32::from_le_bytes([a, b, c, d])),
        _ => i64::from_le_bytes(value.try_into().ok()?),
    };
    Some(FirstValue::new(Some(number.to_string().as_bytes())))
}
