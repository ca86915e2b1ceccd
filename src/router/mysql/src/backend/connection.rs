//! A logged-in connection to one server, on any stream.

use std::io;
use std::pin::Pin;

use bytes::{Buf as _, BytesMut};
use quorate_model::Epoch;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::session::backend_state::BackendState;
use crate::wire::ok::Status;
use crate::wire::packet::Malformed;

/// One TLS record. Larger reads save no system calls.
const READ_BYTES: usize = 16 * 1024;
/// For the error that a server sends before it closes an idle connection.
const UNSOLICITED_BYTES: usize = 128;
/// A larger buffer is freed when it is empty.
const KEEP_BYTES: usize = 64 * 1024;

/// A byte stream in both directions.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream for S {}

/// A stream, its buffers and its server-side state. Every wait ends with its epoch.
pub(crate) struct Connection<S> {
    pub(crate) stream: S,
    /// Begins at a packet header.
    pub(crate) inbound: BytesMut,
    pub(crate) state: BackendState,
    pub(crate) epoch: Epoch,
    pub(crate) epoch_end: CancellationToken,
    /// Kept, so that a read registers no new waiter.
    on_epoch_end: Pin<Box<WaitForCancellationFutureOwned>>,
}

/// Why a connection cannot be used any more.
#[derive(Debug, Error)]
pub(crate) enum ConnectionLost {
    #[error("epoch {0} has ended")]
    Epoch(Epoch),
    #[error("the server closed the connection")]
    Closed,
    #[error("the server has stopped answering")]
    Unresponsive,
    #[error("the connection to the server broke")]
    Broken(#[source] io::Error),
    /// The connection does not have the session's state, and may have unread replies.
    #[error("{0}")]
    Unusable(Malformed),
}

impl ConnectionLost {
    pub(crate) const STATE_REFUSED: Self = Self::Unusable(Malformed("the server refused to restore the session state"));

    /// The server has violated the protocol.
    pub(crate) fn protocol(error: Malformed) -> Self {
        Self::Broken(io::Error::other(error))
    }
}

impl<S: Stream> Connection<S> {
    pub(crate) fn new(stream: S, state: BackendState, epoch: Epoch, epoch_end: CancellationToken) -> Self {
        Self {
            stream,
            inbound: BytesMut::new(),
            state,
            epoch,
            on_epoch_end: Box::pin(epoch_end.clone().cancelled_owned()),
            epoch_end,
        }
    }

    /// Reads what has arrived. Cancel safe.
    pub(crate) async fn fill(&mut self) -> Result<(), ConnectionLost> {
        self.fill_up_to(READ_BYTES).await
    }

    async fn fill_up_to(&mut self, room: usize) -> Result<(), ConnectionLost> {
        self.inbound.reserve(room);
        tokio::select! {
            biased;
            read = self.stream.read_buf(&mut self.inbound) => match read {
                Ok(0) => Err(ConnectionLost::Closed),
                Ok(_) => Ok(()),
                Err(error) => Err(ConnectionLost::Broken(error)),
            },
            () = self.on_epoch_end.as_mut() => Err(ConnectionLost::Epoch(self.epoch)),
        }
    }

    /// Sends the queued commands.
    pub(crate) async fn flush(&mut self) -> Result<(), ConnectionLost> {
        let send = async {
            self.stream.write_all_buf(&mut self.state.outbound).await?;
            self.stream.flush().await
        };
        let sent = tokio::select! {
            biased;
            sent = send => sent,
            () = self.on_epoch_end.as_mut() => return Err(ConnectionLost::Epoch(self.epoch)),
        };
        if self.state.outbound.capacity() > KEEP_BYTES {
            self.state.outbound = BytesMut::new();
        }
        sent.map_err(ConnectionLost::Broken)
    }

    /// Resolves when an idle connection becomes unusable. Returns `None` if the server has sent unsolicited data.
    pub(crate) async fn lost(&mut self) -> Option<ConnectionLost> {
        self.fill_up_to(UNSOLICITED_BYTES).await.err()
    }

    /// Resolves when the epoch has ended.
    pub(crate) async fn epoch_ended(&self) {
        self.epoch_end.cancelled().await;
    }

    pub(crate) fn has_epoch_ended(&self) -> bool {
        self.epoch_end.is_cancelled()
    }

    /// Drops `len` processed bytes.
    pub(crate) fn consume(&mut self, len: usize) {
        self.inbound.advance(len);
        if self.inbound.is_empty() && self.inbound.capacity() > KEEP_BYTES {
            self.inbound = BytesMut::new();
        }
    }

    /// Frees the buffers of an idle connection.
    pub(crate) fn shrink(&mut self) {
        for buffer in [&mut self.inbound, &mut self.state.outbound] {
            if buffer.is_empty() {
                *buffer = BytesMut::new();
            }
        }
    }

    /// Whether nothing is in progress, so that another session may use it.
    pub(crate) fn is_idle_and_clean(&self) -> bool {
        let status = self.state.status;
        self.inbound.is_empty()
            && self.state.internal_replies.is_empty()
            && !status.any(Status::IN_TRANS.with(Status::MORE_RESULTS))
            && status.any(Status::AUTOCOMMIT)
    }
}
