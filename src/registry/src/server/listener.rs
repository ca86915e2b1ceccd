//! Accepts HTTP or HTTPS connections, bounded in number and idle time.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_api::preauth_limit::{Evictable, PreAuthLimiter, PreAuthLimits};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::Service as _;

use crate::config::TlsConfig;
use crate::wire::REQUEST_TIMEOUT;
use crate::{Error, Result};

/// Beyond these, a new connection replaces the oldest.
const CONNECTIONS: PreAuthLimits = PreAuthLimits {
    total: 768,
    per_address: 256,
};
/// For a TLS handshake, and between requests.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Bounds how long a client that stops reading holds a response.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(60);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
const ACCEPT_RETRY: Duration = Duration::from_millis(50);
const BUFFER_BYTES: usize = 64 << 10;

pub(super) fn acceptor(config: &TlsConfig) -> Result<TlsAcceptor> {
    let load = || -> Result<rustls::ServerConfig, Box<dyn std::error::Error>> {
        let chain = CertificateDer::pem_file_iter(&config.cert)?.collect::<Result<Vec<_>, _>>()?;
        let key = PrivateKeyDer::from_pem_file(&config.key)?;
        let builder =
            rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        Ok(builder
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(chain, key)?)
    };
    load().map(|tls| TlsAcceptor::from(Arc::new(tls))).map_err(|error| {
        let message = format!(
            "tls: cannot load `{}` and `{}`: {error}",
            config.cert.display(),
            config.key.display()
        );
        Error::invalid(message, "give a PEM certificate and its private key")
    })
}

pub(super) async fn serve(listener: TcpListener, tls: Option<TlsAcceptor>, app: Router, shutdown: CancellationToken) {
    let (places, tasks) = (PreAuthLimiter::new(CONNECTIONS), TaskTracker::new());
    while let Some(accepted) = shutdown.run_until_cancelled(listener.accept()).await {
        let Ok((stream, peer)) = accepted else {
            sleep(ACCEPT_RETRY).await;
            continue;
        };
        let Some(place) = places.admit(peer.ip()) else {
            continue;
        };
        let _ = stream.set_nodelay(true);
        let (tls, app, shutdown) = (tls.clone(), app.clone(), shutdown.clone());
        tasks.spawn(async move {
            let stream = Evictable::new(stream, &place);
            let Some(tls) = tls else {
                return connection(stream, app, shutdown).await;
            };
            if let Ok(Ok(stream)) = timeout(IDLE_TIMEOUT, tls.accept(stream)).await {
                connection(Box::new(stream), app, shutdown).await;
            }
        });
    }
    drop(listener);
    tasks.close();
    let _ = timeout(SHUTDOWN_TIMEOUT, tasks.wait()).await;
}

async fn connection(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    app: Router,
    shutdown: CancellationToken,
) {
    let service = service_fn(move |request: http::Request<Incoming>| app.clone().call(request));
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .max_buf_size(BUFFER_BYTES)
        // Otherwise hyper copies each chunk into a buffer that the connection keeps.
        .writev(true)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    tokio::select! {
        _ = connection.as_mut() => return,
        _ = timeout(CONNECTION_LIFETIME, shutdown.cancelled()) => {}
    }
    connection.as_mut().graceful_shutdown();
    let _ = timeout(REQUEST_TIMEOUT + SHUTDOWN_TIMEOUT, connection).await;
}
