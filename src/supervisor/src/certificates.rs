//! Tracks the certificates that peers present on their links, for renewal, findings and metrics.
//!
//! A certificate's *holder* is the role and name that it identifies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use quorate_api::clock::Clock;
use quorate_api::pki::Renewer;
use quorate_api::rest::{DoctorView, FindingView, SeverityView, StatusView};
use quorate_api::tls::{Age, Certificate, Role, Tls, Validity};
use quorate_model::{FindingCode, UnixMillis};
use rustls::pki_types::CertificateDer;

use crate::metric;

/// The maximum number of names in one finding; the rest are only counted.
const NAMES_MAX: usize = 8;

/// The certificates of this supervisor and of every peer that has a link.
#[derive(Debug)]
pub(crate) struct Certificates {
    tls: Arc<Tls>,
    renewer: Option<Renewer>,
    /// By the holder's full name, with the ID of the connection that presented it.
    presented: Mutex<BTreeMap<String, (u64, Certificate)>>,
    /// The holders that have ever had a gauge, so that a stale one can be set to NaN.
    gauged: Mutex<BTreeSet<String>>,
}

/// Removes a certificate when its connection ends.
#[derive(Debug)]
pub(crate) struct CertificateRegistration {
    all: Arc<Certificates>,
    holder: String,
    id: u64,
}

impl Certificates {
    pub(crate) fn new(tls: Arc<Tls>, renewer: Option<Renewer>) -> Arc<Self> {
        Arc::new(Self {
            tls,
            renewer,
            presented: Mutex::default(),
            gauged: Mutex::default(),
        })
    }

    /// Records the certificate that the connection `id` presented.
    pub(crate) fn register(self: &Arc<Self>, id: u64, certificate: Certificate) -> CertificateRegistration {
        let holder = certificate.holder.to_string();
        let mut presented = self.presented.lock().unwrap_or_else(PoisonError::into_inner);
        presented.insert(holder.clone(), (id, certificate));
        CertificateRegistration {
            all: self.clone(),
            holder,
            id,
        }
    }

    /// The renewed certificate as PEM, if the verified one is due for renewal and this supervisor renews certificates.
    pub(crate) fn renewal(&self, verified: &[CertificateDer<'_>]) -> Option<String> {
        let renewed = self.renewer.as_ref()?.renew(verified.first()?);
        renewed.unwrap_or_else(|error| {
            tracing::warn!(error = quorate_api::chain(&error), "a certificate cannot be renewed");
            None
        })
    }

    fn all(&self) -> Vec<Certificate> {
        let presented = self.presented.lock().unwrap_or_else(PoisonError::into_inner);
        let peers = presented.values().map(|(_, certificate)| certificate.clone());
        self.tls.own().ok().into_iter().chain(peers).collect()
    }

    /// Adds the certificate findings to the doctor's report.
    pub(crate) fn add_findings(&self, mut doctor: DoctorView) -> DoctorView {
        let mut found = findings(&self.all(), &self.tls.authorities(), Clock.unix());
        found.extend(self.tls.revoked_callers().iter().map(revoked));
        doctor.worst = found.iter().map(|finding| finding.severity).chain(doctor.worst).max();
        doctor.cluster.extend(found);
        doctor
    }

    /// Adds an alarm for each peer with a revoked certificate, which would otherwise only appear as silent.
    pub(crate) fn with_alarms(&self, mut status: StatusView) -> StatusView {
        let refused = self.tls.revoked_callers();
        for cluster in &mut status.clusters {
            let ours = refused.iter().filter(|it| it.is_for(&cluster.cluster));
            cluster.alarms.extend(ours.map(|it| revoked(it).problem));
        }
        status
    }

    /// Sets the gauges. Routers share one, for the earliest expiry, because their number is unbounded.
    pub(crate) fn export_metrics(&self) {
        let mut validities: BTreeMap<String, Validity> = BTreeMap::new();
        for certificate in self.all() {
            let holder = match certificate.holder.role {
                Role::Router => "routers".to_owned(),
                Role::Agent | Role::Supervisor | Role::Redis | Role::Seaweedfs | Role::Backup => {
                    certificate.holder.to_string()
                }
            };
            let lifetime = validities.entry(holder).or_insert(certificate.validity);
            if certificate.validity.not_after < lifetime.not_after {
                *lifetime = certificate.validity;
            }
        }
        let authority = self
            .tls
            .authorities()
            .into_iter()
            .min_by_key(|lifetime| lifetime.not_after);
        validities.extend(authority.map(|lifetime| ("authority".to_owned(), lifetime)));
        let mut gauged = self.gauged.lock().unwrap_or_else(PoisonError::into_inner);
        gauged.extend(validities.keys().cloned());
        for holder in gauged.iter() {
            metric::certificate(holder, validities.get(holder).copied());
        }
    }
}

impl Drop for CertificateRegistration {
    fn drop(&mut self) {
        let mut presented = self.all.presented.lock().unwrap_or_else(PoisonError::into_inner);
        if presented.get(&self.holder).is_some_and(|(id, _)| *id == self.id) {
            presented.remove(&self.holder);
        }
    }
}

fn revoked(certificate: &Certificate) -> FindingView {
    FindingView {
        code: FindingCode::CertificateRevoked,
        severity: SeverityView::Critical,
        problem: format!(
            "{} connects with a revoked certificate, and is refused",
            certificate.holder
        ),
        lost_guarantee: "availability: it cannot connect".to_owned(),
        remedy:
            "if it is yours, stop it or give it a new key with `quorate pki issue`; otherwise a stolen key is in use"
                .to_owned(),
    }
}

fn findings(certificates: &[Certificate], authorities: &[Validity], now: UnixMillis) -> Vec<FindingView> {
    use SeverityView::{Critical, Warning};
    let mut findings = Vec::new();
    let mut add = |code: FindingCode, severity, problem: String, lost: &str, remedy: &str| {
        findings.push(FindingView {
            code,
            severity,
            problem,
            lost_guarantee: lost.to_owned(),
            remedy: remedy.to_owned(),
        });
    };
    let of = |age: Age| -> Vec<&Certificate> { certificates.iter().filter(|it| it.validity.age(now) == age).collect() };
    let renew = "`quorate pki renew DIR`, and replace its files (docs/runbooks/certificate-expiry.md)";
    for certificate in of(Age::Expired) {
        let (holder, day) = (&certificate.holder, certificate.validity.last_day());
        let problem = format!("the certificate of {holder} expired on {day}");
        let lost = "components still accept it; Redis and SeaweedFS with TLS, browsers and other programs refuse it";
        add(FindingCode::CertificateEnded, Critical, problem, lost, renew);
    }
    for certificate in of(Age::Due) {
        let (holder, day) = (&certificate.holder, certificate.validity.last_day());
        let problem = format!("the certificate of {holder} expires on {day}; two thirds of its lifetime have passed");
        add(
            FindingCode::CertificateDue,
            Warning,
            problem,
            "none yet; from that day, Redis and SeaweedFS with TLS refuse it",
            renew,
        );
    }
    let renew_all = "`quorate pki renew DIR --cluster ID`, and replace their files; nothing is restarted";
    if let Some(names) = names(&of(Age::NoExpiry)) {
        let problem = format!("these certificates never expire: {names}");
        let lost = "access: a stolen certificate stays valid indefinitely";
        add(FindingCode::CertificateEndless, Warning, problem, lost, renew_all);
    }
    if let Some(names) = names(
        &certificates
            .iter()
            .filter(|it| it.clusters.is_empty())
            .collect::<Vec<_>>(),
    ) {
        let problem = format!("these certificates name no cluster: {names}");
        let lost = "access: other clusters with the same CA accept these certificates";
        add(FindingCode::CertificateNoCluster, Warning, problem, lost, renew_all);
    }
    for lifetime in authorities {
        let (age, day) = (lifetime.age(now), lifetime.last_day());
        if matches!(age, Age::Due | Age::Expired) {
            let problem = format!("the authority's own certificate expires, or has expired, on {day}");
            let lost = "none between Quorate's components; Redis, SeaweedFS and browsers refuse its certificates after that date";
            let remedy = "rotate the CA: docs/runbooks/certificate-expiry.md";
            add(FindingCode::CertificateAuthority, Warning, problem, lost, remedy);
        }
    }
    findings
}

fn names(certificates: &[&Certificate]) -> Option<String> {
    let all: Vec<String> = certificates.iter().map(|it| it.holder.to_string()).collect();
    let listed = all.iter().take(NAMES_MAX).cloned().collect::<Vec<_>>().join(", ");
    match all.len() {
        0 => None,
        count if count > NAMES_MAX => Some(format!("{listed} and {} more", count.saturating_sub(NAMES_MAX))),
        _ => Some(listed),
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::tls::PeerName;

    use super::*;

    #[test]
    fn certificates_that_expire_soon_or_never_are_found() {
        const YEAR_S: u64 = 365 * 86_400;
        for (years, code) in [
            (1, Some("ended")),
            (4, Some("due")),
            (10, None),
            (2000, Some("endless")),
        ] {
            let certificate = Certificate {
                holder: PeerName {
                    role: Role::Agent,
                    name: "m1".to_owned(),
                },
                clusters: vec!["main".to_owned()],
                hosts: Vec::new(),
                serial: String::new(),
                renews: None,
                validity: Validity {
                    not_before: 0,
                    not_after: years * YEAR_S,
                },
            };
            let found = findings(&[certificate], &[], UnixMillis(3 * YEAR_S * 1000));
            assert_eq!(
                found
                    .first()
                    .and_then(|it| it.code.as_str().strip_prefix("certificate.")),
                code
            );
        }
    }
}
