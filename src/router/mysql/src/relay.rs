//! Relays bytes in both directions, with one write per read.
//!
//! Both directions read into one buffer per thread and write from it immediately. Only bytes that a slow peer does not
//! accept are copied to the connection, which reads nothing more until they are sent. Idle connections therefore need
//! no buffers, and a slow direction at most one.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use metrics::Counter;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Four TLS records. Larger reads gain nothing, since a record is 16 KiB.
const SCRATCH_BYTES: usize = 64 * 1024;
/// The counters are shared by all connections, so they are updated only after this many bytes.
const COUNT_EVERY_BYTES: u64 = 256 * 1024;

thread_local! {
    static SCRATCH: RefCell<Box<[u8]>> = RefCell::new(vec![0; SCRATCH_BYTES].into_boxed_slice());
}

/// Which side closed first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Closed {
    /// The application.
    Client,
    /// The server or its agent's proxy.
    Server,
}

/// Relays until either side closes and all of its bytes have been passed on. MySQL does not use half-closed
/// connections, so none is kept.
pub(crate) async fn relay<C, S>(
    client: &mut C,
    server: &mut S,
    bytes_to_server: &Counter,
    bytes_to_client: &Counter,
) -> io::Result<Closed>
where
    C: AsyncRead + AsyncWrite + Unpin,
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut to_client = Pipe::new(bytes_to_client);
    let mut to_server = Pipe::new(bytes_to_server);
    poll_fn(|context| {
        // The server is polled first, so that its last packet (a shutdown notice) is delivered.
        if to_client.poll(context, Pin::new(server), Pin::new(client))?.is_ready() {
            return Poll::Ready(Ok(Closed::Server));
        }
        if to_server.poll(context, Pin::new(client), Pin::new(server))?.is_ready() {
            return Poll::Ready(Ok(Closed::Client));
        }
        Poll::Pending
    })
    .await
}

/// One direction.
struct Pipe<'a> {
    /// Read, but not yet taken by the writer.
    rest: Bytes,
    /// Taken by the writer, but perhaps not yet sent.
    unflushed: bool,
    uncounted: u64,
    counter: &'a Counter,
}

impl<'a> Pipe<'a> {
    const fn new(counter: &'a Counter) -> Self {
        Self {
            rest: Bytes::new(),
            unflushed: false,
            uncounted: 0,
            counter,
        }
    }

    /// Ready when the reader has ended and the writer has everything.
    fn poll<R, W>(
        &mut self,
        context: &mut Context<'_>,
        mut from: Pin<&mut R>,
        mut to: Pin<&mut W>,
    ) -> Poll<io::Result<()>>
    where
        R: AsyncRead,
        W: AsyncWrite,
    {
        loop {
            while !self.rest.is_empty() {
                let written = ready!(to.as_mut().poll_write(context, &self.rest))?;
                self.record_written(written)?;
                self.rest.advance(written);
            }
            let read =
                SCRATCH.with_borrow_mut(|scratch| self.relay_once(context, scratch, from.as_mut(), to.as_mut()))?;
            match read {
                Poll::Ready(0) => {
                    ready!(to.as_mut().poll_flush(context))?;
                    return Poll::Ready(Ok(()));
                }
                Poll::Ready(_) => {}
                Poll::Pending => {
                    if self.unflushed {
                        ready!(to.as_mut().poll_flush(context))?;
                        self.unflushed = false;
                    }
                    return Poll::Pending;
                }
            }
        }
    }

    /// Reads once and writes the bytes. Those that the writer does not accept go to `rest`.
    fn relay_once<R, W>(
        &mut self,
        context: &mut Context<'_>,
        scratch: &mut [u8],
        from: Pin<&mut R>,
        mut to: Pin<&mut W>,
    ) -> io::Result<Poll<usize>>
    where
        R: AsyncRead,
        W: AsyncWrite,
    {
        let mut buffer = ReadBuf::new(scratch);
        if from.poll_read(context, &mut buffer)?.is_pending() {
            return Ok(Poll::Pending);
        }
        let read = buffer.filled().len();
        let mut rest = buffer.filled();
        while !rest.is_empty() {
            match to.as_mut().poll_write(context, rest)? {
                Poll::Ready(written) => {
                    self.record_written(written)?;
                    rest = rest.get(written..).unwrap_or_default();
                }
                Poll::Pending => {
                    self.rest = Bytes::copy_from_slice(rest);
                    break;
                }
            }
        }
        Ok(Poll::Ready(read))
    }

    fn record_written(&mut self, written: usize) -> io::Result<()> {
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        self.unflushed = true;
        self.uncounted = self.uncounted.saturating_add(written as u64);
        if self.uncounted >= COUNT_EVERY_BYTES {
            self.count();
        }
        Ok(())
    }

    fn count(&mut self) {
        self.counter.increment(self.uncounted);
        self.uncounted = 0;
    }
}

impl Drop for Pipe<'_> {
    fn drop(&mut self) {
        self.count();
    }
}

#[cfg(test)]
#[path = "relay_test.rs"]
mod tests;
