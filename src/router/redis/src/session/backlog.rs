//! Requests that are read ahead while a client does not read its replies.
//!
//! Many libraries write a whole pipeline before they read. Backpressure alone would leave both sides blocked in a write.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::ReadBuf;
use tokio::time::{Sleep, sleep};

use crate::budget::MemoryAccount;
use crate::wire::socket::{READ_SIZE, Socket};

/// Reading ahead begins when the client has read nothing for this long. One that reads while it writes only needs backpressure.
const DELAY: Duration = Duration::from_millis(10);
/// A client that has more to send, gets no room and reads nothing for this long is deadlocked.
const DEADLOCK: Duration = Duration::from_secs(3);

/// Unparsed input, in chunks that are freed one by one.
#[derive(Debug, Default)]
pub(super) struct ReadAheadBuffer {
    chunks: VecDeque<BytesMut>,
    bytes: usize,
    delay: Option<Pin<Box<Sleep>>>,
    deadlock: Option<Pin<Box<Sleep>>>,
}

impl ReadAheadBuffer {
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The client has read something.
    pub(super) fn note_progress(&mut self) {
        (self.delay, self.deadlock) = (None, None);
    }

    /// Moves the oldest chunk to `input`. Returns false if there is none.
    pub(super) fn pop_into(&mut self, input: &mut BytesMut) -> bool {
        let Some(chunk) = self.chunks.pop_front() else {
            return false;
        };
        self.bytes -= chunk.len();
        input.extend_from_slice(&chunk);
        true
    }

    /// Reads a chunk or makes room for one. Pending at the end of the input too: the blocked write wakes the session.
    pub(super) fn poll_fill(
        &mut self,
        stream: &mut Socket,
        account: &MemoryAccount,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(
            self.delay
                .get_or_insert_with(|| Box::pin(sleep(DELAY)))
                .as_mut()
                .poll(cx)
        );
        if account.has_room() {
            let mut chunk = BytesMut::new();
            if ready!(stream.receive(&mut chunk, cx))? == 0 {
                return Poll::Pending;
            }
            self.bytes += chunk.len();
            match self.chunks.back_mut() {
                Some(last) if last.len() + chunk.len() <= READ_SIZE => last.extend_from_slice(&chunk),
                _ => self.chunks.push_back(chunk),
            }
        } else {
            if ready!(stream.tcp().poll_peek(cx, &mut ReadBuf::new(&mut [0])))? == 0 {
                return Poll::Pending;
            }
            ready!(
                self.deadlock
                    .get_or_insert_with(|| Box::pin(sleep(DEADLOCK)))
                    .as_mut()
                    .poll(cx)
            );
            account.make_room();
            // The evicted clients release their buffers during the next delay.
            self.delay = None;
        }
        self.deadlock = None;
        Poll::Ready(Ok(()))
    }
}
