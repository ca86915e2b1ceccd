//! Certificates for routers in pods, signed by the supervisors.
//!
//! The site's root key stays offline. The supervisors hold the key of a second root, which X.509 name constraints limit
//! to routers' certificates; every peer enforces them. Its certificate is added to every component's `ca.crt`.

use std::fs;
use std::path::Path;

use rcgen::{
    CertificateParams, CertificateSigningRequestParams, CidrSubnet, DnType, GeneralSubtree, Issuer, KeyPair,
    NameConstraints,
};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;

use super::{PkiError, make_folder, root, set_leaf_extensions, set_validity, validity_period, write_private};
use crate::clock::Clock;
use crate::tls::{Role, Validity, cluster_name};

/// File of the routers' root certificate.
pub const ROUTERS_CERT: &str = "routers-ca.crt";
/// File of its key, which every supervisor has.
pub const ROUTERS_KEY: &str = "routers-ca.key";
/// The domain of all clusters' names.
const CLUSTERS: &str = "cluster.quorate";

/// A root that can sign routers' certificates only.
#[derive(Debug)]
pub struct RouterAuthority {
    issuer: Issuer<'static, KeyPair>,
    expires_at: u64,
}

impl RouterAuthority {
    /// Makes a new one in `dir`, as [`ROUTERS_CERT`] and [`ROUTERS_KEY`].
    ///
    /// # Errors
    /// If the files cannot be written.
    pub fn create(dir: &Path) -> Result<(), PkiError> {
        let failed = |source| PkiError::Certificate {
            subject: ROUTERS_CERT.to_owned(),
            source,
        };
        let key = super::generate_key().map_err(failed)?;
        let (mut params, _) = root("Quorate routers", &key);
        params.name_constraints = Some(NameConstraints {
            permitted_subtrees: [Role::Router.dns_suffix(), CLUSTERS]
                .map(|name| GeneralSubtree::DnsName(name.to_owned()))
                .into(),
            excluded_subtrees: vec![
                GeneralSubtree::IpAddress(CidrSubnet::V4([0; 4], [0; 4])),
                GeneralSubtree::IpAddress(CidrSubnet::V6([0; 16], [0; 16])),
            ],
        });
        let cert = params.self_signed(&key).map_err(failed)?;
        make_folder(dir)?;
        write_private(&dir.join(ROUTERS_KEY), &key.serialize_pem())?;
        write_private(&dir.join(ROUTERS_CERT), &cert.pem())
    }

    /// Reads its two files.
    ///
    /// # Errors
    /// If they cannot be read or do not belong together.
    pub fn load(cert: &Path, key: &Path) -> Result<Self, PkiError> {
        let read = |path: &Path| {
            fs::read_to_string(path).map_err(|source| PkiError::File {
                path: path.to_owned(),
                source,
            })
        };
        let failed = |source| PkiError::Certificate {
            subject: ROUTERS_CERT.to_owned(),
            source,
        };
        let (pem, key) = (read(cert)?, KeyPair::from_pem(&read(key)?).map_err(failed)?);
        let issuer = Issuer::from_ca_cert_pem(&pem, key).map_err(failed)?;
        let validity = CertificateDer::from_pem_slice(pem.as_bytes()).ok();
        let expires_at = validity
            .as_ref()
            .and_then(Validity::read)
            .map_or(u64::MAX, |validity| validity.not_after);
        Ok(Self { issuer, expires_at })
    }

    /// Signs the key of a certificate signing request (PEM) for the router `name` of one cluster, and returns the
    /// certificate as PEM. The names in the request are ignored.
    ///
    /// # Errors
    /// If the request or the name is unusable.
    pub fn sign(&self, request: &str, name: &str, cluster: &str, days: u32) -> Result<String, PkiError> {
        let subject = Role::Router.dns_name(name);
        let failed = |source| PkiError::Certificate {
            subject: subject.clone(),
            source,
        };
        let mut request = CertificateSigningRequestParams::from_pem(request).map_err(failed)?;
        let names = vec![
            subject.clone(),
            Role::Router.dns_suffix().to_owned(),
            cluster_name(cluster),
        ];
        let mut params = CertificateParams::new(names).map_err(failed)?;
        params.distinguished_name.push(DnType::CommonName, subject.as_str());
        set_leaf_extensions(&mut params);
        set_validity(&mut params, validity_period(days, self.expires_at));
        request.params = params;
        Ok(request.signed_by(&self.issuer).map_err(failed)?.pem())
    }
}

/// Whether two thirds of a certificate's lifetime have passed, or the file has no certificate.
#[must_use]
pub fn is_due(cert: &Path) -> bool {
    let read = CertificateDer::from_pem_file(cert).ok();
    let validity = read.as_ref().and_then(Validity::read);
    validity.is_none_or(|validity| validity.is_due(Clock.unix()))
}
