//! Reissues the certificates in an authority's directory before they expire.
//!
//! A *pair* is a certificate file and its key file.

use std::fs;

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;

use super::{Authority, LOOPBACK, PkiError, is_outdated};
use crate::clock::Clock;
use crate::tls::{Certificate, TlsFiles};

/// The result of renewal for one certificate.
#[derive(Debug)]
pub struct Renewal {
    /// The previous certificate.
    pub old: Certificate,
    /// The outcome.
    pub now: Renewed,
}

/// Whether a certificate was replaced.
#[derive(Debug)]
pub enum Renewed {
    /// It was replaced by this pair.
    New(TlsFiles),
    /// It does not need renewal yet.
    NotDue,
    /// It is revoked. Use [`Authority::issue`] if a new one is needed.
    Revoked,
}

impl Authority {
    /// Issues a new pair with the same names for each certificate in the directory that [is outdated](is_outdated) or
    /// does not name this authority's configured clusters. With `all`, age is ignored. A revoked certificate is never
    /// renewed.
    ///
    /// # Errors
    /// If the directory cannot be read or written.
    pub fn renew(self, all: bool) -> Result<Vec<Renewal>, PkiError> {
        let revoked = self.revoked()?;
        let today = Clock.unix();
        let given = self.clusters.clone();
        let mut authority = self;
        let mut renewals = Vec::new();
        for old in authority.newest()? {
            let clusters = if given.is_empty() { &old.clusters } else { &given };
            let stale = is_outdated(old.validity, today) || old.clusters != *clusters;
            let now = if revoked.contains_key(&old.serial) {
                Renewed::Revoked
            } else if all || stale {
                authority.clusters.clone_from(clusters);
                let given = old.hosts.iter().filter(|host| !LOOPBACK.contains(&host.as_str()));
                let hosts: Vec<String> = given.cloned().collect();
                Renewed::New(authority.issue(old.holder.role, &old.holder.name, &hosts)?)
            } else {
                Renewed::NotDue
            };
            renewals.push(Renewal { old, now });
        }
        Ok(renewals)
    }

    /// The certificates in the authority's directory that have a key file, sorted by holder.
    fn newest(&self) -> Result<Vec<Certificate>, PkiError> {
        let failed = |source| PkiError::File {
            path: self.dir.clone(),
            source,
        };
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.dir).map_err(failed)? {
            let path = entry.map_err(failed)?.path();
            if !path.with_extension("key").exists() || path.extension().is_none_or(|it| it != "crt") {
                continue;
            }
            let der = CertificateDer::from_pem_file(&path).ok();
            found.extend(der.and_then(|der| Certificate::read(&[der]).ok()));
        }
        found.sort_by_key(|it| it.holder.to_string());
        Ok(found)
    }
}
