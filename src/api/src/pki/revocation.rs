//! The list of revoked certificates.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_model::UnixMillis;
use rcgen::{
    CertificateRevocationListParams, KeyIdMethod, RevocationReason, RevokedCertParams, SerialNumber, date_time_ymd,
};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::prelude::FromDer as _;
use x509_parser::revocation_list::CertificateRevocationList;

use super::{AUTHORITY_DAYS, Authority, CA_CRL, DAY_S, ISSUED, PkiError, write_private};
use crate::clock::Clock;
use crate::tls::{Certificate, PeerName};

/// The certificates to revoke.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RevocationTarget {
    /// Every certificate issued for this name so far. One that is issued later is valid.
    Name(PeerName),
    /// The certificate with this serial number, in hexadecimal.
    Serial(String),
}

impl fmt::Display for RevocationTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => name.fmt(f),
            Self::Serial(serial) => f.write_str(serial),
        }
    }
}

impl Authority {
    /// Adds certificates to `ca.crl` and returns their serial numbers. Entries are never removed, because the expired
    /// certificate would be accepted again.
    ///
    /// # Errors
    /// If no such certificate was issued here, or the list cannot be read or written.
    pub fn revoke(&self, which: &RevocationTarget) -> Result<Vec<String>, PkiError> {
        let found: Vec<String> = match which {
            RevocationTarget::Serial(serial) => {
                vec![normalize_serial(serial).ok_or_else(|| PkiError::NotIssued(serial.clone()))?]
            }
            RevocationTarget::Name(name) => {
                let issued = self.issued()?.into_iter();
                issued.filter(|it| it.holder == *name).map(|it| it.serial).collect()
            }
        };
        if found.is_empty() {
            return Err(PkiError::NotIssued(which.to_string()));
        }
        let UnixMillis(now) = Clock.unix();
        let mut revoked = self.revoked()?;
        for serial in &found {
            revoked.entry(serial.clone()).or_insert(now / 1000);
        }
        self.write_list(&revoked, now / 1000)?;
        Ok(found)
    }

    /// Whether the directory has a certificate with this serial number. Early releases kept no copies.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn has_issued(&self, serial: &str) -> Result<bool, PkiError> {
        let wanted = normalize_serial(serial);
        Ok(self.issued()?.iter().any(|it| Some(&it.serial) == wanted.as_ref()))
    }

    /// The revoked serial numbers, with the time of revocation in Unix seconds.
    ///
    /// # Errors
    /// If the list exists but cannot be read.
    pub fn revoked(&self) -> Result<BTreeMap<String, u64>, PkiError> {
        let path = self.dir.join(CA_CRL);
        if !path.exists() {
            return Ok(BTreeMap::new());
        }
        let unusable = |why: String| PkiError::Unusable {
            path: path.clone(),
            why,
        };
        let list = CertificateRevocationListDer::from_pem_file(&path).map_err(|error| unusable(error.to_string()))?;
        let (_, list) = CertificateRevocationList::from_der(&list).map_err(|error| unusable(error.to_string()))?;
        let entries = list.iter_revoked_certificates();
        let since = |time: x509_parser::time::ASN1Time| u64::try_from(time.timestamp()).unwrap_or_default();
        Ok(entries
            .filter_map(|it| Some((normalize_serial(&it.raw_serial_as_string())?, since(it.revocation_date))))
            .collect())
    }

    /// Every certificate issued from this directory. For those that predate `issued/`, only the newest of each name.
    pub(super) fn issued(&self) -> Result<Vec<Certificate>, PkiError> {
        let mut all = read_all(&self.dir.join(ISSUED))?;
        for certificate in read_all(&self.dir)? {
            if !all.iter().any(|it| it.serial == certificate.serial) {
                all.push(certificate);
            }
        }
        Ok(all)
    }

    fn write_list(&self, revoked: &BTreeMap<String, u64>, now: u64) -> Result<(), PkiError> {
        let at = |unix_s| date_time_ymd(1970, 1, 1) + Duration::from_secs(unix_s);
        let entry = |(serial, since): (&String, &u64)| RevokedCertParams {
            serial_number: SerialNumber::from(bytes(serial)),
            revocation_time: at(*since),
            reason_code: Some(RevocationReason::KeyCompromise),
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: at(now),
            next_update: at(now + u64::from(AUTHORITY_DAYS) * DAY_S),
            crl_number: SerialNumber::from(now),
            issuing_distribution_point: None,
            revoked_certs: revoked.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = list.signed_by(&self.issuer).and_then(|list| list.pem());
        let list = list.map_err(|source| PkiError::Certificate {
            subject: CA_CRL.to_owned(),
            source,
        })?;
        write_private(&self.dir.join(CA_CRL), &list)
    }
}

/// The certificates in a directory that have a Quorate name.
fn read_all(dir: &Path) -> Result<Vec<Certificate>, PkiError> {
    if !dir.exists() {
        return Ok(Vec::new());
    }
    let failed = |source| PkiError::File {
        path: dir.to_owned(),
        source,
    };
    let entries = fs::read_dir(dir).map_err(failed)?;
    let paths: Result<Vec<PathBuf>, _> = entries.map(|entry| entry.map(|it| it.path())).collect();
    let mut paths = paths.map_err(failed)?;
    paths.retain(|path| path.extension() == Some(OsStr::new("crt")));
    paths.sort();
    Ok(paths
        .iter()
        .filter_map(|path| CertificateDer::from_pem_file(path).ok())
        .filter_map(|der| Certificate::read(&[der]).ok())
        .collect())
}

/// Normalises a serial number: `0A:1b` and `a1b` become `0a1b`. `None` if it is not hexadecimal.
fn normalize_serial(serial: &str) -> Option<String> {
    let digits: String = serial.chars().filter(|it| *it != ':').collect();
    let digits = digits.trim_start_matches('0').to_ascii_lowercase();
    let hex = !digits.is_empty() && digits.bytes().all(|it| it.is_ascii_hexdigit());
    let odd = digits.len() % 2 == 1;
    hex.then(|| if odd { format!("0{digits}") } else { digits })
}

fn bytes(serial: &str) -> Vec<u8> {
    let digits = serial.as_bytes().chunks(2);
    digits
        .filter_map(|pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_taken_as_other_programs_print_them() {
        assert_eq!(normalize_serial("00:0A:1b").as_deref(), Some("0a1b"));
        assert_eq!(normalize_serial("A1B").as_deref(), Some("0a1b"));
        assert_eq!((normalize_serial("0"), normalize_serial("r1")), (None, None));
        assert_eq!(bytes("0a1b"), [0x0a, 0x1b]);
    }
}
