//! The certificates of a node, replaceable while it runs.

use std::fmt;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;

/// Limits the number of concurrent TLS handshakes. The callback takes the client's address and returns a future that
/// completes when the handshake must be aborted. Dropping the future releases the slot.
#[derive(Clone)]
pub struct HandshakeLimit(Arc<HandshakeCallback>);

type HandshakeCallback = dyn Fn(IpAddr) -> Pending + Send + Sync;
type Pending = Pin<Box<dyn Future<Output = ()> + Send>>;

impl HandshakeLimit {
    /// Creates a limit from its callback.
    pub fn new<F>(begin: impl Fn(IpAddr) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Self(Arc::new(move |from| Box::pin(begin(from))))
    }

    /// No limit, for a trusted network.
    #[must_use]
    pub fn none() -> Self {
        Self::new(|_| std::future::pending())
    }

    /// Returns a future that completes when the handshake with `from` must be aborted.
    pub(super) fn begin(&self, from: IpAddr) -> Pending {
        (self.0)(from)
    }
}

impl fmt::Debug for HandshakeLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HandshakeLimit").finish_non_exhaustive()
    }
}

/// Reports the revocation of a peer's certificate. The callback takes the peer's certificate chain and returns a
/// future; the connection is closed when that completes.
#[derive(Clone)]
pub struct Revocations(Arc<RevocationCallback>);

type RevocationCallback = dyn Fn(Vec<CertificateDer<'static>>) -> Pending + Send + Sync;

impl Revocations {
    /// Creates the revocation source from its callback.
    pub fn new<F>(revoked: impl Fn(Vec<CertificateDer<'static>>) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Self(Arc::new(move |chain| Box::pin(revoked(chain))))
    }

    /// Nothing is ever revoked.
    #[must_use]
    pub fn none() -> Self {
        Self::new(|_| std::future::pending())
    }

    /// Returns a future that completes when the leaf certificate of `chain` is revoked.
    pub(super) fn revoked(&self, chain: Vec<CertificateDer<'static>>) -> Pending {
        (self.0)(chain)
    }
}

impl fmt::Debug for Revocations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Revocations").finish_non_exhaustive()
    }
}

/// The client and server configurations for mutual TLS. The server must require client certificates from the
/// deployment's CA; this crate checks that they have the supervisor role. Certificates renewed through a rustls
/// resolver take effect automatically, but new CAs need [`Node::reload_tls`](crate::Node::reload_tls).
#[derive(Debug, Clone)]
pub struct Tls {
    /// For calls to peers; presents this supervisor's certificate.
    pub client: Arc<rustls::ClientConfig>,
    /// For calls from peers.
    pub server: Arc<rustls::ServerConfig>,
    /// Limits connections that have not authenticated yet. A reload does not replace it.
    pub handshakes: HandshakeLimit,
    /// Closes established connections whose certificate is revoked. A reload does not replace it.
    pub revocations: Revocations,
}

impl Tls {
    /// The server side, with HTTP/2 as the only protocol.
    pub(crate) fn server_h2(&self) -> Arc<rustls::ServerConfig> {
        let mut server = (*self.server).clone();
        server.alpn_protocols = vec![b"h2".to_vec()];
        Arc::new(server)
    }
}
