//! Mutual TLS whose certificates can be replaced without a restart.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwap;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, ServerConfig};
use rustls_pki_types::{CertificateDer, ServerName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::sync::watch;
use tokio_rustls::client::TlsStream;

mod certificate;
mod inspect;
mod material;
mod operator;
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
pub use inspect::{Expected, inspect};
use material::Material;
pub(crate) use operator::operator;
use reload::{CurrentClientVerifier, CurrentKey, CurrentServerVerifier};
use tickets::{CurrentTicketCache, CurrentTicketer};
pub use upkeep::keep_fresh;

/// The certificate files of one process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TlsFiles {
    /// PEM of the root that signs every peer.
    pub ca: PathBuf,
    /// PEM of this process's certificate chain.
    pub cert: PathBuf,
    /// PEM of its key.
    pub key: PathBuf,
    /// PEM of the authority's revocation list, as `quorate pki revoke` writes it. The default is the file beside `ca`
    /// with the extension `.crl`, if it exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crl: Option<PathBuf>,
    /// Refuse peers whose certificate names no cluster. Enable it once all certificates name one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub require_cluster: bool,
}

impl TlsFiles {
    /// Uses these three files and the defaults.
    #[must_use]
    pub const fn new(ca: PathBuf, cert: PathBuf, key: PathBuf) -> Self {
        Self {
            ca,
            cert,
            key,
            crl: None,
            require_cluster: false,
        }
    }
}

/// The role of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// A supervisor.
    Supervisor,
    /// An agent.
    Agent,
    /// A router.
    Router,
    /// A Redis server. It accepts connections from Quorate's components but dials none of them.
    Redis,
    /// A master, volume server, filer or S3 gateway of SeaweedFS. These dial only each other.
    Seaweedfs,
    /// The backup worker. Agents let it read all MariaDB data.
    Backup,
}

impl Role {
    /// DNS name that every certificate of the role carries, for peers that dial by address.
    #[must_use]
    pub const fn dns_suffix(self) -> &'static str {
        match self {
            Self::Supervisor => "supervisor.quorate",
            Self::Agent => "agent.quorate",
            Self::Router => "router.quorate",
            Self::Redis => "redis.quorate",
            Self::Seaweedfs => "seaweedfs.quorate",
            Self::Backup => "backup.quorate",
        }
    }

    /// DNS name of one peer, for example `m1.agent.quorate`.
    #[must_use]
    pub fn dns_name(self, name: &str) -> String {
        format!("{name}.{}", self.dns_suffix())
    }
}

/// A peer's authenticated name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerName {
    /// Its role.
    pub role: Role,
    /// Its id.
    pub name: String,
}

impl fmt::Display for PeerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.role.dns_name(&self.name))
    }
}

/// Why TLS could not be set up, or a certificate is unusable.
#[derive(Debug, Error)]
pub enum TlsError {
    /// A file is missing or not PEM.
    #[error("cannot read `{}`: {why}; make certificates with `quorate pki init`", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// Key and certificate do not belong together, or the root is unusable.
    #[error("`{}` is unusable: {why}", path.display())]
    Unusable {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// A peer's certificate has no Quorate name.
    #[error("the peer's certificate names no supervisor, agent or router of Quorate; issue it with `quorate pki`")]
    NamelessPeer,
    /// The operating system provided no random numbers for the session ticket keys.
    #[error("no keys for session tickets could be made: {0}")]
    Tickets(rustls::Error),
    /// A host name is not a DNS name or address.
    #[error("`{0}` is not a DNS name or address")]
    BadName(String),
}

impl From<TlsError> for io::Error {
    fn from(error: TlsError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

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
        let changed = !material.is(&self.current.load());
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
        let Some(shown) = chain.first() else {
            return std::future::pending().await;
        };
        while !self.current.load().trust.is_revoked(shown) {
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
