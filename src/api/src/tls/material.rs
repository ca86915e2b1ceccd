//! Loads the certificate files.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::Ticketer;
use rustls::server::ProducesTickets;
use rustls::sign::CertifiedKey;
use rustls::{Error, RootCertStore};
use rustls_pki_types::pem::{Error as PemError, PemObject};
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

use super::certificate::Certificate;
use super::tickets::SessionTicketCache;
use super::trust::{Trust, now};
use super::{TlsError, TlsFiles};

/// The content of the certificate files at the last load, with the session state that depends on it.
#[derive(Debug)]
pub(super) struct Material {
    pub(super) key: Arc<CertifiedKey>,
    pub(super) roots: Vec<CertificateDer<'static>>,
    revocations: Vec<CertificateRevocationListDer<'static>>,
    pub(super) trust: Arc<Trust>,
    pub(super) ticketer: Arc<dyn ProducesTickets>,
    pub(super) ticket_cache: SessionTicketCache,
}

impl Material {
    /// Whether both have the same certificates and revocation lists.
    pub(super) fn has_same_certificates(&self, other: &Self) -> bool {
        self.key.cert == other.key.cert && self.roots == other.roots && self.revocations == other.revocations
    }

    /// Reads the files. `presented` is the chain in use, which is kept if it is a renewal of the file's certificate.
    pub(super) fn read(
        files: &TlsFiles,
        provider: &Arc<CryptoProvider>,
        presented: &[CertificateDer<'static>],
    ) -> Result<Self, TlsError> {
        let authorities: Vec<CertificateDer<'static>> = read_pem_objects(&files.ca)?;
        let mut roots = RootCertStore::empty();
        for cert in &authorities {
            roots.add(cert.clone()).map_err(|error| unusable(&files.ca, &error))?;
        }
        if roots.is_empty() {
            return Err(unusable(&files.ca, &"no certificate in it"));
        }
        let chain = read_pem_objects(&files.cert)?;
        let key = PrivateKeyDer::from_pem_file(&files.key).map_err(|error| file_error(&files.key, &error))?;
        let key = CertifiedKey::from_der(chain, key, provider).map_err(|error| match error {
            Error::InconsistentKeys(_) => unusable(
                &files.key,
                &format!("it is not the key of the certificate in `{}`", files.cert.display()),
            ),
            other => unusable(&files.cert, &other),
        })?;
        let list = files.revocations();
        let revocations = list.as_deref().map(read_pem_objects).transpose()?.unwrap_or_default();
        // A truncated file must not make revoked certificates valid again.
        if let Some(list) = list.as_deref().filter(|_| revocations.is_empty()) {
            return Err(unusable(list, &"no list of revoked certificates in it"));
        }
        let clusters = Certificate::read(&key.cert).map(|own| own.clusters).unwrap_or_default();
        let trust = Trust::new(roots, revocations.clone(), provider, (clusters, files.require_cluster))
            .map_err(|error| unusable(list.as_deref().unwrap_or(&files.ca), &error))?;
        let mut material = Self {
            key: Arc::new(key),
            roots: authorities,
            revocations,
            trust: Arc::new(trust),
            ticketer: Ticketer::new().map_err(TlsError::Tickets)?,
            ticket_cache: SessionTicketCache::default(),
        };
        material.renew(presented);
        match (&list, material.verify_own()) {
            // A list that its authority did not sign would cause every peer to be refused.
            (Some(list), Err(error @ Error::InvalidCertRevocationList(_))) => Err(unusable(list, &error)),
            _ => Ok(material),
        }
    }

    /// A copy with new session ticket state, because a resumed session would continue under the certificate that began
    /// it.
    pub(super) fn without_sessions(&self) -> Option<Self> {
        Some(Self {
            key: self.key.clone(),
            roots: self.roots.clone(),
            revocations: self.revocations.clone(),
            trust: self.trust.clone(),
            ticketer: Ticketer::new().ok()?,
            ticket_cache: SessionTicketCache::default(),
        })
    }

    /// Presents `renewal` instead of the file's certificate, if it is a valid renewal of that one. Returns whether it
    /// is.
    pub(super) fn renew(&mut self, renewal: &[CertificateDer<'static>]) -> bool {
        let (Ok(old), Ok(new), Some(first)) = (
            Certificate::read(&self.key.cert),
            Certificate::read(renewal),
            renewal.first(),
        ) else {
            return false;
        };
        let key = CertifiedKey::new(vec![first.clone()], self.key.key.clone());
        let is_valid_renewal = new.renews.as_deref() == Some(old.first_serial())
            && (&new.holder, &new.clusters) == (&old.holder, &old.clusters)
            && key.keys_match().is_ok()
            && self.trust.verify_client((first, &[]), now()).is_ok();
        if is_valid_renewal {
            self.key = Arc::new(key);
        }
        is_valid_renewal
    }

    /// Whether peers with the same authorities accept our certificate.
    pub(super) fn verify_own(&self) -> Result<(), Error> {
        let (first, others) = self.key.cert.split_first().ok_or(Error::NoCertificatesPresented)?;
        self.trust.verify_client((first, others), now()).map(|_| ())
    }
}

impl TlsFiles {
    /// The list of revoked certificates, if there is one.
    fn revocations(&self) -> Option<PathBuf> {
        let beside = || Some(self.ca.with_extension("crl")).filter(|path| path.exists());
        self.crl.clone().or_else(beside)
    }
}

fn read_pem_objects<T: PemObject>(path: &Path) -> Result<Vec<T>, TlsError> {
    T::pem_file_iter(path)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
        .map_err(|error| file_error(path, &error))
}

fn file_error(path: &Path, error: &PemError) -> TlsError {
    TlsError::File {
        path: path.to_owned(),
        why: error.to_string(),
    }
}

fn unusable(path: &Path, why: &impl ToString) -> TlsError {
    TlsError::Unusable {
        path: path.to_owned(),
        why: why.to_string(),
    }
}
