//! A TCP connection with optional TLS.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

use super::outgoing::OutputBuffer;

/// The buffer size for one read.
pub(crate) const READ_SIZE: usize = 16 * 1024;

thread_local! {
    /// A read buffer for all clients of a thread. Allocating one for each request costs more than copying the request.
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_SIZE]);
}

/// A TCP connection with optional TLS.
#[derive(Debug)]
pub(crate) enum Socket {
    Plain(TcpStream),
    Tls(Box<Encrypted>),
}

#[derive(Debug)]
pub(crate) struct Encrypted {
    stream: TlsStream<TcpStream>,
    /// The TLS layer may hold bytes that are not yet written to the socket.
    unsent: bool,
}

impl Socket {
    pub(crate) fn encrypted(stream: impl Into<TlsStream<TcpStream>>) -> Self {
        Self::Tls(Box::new(Encrypted {
            stream: stream.into(),
            unsent: false,
        }))
    }

    /// The underlying TCP stream.
    pub(crate) fn tcp(&self) -> &TcpStream {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(tls) => tls.stream.get_ref().0,
        }
    }

    /// Whether everything that [`Self::send`] has accepted has reached the kernel.
    pub(crate) fn is_flushed(&self) -> bool {
        !matches!(self, Self::Tls(tls) if tls.unsent)
    }

    /// Whether the peer is known to have closed the connection.
    pub(crate) fn has_ended(&self) -> bool {
        match self {
            Self::Plain(stream) => {
                !matches!(stream.try_read(&mut [0]), Err(error) if error.kind() == ErrorKind::WouldBlock)
            }
            // Pending bytes need not be application data: they may be a TLS session ticket.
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

    /// Appends the available bytes to `input` and returns their number. An empty `input` grows only as far as needed.
    pub(crate) fn receive(&mut self, input: &mut BytesMut, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if !input.is_empty() {
            input.reserve(READ_SIZE);
            return std::pin::pin!(self.read_buf(input)).poll(cx);
        }
        SCRATCH.with_borrow_mut(|scratch| {
            let mut read = ReadBuf::new(scratch);
            ready!(Pin::new(self).poll_read(cx, &mut read))?;
            input.extend_from_slice(read.filled());
            Poll::Ready(Ok(input.len()))
        })
    }

    /// Writes as much as possible without blocking, and returns the number of bytes.
    pub(crate) fn send(&mut self, out: &mut OutputBuffer, cx: &mut Context<'_>) -> io::Result<usize> {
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
