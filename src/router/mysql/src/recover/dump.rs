//! Reads a binlog over a connection up to its current end, without registering as a replica.
//!
//! The stream comes from the server, or from its agent, which filters it for the statements that a `Search` names.

use std::io;

use bytes::{Buf as _, BytesMut};
use quorate_api::binlog::{Search, dump_after};
use quorate_api::link::{self, LinkError};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};

use super::primary::Binlog;
use crate::auth::packet::{PacketError, Packets};
use crate::auth::rows::{QueryError, query};
use crate::auth::server_error::ServerError;
use crate::wire::packet::{HEADER_BYTES, Malformed, PACKET_MAX, header};

/// The size of one read.
const READ_BYTES: usize = 64 * 1024;
/// The most bytes kept of one event. Larger events are truncated.
const EVENT_MAX: usize = 1024 * 1024;

/// Why the binlog could not be read.
#[derive(Debug, Error)]
pub(super) enum DumpError {
    /// The connection is broken.
    #[error("the connection broke while the binlog was read ({0})")]
    Broken(#[from] io::Error),
    /// The query that sets up the dump failed.
    #[error("the binlog could not be requested ({0})")]
    Setup(#[from] QueryError),
    /// The search request could not be sent to the agent.
    #[error("the primary's agent could not be queried ({0})")]
    Search(#[from] LinkError),
    /// The dump command could not be sent.
    #[error("the binlog could not be requested ({0})")]
    Send(#[from] PacketError),
    /// The server has no such position, or the account may not read it.
    #[error("the primary does not show its binlog ({0})")]
    Refused(String),
    /// The stream is not a valid binlog.
    #[error("the primary's binlog cannot be read ({0})")]
    Malformed(#[from] Malformed),
    /// The scan exceeded its byte limit.
    #[error("more than {bytes_max} bytes of binlog were written since")]
    TooLong {
        /// The limit.
        bytes_max: u64,
    },
}

/// A stream of binlog events.
#[derive(Debug)]
pub(super) struct Dump<S> {
    stream: S,
    buffer: BytesMut,
    event: Vec<u8>,
    bytes: u64,
}

/// One event.
#[derive(Debug)]
pub(super) struct RawEvent<'a> {
    pub(super) event: &'a [u8],
    /// Whether the event is truncated.
    pub(super) truncated: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Dump<S> {
    /// Requests all events after a GTID, which the server must have.
    pub(super) async fn of(binlog: Binlog<S>, search: Search) -> Result<Self, DumpError> {
        let stream = match binlog {
            Binlog::FromAgent(mut stream) => {
                link::send(&mut stream, &search).await?;
                stream
            }
            Binlog::FromServer(mut stream) => {
                let (sql, command) = dump_after(search.after);
                query(&mut stream, &sql).await?;
                Packets::new(&mut stream, 0).write(&command).await?;
                stream
            }
        };
        Ok(Self {
            stream,
            buffer: BytesMut::with_capacity(READ_BYTES),
            event: Vec::new(),
            bytes: 0,
        })
    }

    /// The number of bytes read so far.
    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The next event; none at the end.
    pub(super) async fn next(&mut self) -> Result<Option<RawEvent<'_>>, DumpError> {
        let full_len = self.packet().await?;
        match self.event.first() {
            Some(0xff) => Err(DumpError::Refused(
                ServerError::parse(&self.event)
                    .map_or_else(|| "without a reason".to_owned(), |error| error.to_string()),
            )),
            Some(0xfe) if self.event.len() < 9 => Ok(None),
            _ => Ok(Some(RawEvent {
                event: self.event.get(1..).unwrap_or_default(),
                truncated: full_len > self.event.len(),
            })),
        }
    }

    /// Reads one packet with its continuations, keeps at most `EVENT_MAX` bytes, and returns its full length.
    async fn packet(&mut self) -> Result<usize, DumpError> {
        self.event.clear();
        let mut full_len = 0_usize;
        loop {
            let len = loop {
                if let Some((len, _)) = header(&self.buffer) {
                    break len;
                }
                self.fill().await?;
            };
            self.buffer.advance(HEADER_BYTES);
            let mut left = len as usize;
            full_len = full_len.saturating_add(left);
            while left > 0 {
                if self.buffer.is_empty() {
                    self.fill().await?;
                }
                let available = self.buffer.len().min(left);
                let kept = available.min(EVENT_MAX.saturating_sub(self.event.len()));
                self.event
                    .extend_from_slice(self.buffer.get(..kept).unwrap_or_default());
                self.buffer.advance(available);
                left = left.saturating_sub(available);
            }
            if len < PACKET_MAX {
                return Ok(full_len);
            }
        }
    }

    async fn fill(&mut self) -> io::Result<()> {
        self.buffer.reserve(READ_BYTES);
        let read = self.stream.read_buf(&mut self.buffer).await?;
        self.bytes = self.bytes.saturating_add(read as u64);
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(())
    }
}
