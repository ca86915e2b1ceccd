//! A listener for the unauthenticated plain-HTTP ports (health and metrics). It limits the number and idle time of
//! connections, so that clients cannot exhaust the process's file descriptors.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, Sleep, sleep};

use crate::preauth_limit::{Evictable, PreAuthLimiter, PreAuthLimits, PreAuthPermit};

/// Probes and monitoring systems need few connections. At the limit, a new connection evicts the oldest.
const LIMITS: PreAuthLimits = PreAuthLimits {
    total: 64,
    per_address: 32,
};
/// Longer than the scrape interval of a monitoring system that keeps its connection open.
const IDLE_MAX: Duration = Duration::from_secs(150);
/// The pause after a failed accept, for example because of too many open files.
const PAUSE: Duration = Duration::from_millis(50);

/// A listener with a connection limit and an idle timeout.
#[derive(Debug)]
pub struct OpenPort {
    listener: TcpListener,
    limiter: Arc<PreAuthLimiter>,
    idle_max: Duration,
}

impl OpenPort {
    /// Wraps a listener.
    #[must_use]
    pub fn new(listener: TcpListener) -> Self {
        Self {
            listener,
            limiter: PreAuthLimiter::new(LIMITS),
            idle_max: IDLE_MAX,
        }
    }
}

impl axum::serve::Listener for OpenPort {
    type Io = LimitedConnection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (LimitedConnection, SocketAddr) {
        loop {
            let Ok((stream, from)) = self.listener.accept().await else {
                sleep(PAUSE).await;
                continue;
            };
            // No connection here is ever authenticated, so one can always be evicted.
            if let Some(permit) = self.limiter.admit(from.ip()) {
                let connection = LimitedConnection {
                    stream: Evictable::new(stream, &permit),
                    _permit: permit,
                    idle: Box::pin(sleep(self.idle_max)),
                    idle_max: self.idle_max,
                };
                return (connection, from);
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// A connection that fails when it is evicted or has been idle for too long.
#[derive(Debug)]
pub struct LimitedConnection {
    stream: Evictable<TcpStream>,
    _permit: PreAuthPermit,
    idle: Pin<Box<Sleep>>,
    idle_max: Duration,
}

impl LimitedConnection {
    /// Resets the idle timer if the I/O is ready, and fails once the timer expires.
    fn with_idle_timeout<T>(
        &mut self,
        context: &mut Context<'_>,
        progress: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if progress.is_ready() {
            let until = Instant::now() + self.idle_max;
            self.idle.as_mut().reset(until);
            return progress;
        }
        ready!(self.idle.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for LimitedConnection {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let progress = Pin::new(&mut self.stream).poll_read(context, into);
        self.with_idle_timeout(context, progress)
    }
}

impl AsyncWrite for LimitedConnection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let progress = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.with_idle_timeout(context, progress)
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
    use axum::serve::Listener as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    async fn port(idle_max: Duration) -> OpenPort {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        OpenPort {
            idle_max,
            ..OpenPort::new(listener)
        }
    }

    #[tokio::test]
    async fn idle_connections_are_evicted_for_new_ones() {
        let mut port = port(IDLE_MAX).await;
        let address = port.local_addr().unwrap();
        let (mut silent, mut visits) = (Vec::new(), Vec::new());
        for _ in 0..=LIMITS.per_address {
            silent.push(TcpStream::connect(address).await.unwrap());
            visits.push(port.accept().await.0);
        }
        assert!(visits[0].read_u8().await.is_err(), "the oldest had to go");
        let newest = visits.last_mut().unwrap();
        silent.last_mut().unwrap().write_u8(7).await.unwrap();
        assert_eq!(newest.read_u8().await.unwrap(), 7);
    }

    #[tokio::test]
    async fn an_idle_connection_is_closed() {
        let mut port = port(Duration::from_millis(20)).await;
        let _silent = TcpStream::connect(port.local_addr().unwrap()).await.unwrap();
        let (mut connection, _) = port.accept().await;
        assert_eq!(connection.read_u8().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
