//! Serves a client that reads the binlog, such as a downstream replica, a CDC tool, or a router that searches for a
//! lost commit.
//!
//! ```text
//!   COM_BINLOG_DUMP is held ──► the proxy sends three statements ──► COM_BINLOG_DUMP is forwarded ──► events
//!                               that clear @rpl_semi_sync_slave
//! ```
//!
//! A client that requested semi-sync would count as a replica: its acknowledgements, and even its start position, would
//! complete commits. So the proxy clears the request on the server and adds the semi-sync headers itself ([`EventReframer`]).
//! Invariant: only ack set members can acknowledge (I3 in docs/protocol.md).
//!
//! The stream ends once the connection's permit is invalid.

use std::io;
use std::time::Duration;

use quorate_mariadb::active_binlog::Position;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;

use super::events::EventReframer;
use super::gate::ConnectionPermit;
use super::login::payload_len;
use super::pump::Buffer;
use crate::mariadb::durability::ReplyBarrier;

/// Timeout for the replies to the proxy's statements. It is long because the client's earlier commands may still be
/// running.
const REPLIES_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a reply to one of the proxy's statements.
const REPLY_BYTES_MAX: usize = 4096;
/// The last byte of the third reply if the client had requested semi-sync.
const SEMI_SYNC_REQUESTED: u8 = b'+';

/// A request for the binlog that has not reached the server yet.
#[derive(Debug)]
pub(super) struct Request {
    /// The complete `COM_BINLOG_DUMP` packet.
    packet: Vec<u8>,
    /// A random text that separates the replies to the proxy from earlier replies to the client.
    sentinel: String,
}

impl Request {
    pub(super) fn new(packet: Vec<u8>) -> Self {
        let sentinel = format!("quorate {:016x}", rand::random::<u64>());
        Self { packet, sentinel }
    }

    /// The proxy's three statements. The first raises the sentinel as an error, the second saves and clears
    /// `@rpl_semi_sync_slave`, and the third returns the saved value as an error message.
    pub(super) fn statements(&self) -> Vec<u8> {
        let signal = "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT=";
        [
            format!("{signal}'{}'", self.sentinel),
            "SET @quorate_reader=IF(@rpl_semi_sync_slave,'+','-'),@rpl_semi_sync_slave=0".to_owned(),
            format!("{signal}@quorate_reader"),
        ]
        .iter()
        .flat_map(|sql| packet(0, b"\x03", sql.as_bytes()))
        .collect()
    }

    /// The exact packet with which the server replies to the first statement.
    fn sentinel_reply(&self) -> Vec<u8> {
        packet(1, b"\xff\x6c\x06#45000", self.sentinel.as_bytes())
    }
}

/// Builds a packet whose payload is `head` followed by `tail`.
pub(super) fn packet(seq: u8, head: &[u8], tail: &[u8]) -> Vec<u8> {
    let len = (head.len() + tail.len()).to_le_bytes();
    [&[len[0], len[1], len[2], seq], head, tail].concat()
}

/// The server's output that has not been forwarded to the client.
pub(super) struct ServerReplies<'a, R> {
    pub(super) from: &'a mut R,
    pub(super) bytes: Vec<u8>,
    pub(super) buffer: Buffer,
    /// Delays a reply until the ack set has the commits that it can report.
    pub(super) barrier: &'a ReplyBarrier,
}

impl<R: AsyncRead + Unpin> ServerReplies<'_, R> {
    async fn read_more(&mut self) -> io::Result<()> {
        let chunk = self.buffer.read(self.from).await?;
        if chunk.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.bytes.extend_from_slice(chunk);
        Ok(())
    }

    /// Forwards the replies to the client's earlier commands, and consumes `sentinel_reply`.
    async fn forward_until_sentinel(
        &mut self,
        sentinel_reply: &[u8],
        to: &mut (impl AsyncWrite + Unpin),
    ) -> io::Result<()> {
        loop {
            let found = self
                .bytes
                .windows(sentinel_reply.len())
                .position(|bytes| bytes == sentinel_reply);
            let client_reply_len = found.unwrap_or_else(|| (self.bytes.len() + 1).saturating_sub(sentinel_reply.len()));
            if client_reply_len > 0 {
                self.barrier.wait(Position::START, None).await;
            }
            to.write_all(&self.bytes[..client_reply_len]).await?;
            to.flush().await?;
            self.bytes.drain(..client_reply_len);
            if found.is_some() {
                self.bytes.drain(..sentinel_reply.len());
                return Ok(());
            }
            self.read_more().await?;
        }
    }

    async fn packet(&mut self) -> io::Result<Vec<u8>> {
        loop {
            let end = 4 + payload_len(&self.bytes);
            if self.bytes.len() >= end.max(5) {
                return Ok(self.bytes.drain(..end).skip(4).collect());
            }
            if end > REPLY_BYTES_MAX {
                return Err(io::Error::other("unexpected reply from the server"));
            }
            self.read_more().await?;
        }
    }

    /// Reads the last two replies. Returns whether the client had requested semi-sync, and fails unless the request was
    /// cleared.
    async fn semi_sync_requested(&mut self) -> io::Result<bool> {
        let set_reply = self.packet().await?;
        let semi_sync_requested = self.packet().await?;
        if set_reply.first() != Some(&0) || semi_sync_requested.first() != Some(&0xff) {
            return Err(io::Error::other("cannot disable semi-sync on the server"));
        }
        Ok(semi_sync_requested.last() == Some(&SEMI_SYNC_REQUESTED))
    }
}

/// Streams the binlog until either side closes. Anything that the client sends after its request is discarded.
pub(super) async fn serve<R: AsyncRead + Unpin>(
    client: (&mut (impl AsyncRead + Unpin), &mut (impl AsyncWrite + Unpin)),
    request: &Request,
    mut server: ServerReplies<'_, R>,
    to_server: &mut (impl AsyncWrite + Unpin),
    permit: &ConnectionPermit,
) -> io::Result<()> {
    let (from_client, to_client) = client;
    let semi_sync_requested = timeout(REPLIES_TIMEOUT, async {
        server
            .forward_until_sentinel(&request.sentinel_reply(), to_client)
            .await?;
        server.semi_sync_requested().await
    });
    let mut events = EventReframer::new(semi_sync_requested.await??);
    to_server.write_all(&request.packet).await?;
    let discard_input = async {
        let mut buffer = Buffer::new();
        while !buffer.read(from_client).await?.is_empty() {}
        io::Result::Ok(())
    };
    let stream = async {
        let mut out = Vec::new();
        while !events.is_finished() {
            server.read_more().await?;
            if !permit.is_valid() {
                break;
            }
            out.clear();
            events.reframe(&server.bytes, &mut out);
            server.bytes.clear();
            to_client.write_all(&out).await?;
            to_client.flush().await?;
        }
        io::Result::Ok(())
    };
    tokio::select! {
        ended = discard_input => ended,
        ended = stream => ended,
    }
}
