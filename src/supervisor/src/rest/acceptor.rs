//! Accepts API connections. Those that have not presented a token are limited, and new ones evict old ones.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::middleware::AddExtension;
use axum_server::accept::{Accept, NoDelayAcceptor};
use axum_server::tls_rustls::{RustlsAcceptor, RustlsConfig};
use quorate_api::strangers::{Evictable, Places, Stranger, Strangers};
use tokio::net::TcpStream;
use tower::Layer as _;

/// The limit on connections that have not presented a token. A browser opens six, a monitoring system one.
const STRANGERS: Places = Places {
    total: 256,
    per_address: 128,
};
/// Timeout for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

type Tls = RustlsAcceptor<NoDelayAcceptor>;

/// A connection's peer address and pre-authentication slot. Handlers find it in the request's extensions.
#[derive(Debug)]
pub(super) struct Visit {
    pub(super) from: SocketAddr,
    pub(super) stranger: Stranger,
}

/// A TLS acceptor that limits unauthenticated connections.
#[derive(Clone)]
pub(super) struct LimitedAcceptor {
    tls: Tls,
    strangers: Arc<Strangers>,
}

impl LimitedAcceptor {
    pub(super) fn new(config: RustlsConfig) -> Self {
        let tls = RustlsAcceptor::new(config)
            .handshake_timeout(HANDSHAKE_TIMEOUT)
            .acceptor(NoDelayAcceptor::new());
        Self {
            tls,
            strangers: Strangers::new(STRANGERS),
        }
    }

    fn visit(&self, stream: &TcpStream) -> io::Result<Visit> {
        let from = stream.peer_addr()?;
        let stranger = self.strangers.admit(from.ip());
        let stranger = stranger.ok_or_else(|| io::Error::other("too many connections without a token"))?;
        Ok(Visit { from, stranger })
    }
}

impl<S: Send + 'static> Accept<TcpStream, S> for LimitedAcceptor {
    type Stream = Evictable<<Tls as Accept<TcpStream, S>>::Stream>;
    type Service = AddExtension<<Tls as Accept<TcpStream, S>>::Service, Arc<Visit>>;
    type Future = Pin<Box<dyn Future<Output = io::Result<(Self::Stream, Self::Service)>> + Send>>;

    fn accept(&self, stream: TcpStream, service: S) -> Self::Future {
        let visit = self.visit(&stream);
        let accepted = self.tls.accept(stream, service);
        Box::pin(async move {
            let visit = visit?;
            let (stream, service) = tokio::select! {
                accepted = accepted => accepted?,
                () = visit.stranger.evicted() => return Err(io::ErrorKind::ConnectionAborted.into()),
            };
            let stream = Evictable::new(stream, &visit.stranger);
            Ok((stream, Extension(Arc::new(visit)).layer(service)))
        })
    }
}
