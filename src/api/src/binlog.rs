//! The redacted binlog that an agent streams to a router, which searches it for its own statements.
//!
//! Each statement that a router sends carries a marker comment. Other clients can see markers, so a search must present
//! the [`Key`] from which the marker was derived. For all other statements, the agent reveals only enough for the
//! router to rule out that they hide its own: sequence numbers, whether a text was logged, and table names. See
//! `docs/decisions/router-privileges.md`.
//!
//! ```text
//!   router: ProxyHello ──► ProxyWelcome::BinlogSearch ── Search ──► packets of COM_BINLOG_DUMP, redacted
//! ```

use std::io;

use quorate_model::mariadb::{Gtid, HISTORY_DOMAIN};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};

mod marker;
mod redact;

pub use marker::{Key, MARKER_BYTES, leading_marker};
use redact::{Redaction, Redactor};

/// The maximum number of keys in one search, which is how many of a router's sessions can wait for a result at once.
pub const KEYS_MAX: usize = 1024;

/// The command that requests a binlog stream.
const COM_BINLOG_DUMP: u8 = 0x12;
/// The dump flags: stop at the end of the binlog, and include `ANNOTATE_ROWS` events.
const NON_BLOCKING_WITH_ANNOTATIONS: u16 = 0x01 | 0x02;
/// A packet this long is continued by the next one.
const PACKET_MAX: usize = 0xff_ffff;
/// The number of bytes inspected at the start of an event. It covers everything but row data; the longest such part is
/// a 64 KiB list of status variables.
const HEAD_MAX: usize = 80 * 1024;
/// The buffer size for reading and writing.
const BUFFER_BYTES: usize = 64 * 1024;

/// A router's search request, sent after [`ProxyWelcome::BinlogSearch`](crate::link::ProxyWelcome::BinlogSearch).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    /// Begin after this transaction, which the server must have.
    pub after: Gtid,
    /// The keys of the statements to find; at most [`KEYS_MAX`].
    pub keys: Vec<Key>,
}

/// The statement and the command that make a server stream its binlog from after `gtid` to the current end. The
/// settings are one statement, because sessions wait for each round trip.
///
/// - Strict mode makes the server refuse if it lacks exactly this GTID, instead of starting near it.
/// - Checksums are sent as in the file; the format description declares whether events have one.
/// - Capability 4 is the level that supports GTIDs.
/// - Other domains, including the local one, start at their last transaction. They hold nothing that is searched for, and their
///   earlier binlogs may be purged.
/// - Server ID 0 is never a replica's, so the server does not kill another dump thread as a stale duplicate.
#[must_use]
pub fn dump_after(gtid: Gtid) -> (String, Vec<u8>) {
    // `HISTORY_DOMAIN` is the replicated domain, to which `gtid` belongs.
    let sql = format!(
        "SET @master_binlog_checksum = @@GLOBAL.binlog_checksum, @mariadb_slave_capability = 4, \
         @slave_gtid_strict_mode = 1, @slave_gtid_ignore_duplicates = 0, \
         @slave_connect_state = CONCAT_WS(',', '{gtid}', \
         NULLIF(TRIM(LEADING ',' FROM \
         REGEXP_REPLACE(@@GLOBAL.gtid_binlog_pos, '(^|,){HISTORY_DOMAIN}-[0-9]+-[0-9]+', '')), ''))"
    );
    let mut command = vec![COM_BINLOG_DUMP];
    command.extend_from_slice(&4_u32.to_le_bytes());
    command.extend_from_slice(&NON_BLOCKING_WITH_ANNOTATIONS.to_le_bytes());
    command.extend_from_slice(&0_u32.to_le_bytes());
    (sql, command)
}

/// Forwards a server's binlog stream, redacted for `keys`, up to its EOF or error packet. After `bytes_max` bytes of
/// input it sends an error instead of the rest. `may_send` is checked before every write.
///
/// # Errors
/// If either connection breaks, or `may_send` returns false.
pub async fn forward_redacted(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    keys: &[Key],
    bytes_max: u64,
    may_send: impl Fn() -> bool,
) -> io::Result<()> {
    let mut redactor = Redactor::new(keys.iter().map(|key| key.marker()).collect());
    let mut from = BufReader::with_capacity(BUFFER_BYTES, from);
    let mut output = Output {
        to,
        may_send,
        bytes: Vec::new(),
    };
    let (mut head, mut read) = (Vec::new(), 0_u64);
    loop {
        let mut packet = Packet::begin(&mut from).await?;
        head.resize(packet.left.min(HEAD_MAX), 0);
        from.read_exact(&mut head).await?;
        packet.left -= head.len();
        let event = match head.split_first() {
            Some((0, event)) => event,
            Some((0xfe | 0xff, _)) => {
                output.bytes.extend(header(packet.len, packet.seq));
                output.bytes.extend_from_slice(&head);
                return output.flush().await;
            }
            _ => return Err(io::Error::other("the server sends no binlog")),
        };
        let is_whole = packet.left == 0 && packet.len < PACKET_MAX;
        let is_forwarded = match redactor.redaction(event, is_whole) {
            Redaction::Unchanged => {
                output.bytes.extend(header(packet.len, packet.seq));
                output.bytes.extend_from_slice(&head);
                true
            }
            Redaction::Redacted(event) => {
                output.bytes.extend(header(event.len() + 1, 0));
                output.bytes.push(0);
                output.bytes.extend_from_slice(&event);
                false
            }
            Redaction::Omitted => false,
        };
        read = read.saturating_add(packet.rest(&mut from, is_forwarded, &mut output).await?);
        if read > bytes_max {
            let text = format!("more than {bytes_max} bytes of binlog were written since");
            output.bytes.extend(error_packet(&text));
            return output.flush().await;
        }
        output.flush_if_full().await?;
    }
}

/// The error packet (ER_UNKNOWN_ERROR) that an agent sends instead of a binlog, or of its remainder.
#[must_use]
pub fn error_packet(why: &str) -> Vec<u8> {
    let start = b"\xff\x51\x04#HY000";
    [&header(start.len() + why.len(), 0), &start[..], why.as_bytes()].concat()
}

/// One packet from the server. A long event spans several.
struct Packet {
    len: usize,
    seq: u8,
    left: usize,
}

impl Packet {
    async fn begin(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let mut header = [0; 4];
        from.read_exact(&mut header).await?;
        let [a, b, c, seq] = header;
        let len = u32::from_le_bytes([a, b, c, 0]) as usize;
        Ok(Self { len, seq, left: len })
    }

    /// Reads the rest of the event, including continuation packets, and forwards it if `is_forwarded`. Returns the event's
    /// total length.
    async fn rest<R: AsyncRead + Unpin>(
        mut self,
        from: &mut BufReader<R>,
        is_forwarded: bool,
        output: &mut Output<'_, impl AsyncWrite + Unpin, impl Fn() -> bool>,
    ) -> io::Result<u64> {
        let mut total_bytes = 0_u64;
        loop {
            total_bytes = total_bytes.saturating_add(self.len as u64);
            while self.left > 0 {
                let buffered = from.fill_buf().await?;
                let piece = buffered.get(..self.left).unwrap_or(buffered);
                if piece.is_empty() {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                if is_forwarded {
                    output.bytes.extend_from_slice(piece);
                }
                let len = piece.len();
                from.consume(len);
                self.left -= len;
                output.flush_if_full().await?;
            }
            if self.len < PACKET_MAX {
                return Ok(total_bytes);
            }
            self = Self::begin(from).await?;
            if is_forwarded {
                output.bytes.extend(header(self.len, self.seq));
            }
        }
    }
}

const fn header(len: usize, seq: u8) -> [u8; 4] {
    let [a, b, c, ..] = len.to_le_bytes();
    [a, b, c, seq]
}

/// The buffered output to the router.
struct Output<'a, W, F> {
    to: &'a mut W,
    may_send: F,
    /// Still to be sent.
    bytes: Vec<u8>,
}

impl<W: AsyncWrite + Unpin, F: Fn() -> bool> Output<'_, W, F> {
    async fn flush_if_full(&mut self) -> io::Result<()> {
        if self.bytes.len() < BUFFER_BYTES {
            return Ok(());
        }
        self.flush().await
    }

    async fn flush(&mut self) -> io::Result<()> {
        if !(self.may_send)() {
            return Err(io::Error::other("the agent closed the connection"));
        }
        self.to.write_all(&self.bytes).await?;
        self.bytes.clear();
        self.to.flush().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_is_made_of_its_key() {
        let key = Key::new(7);
        let text = format!("/*q:{:016x}*/UPDATE t SET v = 1", key.marker());
        assert_eq!(leading_marker(text.as_bytes()), Some(key.marker()));
        assert_ne!(Key::new(8).marker(), key.marker());
        assert_eq!(
            format!("{key:?}"),
            format!("Key(of {:016x})", key.marker()),
            "no secret in logs"
        );
    }

    #[tokio::test]
    async fn a_long_event_passes_or_does_not_in_all_its_packets() {
        let key = Key::new(1);
        let annotation = |text: &str| [&[0; 4], &[160][..], &[0; 14], text.as_bytes()].concat();
        let marked = annotation(&format!("/*q:{:016x}*/INSERT", key.marker()));
        let mut rows = vec![0; PACKET_MAX + 10];
        rows[4] = 23;
        let mut server = Vec::new();
        let put = |to: &mut Vec<u8>, event: &[u8]| {
            let payload = [&[0], event].concat();
            for chunk in payload.chunks(PACKET_MAX) {
                to.extend(header(chunk.len(), 0));
                to.extend_from_slice(chunk);
            }
        };
        put(&mut server, &marked);
        put(&mut server, &rows);
        let theirs = server.len();
        put(&mut server, &annotation("INSERT INTO t VALUES ('secret')"));
        put(&mut server, &rows);
        server.extend([5, 0, 0, 9, 0xfe, 0, 0, 2, 0]);
        let mut shown = Vec::new();
        forward_redacted(&mut server.as_slice(), &mut shown, &[key], u64::MAX, || true)
            .await
            .unwrap();
        assert!(shown[..theirs] == server[..theirs], "one's own is as it was");
        let rest = &shown[theirs..];
        assert!(
            rest.len() < 100 && rest.ends_with(&[5, 0, 0, 9, 0xfe, 0, 0, 2, 0]),
            "{rest:?}"
        );

        let mut shown = Vec::new();
        forward_redacted(&mut server.as_slice(), &mut shown, &[], 1000, || true)
            .await
            .unwrap();
        assert!(String::from_utf8_lossy(&shown).ends_with("more than 1000 bytes of binlog were written since"));
        let closed = forward_redacted(&mut server.as_slice(), &mut shown, &[], 1000, || false).await;
        assert!(closed.is_err());
    }
}
