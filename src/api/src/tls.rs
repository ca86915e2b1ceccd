//! Mutual TLS whose certificates can be replaced without a restart.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwap;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ServerConfig};
use rustls_pki_types::{CertificateDer, ServerName};
use tokio::sync::watch;
use tokio_rustls::client::TlsStream;

mod certificate;
mod error;
mod files;
mod inspect;
mod material;
mod operator;
mod peer;
mod reload;
mod renewed;
mod tickets;
mod trust;
mod upkeep;

#[cfg(test)]
#[path = "tls/trust_test.rs"]
mod trust_test;

pub(crate) use certificate::renewal_name;
pub use certificate::{Age, Certificate, Validity, cluster_name};
pub use error::TlsError;
pub use files::TlsFiles;
pub use inspect::{Expected, inspect};
use material::Material;
pub(crate) use operator::operator_client_config;
pub use peer::{PeerName, Role};
use reload::{CurrentClientVerifier, CurrentKey, CurrentServerVerifier, CurrentTicketCache, CurrentTicketer};
pub use upkeep::reload_periodically;

/// One process's TLS identity. Configurations made from it follow every [`Tls::reload`].
#[derive(Debug)]
pub struct Tls {
    files: TlsFiles,
    provider: Arc<CryptoProvider>,
    current: Arc<ArcSwap<Material>>,
    /// Held while `current` is replaced, so that a renewal does not undo a revocation that is read at the same moment.
    replacing: Mutex<()>,
    changes: watch::Sender<()>,
}

impl Tls {
    /// Loads the files.
    ///
    /// # Errors
    /// If a file cannot be read or does not fit the others.
    pub fn load(files: &TlsFiles) -> Result<Arc<Self>, TlsError> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let material = Material::read(files, &provider, &[])?;
        Ok(Arc::new(Self {
            files: files.clone(),
            provider,
            current: Arc::new(ArcSwap::from_pointee(material)),
            replacing: Mutex::default(),
            changes: watch::Sender::new(()),
        }))
    }

    /// Reloads the files, and returns whether a certificate or the revocation list changed. An established connection
    /// ends only if its peer's certificate was revoked. Sessions from before a change are not resumed. On an error, the
    /// old certificates stay in use.
    ///
    /// # Errors
    /// As [`Tls::load`].
    pub fn reload(&self) -> Result<bool, TlsError> {
        let mut material = Material::read(&self.files, &self.provider, &self.chain())?;
        // The lock is not held during the read, which may stall, so a renewal may have arrived meanwhile.
        let _replacing = self.replacing.lock().unwrap_or_else(PoisonError::into_inner);
        material.renew(&self.chain());
        let changed = !material.has_same_certificates(&self.current.load());
        if changed {
            self.current.store(Arc::new(material));
            self.changes.send_replace(());
        }
        Ok(changed)
    }

    /// Subscribes to changes of the certificates.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Resolves when the certificate that a peer presented is revoked. Its connection must then be closed.
    pub async fn revoked(&self, chain: &[CertificateDer<'_>]) {
        let mut changes = self.changes();
        let Some(presented) = chain.first() else {
            return std::future::pending().await;
        };
        while !self.current.load().trust.is_revoked(presented) {
            if changes.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Whether this process's own certificate is on the list of revoked ones.
    #[must_use]
    pub fn is_revoked(&self) -> bool {
        self.chain()
            .first()
            .is_some_and(|own| self.current.load().trust.is_revoked(own))
    }

    /// The revoked certificates with which peers have dialled this process in the last few seconds.
    #[must_use]
    pub fn revoked_callers(&self) -> Vec<Certificate> {
        self.current.load().trust.revoked_callers()
    }

    /// The configuration for dialling peers, with mutual authentication. It has no ALPN; clone it and set that for
    /// HTTP/2.
    #[must_use]
    pub fn client(&self) -> Arc<ClientConfig> {
        let builder = ClientConfig::builder_with_provider(self.provider.clone()).with_safe_default_protocol_versions();
        let builder = infallible(builder);
        let mut config = builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(CurrentServerVerifier(self.current.clone())))
            .with_client_cert_resolver(Arc::new(CurrentKey(self.current.clone())));
        config.resumption = Resumption::store(Arc::new(CurrentTicketCache(self.current.clone())));
        Arc::new(config)
    }

    /// The configuration for links to supervisors. Resumption is disabled, because a ticket from before a renewal would
    /// present the old certificate.
    #[must_use]
    pub fn link_client(&self) -> Arc<ClientConfig> {
        let mut config = Arc::unwrap_or_clone(self.client());
        config.resumption = Resumption::disabled();
        Arc::new(config)
    }

    /// Resolves when the certificate of the peer that was dialled is revoked: the connection must end.
    pub fn server_revoked<S>(self: &Arc<Self>, stream: &TlsStream<S>) -> impl Future<Output = io::Error> + use<S> {
        let (tls, chain) = (
            self.clone(),
            stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec(),
        );
        async move {
            tls.revoked(&chain).await;
            io::Error::new(io::ErrorKind::PermissionDenied, "its certificate was revoked")
        }
    }

    /// For listeners of peers: a certificate of our root is required. No ALPN.
    #[must_use]
    pub fn server_mutual(&self) -> Arc<ServerConfig> {
        let builder = ServerConfig::builder_with_provider(self.provider.clone()).with_safe_default_protocol_versions();
        let mut config = infallible(builder)
            .with_client_cert_verifier(Arc::new(CurrentClientVerifier::new(self.current.clone())))
            .with_cert_resolver(Arc::new(CurrentKey(self.current.clone())));
        config.ticketer = Arc::new(CurrentTicketer(self.current.clone()));
        config.send_tls13_tickets = tickets::PER_HANDSHAKE;
        Arc::new(config)
    }

    /// For the REST API: no client certificate, HTTP/2 and HTTP/1.1.
    #[must_use]
    pub fn server_https(&self) -> Arc<ServerConfig> {
        let builder = ServerConfig::builder_with_provider(self.provider.clone()).with_safe_default_protocol_versions();
        let mut config = infallible(builder)
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(CurrentKey(self.current.clone())));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Arc::new(config)
    }

    /// This process's name, from its own certificate.
    ///
    /// # Errors
    /// If the certificate has no Quorate name.
    pub fn own_name(&self) -> Result<PeerName, TlsError> {
        self.own().map(|own| own.holder)
    }

    /// This process's own certificate.
    ///
    /// # Errors
    /// If the certificate has no Quorate name.
    pub fn own(&self) -> Result<Certificate, TlsError> {
        Certificate::read(&self.current.load().key.cert)
    }

    /// The validity periods of the trusted roots.
    #[must_use]
    pub fn authorities(&self) -> Vec<Validity> {
        self.current.load().roots.iter().filter_map(Validity::read).collect()
    }
}

/// Unwraps the choice of default protocol versions, which fails only if the provider lacks TLS 1.2 and 1.3.
fn infallible<T>(built: Result<T, rustls::Error>) -> T {
    #[expect(
        clippy::expect_used,
        reason = "aws-lc-rs always has the default versions; covered by a test"
    )]
    built.expect("aws-lc-rs supports the default protocol versions")
}

/// The name in a peer's certificate.
///
/// # Errors
/// [`TlsError::NamelessPeer`] if none of its DNS names is a Quorate name.
pub fn peer_name(certs: &[CertificateDer<'_>]) -> Result<PeerName, TlsError> {
    Certificate::read(certs).map(|certificate| certificate.holder)
}

/// The name that a peer's certificate must carry: of one peer, or of any of its role where the name is not known.
///
/// # Errors
/// If the name is not a DNS label.
pub fn server_name(role: Role, name: Option<&str>) -> Result<ServerName<'static>, TlsError> {
    let dns = name.map_or_else(|| role.dns_suffix().to_owned(), |name| role.dns_name(name));
    ServerName::try_from(dns.clone()).map_err(|_| TlsError::BadName(dns))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::pki::Authority;

    #[test]
    fn an_issued_certificate_carries_its_name_and_reloads() {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::create(dir.path(), "test").unwrap();
        let files = authority.issue(Role::Agent, "m1", &["10.0.0.7".into(), "db.local".into()]);
        let files = files.unwrap();
        let tls = Tls::load(&files).unwrap();
        assert_eq!(
            tls.own_name().unwrap(),
            PeerName {
                role: Role::Agent,
                name: "m1".into()
            }
        );
        let _ = (tls.client(), tls.server_mutual(), tls.server_https());
        assert!(!tls.reload().unwrap());
        Authority::load(dir.path())
            .unwrap()
            .issue(Role::Agent, "m1", &[])
            .unwrap();
        assert!(tls.reload().unwrap());
        assert!(Authority::create(dir.path(), "test").is_err(), "never overwritten");
    }

    #[test]
    fn a_missing_file_is_named() {
        let missing = PathBuf::from("/nonexistent/x.crt");
        let files = TlsFiles::new(missing.clone(), missing.clone(), missing);
        assert!(
            Tls::load(&files)
                .unwrap_err()
                .to_string()
                .contains("/nonexistent/x.crt")
        );
    }
}
