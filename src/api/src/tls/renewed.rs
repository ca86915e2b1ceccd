//! Taking an automatically renewed certificate into use.
//!
//! It is kept in memory only: the files may be read-only, and peers accept the old one until it is renewed again after a restart.

use std::sync::{Arc, PoisonError};

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;

use super::{Life, Tls};
use crate::clock::Clock;

impl Tls {
    /// The certificates that this process shows, its own first.
    #[must_use]
    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.current.load().key.cert.clone()
    }

    /// Shows this renewal (PEM) from now on, if the present certificate is due. One that does not fit is logged and changes nothing.
    pub fn adopt(&self, pem: &str) {
        let _replacing = self.replacing.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Clock.unix();
        // Every supervisor offers one.
        if !self.own().is_ok_and(|own| own.life.is_due(now)) {
            return;
        }
        // With a wrong clock on either side, each renewal would be followed by the next.
        if let Ok(renewal) = CertificateDer::from_pem_slice(pem.as_bytes())
            && let Some(life) = Life::read(&renewal).filter(|life| !life.is_due(now) && life.begins <= now.0 / 1000)
            && let Some(mut material) = self.current.load().without_sessions()
            && material.renew(&[renewal])
        {
            tracing::info!(ends = life.last_day(), "this certificate was renewed");
            self.current.store(Arc::new(material));
            self.changes.send_replace(());
        } else {
            tracing::warn!(
                "a renewed certificate is not valid here; compare the clock and `tls.ca` with the supervisors'"
            );
        }
    }
}
