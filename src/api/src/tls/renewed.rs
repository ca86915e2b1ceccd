//! Installs an automatically renewed certificate.
//!
//! It is kept only in memory, because the files may be read-only. After a restart, peers accept the old certificate
//! until it is renewed again.

use std::sync::{Arc, PoisonError};

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;

use super::{Tls, Validity};
use crate::clock::Clock;

impl Tls {
    /// The certificate chain that this process presents, its own first.
    #[must_use]
    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.current.load().key.cert.clone()
    }

    /// Starts presenting this renewal (PEM), if the current certificate is due. An invalid renewal is logged and
    /// ignored.
    pub fn install_renewal(&self, pem: &str) {
        let _replacing = self.replacing.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Clock.unix();
        // Every supervisor offers one.
        if !self.own().is_ok_and(|own| own.validity.is_due(now)) {
            return;
        }
        // The renewal must be valid and not yet due. Otherwise a wrong clock on either side would cause endless
        // renewals.
        if let Ok(renewal) = CertificateDer::from_pem_slice(pem.as_bytes())
            && let Some(validity) =
                Validity::read(&renewal).filter(|validity| !validity.is_due(now) && validity.not_before <= now.0 / 1000)
            && let Some(mut material) = self.current.load().without_sessions()
            && material.renew(&[renewal])
        {
            tracing::info!(ends = validity.last_day(), "this certificate was renewed");
            self.current.store(Arc::new(material));
            self.changes.send_replace(());
        } else {
            tracing::warn!(
                "a renewed certificate is not valid here; compare the clock and `tls.ca` with the supervisors'"
            );
        }
    }
}
