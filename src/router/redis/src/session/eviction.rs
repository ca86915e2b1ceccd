//! Disconnects a client that has exceeded a buffer limit, and reports the reason to it.
//!
//! A client library reports an error in a pipeline only after it has written every request and read as many replies. So
//! the remaining requests are counted and dropped, and each is answered with the error.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;

use super::Session;
use crate::budget::{Exceeded, MemoryCharge};
use crate::wire::FrameLength;
use crate::wire::compose::error;
use crate::wire::frame::{FrameSkipper, Framer};
use crate::wire::outgoing::OutputBuffer;
use crate::wire::socket::{READ_SIZE, Socket};

/// How long the client has to finish writing and read the errors.
const LINGER_MAX: Duration = Duration::from_secs(30);
/// For the end of a pipeline that is still in transit when all earlier requests have been answered.
const GRACE: Duration = Duration::from_millis(200);

/// The remaining state of an evicted session.
struct Evicted {
    stream: Socket,
    input: BytesMut,
    out: OutputBuffer,
    /// Set in the middle of a request.
    request: Option<FrameSkipper>,
    /// Requests that have not been answered.
    owed: usize,
    error: Bytes,
    /// On a new account. A second eviction closes the connection at once.
    charge: MemoryCharge,
}

/// Frees the session's buffers, reports the limit and closes the connection.
pub(super) async fn disconnect(session: Session, reason: Exceeded) {
    session.pool.metrics.evicted.increment(1);
    let address = session.stream.tcp().peer_addr().ok();
    tracing::warn!(client = session.id, ?address, %reason, "disconnecting a Redis client");
    if let Some(evicted) = Evicted::new(session, reason) {
        let _ = timeout(LINGER_MAX, evicted.run()).await;
    }
}

impl Evicted {
    /// None for a subscriber: libraries expect it to be closed without an error, as Redis does.
    fn new(mut session: Session, reason: Exceeded) -> Option<Self> {
        let unanswered = session.replies.abandon(&mut session.out) + usize::from(session.next.is_some());
        if session.is_subscribed() {
            return None;
        }
        let dropped: usize = session
            .out
            .split_off_unsent()
            .iter()
            .map(|piece| count_frames(piece))
            .sum();
        let mut evicted = Self {
            stream: session.stream,
            input: session.input,
            out: session.out,
            request: None,
            owed: unanswered + dropped,
            error: error(&format!(
                "UNCERTAIN {reason}. The connection is closing; the command may or may not have been executed. \
                 Use smaller pipelines or values, or raise the limit"
            )),
            charge: session.pool.budget.open_memory_account().charge(0),
        };
        evicted.drop_requests();
        while session.read_ahead_buffer.pop_into(&mut evicted.input) {
            evicted.drop_requests();
        }
        evicted.input = BytesMut::from(&evicted.input[..]);
        Some(evicted)
    }

    async fn run(mut self) -> io::Result<()> {
        poll_fn(|cx| self.poll_answered(cx)).await?;
        tokio::time::sleep(GRACE).await;
        poll_fn(|cx| self.poll_answered(cx)).await?;
        self.stream.shutdown().await?;
        // Closing with unread input would reset the connection and discard the errors.
        tokio::io::copy(&mut self.stream, &mut tokio::io::sink())
            .await
            .map(drop)
    }

    /// Ready when every request so far has been read and answered.
    fn poll_answered(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            self.charge.set(self.input.len() + self.out.len());
            if self.charge.account().poll_eviction(cx.waker()).is_ready() {
                return Poll::Ready(Err(ErrorKind::OutOfMemory.into()));
            }
            match self.stream.receive(&mut self.input, cx)? {
                Poll::Ready(0) => self.request = None,
                Poll::Ready(_) => {
                    self.drop_requests();
                    continue;
                }
                Poll::Pending => {}
            }
            while self.owed > 0 && self.out.len() < READ_SIZE {
                self.out.copy(&self.error);
                self.owed -= 1;
            }
            if self.stream.send(&mut self.out, cx)? == 0 {
                let is_done = self.out.is_empty() && self.request.is_none();
                return if is_done { Poll::Ready(Ok(())) } else { Poll::Pending };
            }
        }
    }

    fn drop_requests(&mut self) {
        while !self.input.is_empty() {
            self.owed += usize::from(self.request.is_none());
            match self.request.get_or_insert_default().skip(&mut self.input) {
                Ok(true) => {}
                Ok(false) => return,
                // Inline commands get one error for each read.
                Err(_) => self.input.clear(),
            }
            self.request = None;
        }
    }
}

fn count_frames(mut bytes: &[u8]) -> usize {
    let mut count = 0;
    while let Ok(FrameLength::Whole(length)) = Framer::default().measure(bytes) {
        bytes = bytes.get(length..).unwrap_or_default();
        count += 1;
    }
    count
}
