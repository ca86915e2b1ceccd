//! A client that reads the binlog: a downstream replica, a change reader, a router that looks for a lost commit.
//!
//! ```text
//!   client: request ──► held ──► three statements of the door's own ──► the request ──► events ──► ended
//!                                the server forgets the wish for semi-sync
//! ```
//! A reader that asked for semi-sync would count as a replica: what it acknowledges, the primary confirms to its clients, and the
//! position at which it begins is an acknowledgement already. So the server never sees the wish, and the door writes for the
//! reader what a semi-sync stream has more ([`Events`]).

use std::io;
use std::time::Duration;

use quorate_mariadb::active_binlog::Position;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;

use super::events::Events;
use super::gate::Pass;
use super::login::payload_len;
use super::pump::Buffer;
use crate::mariadb::durability::Barrier;

/// What a client sent before its request may still be answered meanwhile; longer than any of that takes.
const ANSWERS_MAX: Duration = Duration::from_secs(30);
/// Size of an answer to one of the door's statements.
const ANSWER_MAX: usize = 4096;
/// Says that semi-sync was asked for. Ends the last answer.
const ASKED: u8 = b'+';

/// A request for the binlog that has not reached the server yet.
#[derive(Debug)]
pub(super) struct Request {
    /// COM_BINLOG_DUMP, whole.
    packet: Vec<u8>,
    /// Tells the door's answers from the client's.
    mark: String,
}

impl Request {
    pub(super) fn new(packet: Vec<u8>) -> Self {
        let mark = format!("quorate {:016x}", rand::random::<u64>());
        Self { packet, mark }
    }

    /// The door's own statements: where its answers begin; was semi-sync asked for, and now it is not; what was it.
    pub(super) fn questions(&self) -> Vec<u8> {
        let signal = "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT=";
        [
            format!("{signal}'{}'", self.mark),
            "SET @quorate_reader=IF(@rpl_semi_sync_slave,'+','-'),@rpl_semi_sync_slave=0".to_owned(),
            format!("{signal}@quorate_reader"),
        ]
        .iter()
        .flat_map(|sql| packet(0, b"\x03", sql.as_bytes()))
        .collect()
    }

    /// The answer to the first of them, as it comes from the server.
    fn first_answer(&self) -> Vec<u8> {
        packet(1, b"\xff\x6c\x06#45000", self.mark.as_bytes())
    }
}

/// A short packet.
pub(super) fn packet(seq: u8, head: &[u8], tail: &[u8]) -> Vec<u8> {
    let len = (head.len() + tail.len()).to_le_bytes();
    [&[len[0], len[1], len[2], seq], head, tail].concat()
}

/// What the server says, beyond what the client was given.
pub(super) struct Answers<'a, R> {
    pub(super) from: &'a mut R,
    pub(super) bytes: Vec<u8>,
    pub(super) buffer: Buffer,
    pub(super) barrier: &'a Barrier,
}

impl<R: AsyncRead + Unpin> Answers<'_, R> {
    async fn more(&mut self) -> io::Result<()> {
        let piece = self.buffer.read(self.from).await?;
        if piece.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.bytes.extend_from_slice(piece);
        Ok(())
    }

    /// Gives the client what is still for it, and takes the first of the door's answers away.
    async fn pass_the_clients(&mut self, first: &[u8], to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        loop {
            let found = self.bytes.windows(first.len()).position(|bytes| bytes == first);
            let theirs = found.unwrap_or_else(|| (self.bytes.len() + 1).saturating_sub(first.len()));
            if theirs > 0 {
                self.barrier.wait(Position::START, None).await;
            }
            to.write_all(&self.bytes[..theirs]).await?;
            to.flush().await?;
            self.bytes.drain(..theirs);
            if found.is_some() {
                self.bytes.drain(..first.len());
                return Ok(());
            }
            self.more().await?;
        }
    }

    async fn packet(&mut self) -> io::Result<Vec<u8>> {
        loop {
            let end = 4 + payload_len(&self.bytes);
            if self.bytes.len() >= end.max(5) {
                return Ok(self.bytes.drain(..end).skip(4).collect());
            }
            if end > ANSWER_MAX {
                return Err(io::Error::other("unexpected reply from the server"));
            }
            self.more().await?;
        }
    }

    /// Whether semi-sync was asked for. After this it is not.
    async fn wish(&mut self) -> io::Result<bool> {
        let forgotten = self.packet().await?;
        let wish = self.packet().await?;
        if forgotten.first() != Some(&0) || wish.first() != Some(&0xff) {
            return Err(io::Error::other("cannot disable semi-sync on the server"));
        }
        Ok(wish.last() == Some(&ASKED))
    }
}

/// Serves a reader until either side ends. What it sends after its request reaches nobody.
pub(super) async fn serve<R: AsyncRead + Unpin>(
    client: (&mut (impl AsyncRead + Unpin), &mut (impl AsyncWrite + Unpin)),
    request: &Request,
    mut server: Answers<'_, R>,
    to_server: &mut (impl AsyncWrite + Unpin),
    pass: &Pass,
) -> io::Result<()> {
    let (from_client, to_client) = client;
    let wish = timeout(ANSWERS_MAX, async {
        server.pass_the_clients(&request.first_answer(), to_client).await?;
        server.wish().await
    });
    let mut events = Events::new(wish.await??);
    to_server.write_all(&request.packet).await?;
    let silence = async {
        let mut buffer = Buffer::new();
        while !buffer.read(from_client).await?.is_empty() {}
        io::Result::Ok(())
    };
    let stream = async {
        let mut out = Vec::new();
        while !events.is_over() {
            server.more().await?;
            if !pass.holds() {
                break;
            }
            out.clear();
            events.pass(&server.bytes, &mut out);
            server.bytes.clear();
            to_client.write_all(&out).await?;
            to_client.flush().await?;
        }
        io::Result::Ok(())
    };
    tokio::select! {
        ended = silence => ended,
        ended = stream => ended,
    }
}
