//! Automatic renewal: the same names and key, signed again with new dates (docs/decisions/mutual-tls.md).
//!
//! A certificate is renewed after two thirds of its lifetime. The renewal carries the serial number of the original in
//! an extra DNS name.

use std::path::Path;

use rcgen::{Issuer, KeyPair, PublicKeyData as _, SerialNumber, SubjectPublicKeyInfo};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use x509_parser::parse_x509_certificate;

use super::{DAY_S, LOOPBACK, PkiError, leaf, set_validity, validity_period};
use crate::clock::Clock;
use crate::tls::{Certificate, Validity, renewal_name};

/// The minimum lifetime of a renewed certificate.
const DAYS_MIN: u32 = 30;

/// An authority that renews the certificates which it has issued, and does nothing else.
#[derive(Debug)]
pub struct Renewer {
    issuer: Issuer<'static, KeyPair>,
    /// Its distinguished name, as DER.
    name: Vec<u8>,
    expires_at: u64,
}

impl Renewer {
    /// The authority in the PEM file `roots` whose private key is in `key`.
    ///
    /// # Errors
    /// If a file cannot be read, or the key is none of these authorities'.
    pub fn load(roots: &Path, key: &Path) -> Result<Self, PkiError> {
        let unusable = |path: &Path, why: String| PkiError::Unusable {
            path: path.to_owned(),
            why,
        };
        let pem = std::fs::read_to_string(key).map_err(|source| PkiError::File {
            path: key.to_owned(),
            source,
        })?;
        let pair = KeyPair::from_pem(&pem).map_err(|error| unusable(key, error.to_string()))?;
        let all = CertificateDer::pem_file_iter(roots).map_err(|error| unusable(roots, error.to_string()))?;
        let own = all.flatten().find_map(|root| {
            let (_, parsed) = parse_x509_certificate(&root).ok()?;
            let name = parsed.subject().as_raw().to_vec();
            (parsed.public_key().raw == pair.subject_public_key_info()).then(|| (root.clone(), name))
        });
        let (root, name) =
            own.ok_or_else(|| unusable(key, format!("it is the key of no authority in `{}`", roots.display())))?;
        Ok(Self {
            issuer: Issuer::from_ca_cert_der(&root, pair).map_err(|error| unusable(roots, error.to_string()))?,
            name,
            expires_at: Validity::read(&root).map_or(u64::MAX, |validity| validity.not_after),
        })
    }

    /// The successor, as PEM, of a certificate that **the caller has verified**. None if it is not due, is another authority's, or
    /// would last no longer.
    ///
    /// # Errors
    /// If its key or its names cannot be signed.
    pub fn renew(&self, verified: &CertificateDer<'_>) -> Result<Option<String>, PkiError> {
        let (Ok((_, parsed)), Ok(old)) = (
            parse_x509_certificate(verified),
            Certificate::read(std::slice::from_ref(verified)),
        ) else {
            return Ok(None);
        };
        // The same lifetime as the old certificate, whose validity began the day before it was issued.
        let days = (old.validity.not_after.saturating_sub(old.validity.not_before) / DAY_S).saturating_sub(1);
        let validity = validity_period(u32::try_from(days).unwrap_or(u32::MAX).max(DAYS_MIN), self.expires_at);
        if parsed.issuer().as_raw() != self.name
            || !old.validity.is_due(Clock.unix())
            || validity.not_after <= old.validity.not_after
        {
            return Ok(None);
        }
        let failed = |source| PkiError::Certificate {
            subject: old.holder.to_string(),
            source,
        };
        let hosts = old.hosts.iter().filter(|host| !LOOPBACK.contains(&host.as_str()));
        let hosts: Vec<String> = hosts.cloned().chain([renewal_name(old.first_serial())]).collect();
        let mut params = leaf(old.holder.role, &old.holder.name, &old.clusters, &hosts).map_err(failed)?;
        set_validity(&mut params, validity);
        // The default is a hash of the key, which stays the same.
        params.serial_number = Some(SerialNumber::from_slice(&rand::random::<[u8; 16]>()));
        let key = SubjectPublicKeyInfo::from_der(parsed.public_key().raw).map_err(failed)?;
        Ok(Some(params.signed_by(&key, &self.issuer).map_err(failed)?.pem()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::FutureExt as _;

    use super::*;
    use crate::pki::{Authority, CA_CERT, CA_KEY, RevocationTarget};
    use crate::tls::{Role, Tls};

    /// An authority whose certificates are already expired when they are issued.
    fn site() -> (tempfile::TempDir, Authority, Renewer) {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::create(dir.path(), "test")
            .unwrap()
            .with_cluster("main")
            .with_days(0);
        let renewer = Renewer::load(&dir.path().join(CA_CERT), &dir.path().join(CA_KEY)).unwrap();
        (dir, authority, renewer)
    }

    fn agent(authority: &Authority, name: &str) -> Arc<Tls> {
        let hosts = ["db.example".to_owned(), "10.0.0.1".to_owned()];
        Tls::load(&authority.issue(Role::Agent, name, &hosts).unwrap()).unwrap()
    }

    fn successor(renewer: &Renewer, tls: &Tls) -> Option<String> {
        renewer.renew(&tls.chain()[0]).unwrap()
    }

    #[test]
    fn a_renewed_certificate_has_the_same_names_and_lasts_until_the_files_are_replaced() {
        let (_dir, authority, renewer) = site();
        let tls = agent(&authority, "m1");
        let (old, second) = (tls.own().unwrap(), successor(&renewer, &tls).unwrap());
        tls.install_renewal(&successor(&renewer, &tls).unwrap());
        let new = tls.own().unwrap();
        assert!(!new.validity.is_due(Clock.unix()) && new.serial != old.serial);
        assert_eq!(
            (&new.holder, &new.clusters, &new.hosts),
            (&old.holder, &old.clusters, &old.hosts)
        );
        assert_eq!(successor(&renewer, &tls), None);
        tls.install_renewal(&second);
        assert!(!tls.reload().unwrap());
        assert_eq!(tls.own().unwrap(), new, "each supervisor offers one");
        let by_hand = agent(&authority, "m1");
        assert!(tls.reload().unwrap());
        assert_eq!(tls.chain(), by_hand.chain());
    }

    #[test]
    fn a_renewal_is_revoked_with_the_certificate_that_it_comes_from() {
        let (_dir, authority, renewer) = site();
        let (stolen, peer) = (agent(&authority, "m1"), agent(&authority, "m2"));
        stolen.install_renewal(&successor(&renewer, &stolen).unwrap());
        assert!(stolen.own().unwrap().renews.is_some());
        assert!(peer.revoked(&stolen.chain()).now_or_never().is_none());
        authority
            .revoke(&RevocationTarget::Name(stolen.own_name().unwrap()))
            .unwrap();
        peer.reload().unwrap();
        assert!(peer.revoked(&stolen.chain()).now_or_never().is_some());
    }

    #[test]
    fn nothing_foreign_is_renewed_or_adopted() {
        let ((dir, authority, renewer), (other_dir, _, other)) = (site(), site());
        let tls = agent(&authority, "m1");
        let before = tls.chain();
        assert_eq!(successor(&other, &tls), None);
        let forger = Renewer {
            name: renewer.name.clone(),
            ..other
        };
        tls.install_renewal(&successor(&forger, &tls).unwrap());
        tls.install_renewal(&successor(&renewer, &agent(&authority, "m2")).unwrap());
        tls.install_renewal("no certificate");
        assert_eq!(tls.chain(), before);
        assert!(Renewer::load(&dir.path().join(CA_CERT), &other_dir.path().join(CA_KEY)).is_err());
    }
}
