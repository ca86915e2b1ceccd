//! A small certificate authority for air-gapped sites: one root, and one certificate per role and name.
//!
//! ```text
//!   ca.crt ca.key     the root; keep the key off the servers, unless the supervisors are to renew certificates
//!   ca.crl            the revocation list, signed by the root; distribute it with ca.crt
//!   m1.crt m1.key     the newest pair of each component
//!   issued/           a copy of every certificate by serial number, so that all of one name can be revoked
//! ```

use std::fs;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_model::UnixMillis;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    SanType, date_time_ymd,
};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use thiserror::Error;

use crate::clock::Clock;
use crate::tls::{Age, Certificate, Role, TlsError, TlsFiles, Validity, cluster_name};

mod renewal;
mod renewer;
mod revocation;
mod routers;

pub use renewal::{Renewal, Renewed};
pub use renewer::Renewer;
pub use revocation::RevocationTarget;
pub use routers::{ROUTERS_CERT, ROUTERS_KEY, RouterAuthority, is_due};

/// File of the root certificate in an authority's folder.
pub const CA_CERT: &str = "ca.crt";
/// File of the root key in an authority's folder. Keep it off the servers.
pub const CA_KEY: &str = "ca.key";
/// File of the revoked certificates in an authority's folder.
pub const CA_CRL: &str = "ca.crl";
/// Folder with a copy of every certificate that was issued.
const ISSUED: &str = "issued";

/// The default lifetime of a certificate, in days. It is long because Redis and SeaweedFS reject expired certificates,
/// including their clients', and a site may be unattended.
pub const DEFAULT_VALIDITY_DAYS: u32 = AUTHORITY_DAYS;
/// The default lifetime in earlier releases.
const FORMER_DAYS: u64 = 730;
/// The lifetime of an authority, in days.
pub const AUTHORITY_DAYS: u32 = 7300;
/// The longest lifetime. A longer one would be interpreted as having no expiry.
pub const DAYS_MAX: u32 = 36_000;

/// The hosts that every certificate includes.
const LOOPBACK: [&str; 2] = ["localhost", "127.0.0.1"];
const DAY_S: u64 = 86_400;

/// Why a certificate could not be created or stored.
#[derive(Debug, Error)]
pub enum PkiError {
    /// A file could not be read or written.
    #[error("cannot access `{}`", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// The folder holds an authority already.
    #[error("`{}` exists: an authority is never overwritten; use another folder, or issue from this one", path.display())]
    Exists {
        /// The existing key file.
        path: PathBuf,
    },
    /// A key, certificate or name is unusable.
    #[error("cannot make a certificate for `{subject}`")]
    Certificate {
        /// The certificate's subject.
        subject: String,
        /// The underlying error.
        #[source]
        source: rcgen::Error,
    },
    /// A certificate or list in the folder cannot be read.
    #[error("`{}` is unusable: {why}", path.display())]
    Unusable {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// No certificate with that name or serial number was issued here.
    #[error("no certificate of `{0}` was issued from this folder")]
    NotIssued(String),
}

/// A certificate authority in a directory, with the settings for the certificates that it issues next.
#[derive(Debug)]
pub struct Authority {
    dir: PathBuf,
    issuer: Issuer<'static, KeyPair>,
    expires_at: u64,
    clusters: Vec<String>,
    days: u32,
}

impl Authority {
    /// Creates a root in `dir`, valid for [`AUTHORITY_DAYS`].
    ///
    /// # Errors
    /// If the directory already has an authority, or the files cannot be written.
    pub fn create(dir: &Path, name: &str) -> Result<Self, PkiError> {
        let path = dir.join(CA_KEY);
        if path.exists() {
            return Err(PkiError::Exists { path });
        }
        let failed = |source| PkiError::Certificate {
            subject: name.to_owned(),
            source,
        };
        let key = generate_key().map_err(failed)?;
        let (params, validity_period) = root(name, &key);
        let cert = params.self_signed(&key).map_err(failed)?;
        make_folder(dir)?;
        write_private(&path, &key.serialize_pem())?;
        write_private(&dir.join(CA_CERT), &cert.pem())?;
        Ok(Self::new(dir, Issuer::new(params, key), validity_period.not_after))
    }

    /// Opens the root in `dir`.
    ///
    /// # Errors
    /// If its files cannot be read or do not belong together.
    pub fn load(dir: &Path) -> Result<Self, PkiError> {
        let read = |file: &str| {
            let path = dir.join(file);
            fs::read_to_string(&path).map_err(|source| PkiError::File { path, source })
        };
        let (cert, key) = (read(CA_CERT)?, read(CA_KEY)?);
        let failed = |source| PkiError::Certificate {
            subject: CA_CERT.to_owned(),
            source,
        };
        let key = KeyPair::from_pem(&key).map_err(failed)?;
        let issuer = Issuer::from_ca_cert_pem(&cert, key).map_err(failed)?;
        let validity_period = CertificateDer::from_pem_slice(cert.as_bytes()).ok();
        let expires_at = validity_period
            .as_ref()
            .and_then(Validity::read)
            .map_or(u64::MAX, |validity_period| validity_period.not_after);
        Ok(Self::new(dir, issuer, expires_at))
    }

    fn new(dir: &Path, issuer: Issuer<'static, KeyPair>, expires_at: u64) -> Self {
        Self {
            dir: dir.to_owned(),
            issuer,
            expires_at,
            clusters: Vec::new(),
            days: DEFAULT_VALIDITY_DAYS,
        }
    }

    /// Sets the cluster that the next certificates name. A component rejects peers of another cluster.
    #[must_use]
    pub fn with_cluster(self, cluster: &str) -> Self {
        self.with_clusters([cluster])
    }

    /// Sets the clusters that the next certificates name. Supervisors may manage several.
    #[must_use]
    pub fn with_clusters(mut self, clusters: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.clusters = clusters.into_iter().map(Into::into).collect();
        self
    }

    /// Sets the lifetime of the next certificates in days. They never outlive the root.
    #[must_use]
    pub const fn with_days(mut self, days: u32) -> Self {
        self.days = days;
        self
    }

    /// Issues a certificate for `name` in `role` and writes `<name>.crt` and `<name>.key` beside the root.
    ///
    /// `hosts` are further DNS names or addresses under which people reach it; loopback is always included.
    ///
    /// # Errors
    /// If a name is unusable or the files cannot be written.
    pub fn issue(&self, role: Role, name: &str, hosts: &[String]) -> Result<TlsFiles, PkiError> {
        let subject = role.dns_name(name);
        let failed = |source| PkiError::Certificate {
            subject: subject.clone(),
            source,
        };
        let mut params = leaf(role, name, &self.clusters, hosts).map_err(failed)?;
        let life = validity_period(self.days, self.expires_at);
        set_validity(&mut params, life);
        let key = generate_key().map_err(failed)?;
        let cert = params.signed_by(&key, &self.issuer).map_err(failed)?;
        let unusable = |error: TlsError| PkiError::Unusable {
            path: self.dir.clone(),
            why: error.to_string(),
        };
        let serial = Certificate::read(&[cert.der().clone()]).map_err(unusable)?.serial;
        let files = TlsFiles::new(
            self.dir.join(CA_CERT),
            self.dir.join(format!("{name}.crt")),
            self.dir.join(format!("{name}.key")),
        );
        let issued = self.dir.join(ISSUED);
        make_folder(&issued)?;
        write_private(&issued.join(format!("{serial}.crt")), &cert.pem())?;
        write_private(&files.key, &key.serialize_pem())?;
        write_private(&files.cert, &cert.pem())?;
        Ok(files)
    }
}

/// Whether a certificate should be reissued: it is due for renewal, has no expiry, or has the former default lifetime.
#[must_use]
pub fn is_outdated(validity_period: Validity, now: UnixMillis) -> bool {
    // Validity starts at the beginning of the day before issuance.
    validity_period.age(now) != Age::NotDue
        || (validity_period.not_after.saturating_sub(validity_period.not_before) + 1) / DAY_S == FORMER_DAYS + 1
}

/// Generates a P-256 key. The default of `rcgen` is P-384, whose handshakes cost several times as much; routers make
/// hundreds of them in a failover.
///
/// # Errors
/// If the system has no random numbers.
pub fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// The names and key usages of a component's certificate.
fn leaf(role: Role, name: &str, clusters: &[String], hosts: &[String]) -> Result<CertificateParams, rcgen::Error> {
    let subject = role.dns_name(name);
    let [localhost, loopback] = LOOPBACK;
    let mut names = vec![subject.clone(), role.dns_suffix().to_owned(), localhost.to_owned()];
    names.extend(clusters.iter().map(|cluster| cluster_name(cluster)));
    names.extend(hosts.iter().filter(|host| host.parse::<IpAddr>().is_err()).cloned());
    let mut params = CertificateParams::new(names)?;
    let addresses = [loopback].into_iter().chain(hosts.iter().map(String::as_str));
    let addresses = addresses.filter_map(|host| host.parse().ok());
    params.subject_alt_names.extend(addresses.map(SanType::IpAddress));
    params.distinguished_name.push(DnType::CommonName, subject.as_str());
    set_leaf_extensions(&mut params);
    Ok(params)
}

fn set_leaf_extensions(params: &mut CertificateParams) {
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    // RFC 5280 requires it, and Python enforces that by default since 3.13.
    params.use_authority_key_identifier_extension = true;
}

/// The parameters and validity period of a root certificate.
fn root(name: &str, key: &KeyPair) -> (CertificateParams, Validity) {
    let mut params = CertificateParams::default();
    // The key ID makes the name unique, because revocation lists are matched to their authority by name.
    let id = params.key_identifier(key);
    let id: String = id.iter().take(4).map(|byte| format!("{byte:02x}")).collect();
    params
        .distinguished_name
        .push(DnType::CommonName, format!("{name} {id}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let life = validity_period(AUTHORITY_DAYS, u64::MAX);
    set_validity(&mut params, life);
    (params, life)
}

/// A validity period from the start of yesterday, to tolerate clock skew, until `days` from now. With 0 days it is
/// already expired, for tests.
fn validity_period(days: u32, expires_at_max: u64) -> Validity {
    let UnixMillis(now) = Clock.unix();
    let now = now / 1000;
    let expires_at = now.saturating_add(u64::from(days.min(DAYS_MAX)).saturating_mul(DAY_S));
    let expires_at = expires_at.saturating_sub(1);
    Validity {
        not_before: (now / DAY_S).saturating_sub(1).saturating_mul(DAY_S),
        not_after: expires_at.min(expires_at_max),
    }
}

fn set_validity(params: &mut CertificateParams, validity_period: Validity) {
    let at = |unix_s| date_time_ymd(1970, 1, 1) + Duration::from_secs(unix_s);
    (params.not_before, params.not_after) = (at(validity_period.not_before), at(validity_period.not_after));
}

fn make_folder(path: &Path) -> Result<(), PkiError> {
    fs::create_dir_all(path).map_err(|source| PkiError::File {
        path: path.to_owned(),
        source,
    })
}

/// Atomically writes a file that only its owner can read.
pub(crate) fn write_private(path: &Path, text: &str) -> Result<(), PkiError> {
    let failed = |source| PkiError::File {
        path: path.to_owned(),
        source,
    };
    quorate_fs::replace(path, text.as_bytes(), quorate_fs::Options::PRIVATE).map_err(failed)
}

#[cfg(test)]
mod tests {
    use x509_parser::extensions::ParsedExtension;
    use x509_parser::pem::parse_x509_pem;

    use super::*;

    /// A certificate's subject and authority key identifiers.
    fn key_identifiers(file: &Path) -> (Option<Vec<u8>>, Option<Vec<u8>>) {
        let (_, pem) = parse_x509_pem(&fs::read(file).unwrap()).unwrap();
        let (mut subject, mut authority) = (None, None);
        for extension in pem.parse_x509().unwrap().extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectKeyIdentifier(id) => subject = Some(id.0.to_vec()),
                ParsedExtension::AuthorityKeyIdentifier(id) => {
                    authority = id.key_identifier.as_ref().map(|id| id.0.to_vec());
                }
                _ => {}
            }
        }
        (subject, authority)
    }

    #[test]
    fn a_certificate_names_the_key_of_its_authority() {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::create(dir.path(), "test").unwrap();
        let files = authority.issue(Role::Supervisor, "s1", &[]).unwrap();
        let (of_authority, _) = key_identifiers(&files.ca);
        assert!(of_authority.is_some());
        assert_eq!(key_identifiers(&files.cert).1, of_authority);
    }
}
