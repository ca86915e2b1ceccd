//! A peer's connection that breaks when the peer's certificate is revoked.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream whose reads fail once `revoked` completes.
pub(super) struct RevocableStream<S> {
    stream: S,
    revoked: Pin<Box<dyn Future<Output = ()> + Send>>,
}

impl<S> RevocableStream<S> {
    pub(super) fn new(stream: S, revoked: Pin<Box<dyn Future<Output = ()> + Send>>) -> Self {
        Self { stream, revoked }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for RevocableStream<S> {
    /// Checking on reads is enough, because the server always has a read pending for the next request.
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.revoked.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for RevocableStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_stream_breaks_when_its_peer_is_revoked() {
        let (_peer, stream) = tokio::io::duplex(1);
        let (revoke, revoked) = oneshot::channel::<()>();
        let mut stream = RevocableStream::new(stream, Box::pin(async move { drop(revoked.await) }));
        let later = async {
            tokio::task::yield_now().await;
            revoke.send(())
        };
        let (read, sent) = tokio::join!(stream.read_u8(), later);
        sent.unwrap();
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
    }
}
