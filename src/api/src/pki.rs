//! A small certificate authority for air-gapped sites: one root, one certificate per role and name.
//!
//! ```text
//!   ca.crt ca.key     the root; the key belongs on no server, unless supervisors shall renew certificates
//!   ca.crl            what was revoked, signed by the root; goes wherever ca.crt is
//!   m1.crt m1.key     the newest pair of each part
//!   issued/           a copy of every certificate by its number, so that all of a name can be revoked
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
use crate::tls::{Age, Certificate, Life, Role, TlsError, TlsFiles, cluster_name};

mod renewal;
mod renewer;
mod revocation;
mod routers;

pub use renewal::{Renewal, Renewed};
pub use renewer::Renewer;
pub use revocation::Which;
pub use routers::{ROUTERS_CERT, ROUTERS_KEY, RouterAuthority, is_due};

/// File of the root certificate in an authority's folder.
pub const CA_CERT: &str = "ca.crt";
/// File of the root key in an authority's folder. Keep it off the servers.
pub const CA_KEY: &str = "ca.key";
/// File of the revoked certificates in an authority's folder.
pub const CA_CRL: &str = "ca.crl";
/// Folder with a copy of every certificate that was issued.
const ISSUED: &str = "issued";

/// Days that a certificate lasts. Redis and SeaweedFS reject expired ones, their clients' too, and a site may be unattended.
pub const DAYS: u32 = AUTHORITY_DAYS;
/// What earlier releases issued by default.
const FORMER_DAYS: u64 = 730;
/// Days that an authority lasts.
pub const AUTHORITY_DAYS: u32 = 7300;
/// More would be taken for no end at all.
pub const DAYS_MAX: u32 = 36_000;

/// Hosts that every certificate is for.
const LOOPBACK: [&str; 2] = ["localhost", "127.0.0.1"];
const DAY_S: u64 = 86_400;

/// Why a certificate could not be made or stored.
#[derive(Debug, Error)]
pub enum PkiError {
    /// A file could not be read or written.
    #[error("cannot access `{}`", path.display())]
    File {
        /// Which.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The folder holds an authority already.
    #[error("`{}` exists: an authority is never overwritten; use another folder, or issue from this one", path.display())]
    Exists {
        /// Which.
        path: PathBuf,
    },
    /// A key, certificate or name is unusable.
    #[error("cannot make a certificate for `{subject}`")]
    Certificate {
        /// For whom.
        subject: String,
        /// Why.
        #[source]
        source: rcgen::Error,
    },
    /// A certificate or list in the folder cannot be read.
    #[error("`{}` is unusable: {why}", path.display())]
    Unusable {
        /// Which.
        path: PathBuf,
        /// Why.
        why: String,
    },
    /// Nothing of that name or number was issued here.
    #[error("no certificate of `{0}` was issued from this folder")]
    NotIssued(String),
}

/// A certificate authority in a folder, and what its next certificates have in common.
#[derive(Debug)]
pub struct Authority {
    dir: PathBuf,
    issuer: Issuer<'static, KeyPair>,
    ends: u64,
    clusters: Vec<String>,
    days: u32,
}

impl Authority {
    /// Makes a new root in `dir`, which lasts for [`AUTHORITY_DAYS`].
    ///
    /// # Errors
    /// If an authority is there already, or the files cannot be written.
    pub fn create(dir: &Path, name: &str) -> Result<Self, PkiError> {
        let path = dir.join(CA_KEY);
        if path.exists() {
            return Err(PkiError::Exists { path });
        }
        let failed = |source| PkiError::Certificate {
            subject: name.to_owned(),
            source,
        };
        let key = KeyPair::generate().map_err(failed)?;
        let (params, life) = root(name, &key);
        let cert = params.self_signed(&key).map_err(failed)?;
        make_folder(dir)?;
        write_private(&path, &key.serialize_pem())?;
        write_private(&dir.join(CA_CERT), &cert.pem())?;
        Ok(Self::new(dir, Issuer::new(params, key), life.ends))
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
        let life = CertificateDer::from_pem_slice(cert.as_bytes()).ok();
        let ends = life.as_ref().and_then(Life::read).map_or(u64::MAX, |life| life.ends);
        Ok(Self::new(dir, issuer, ends))
    }

    fn new(dir: &Path, issuer: Issuer<'static, KeyPair>, ends: u64) -> Self {
        Self {
            dir: dir.to_owned(),
            issuer,
            ends,
            clusters: Vec::new(),
            days: DAYS,
        }
    }

    /// The cluster that the next certificates name: its parts accept nobody of another one.
    #[must_use]
    pub fn naming(self, cluster: &str) -> Self {
        self.naming_all([cluster])
    }

    /// The clusters that the next certificates name. Supervisors may look after several.
    #[must_use]
    pub fn naming_all(mut self, clusters: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.clusters = clusters.into_iter().map(Into::into).collect();
        self
    }

    /// How many days the next certificates last; never longer than the root.
    #[must_use]
    pub const fn lasting(mut self, days: u32) -> Self {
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
        let life = life(self.days, self.ends);
        limit(&mut params, life);
        let key = KeyPair::generate().map_err(failed)?;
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

/// Whether a certificate should be issued again: it is due, never ends, or has the former default lifetime.
#[must_use]
pub fn is_outdated(life: Life, now: UnixMillis) -> bool {
    // It began at the start of the day before it was issued.
    life.age(now) != Age::Young || (life.ends.saturating_sub(life.begins) + 1) / DAY_S == FORMER_DAYS + 1
}

/// The names and uses in the certificate of a part.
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
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    Ok(params)
}

/// What every root certificate has, and how long it lasts.
fn root(name: &str, key: &KeyPair) -> (CertificateParams, Life) {
    let mut params = CertificateParams::default();
    // Two authorities of one name could not be told apart by whoever reads their lists of revoked certificates.
    let id = params.key_identifier(key);
    let id: String = id.iter().take(4).map(|byte| format!("{byte:02x}")).collect();
    params
        .distinguished_name
        .push(DnType::CommonName, format!("{name} {id}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let life = life(AUTHORITY_DAYS, u64::MAX);
    limit(&mut params, life);
    (params, life)
}

/// From the beginning of yesterday, since clocks differ, for so many days from now. After none it has ended, for trials.
fn life(days: u32, ends_max: u64) -> Life {
    let UnixMillis(now) = Clock.unix();
    let now = now / 1000;
    let ends = now.saturating_add(u64::from(days.min(DAYS_MAX)).saturating_mul(DAY_S));
    let ends = ends.saturating_sub(1);
    Life {
        begins: (now / DAY_S).saturating_sub(1).saturating_mul(DAY_S),
        ends: ends.min(ends_max),
    }
}

fn limit(params: &mut CertificateParams, life: Life) {
    let at = |unix_s| date_time_ymd(1970, 1, 1) + Duration::from_secs(unix_s);
    (params.not_before, params.not_after) = (at(life.begins), at(life.ends));
}

fn make_folder(path: &Path) -> Result<(), PkiError> {
    fs::create_dir_all(path).map_err(|source| PkiError::File {
        path: path.to_owned(),
        source,
    })
}

/// Writes a file that only its owner can read, and that readers see whole or not at all.
pub(crate) fn write_private(path: &Path, text: &str) -> Result<(), PkiError> {
    let failed = |source| PkiError::File {
        path: path.to_owned(),
        source,
    };
    quorate_fs::replace(path, text.as_bytes(), quorate_fs::Options::PRIVATE).map_err(failed)
}
