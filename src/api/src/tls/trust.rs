//! Decides which peer certificates are accepted.
//!
//! Rule: rustls must accept the certificate, it must not be revoked, and if it names clusters, one of them must be
//! ours. A certificate that is expired or not yet valid is logged but accepted. Between known peers a wrong date is not
//! an attack, and an unattended site must not stop because of one, or because a power failure reset a clock
//! (docs/decisions/mutual-tls.md).
//!
//! An automatically renewed certificate carries the serial number of its *original* in `renews`. Revoking the original
//! revokes it too.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_model::{Moment, UnixMillis};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, Error, OtherError, RootCertStore};
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime};
use x509_parser::prelude::FromDer as _;
use x509_parser::revocation_list::CertificateRevocationList;

use super::certificate::{Certificate, hex};
use crate::clock::Clock;
use crate::log_limit::LogLimit;

/// The number of verification attempts for a chain with wrong dates. Quorate's chains have one certificate, and other
/// authorities' two or three.
const WRONG_DATES_MAX: usize = 4;
/// The interval between log messages about the dates of one peer's certificate.
const LOG_INTERVAL: Duration = Duration::from_secs(3600);
/// A revoked caller is forgotten after this long. Running peers redial every second.
const CALLER_GONE_AFTER: Duration = Duration::from_secs(10);

/// The roots, revocations and cluster names against which peer certificates are verified.
pub(super) struct Trust {
    pub(super) servers: Arc<WebPkiServerVerifier>,
    pub(super) clients: Arc<dyn ClientCertVerifier>,
    /// The clusters in this process's own certificate. If there are none, a peer's clusters are not checked.
    clusters: Vec<String>,
    /// Whether a peer must name a cluster.
    strict: bool,
    /// The issuer and serial number of every revoked certificate.
    revoked: HashSet<(Vec<u8>, String)>,
    /// The peers that dialled with a revoked certificate, and when they last did, by name.
    callers: Mutex<BTreeMap<String, (Moment, Certificate)>>,
    log_limit: LogLimit<String>,
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trust")
            .field("clusters", &self.clusters)
            .finish_non_exhaustive()
    }
}

/// The certificate of a peer of another cluster, or of none.
#[derive(Debug, thiserror::Error)]
#[error(
    "the certificate is {theirs}, and this is cluster `{ours}`; use one that `quorate pki` issued for that cluster"
)]
struct ForeignClusterError {
    theirs: String,
    ours: String,
}

impl Trust {
    pub(super) fn new(
        roots: RootCertStore,
        revocations: Vec<CertificateRevocationListDer<'static>>,
        provider: &Arc<CryptoProvider>,
        (clusters, strict): (Vec<String>, bool),
    ) -> Result<Self, String> {
        let roots = Arc::new(roots);
        let revoked = revocations.iter().flat_map(|list| revoked_serials(list)).collect();
        // An authority without a list has revoked nothing. Lists never expire, because an unattended site cannot issue
        // the next one.
        let servers = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone())
            .with_crls(revocations.clone())
            .only_check_end_entity_revocation()
            .allow_unknown_revocation_status()
            .build()
            .map_err(|error| error.to_string())?;
        let clients = WebPkiClientVerifier::builder_with_provider(roots, provider.clone())
            .with_crls(revocations)
            .only_check_end_entity_revocation()
            .allow_unknown_revocation_status()
            .build()
            .map_err(|error| error.to_string())?;
        Ok(Self {
            servers,
            clients,
            clusters,
            strict,
            revoked,
            callers: Mutex::default(),
            log_limit: LogLimit::new(LOG_INTERVAL),
        })
    }

    /// Verifies a server that this process dials.
    pub(super) fn verify_server(
        &self,
        chain: (&CertificateDer<'_>, &[CertificateDer<'_>]),
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let (first, others) = chain;
        let verify = |at| self.servers.verify_server_cert(first, others, name, ocsp, at);
        let (verified, valid_at) = verify_ignoring_dates(now, verify)?;
        self.check_peer(first, now, valid_at)?;
        Ok(verified)
    }

    /// Verifies a client that dials this process.
    pub(super) fn verify_client(
        &self,
        chain: (&CertificateDer<'_>, &[CertificateDer<'_>]),
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let (first, others) = chain;
        let verify = |at| self.clients.verify_client_cert(first, others, at);
        let result = verify_ignoring_dates(now, verify)
            .and_then(|(verified, valid_at)| self.check_peer(first, now, valid_at).map(|()| verified));
        // The signature has been verified by now, so an unauthenticated client cannot fill the list.
        if matches!(result, Err(Error::InvalidCertificate(CertificateError::Revoked)))
            && let Ok(certificate) = Certificate::read(std::slice::from_ref(first))
        {
            let mut callers = self.callers.lock().unwrap_or_else(PoisonError::into_inner);
            callers.insert(certificate.holder.to_string(), (Clock.now(), certificate));
        }
        result
    }

    /// The revoked certificates with which peers have dialled recently.
    pub(super) fn revoked_callers(&self) -> Vec<Certificate> {
        let mut callers = self.callers.lock().unwrap_or_else(PoisonError::into_inner);
        callers.retain(|_, (at, _)| Clock.now().since(*at) < CALLER_GONE_AFTER);
        callers.values().map(|(_, certificate)| certificate.clone()).collect()
    }

    /// Whether a certificate that was accepted has been revoked since.
    pub(super) fn is_revoked(&self, certificate: &CertificateDer<'_>) -> bool {
        if self.revoked.is_empty() {
            return false;
        }
        let parsed = x509_parser::parse_x509_certificate(certificate);
        parsed.is_ok_and(|(_, it)| {
            let renews = Certificate::read(std::slice::from_ref(certificate))
                .ok()
                .and_then(|it| it.renews);
            let mut serials = renews.into_iter().chain([hex(it.raw_serial())]);
            serials.any(|serial| self.revoked.contains(&(it.issuer().as_raw().to_vec(), serial)))
        })
    }

    /// Checks a verified certificate's cluster and the revocation of its original. Logs an error if it is valid only at
    /// `valid_at` and not `now`.
    fn check_peer(&self, first: &CertificateDer<'_>, now: UnixTime, valid_at: UnixTime) -> Result<(), Error> {
        // A certificate without a Quorate name is refused later, by the caller that needs the name.
        let Ok(certificate) = Certificate::read(std::slice::from_ref(first)) else {
            return Ok(());
        };
        // rustls checked only the renewal's own serial number, not the original's.
        if certificate.renews.is_some() && self.is_revoked(first) {
            return Err(CertificateError::Revoked.into());
        }
        self.check_cluster(&certificate)?;
        let (peer, validity) = (&certificate.holder, certificate.validity);
        if valid_at != now
            && let Some(suppressed) = self.log_limit.due(peer.to_string(), Clock.now())
        {
            if valid_at < now {
                tracing::error!(
                    %peer, ended = validity.last_day(), left_out = suppressed,
                    "a peer's certificate has expired; it is still accepted: renew it (docs/runbooks/certificate-expiry.md)"
                );
            } else {
                tracing::error!(
                    %peer, begins = validity.first_day(), left_out = suppressed,
                    "a peer's certificate is not valid yet; it is still accepted: check this machine's clock"
                );
            }
        }
        Ok(())
    }

    fn check_cluster(&self, certificate: &Certificate) -> Result<(), Error> {
        let theirs = &certificate.clusters;
        let known = theirs.iter().any(|cluster| self.clusters.contains(cluster));
        if known || self.clusters.is_empty() || (theirs.is_empty() && !self.strict) {
            return Ok(());
        }
        let theirs = match theirs.as_slice() {
            [] => "for no cluster".to_owned(),
            some => format!("for cluster `{}`", some.join("`, `")),
        };
        let foreign = ForeignClusterError {
            theirs,
            ours: self.clusters.join("`, `"),
        };
        Err(Error::Other(OtherError(Arc::new(foreign))))
    }
}

/// Verifies at `now`, and after a date error again at the certificate's first or last valid moment. Signatures, names,
/// purpose and revocation are thus still checked. Also returns the time at which verification succeeded.
fn verify_ignoring_dates<T>(
    now: UnixTime,
    verify: impl Fn(UnixTime) -> Result<T, Error>,
) -> Result<(T, UnixTime), Error> {
    use CertificateError::{ExpiredContext, NotValidYetContext};
    let mut at = now;
    for _ in 0..WRONG_DATES_MAX {
        match verify(at) {
            Err(Error::InvalidCertificate(ExpiredContext { not_after, .. })) if not_after < at => at = not_after,
            Err(Error::InvalidCertificate(NotValidYetContext { not_before, .. })) if not_before > at => at = not_before,
            verified => return verified.map(|verified| (verified, at)),
        }
    }
    Err(CertificateError::Expired.into())
}

fn revoked_serials(list: &CertificateRevocationListDer<'_>) -> Vec<(Vec<u8>, String)> {
    let Ok((_, parsed)) = CertificateRevocationList::from_der(list) else {
        return Vec::new();
    };
    let issuer = parsed.issuer().as_raw();
    let revoked = parsed.iter_revoked_certificates();
    revoked.map(|it| (issuer.to_vec(), hex(it.raw_serial()))).collect()
}

/// The current time, as rustls's type.
pub(super) fn now() -> UnixTime {
    let UnixMillis(now) = Clock.unix();
    UnixTime::since_unix_epoch(Duration::from_millis(now))
}
