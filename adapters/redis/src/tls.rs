//! Encrypted connections to nodes.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tokio_rustls::{Connect, TlsConnector};

use crate::TlsError;
use crate::stalled::StalledConnections;

/// The trusted CA and the client certificate. Replaced files take effect with the next connection.
#[derive(Debug, Clone)]
pub struct Tls(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    ca: PathBuf,
    /// Certificate chain and key.
    client_identity: Option<(PathBuf, PathBuf)>,
    name: Option<ServerName<'static>>,
    read: Mutex<(Option<SystemTime>, Arc<ClientConfig>)>,
    /// Slow connections whose caller gave up, for the next caller to continue. Shared by all clients with these
    /// settings.
    stalled: StalledConnections,
}

impl Tls {
    /// Loads the TLS files. `ca` signs the nodes' certificates. `client_identity` is the client certificate and key, which nodes
    /// require unless `tls-auth-clients` is off. `name` is the name expected in every node's certificate; without it,
    /// the node's address is expected.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn load(ca: &Path, client_identity: Option<(&Path, &Path)>, name: Option<&str>) -> Result<Self, TlsError> {
        let name = name.map(|name| {
            let parsed = ServerName::try_from(name.to_owned());
            parsed.map_err(|_| TlsError::new(Path::new(name), "it is not a valid certificate name"))
        });
        let client_identity = client_identity.map(|(cert, key)| (cert.to_owned(), key.to_owned()));
        let config = read(ca, client_identity.as_ref())?;
        Ok(Self(Arc::new(Inner {
            read: Mutex::new((modified_at(ca, client_identity.as_ref()), config)),
            ca: ca.to_owned(),
            client_identity,
            name: name.transpose()?,
            stalled: StalledConnections::default(),
        })))
    }

    /// Encrypts a connection to the node at `address` (`host:port`).
    ///
    /// # Errors
    /// The node does not support TLS, or either side rejects the other's certificate.
    pub async fn connect(&self, address: &str, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        self.handshake(address, stream)?.await
    }

    pub(crate) fn stalled(&self) -> &StalledConnections {
        &self.0.stalled
    }

    pub(crate) fn handshake(&self, address: &str, stream: TcpStream) -> io::Result<Connect<TcpStream>> {
        let name = match &self.0.name {
            Some(name) => name.clone(),
            None => {
                let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
                let host = host.trim_matches(['[', ']']).to_owned();
                ServerName::try_from(host).map_err(io::Error::other)?
            }
        };
        Ok(TlsConnector::from(self.config()).connect(name, stream))
    }

    fn config(&self) -> Arc<ClientConfig> {
        let mut last = self.0.read.lock().unwrap_or_else(PoisonError::into_inner);
        let changed = modified_at(&self.0.ca, self.0.client_identity.as_ref());
        // If the files are missing or only partly replaced, keep the previous configuration.
        if changed.is_some()
            && changed != last.0
            && let Ok(config) = read(&self.0.ca, self.0.client_identity.as_ref())
        {
            *last = (changed, config);
        }
        last.1.clone()
    }
}

/// The latest modification time of the files.
fn modified_at(ca: &Path, client_identity: Option<&(PathBuf, PathBuf)>) -> Option<SystemTime> {
    let client_identity = client_identity
        .into_iter()
        .flat_map(|(cert, key)| [cert.as_path(), key.as_path()]);
    let times = client_identity
        .chain([ca])
        .map(|path| fs::metadata(path).and_then(|file| file.modified()).ok());
    times.collect::<Option<Vec<_>>>()?.into_iter().max()
}

fn read(ca: &Path, client_identity: Option<&(PathBuf, PathBuf)>) -> Result<Arc<ClientConfig>, TlsError> {
    let chain = |path: &Path| {
        let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        read.map_err(|error| TlsError::new(path, error))
    };
    let mut roots = RootCertStore::empty();
    for certificate in chain(ca)? {
        roots.add(certificate).map_err(|error| TlsError::new(ca, error))?;
    }
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let builder = builder.with_safe_default_protocol_versions();
    let builder = builder
        .map_err(|error| TlsError::new(ca, error))?
        .with_root_certificates(roots);
    let config = match client_identity {
        None => builder.with_no_client_auth(),
        Some((cert, key)) => {
            let client_identity = PrivateKeyDer::from_pem_file(key).map_err(|error| TlsError::new(key, error))?;
            let config = builder.with_client_auth_cert(chain(cert)?, client_identity);
            config.map_err(|error| TlsError::new(cert, error))?
        }
    };
    Ok(Arc::new(config))
}
