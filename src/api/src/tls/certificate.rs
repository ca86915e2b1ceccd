//! Parses a certificate's holder, clusters and validity period.

use std::fmt::Write as _;

use quorate_model::UnixMillis;
use rustls_pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

use super::{PeerName, Role, TlsError};

/// The suffix of the DNS name that encodes a cluster, for example `prod.cluster.quorate`.
const CLUSTER_SUFFIX: &str = ".cluster.quorate";
/// The suffix of the DNS name in which a renewed certificate encodes the serial number of the original.
const RENEWAL_SUFFIX: &str = ".renews.quorate";
/// A longer lifetime is treated as having no expiry.
const NO_EXPIRY_SECONDS: u64 = 100 * 365 * 86_400;

const ROLES: [Role; 6] = [
    Role::Supervisor,
    Role::Agent,
    Role::Router,
    Role::Redis,
    Role::Seaweedfs,
    Role::Backup,
];

/// The DNS name that encodes a cluster in its components' certificates.
#[must_use]
pub fn cluster_name(cluster: &str) -> String {
    format!("{cluster}{CLUSTER_SUFFIX}")
}

/// DNS name in the renewals of the certificate with this serial number.
pub(crate) fn renewal_name(serial: &str) -> String {
    format!("{serial}{RENEWAL_SUFFIX}")
}

/// The content of a peer's certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The peer that it was issued to.
    pub holder: PeerName,
    /// The clusters that it is for. Empty in those that were issued before certificates named any.
    pub clusters: Vec<String>,
    /// Its other host names and addresses, by which clients reach the holder.
    pub hosts: Vec<String>,
    /// Its serial number, in hexadecimal.
    pub serial: String,
    /// For an automatic renewal, the serial number of the original certificate. Revoking the original revokes this one.
    pub renews: Option<String>,
    /// Its validity period.
    pub validity: Validity,
}

impl Certificate {
    /// Parses the first certificate of a chain.
    ///
    /// # Errors
    /// [`TlsError::NamelessPeer`] if none of its DNS names is a Quorate name.
    pub fn read(chain: &[CertificateDer<'_>]) -> Result<Self, TlsError> {
        let first = chain.first().ok_or(TlsError::NamelessPeer)?;
        let (_, parsed) = x509_parser::parse_x509_certificate(first).map_err(|_| TlsError::NamelessPeer)?;
        let names = parsed.subject_alternative_name().ok().flatten();
        let names = names.ok_or(TlsError::NamelessPeer)?;
        let (mut holder, mut clusters, mut hosts) = (None, Vec::new(), Vec::new());
        let mut renews = None;
        for name in &names.value.general_names {
            match name {
                GeneralName::DNSName(dns) => {
                    if let Some(peer) = peer(dns) {
                        holder.get_or_insert(peer);
                    } else if let Some(cluster) = dns.strip_suffix(CLUSTER_SUFFIX) {
                        clusters.push(cluster.to_owned());
                    } else if let Some(serial) = dns.strip_suffix(RENEWAL_SUFFIX) {
                        renews = Some(serial.to_owned());
                    } else if !ROLES.iter().any(|role| role.dns_suffix() == *dns) {
                        hosts.push((*dns).to_owned());
                    }
                }
                GeneralName::IPAddress(bytes) => hosts.extend(address(bytes)),
                _ => {}
            }
        }
        Ok(Self {
            holder: holder.ok_or(TlsError::NamelessPeer)?,
            clusters,
            hosts,
            serial: hex(parsed.raw_serial()),
            renews,
            validity: Validity::of(&parsed),
        })
    }

    /// The serial number of the original certificate, before any automatic renewal.
    pub(crate) fn first_serial(&self) -> &str {
        self.renews.as_deref().unwrap_or(&self.serial)
    }

    /// Whether a component of this cluster may use it.
    #[must_use]
    pub fn is_for(&self, cluster: &str) -> bool {
        self.clusters.is_empty() || self.clusters.iter().any(|it| it == cluster)
    }
}

/// A certificate's validity period, in Unix seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// The first second.
    pub not_before: u64,
    /// The last second.
    pub not_after: u64,
}

/// How much of a certificate's lifetime has passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Age {
    /// Less than two thirds.
    NotDue,
    /// At least two thirds, so it must be renewed.
    Due,
    /// It has expired.
    Expired,
    /// It effectively has no expiry.
    NoExpiry,
}

impl Validity {
    /// The validity period of any certificate, including an authority's. `None` if it cannot be parsed.
    #[must_use]
    pub fn read(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
        Some(Self::of(&parsed))
    }

    fn of(parsed: &X509Certificate<'_>) -> Self {
        let seconds = |time: x509_parser::time::ASN1Time| u64::try_from(time.timestamp()).unwrap_or_default();
        Self {
            not_before: seconds(parsed.validity().not_before),
            not_after: seconds(parsed.validity().not_after),
        }
    }

    /// Its age.
    #[must_use]
    pub const fn age(self, now: UnixMillis) -> Age {
        let now = now.0 / 1000;
        let lifetime = self.not_after.saturating_sub(self.not_before);
        if now > self.not_after {
            Age::Expired
        } else if lifetime > NO_EXPIRY_SECONDS {
            Age::NoExpiry
        } else if now.saturating_sub(self.not_before) >= lifetime / 3 * 2 {
            Age::Due
        } else {
            Age::NotDue
        }
    }

    /// Whether at least two thirds of the lifetime have passed.
    #[must_use]
    pub const fn is_due(self, now: UnixMillis) -> bool {
        matches!(self.age(now), Age::Due | Age::Expired)
    }

    /// The first day of validity, formatted in UTC.
    #[must_use]
    pub fn first_day(self) -> String {
        day(self.not_before)
    }

    /// The day of expiry, formatted in UTC.
    #[must_use]
    pub fn last_day(self) -> String {
        day(self.not_after)
    }
}

/// A day in UTC, as `2028-12-18`.
fn day(unix_s: u64) -> String {
    let time = i64::try_from(unix_s).ok();
    let time = time.and_then(|time| x509_parser::time::ASN1Time::from_timestamp(time).ok());
    time.map_or_else(|| "?".to_owned(), |time| time.to_datetime().date().to_string())
}

fn peer(dns: &str) -> Option<PeerName> {
    ROLES.into_iter().find_map(|role| {
        let name = dns.strip_suffix(role.dns_suffix())?.strip_suffix('.')?;
        let name = (!name.is_empty()).then(|| name.to_owned())?;
        Some(PeerName { role, name })
    })
}

fn address(bytes: &[u8]) -> Option<String> {
    let v4 = <[u8; 4]>::try_from(bytes).map(std::net::IpAddr::from);
    let v6 = || <[u8; 16]>::try_from(bytes).map(std::net::IpAddr::from);
    v4.or_else(|_| v6()).ok().map(|address| address.to_string())
}

/// Formats a serial number without the leading zero that keeps it positive, which revocation lists may omit.
pub(super) fn hex(serial: &[u8]) -> String {
    let digits = serial.iter().skip_while(|byte| **byte == 0);
    digits.fold(String::new(), |mut text, byte| {
        let _infallible = write!(text, "{byte:02x}");
        text
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_S: u64 = 86_400;

    #[test]
    fn a_certificate_is_due_from_two_thirds_of_its_life_on() {
        let validity = Validity {
            not_before: 0,
            not_after: 300 * DAY_S,
        };
        let at = |day: u64| validity.age(UnixMillis(day * DAY_S * 1000));
        assert_eq!([at(199), at(200), at(300)], [Age::NotDue, Age::Due, Age::Due]);
        assert_eq!(at(301), Age::Expired);
        assert_eq!(validity.last_day(), "1970-10-28");
        let endless = Validity {
            not_before: 0,
            not_after: 2 * NO_EXPIRY_SECONDS,
        };
        assert_eq!(endless.age(UnixMillis(2 * NO_EXPIRY_SECONDS * 900)), Age::NoExpiry);
    }
}
