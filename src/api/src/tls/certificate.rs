//! What a certificate says: whose it is, for which clusters, and how long it lasts.

use std::fmt::Write as _;

use quorate_model::UnixMillis;
use rustls_pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

use super::{PeerName, Role, TlsError};

/// Ends the DNS name by which a certificate names a cluster, for example `prod.cluster.quorate`.
const CLUSTER_SUFFIX: &str = ".cluster.quorate";
/// Ends the DNS name by which a renewed certificate names the serial number of the one that was issued.
const RENEWAL_SUFFIX: &str = ".renews.quorate";
/// Whoever gives a certificate longer than this means that it never ends.
const ENDLESS_S: u64 = 100 * 365 * 86_400;

const ROLES: [Role; 6] = [
    Role::Supervisor,
    Role::Agent,
    Role::Router,
    Role::Redis,
    Role::Seaweedfs,
    Role::Backup,
];

/// DNS name of a cluster in the certificates of its parts.
#[must_use]
pub fn cluster_name(cluster: &str) -> String {
    format!("{cluster}{CLUSTER_SUFFIX}")
}

/// DNS name in the renewals of the certificate with this serial number.
pub(crate) fn renewal_name(serial: &str) -> String {
    format!("{serial}{RENEWAL_SUFFIX}")
}

/// What a peer's certificate says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// Whose it is.
    pub holder: PeerName,
    /// The clusters that it is for. Empty in those that were issued before certificates named any.
    pub clusters: Vec<String>,
    /// Every other name and address in it, by which people reach its holder.
    pub hosts: Vec<String>,
    /// Its number at its authority, in hexadecimal.
    pub serial: String,
    /// In an automatic renewal: the number of the certificate that was issued. Revoking that one revokes this one.
    pub renews: Option<String>,
    /// How long it lasts.
    pub life: Life,
}

impl Certificate {
    /// Reads the first of a chain.
    ///
    /// # Errors
    /// [`TlsError::NamelessPeer`] if none of its DNS names is one of ours.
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
            life: Life::of(&parsed),
        })
    }

    /// The number under which it was issued, before any automatic renewal.
    pub(crate) fn first_serial(&self) -> &str {
        self.renews.as_deref().unwrap_or(&self.serial)
    }

    /// Whether a part of this cluster may use it.
    #[must_use]
    pub fn is_for(&self, cluster: &str) -> bool {
        self.clusters.is_empty() || self.clusters.iter().any(|it| it == cluster)
    }
}

/// From when to when a certificate is valid, in seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Life {
    /// The first second.
    pub begins: u64,
    /// The last second.
    pub ends: u64,
}

/// How much of a certificate's life is over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Age {
    /// Less than two thirds.
    Young,
    /// It must be renewed.
    Due,
    /// All of it.
    Ended,
    /// Nobody alive will see its end.
    Endless,
}

impl Life {
    /// That of an authority's certificate; none if it cannot be parsed.
    #[must_use]
    pub fn read(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
        Some(Self::of(&parsed))
    }

    fn of(parsed: &X509Certificate<'_>) -> Self {
        let seconds = |time: x509_parser::time::ASN1Time| u64::try_from(time.timestamp()).unwrap_or_default();
        Self {
            begins: seconds(parsed.validity().not_before),
            ends: seconds(parsed.validity().not_after),
        }
    }

    /// Its age.
    #[must_use]
    pub const fn age(self, now: UnixMillis) -> Age {
        let now = now.0 / 1000;
        let whole = self.ends.saturating_sub(self.begins);
        if now > self.ends {
            Age::Ended
        } else if whole > ENDLESS_S {
            Age::Endless
        } else if now.saturating_sub(self.begins) >= whole / 3 * 2 {
            Age::Due
        } else {
            Age::Young
        }
    }

    /// Whether two thirds of it are over, or all.
    #[must_use]
    pub const fn is_due(self, now: UnixMillis) -> bool {
        matches!(self.age(now), Age::Due | Age::Ended)
    }

    /// The day of its beginning, for people, in UTC.
    #[must_use]
    pub fn first_day(self) -> String {
        day(self.begins)
    }

    /// The day of its end, for people, in UTC.
    #[must_use]
    pub fn last_day(self) -> String {
        day(self.ends)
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

/// Without the zero that keeps a number positive: lists of revoked certificates may lack it.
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
        let life = Life {
            begins: 0,
            ends: 300 * DAY_S,
        };
        let at = |day: u64| life.age(UnixMillis(day * DAY_S * 1000));
        assert_eq!([at(199), at(200), at(300)], [Age::Young, Age::Due, Age::Due]);
        assert_eq!(at(301), Age::Ended);
        assert_eq!(life.last_day(), "1970-10-28");
        let endless = Life {
            begins: 0,
            ends: 2 * ENDLESS_S,
        };
        assert_eq!(endless.age(UnixMillis(2 * ENDLESS_S * 900)), Age::Endless);
    }
}
