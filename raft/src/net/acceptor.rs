//! Accepts TLS connections and checks the peer's role. One CA signs the certificates of all roles, so a valid
//! certificate is not enough: it must also carry the supervisors' DNS name.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum_server::accept::{Accept, NoDelayAcceptor};
use axum_server::tls_rustls::{RustlsAcceptor, RustlsConfig};
use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

use super::revocable::RevocableStream;
use super::tls::Tls;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

/// TLS with TCP_NODELAY and the role check.
#[derive(Clone)]
pub(super) struct SupervisorAcceptor {
    tls: RustlsAcceptor<NoDelayAcceptor>,
    name: Arc<ServerName<'static>>,
    shared: Tls,
}

impl SupervisorAcceptor {
    pub(super) fn new(config: RustlsConfig, name: ServerName<'static>, shared: Tls) -> Self {
        let tls = RustlsAcceptor::new(config)
            .handshake_timeout(HANDSHAKE_TIMEOUT)
            .acceptor(NoDelayAcceptor::new());
        Self {
            tls,
            name: Arc::new(name),
            shared,
        }
    }
}

impl<S> Accept<TcpStream, S> for SupervisorAcceptor
where
    S: Send + 'static,
{
    type Stream = RevocableStream<<RustlsAcceptor<NoDelayAcceptor> as Accept<TcpStream, S>>::Stream>;
    type Service = <RustlsAcceptor<NoDelayAcceptor> as Accept<TcpStream, S>>::Service;
    type Future = Pin<Box<dyn Future<Output = io::Result<(Self::Stream, Self::Service)>> + Send>>;

    fn accept(&self, stream: TcpStream, service: S) -> Self::Future {
        // Completes if the limit on concurrent handshakes aborts this one.
        let evicted = stream.peer_addr().map(|from| self.shared.handshakes.begin(from.ip()));
        let accepted = self.tls.accept(stream, service);
        let name = Arc::clone(&self.name);
        let revocations = self.shared.revocations.clone();
        Box::pin(async move {
            let (stream, service) = tokio::select! {
                accepted = accepted => accepted?,
                () = evicted? => return Err(io::Error::new(io::ErrorKind::ConnectionAborted, "silent while others wait")),
            };
            check_role(&stream, &name)?;
            let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
            Ok((RevocableStream::new(stream, revocations.revoked(chain)), service))
        })
    }
}

fn check_role(stream: &TlsStream<TcpStream>, name: &ServerName<'_>) -> io::Result<()> {
    let refused = |why: String| {
        io::Error::new(
            io::ErrorKind::PermissionDenied,
            format!("the peer's certificate is not a supervisor's: {why}"),
        )
    };
    let certificates = stream.get_ref().1.peer_certificates();
    let first = certificates
        .and_then(|chain| chain.first())
        .ok_or_else(|| refused("there is none".to_owned()))?;
    ParsedCertificate::try_from(first)
        .and_then(|certificate| verify_server_name(&certificate, name))
        .map_err(|error| refused(error.to_string()))
}
