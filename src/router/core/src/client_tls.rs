//! TLS towards clients.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use sha2::{Digest as _, Sha256};
use thiserror::Error;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::{CryptoProvider, aws_lc_rs};
use tokio_rustls::rustls::pki_types::pem::{Error as PemError, PemObject as _};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::{RootCertStore, ServerConfig};
use tokio_util::sync::CancellationToken;

use crate::config::ClientTls as Files;

/// How often the certificate files are reloaded. Certificates are replaced days before they expire.
const RELOAD_INTERVAL: Duration = Duration::from_secs(30);

/// The certificate that clients see; replaced as a whole.
#[derive(Debug)]
pub struct ClientTls {
    source: Source,
    current: ArcSwap<ServerConfig>,
}

#[derive(Debug)]
enum Source {
    Files(Files),
    SelfSigned { fingerprint: [u8; 32] },
}

/// A certificate or key file cannot be used.
#[derive(Debug, Error)]
#[error("`{}` (`client_tls.{field}`) cannot be used: {why}", path.display())]
pub struct ClientTlsError {
    field: &'static str,
    path: PathBuf,
    why: String,
}

impl ClientTls {
    /// Reads the files.
    pub fn load(files: &Files) -> Result<Self, ClientTlsError> {
        Ok(Self {
            source: Source::Files(files.clone()),
            current: ArcSwap::from(read(files)?),
        })
    }

    /// Generates a certificate that lasts as long as the process.
    pub fn self_signed() -> Result<Self, Box<dyn std::error::Error>> {
        let key = quorate_api::pki::generate_key()?;
        let params = rcgen::CertificateParams::new(["localhost".to_owned()])?;
        let certificate = params.self_signed(&key)?.der().clone();
        let fingerprint = Sha256::digest(&certificate).into();
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let mut config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key)?;
        // A client needs the certificate to check `fingerprint_proof`, and a resumed session does not send it.
        config.send_tls13_tickets = 0;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        Ok(Self {
            source: Source::SelfSigned { fingerprint },
            current: ArcSwap::from_pointee(config),
        })
    }

    /// Whether clients need [`Self::fingerprint_proof`] to verify the certificate.
    pub const fn is_self_signed(&self) -> bool {
        matches!(self.source, Source::SelfSigned { .. })
    }

    /// The info field of a login's OK packet. It shows a MariaDB client that the owner of the self-signed certificate knows the
    /// account's password hash.
    pub fn fingerprint_proof(&self, password_hash: &[u8], scramble: &[u8]) -> Option<String> {
        let Source::SelfSigned { fingerprint } = &self.source else {
            return None;
        };
        let hash = Sha256::new().chain_update(password_hash).chain_update(scramble);
        let digest = hash.chain_update(fingerprint).finalize();
        let hex: String = digest.iter().map(|byte| format!("{byte:02X}")).collect();
        Some(format!("\x01{hex}"))
    }

    /// Reads the files again; the present certificate stays on an error.
    pub fn reload(&self) -> Result<(), ClientTlsError> {
        if let Source::Files(files) = &self.source {
            self.current.store(read(files)?);
        }
        Ok(())
    }

    /// Reloads the files periodically until `stop`. If they are unusable, the current certificate stays in place.
    pub async fn reload_periodically(self: Arc<Self>, stop: CancellationToken) {
        let mut failing = false;
        while !self.is_self_signed() {
            tokio::select! {
                () = stop.cancelled() => return,
                () = sleep(RELOAD_INTERVAL) => {}
            }
            let tls = self.clone();
            let Ok(read) = spawn_blocking(move || tls.reload()).await else {
                continue;
            };
            match read {
                Ok(()) => failing = false,
                Err(error) => {
                    if !std::mem::replace(&mut failing, true) {
                        tracing::error!(%error, "the replaced certificate for clients cannot be used; the present one stays");
                    }
                }
            }
        }
    }

    /// An acceptor with the current certificate.
    pub fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(self.current.load_full())
    }

    /// Whether clients without TLS are refused.
    pub const fn required(&self) -> bool {
        matches!(&self.source, Source::Files(files) if files.required)
    }
}

fn read(files: &Files) -> Result<Arc<ServerConfig>, ClientTlsError> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let unusable = |field, path: &Path, why: String| ClientTlsError {
        field,
        path: path.to_owned(),
        why,
    };
    let builder = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .map_err(|error| unusable("cert", &files.cert, error.to_string()))?;
    let builder = match &files.ca {
        None => builder.with_no_client_auth(),
        Some(ca) => {
            let verifier = verifier(ca, provider).map_err(|why| unusable("ca", ca, why))?;
            builder.with_client_cert_verifier(verifier)
        }
    };
    let chain = certificates(&files.cert).map_err(|error| unusable("cert", &files.cert, error.to_string()))?;
    let key =
        PrivateKeyDer::from_pem_file(&files.key).map_err(|error| unusable("key", &files.key, error.to_string()))?;
    let config = builder.with_single_cert(chain, key);
    Ok(Arc::new(
        config.map_err(|error| unusable("cert", &files.cert, error.to_string()))?,
    ))
}

fn verifier(ca: &Path, provider: Arc<CryptoProvider>) -> Result<Arc<dyn ClientCertVerifier>, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(ca).map_err(|error| error.to_string())? {
        roots.add(certificate).map_err(|error| error.to_string())?;
    }
    WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider)
        .build()
        .map_err(|error| error.to_string())
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, PemError> {
    CertificateDer::pem_file_iter(path)?.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `make debian13` checks the proof with MariaDB 11.8's client.
    #[test]
    fn the_proof_has_mariadbs_format() {
        let mut tls = ClientTls::self_signed().unwrap();
        tls.source = Source::SelfSigned { fingerprint: [3; 32] };
        let expected = "\u{1}6F6C2A60B7BDAC09BC4A0BCE7FF78C208B8D6CDDC9AEE220156C134F797D89E3";
        assert_eq!(tls.fingerprint_proof(&[1; 20], &[2; 20]).unwrap(), expected);
    }
}
