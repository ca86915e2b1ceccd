//! The subset of the MySQL protocol that `store_proxy` needs.

use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy_buf};
use tokio::net::TcpStream;

/// A packet starts with its length in three bytes, and a sequence number that is 0 for a command.
const HEADER_BYTES: usize = 4;

const COM_QUERY: u8 = 3;

const OK_PACKET: u8 = 0;

/// The rest of a longer packet is streamed. The statements of interest are far shorter.
const INSPECTED_BYTES: u32 = 4096;
const EOF_PACKET: u8 = 0xfe;
const ERROR_PACKET: u8 = 0xff;
/// The length of an EOF packet. The OK packet that replaces it under `CLIENT_DEPRECATE_EOF` is longer.
const EOF_BYTES: usize = 5;
const STATUS_IN_TRANSACTION: u8 = 1;

pub(super) type Stream = BufReader<TcpStream>;

/// The start of a packet.
pub(super) struct Packet {
    /// The bytes read so far, including the header.
    start: Vec<u8>,
    unread: u32,
}

impl Packet {
    pub(super) async fn read(stream: &mut Stream) -> io::Result<Self> {
        let header = stream.read_u32_le().await?;
        let length = header & 0x00ff_ffff;
        let inspected = length.min(INSPECTED_BYTES);
        let mut start = header.to_le_bytes().to_vec();
        start.resize(HEADER_BYTES + inspected as usize, 0);
        stream.read_exact(&mut start[HEADER_BYTES..]).await?;
        Ok(Self {
            start,
            unread: length - inspected,
        })
    }

    fn payload(&self) -> &[u8] {
        &self.start[HEADER_BYTES..]
    }

    /// The text of a query, up to its first binary byte. Empty for other packets, and for a query that continues in the next packet.
    pub(super) fn sql(&self) -> &str {
        match self.start.as_slice() {
            [0xff, 0xff, 0xff, ..] => "",
            [_, _, _, 0, COM_QUERY, sql @ ..] => sql.utf8_chunks().next().map_or("", |text| text.valid()),
            _ => "",
        }
    }

    pub(super) fn is_ok(&self) -> bool {
        self.payload().first() == Some(&OK_PACKET)
    }

    fn is_error(&self) -> bool {
        self.payload().first() == Some(&ERROR_PACKET)
    }

    fn is_eof(&self) -> bool {
        self.payload().first() == Some(&EOF_PACKET) && self.unread == 0
    }

    /// Whether it ends a result set outside a transaction.
    pub(super) fn is_autocommit_eof(&self) -> bool {
        self.is_eof()
            && self
                .payload()
                .get(3)
                .is_some_and(|status| status & STATUS_IN_TRANSACTION == 0)
    }

    /// Sends the packet, streaming its unread remainder.
    pub(super) async fn forward(&self, from: &mut Stream, to: &mut Stream) -> io::Result<()> {
        to.write_all(&self.start).await?;
        copy_buf(&mut from.take(self.unread.into()), to).await.map(drop)
    }
}

pub(super) async fn send_query(database: &mut Stream, sql: &str) -> io::Result<()> {
    let header = u32::try_from(sql.len() + 1).map_err(io::Error::other)?.to_le_bytes();
    database
        .write_all(&[&header[..], &[COM_QUERY], sql.as_bytes()].concat())
        .await
}

/// Runs a statement without a result set, and returns its OK or error.
pub(super) async fn execute(database: &mut Stream, sql: &str) -> io::Result<Packet> {
    send_query(database, sql).await?;
    Packet::read(database).await
}

/// Reads the column definitions of a reply. Returns their bytes, and the next packet: a row, the end, or an error.
pub(super) async fn read_columns(database: &mut Stream) -> io::Result<(Vec<u8>, Packet)> {
    let (mut columns, mut packet) = (Vec::new(), Packet::read(database).await?);
    if packet.is_error() {
        return Ok((columns, packet));
    }
    for _ in 0..=packet.payload().first().copied().unwrap_or_default() {
        columns.append(&mut packet.start);
        packet = Packet::read(database).await?;
    }
    if packet.is_eof() && packet.payload().len() == EOF_BYTES {
        columns.append(&mut packet.start);
        packet = Packet::read(database).await?;
    }
    Ok((columns, packet))
}

/// Runs a query that returns at most one short row. An error counts as no row.
pub(super) async fn has_row(database: &mut Stream, sql: &str) -> io::Result<bool> {
    send_query(database, sql).await?;
    let (_, first) = read_columns(database).await?;
    Ok(!first.is_eof() && !first.is_error() && Packet::read(database).await?.is_eof())
}
