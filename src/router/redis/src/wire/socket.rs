//! A connection, encrypted or not.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

use super::outgoing::Outgoing;

/// Room for one read.
pub(crate) const READ: usize = 16 * 1024;

thread_local! {
    /// For all clients of a thread. A buffer of this size for each request costs more than a copy of its few bytes.
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; READ]);
}

/// A connection, encrypted or not.
#[derive(Debug)]
pub(crate) enum Socket {
    Plain(TcpStream),
    Tls(Box<Encrypted>),
}

#[derive(Debug)]
pub(crate) struct Encrypted {
    stream: TlsStream<TcpStream>,
    /// Encrypted bytes that the socket has not taken yet.
    unsent: bool,
}

impl Socket {
    pub(crate) fn encrypted(stream: impl Into<TlsStream<TcpStream>>) -> Self {
        Self::Tls(Box::new(Encrypted {
            stream: stream.into(),
            unsent: false,
        }))
    }

    /// What is below.
    pub(crate) fn tcp(&self) -> &TcpStream {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(tls) => tls.stream.get_ref().0,
        }
    }

    /// Whether the kernel has everything that [`Self::send`] has taken.
    pub(crate) fn is_flushed(&self) -> bool {
        !matches!(self, Self::Tls(tls) if tls.unsent)
    }

    /// Whether the other side has closed it, as far as is known here.
    pub(crate) fn has_ended(&self) -> bool {
        match self {
            Self::Plain(stream) => {
                !matches!(stream.try_read(&mut [0]), Err(error) if error.kind() == ErrorKind::WouldBlock)
            }
            // There may be something that is no data, such as a ticket.
            Self::Tls(_) => {
                let waker = std::task::Waker::noop();
                let mut byte = [0];
                let peeked = self
                    .tcp()
                    .poll_peek(&mut Context::from_waker(waker), &mut ReadBuf::new(&mut byte));
                matches!(peeked, Poll::Ready(Ok(0) | Err(_)))
            }
        }
    }

    /// Appends what has arrived to `input`, and says how much. An empty `input` gets only the room that this needs.
    pub(crate) fn receive(&mut self, input: &mut BytesMut, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if !input.is_empty() {
            input.reserve(READ);
            return std::pin::pin!(self.read_buf(input)).poll(cx);
        }
        SCRATCH.with_borrow_mut(|scratch| {
            let mut read = ReadBuf::new(scratch);
            ready!(Pin::new(self).poll_read(cx, &mut read))?;
            input.extend_from_slice(read.filled());
            Poll::Ready(Ok(input.len()))
        })
    }

    /// Sends as much as the other side takes now. Says how much of it.
    pub(crate) fn send(&mut self, out: &mut Outgoing, cx: &mut Context<'_>) -> io::Result<usize> {
        let mut sent = 0;
        match self {
            Self::Plain(stream) => {
                while !out.is_empty() {
                    match stream.poll_write_ready(cx) {
                        Poll::Pending => break,
                        Poll::Ready(ready) => ready?,
                    }
                    match out.write(stream) {
                        Ok(written) => sent += written,
                        Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                        Err(error) => return Err(error),
                    }
                }
            }
            Self::Tls(tls) => {
                while !out.is_empty() {
                    match Pin::new(&mut tls.stream).poll_write(cx, out.first()) {
                        Poll::Pending => break,
                        Poll::Ready(Ok(0)) => return Err(ErrorKind::WriteZero.into()),
                        Poll::Ready(written) => {
                            let written = written?;
                            out.advance(written);
                            sent += written;
                            tls.unsent = true;
                        }
                    }
                }
                if tls.unsent
                    && let Poll::Ready(flushed) = Pin::new(&mut tls.stream).poll_flush(cx)
                {
                    flushed?;
                    tls.unsent = false;
                }
            }
        }
        Ok(sent)
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            Self::Tls(tls) => Pin::new(&mut tls.stream).poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Tls(tls) => Pin::new(&mut tls.stream).poll_write(cx, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Self::Tls(tls) => Pin::new(&mut tls.stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Tls(tls) => Pin::new(&mut tls.stream).poll_shutdown(cx),
        }
    }
}
