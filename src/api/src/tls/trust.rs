//! Whose certificate is accepted: one that rustls accepts, of a cluster of ours. That it has ended, or has not begun, is said, and
//! forgiven: between peers that know each other a date is no attack, and a site that nobody reaches must not stop at night because of one,
//! or of a clock that a power cut has set back (docs/decisions/mutual-tls.md).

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

/// Certificates of one chain whose dates may be wrong. Ours have one, other authorities' two or three.
const WRONG_DATES_MAX: usize = 4;
/// How often the log says that the dates of one peer's certificate are wrong.
const SAY_EVERY: Duration = Duration::from_secs(3600);
/// Peers that run dial every second.
const CALLER_GONE_AFTER: Duration = Duration::from_secs(10);

/// What peers' certificates are judged by.
pub(super) struct Trust {
    pub(super) servers: Arc<WebPkiServerVerifier>,
    pub(super) clients: Arc<dyn ClientCertVerifier>,
    /// The clusters in our own certificate; without any, a peer's are not asked for.
    clusters: Vec<String>,
    /// Whether a peer must name one.
    strict: bool,
    /// Issuer and number of every certificate that was revoked.
    revoked: HashSet<(Vec<u8>, String)>,
    /// Who has dialled with one of them, and when last; by the holder's name.
    callers: Mutex<BTreeMap<String, (Moment, Certificate)>>,
    said: LogLimit<String>,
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
struct Foreign {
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
        let revoked = revocations.iter().flat_map(|list| numbers(list)).collect();
        // Of an authority that has no list nothing is revoked. Lists never end: nobody may be there to make the next one.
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
            said: LogLimit::new(SAY_EVERY),
        })
    }

    /// Whom we dial.
    pub(super) fn verify_server(
        &self,
        chain: (&CertificateDer<'_>, &[CertificateDer<'_>]),
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let (first, others) = chain;
        let verify = |at| self.servers.verify_server_cert(first, others, name, ocsp, at);
        let (verified, fits) = forgiving(now, verify)?;
        self.judge(first, now, fits)?;
        Ok(verified)
    }

    /// Who dials us.
    pub(super) fn verify_client(
        &self,
        chain: (&CertificateDer<'_>, &[CertificateDer<'_>]),
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let (first, others) = chain;
        let verify = |at| self.clients.verify_client_cert(first, others, at);
        let judged =
            forgiving(now, verify).and_then(|(verified, fits)| self.judge(first, now, fits).map(|()| verified));
        // Its signature was checked before, so a stranger cannot fill the list.
        if matches!(judged, Err(Error::InvalidCertificate(CertificateError::Revoked)))
            && let Ok(certificate) = Certificate::read(std::slice::from_ref(first))
        {
            let mut callers = self.callers.lock().unwrap_or_else(PoisonError::into_inner);
            callers.insert(certificate.holder.to_string(), (Clock.now(), certificate));
        }
        judged
    }

    /// Revoked certificates with which somebody has dialled lately.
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

    /// Of one of our clusters? And says it if the certificate is not valid now, but was or will be when it `fits`.
    fn judge(&self, first: &CertificateDer<'_>, now: UnixTime, fits: UnixTime) -> Result<(), Error> {
        // Who carries no name of ours is told so by whoever asks for the name.
        let Ok(certificate) = Certificate::read(std::slice::from_ref(first)) else {
            return Ok(());
        };
        // rustls has looked for its own number only.
        if certificate.renews.is_some() && self.is_revoked(first) {
            return Err(CertificateError::Revoked.into());
        }
        self.admit(&certificate)?;
        let (peer, life) = (&certificate.holder, certificate.life);
        if fits != now
            && let Some(left_out) = self.said.due(peer.to_string(), Clock.now())
        {
            if fits < now {
                tracing::error!(
                    %peer, ended = life.last_day(), left_out,
                    "a peer's certificate has expired; it is still accepted: renew it (docs/runbooks/certificate-expiry.md)"
                );
            } else {
                tracing::error!(
                    %peer, begins = life.first_day(), left_out,
                    "a peer's certificate is not valid yet; it is still accepted: check this machine's clock"
                );
            }
        }
        Ok(())
    }

    fn admit(&self, certificate: &Certificate) -> Result<(), Error> {
        let theirs = &certificate.clusters;
        let known = theirs.iter().any(|cluster| self.clusters.contains(cluster));
        if known || self.clusters.is_empty() || (theirs.is_empty() && !self.strict) {
            return Ok(());
        }
        let theirs = match theirs.as_slice() {
            [] => "for no cluster".to_owned(),
            some => format!("for cluster `{}`", some.join("`, `")),
        };
        let foreign = Foreign {
            theirs,
            ours: self.clusters.join("`, `"),
        };
        Err(Error::Other(OtherError(Arc::new(foreign))))
    }
}

/// Verifies at `now`, and if all that is wrong are a certificate's dates, once more as of its first or last moment. So everything else is
/// checked as ever: signatures, names, purpose, revocation. Tells when all dates fit, too.
fn forgiving<T>(now: UnixTime, verify: impl Fn(UnixTime) -> Result<T, Error>) -> Result<(T, UnixTime), Error> {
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

fn numbers(list: &CertificateRevocationListDer<'_>) -> Vec<(Vec<u8>, String)> {
    let Ok((_, parsed)) = CertificateRevocationList::from_der(list) else {
        return Vec::new();
    };
    let issuer = parsed.issuer().as_raw();
    let revoked = parsed.iter_revoked_certificates();
    revoked.map(|it| (issuer.to_vec(), hex(it.raw_serial()))).collect()
}

/// Now, as rustls takes it.
pub(super) fn now() -> UnixTime {
    let UnixMillis(now) = Clock.unix();
    UnixTime::since_unix_epoch(Duration::from_millis(now))
}
