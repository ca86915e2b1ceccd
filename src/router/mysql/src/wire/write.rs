//! Encodes the packets that the router generates: replies to clients and commands to servers.

use bytes::{Bytes, BytesMut};

use super::capabilities::ClientProtocol;
use super::command::Command;
use super::ok::{EOF, ERR, EofPacket, OK, Status};
use super::packet::{HEADER_BYTES, PACKET_MAX, header_bytes, lenenc, saturating_u32};

/// `utf8mb3_general_ci`, which every client since 4.1 knows.
const COLLATION: u16 = 33;
const TYPE_VAR_STRING: u8 = 0xfd;
const TYPE_LONGLONG: u8 = 0x08;
/// The `binary` collation of numeric columns.
const NO_COLLATION: u16 = 63;
/// NOT_NULL, UNSIGNED, BINARY and NUM.
const FLAGS_OF_NUMBERS: u16 = 0x80a1;
const FLAG_UNSIGNED: u16 = 0x20;
/// The digits of the largest 64-bit number.
const WIDTH_OF_NUMBERS: u32 = 20;
/// The `decimals` value that a server sends for strings.
const DECIMALS_OF_STRINGS: u8 = 39;

/// The fields of an OK packet that the router generates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct OkFields<'a> {
    /// Affected rows.
    pub(crate) affected_rows: u64,
    /// Last insert id.
    pub(crate) last_insert_id: u64,
    /// Flags; nothing is tracked, so STATE_CHANGED is dropped.
    pub(crate) status: Status,
    /// Number of warnings.
    pub(crate) warnings: u16,
    /// Text.
    pub(crate) info: &'a str,
}

/// An OK packet.
pub(crate) fn put_ok(out: &mut BytesMut, sequence: u8, ok: &OkFields<'_>) {
    packet(out, sequence, |out| ok_payload(out, OK, ok));
}

/// The packet that ends a result set, or answers the few commands whose reply is an EOF.
pub(crate) fn put_end(out: &mut BytesMut, protocol: ClientProtocol, sequence: u8, status: Status, warnings: u16) {
    if protocol.deprecate_eof {
        let ok = OkFields {
            status,
            warnings,
            ..OkFields::default()
        };
        packet(out, sequence, |out| ok_payload(out, EOF, &ok));
    } else {
        put_eof(out, sequence, status, warnings);
    }
}

fn put_eof(out: &mut BytesMut, sequence: u8, status: Status, warnings: u16) {
    let status = status.without(Status::STATE_CHANGED);
    packet(out, sequence, |out| {
        out.extend_from_slice(&EofPacket { warnings, status }.payload());
    });
}

/// An ERR packet.
pub(crate) fn put_err(out: &mut BytesMut, sequence: u8, code: u16, sqlstate: [u8; 5], text: &str) {
    packet(out, sequence, |out| {
        out.extend_from_slice(&[ERR]);
        out.extend_from_slice(&code.to_le_bytes());
        out.extend_from_slice(b"#");
        out.extend_from_slice(&sqlstate);
        out.extend_from_slice(text.as_bytes());
    });
}

/// The type of all columns of a result set, so that drivers can return numbers as numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ColumnType {
    Strings,
    /// Unsigned integers.
    Numbers,
    SignedNumbers,
}

/// Writes a text result set, in the order head, rows, end.
#[derive(Debug)]
pub(crate) struct TextResult<'a> {
    out: &'a mut BytesMut,
    protocol: ClientProtocol,
    sequence: u8,
    status: Status,
}

impl<'a> TextResult<'a> {
    /// Writes the columns. `sequence` is that of the first packet: the command's plus one.
    pub(crate) fn begin(
        out: &'a mut BytesMut,
        protocol: ClientProtocol,
        sequence: u8,
        status: Status,
        columns: &[&str],
        values: ColumnType,
    ) -> Self {
        let result = Self {
            out,
            protocol,
            sequence,
            status,
        };
        result.head(columns, |out, column| column_definition(out, protocol, column, values))
    }

    /// Writes a server's own column definitions, as the reply to a command.
    pub(crate) fn with_definitions(
        out: &'a mut BytesMut,
        protocol: ClientProtocol,
        status: Status,
        definitions: &[Bytes],
    ) -> Self {
        let result = Self {
            out,
            protocol,
            sequence: 1,
            status,
        };
        result.head(definitions, |out, definition| out.extend_from_slice(definition))
    }

    fn head<C>(mut self, columns: &[C], define: impl Fn(&mut BytesMut, &C)) -> Self {
        self.next(|protocol, out| {
            put_lenenc(out, columns.len() as u64);
            if protocol.cache_metadata {
                out.extend_from_slice(&[1]);
            }
        });
        for column in columns {
            self.next(|_, out| define(out, column));
        }
        if !self.protocol.deprecate_eof {
            put_eof(self.out, self.sequence, self.status, 0);
            self.sequence = self.sequence.wrapping_add(1);
        }
        self
    }

    /// Writes a row, with as many values as there are columns.
    pub(crate) fn row(&mut self, values: &[Option<impl AsRef<[u8]>>]) {
        self.next(|_, out| {
            for value in values {
                match value {
                    Some(value) => put_string(out, value.as_ref()),
                    None => out.extend_from_slice(&[0xfb]),
                }
            }
        });
    }

    /// Writes the end.
    pub(crate) fn end(self) {
        put_end(self.out, self.protocol, self.sequence, self.status, 0);
    }

    fn next(&mut self, fill: impl FnOnce(ClientProtocol, &mut BytesMut)) {
        let protocol = self.protocol;
        packet(self.out, self.sequence, |out| fill(protocol, out));
        self.sequence = self.sequence.wrapping_add(1);
    }
}

/// A command made of `parts` (the first begins with the command byte), split as its length demands. Returns the number
/// of packets.
pub(crate) fn put_command(out: &mut BytesMut, sequence: u8, parts: &[&[u8]]) -> u8 {
    let mut left = parts
        .iter()
        .fold(0_u64, |sum, part| sum.saturating_add(part.len() as u64));
    let mut parts = parts.iter().copied();
    let mut part: &[u8] = &[];
    let mut packets = 0_u8;
    loop {
        let length = u32::try_from(left).unwrap_or(PACKET_MAX).min(PACKET_MAX);
        out.extend_from_slice(&header_bytes(length, sequence.wrapping_add(packets)));
        packets = packets.wrapping_add(1);
        left = left.saturating_sub(u64::from(length));
        let mut room = length as usize;
        while room > 0 {
            if part.is_empty() {
                let Some(next) = parts.next() else { break };
                part = next;
            }
            let (now, later) = part.split_at(part.len().min(room));
            out.extend_from_slice(now);
            room = room.saturating_sub(now.len());
            part = later;
        }
        if length < PACKET_MAX {
            return packets;
        }
    }
}

/// A COM_QUERY.
pub(crate) fn put_query(out: &mut BytesMut, text: &str) {
    put_command(out, 0, &[&[Command::Query.byte()], text.as_bytes()]);
}

fn ok_payload(out: &mut BytesMut, first: u8, ok: &OkFields<'_>) {
    out.extend_from_slice(&[first]);
    put_lenenc(out, ok.affected_rows);
    put_lenenc(out, ok.last_insert_id);
    out.extend_from_slice(&ok.status.without(Status::STATE_CHANGED).0.to_le_bytes());
    out.extend_from_slice(&ok.warnings.to_le_bytes());
    if !ok.info.is_empty() {
        put_string(out, ok.info.as_bytes());
    }
}

fn column_definition(out: &mut BytesMut, protocol: ClientProtocol, name: &str, values: ColumnType) {
    let (collation, width, kind, flags, decimals) = match values {
        ColumnType::Strings => (COLLATION, u32::from(u16::MAX), TYPE_VAR_STRING, 0, DECIMALS_OF_STRINGS),
        ColumnType::Numbers => (NO_COLLATION, WIDTH_OF_NUMBERS, TYPE_LONGLONG, FLAGS_OF_NUMBERS, 0),
        ColumnType::SignedNumbers => (
            NO_COLLATION,
            WIDTH_OF_NUMBERS,
            TYPE_LONGLONG,
            FLAGS_OF_NUMBERS & !FLAG_UNSIGNED,
            0,
        ),
    };
    for text in ["def", "", "", "", name, ""] {
        put_string(out, text.as_bytes());
    }
    if protocol.extended_metadata {
        put_lenenc(out, 0);
    }
    out.extend_from_slice(&[0x0c]);
    out.extend_from_slice(&collation.to_le_bytes());
    out.extend_from_slice(&width.to_le_bytes());
    out.extend_from_slice(&[kind]);
    out.extend_from_slice(&flags.to_le_bytes());
    out.extend_from_slice(&[decimals, 0, 0]);
}

fn packet(out: &mut BytesMut, sequence: u8, fill: impl FnOnce(&mut BytesMut)) {
    let start = out.len();
    let body = start.saturating_add(HEADER_BYTES);
    out.extend_from_slice(&[0; HEADER_BYTES]);
    fill(out);
    let header = header_bytes(saturating_u32(out.len().saturating_sub(body)), sequence);
    if let Some(slot) = out.get_mut(start..body) {
        slot.copy_from_slice(&header);
    }
}

fn put_lenenc(out: &mut BytesMut, value: u64) {
    let (bytes, count) = lenenc(value);
    out.extend_from_slice(bytes.get(..count).unwrap_or_default());
}

fn put_string(out: &mut BytesMut, value: &[u8]) {
    put_lenenc(out, value.len() as u64);
    out.extend_from_slice(value);
}
