//! What an agent shows of its server's binlog to a router that looks for its own statements.
//!
//! Each statement that a router sends carries a marker, a comment. Markers can be seen by others, so whoever asks for one names
//! the [`Key`] that it was made of. Of everybody else's statements an agent tells only what the router needs to know that none of
//! them hides its own: sequence numbers, whether there was a text, names of tables. See `docs/decisions/router-privileges.md`.
//!
//! ```text
//!   router: DoorHello { searches } ──► DoorWelcome::Searches ── Search ──► packets of COM_BINLOG_DUMP, redacted
//! ```

use std::io;

use quorate_model::mariadb::{Gtid, HISTORY_DOMAIN};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};

mod redact;

use redact::{Redactor, View};

/// Most keys of one search: the sessions of one router that can wait for an answer at once.
pub const KEYS_MAX: usize = 1024;
/// Bytes that a marker adds to a statement.
pub const MARKER_BYTES: usize = 22;

/// First byte of the command that asks for a binlog.
const COM_BINLOG_DUMP: u8 = 0x12;
/// End at the end of the binlog; send texts of statements.
const NON_BLOCKING_WITH_ANNOTATIONS: u16 = 0x01 | 0x02;
/// A packet this long is continued by the next one.
const PACKET_MAX: usize = 0xff_ffff;
/// What is looked at of an event: more than any event of which something but its rows matters, whose longest part is a list
/// of variables of 64 KiB.
const HEAD_MAX: usize = 80 * 1024;
/// Read and written at a time.
const PIECE_BYTES: usize = 64 * 1024;

/// Proves that a marker is one's own. Known to the session's router only.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key(u128);

impl Key {
    /// From a random number.
    #[must_use]
    pub const fn new(random: u128) -> Self {
        Self(random)
    }

    /// The number in the marker.
    #[must_use]
    pub fn marker(self) -> u64 {
        let hash = Sha256::digest(self.0.to_be_bytes());
        hash.iter()
            .take(8)
            .fold(0, |number, byte| number << 8 | u64::from(*byte))
    }
}

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Key(of {:016x})", self.marker())
    }
}

/// The number of the marker that a text begins with.
#[must_use]
pub fn leading_marker(text: &[u8]) -> Option<u64> {
    let digits = text.get(..MARKER_BYTES)?.strip_prefix(b"/*q:")?.strip_suffix(b"*/")?;
    let is_ours = digits.iter().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    let digits = is_ours.then(|| std::str::from_utf8(digits).ok()).flatten()?;
    u64::from_str_radix(digits, 16).ok()
}

/// What a router looks for, after [`DoorWelcome::Searches`](crate::link::DoorWelcome::Searches).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    /// Begin after this transaction, which the server must have.
    pub after: Gtid,
    /// Of the statements that are looked for; at most [`KEYS_MAX`].
    pub keys: Vec<Key>,
}

/// The statement and the command by which a server sends its binlog after a transaction, to its end and not beyond.
///
/// Strictly: the server refuses if it does not have exactly this one, instead of beginning somewhere near it. The checksum is as in
/// the file: the format description says whether events end with one. The capability is the level that knows GTIDs. One
/// statement, since sessions wait for each round trip. What is in other domains, the server's own among them,
/// need not be there any more, and nothing that is looked for is in one: of each the last transaction is named, too. Server id 0 is nobody's, so that no other reader is taken for a dead one and
/// ended.
#[must_use]
pub fn dump_after(gtid: Gtid) -> (String, Vec<u8>) {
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

/// Passes a binlog on as it comes from a server, to its end or to its error, as far as it concerns `keys`. After `bytes_max` of it
/// the rest is refused. `may` is asked before anything is sent.
///
/// # Errors
/// Either side broke, or nothing may be sent any more.
pub async fn show(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    keys: &[Key],
    bytes_max: u64,
    may: impl Fn() -> bool,
) -> io::Result<()> {
    let mut redactor = Redactor::new(keys.iter().map(|key| key.marker()).collect());
    let mut from = BufReader::with_capacity(PIECE_BYTES, from);
    let mut outlet = Outlet {
        to,
        may,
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
                outlet.bytes.extend(header(packet.len, packet.seq));
                outlet.bytes.extend_from_slice(&head);
                return outlet.flush().await;
            }
            _ => return Err(io::Error::other("the server sends no binlog")),
        };
        let is_whole = packet.left == 0 && packet.len < PACKET_MAX;
        let passes = match redactor.view(event, is_whole) {
            View::Whole => {
                outlet.bytes.extend(header(packet.len, packet.seq));
                outlet.bytes.extend_from_slice(&head);
                true
            }
            View::Only(event) => {
                outlet.bytes.extend(header(event.len() + 1, 0));
                outlet.bytes.push(0);
                outlet.bytes.extend_from_slice(&event);
                false
            }
            View::Nothing => false,
        };
        read = read.saturating_add(packet.rest(&mut from, passes, &mut outlet).await?);
        if read > bytes_max {
            let text = format!("more than {bytes_max} bytes of binlog were written since");
            outlet.bytes.extend(refusal(&text));
            return outlet.flush().await;
        }
        outlet.flush_if_full().await?;
    }
}

/// What an agent answers in place of a binlog, or of its rest: ER_UNKNOWN_ERROR with a text.
#[must_use]
pub fn refusal(why: &str) -> Vec<u8> {
    let start = b"\xff\x51\x04#HY000";
    [&header(start.len() + why.len(), 0), &start[..], why.as_bytes()].concat()
}

/// One packet of the server's; a long event has several.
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

    /// Reads the event to its end, also in further packets, and sends it on if it passes. Returns the length of all.
    async fn rest<R: AsyncRead + Unpin>(
        mut self,
        from: &mut BufReader<R>,
        passes: bool,
        outlet: &mut Outlet<'_, impl AsyncWrite + Unpin, impl Fn() -> bool>,
    ) -> io::Result<u64> {
        let mut all = 0_u64;
        loop {
            all = all.saturating_add(self.len as u64);
            while self.left > 0 {
                let there = from.fill_buf().await?;
                let piece = there.get(..self.left).unwrap_or(there);
                if piece.is_empty() {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                if passes {
                    outlet.bytes.extend_from_slice(piece);
                }
                let len = piece.len();
                from.consume(len);
                self.left -= len;
                outlet.flush_if_full().await?;
            }
            if self.len < PACKET_MAX {
                return Ok(all);
            }
            self = Self::begin(from).await?;
            if passes {
                outlet.bytes.extend(header(self.len, self.seq));
            }
        }
    }
}

const fn header(len: usize, seq: u8) -> [u8; 4] {
    let [a, b, c, ..] = len.to_le_bytes();
    [a, b, c, seq]
}

/// Where the router is.
struct Outlet<'a, W, F> {
    to: &'a mut W,
    may: F,
    /// Still to be sent.
    bytes: Vec<u8>,
}

impl<W: AsyncWrite + Unpin, F: Fn() -> bool> Outlet<'_, W, F> {
    async fn flush_if_full(&mut self) -> io::Result<()> {
        if self.bytes.len() < PIECE_BYTES {
            return Ok(());
        }
        self.flush().await
    }

    async fn flush(&mut self) -> io::Result<()> {
        if !(self.may)() {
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
        show(&mut server.as_slice(), &mut shown, &[key], u64::MAX, || true)
            .await
            .unwrap();
        assert!(shown[..theirs] == server[..theirs], "one's own is as it was");
        let rest = &shown[theirs..];
        assert!(
            rest.len() < 100 && rest.ends_with(&[5, 0, 0, 9, 0xfe, 0, 0, 2, 0]),
            "{rest:?}"
        );

        let mut shown = Vec::new();
        show(&mut server.as_slice(), &mut shown, &[], 1000, || true)
            .await
            .unwrap();
        assert!(String::from_utf8_lossy(&shown).ends_with("more than 1000 bytes of binlog were written since"));
        let closed = show(&mut server.as_slice(), &mut shown, &[], 1000, || false).await;
        assert!(closed.is_err());
    }
}
