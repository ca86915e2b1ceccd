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
use quorate_api::preauth_limit::{Evictable, PreAuthLimiter, PreAuthLimits, PreAuthPermit};
use tokio::net::TcpStream;
use tower::Layer as _;

/// The limit on connections that have not presented a token. A browser opens six, a monitoring system one.
const PRE_AUTH_LIMITS: PreAuthLimits = PreAuthLimits {
    total: 256,
    per_address: 128,
};
/// Timeout for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

type Tls = RustlsAcceptor<NoDelayAcceptor>;

/// A connection's peer address, and its permit under `PRE_AUTH_LIMITS`. Handlers find it in the request's extensions.
#[derive(Debug)]
pub(super) struct ConnectionInfo {
    pub(super) from: SocketAddr,
    pub(super) pre_auth_permit: PreAuthPermit,
}

/// A TLS acceptor that limits unauthenticated connections.
#[derive(Clone)]
pub(super) struct LimitedAcceptor {
    tls: Tls,
    pre_auth: Arc<PreAuthLimiter>,
}

impl LimitedAcceptor {
    pub(super) fn new(config: RustlsConfig) -> Self {
        let tls = RustlsAcceptor::new(config)
            .handshake_timeout(HANDSHAKE_TIMEOUT)
            .acceptor(NoDelayAcceptor::new());
        Self {
            tls,
            pre_auth: PreAuthLimiter::new(PRE_AUTH_LIMITS),
        }
    }

    fn connection_info(&self, stream: &TcpStream) -> io::Result<ConnectionInfo> {
        let from = stream.peer_addr()?;
        let pre_auth_permit = self.pre_auth.admit(from.ip());
        let pre_auth_permit =
            pre_auth_permit.ok_or_else(|| io::Error::other("too many connections without a token"))?;
        Ok(ConnectionInfo { from, pre_auth_permit })
    }
}

impl<S: Send + 'static> Accept<TcpStream, S> for LimitedAcceptor {
    type Stream = Evictable<<Tls as Accept<TcpStream, S>>::Stream>;
    type Service = AddExtension<<Tls as Accept<TcpStream, S>>::Service, Arc<ConnectionInfo>>;
    type Future = Pin<Box<dyn Future<Output = io::Result<(Self::Stream, Self::Service)>> + Send>>;

    fn accept(&self, stream: TcpStream, service: S) -> Self::Future {
        let connection_info = self.connection_info(&stream);
        let accepted = self.tls.accept(stream, service);
        Box::pin(async move {
            let connection_info = connection_info?;
            let (stream, service) = tokio::select! {
                accepted = accepted => accepted?,
                () = connection_info.pre_auth_permit.evicted() => return Err(io::ErrorKind::ConnectionAborted.into()),
            };
            let stream = Evictable::new(stream, &connection_info.pre_auth_permit);
            Ok((stream, Extension(Arc::new(connection_info)).layer(service)))
        })
    }
}
