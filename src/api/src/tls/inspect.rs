//! Validates certificate files before a component is started with them.

use std::path::Path;

use rustls::Error;
use rustls::client::verify_server_name;
use rustls::server::ParsedCertificate;
use rustls_pki_types::ServerName;

use super::{Certificate, Role, Tls, TlsError, TlsFiles};
use crate::clock::Clock;

/// The identity that a certificate must have.
#[derive(Debug, Clone)]
pub struct Expected<'a> {
    /// The holder's role.
    pub role: Role,
    /// The holder's id.
    pub name: &'a str,
    /// Its clusters; only a supervisor has several.
    pub clusters: Vec<&'a str>,
    /// The host name by which clients reach it, if any.
    pub host: Option<&'a str>,
}

/// The problems with the files, each prefixed with its field, as in `tls.key: …`. Stops at the first unusable file.
#[must_use]
pub fn inspect(files: &TlsFiles, expected: &Expected<'_>) -> Vec<String> {
    let tls = match Tls::load(files) {
        Ok(tls) => tls,
        Err(error) => return vec![format!("{}: {error}", field(files, &error))],
    };
    let Ok(own) = tls.own() else {
        let wanted = expected.role.dns_name(expected.name);
        return vec![format!(
            "tls.cert: it lacks the name `{wanted}`; issue one with `quorate pki`"
        )];
    };
    let mut problems = identity_problems(&own, expected);
    let current = tls.current.load();
    if let Err(error) = current.verify_own() {
        problems.push(format!("tls.cert: peers will refuse it: {}", reason(&error)));
    }
    if own.validity.not_before > Clock.unix().0 / 1000 {
        problems.push(format!(
            "tls.cert: it is not valid before {}; check this machine's clock",
            own.validity.first_day()
        ));
    }
    let missing = |host: &&str| current.key.cert.first().is_none_or(|cert| !has_host_name(cert, host));
    if let Some(host) = expected.host.filter(missing) {
        problems.push(format!(
            "tls.cert: it lacks the name `{host}`, the API host in `peers`; issue one with `quorate pki issue … --supervisor {}={host}`",
            expected.name
        ));
    }
    problems
}

fn identity_problems(own: &Certificate, expected: &Expected<'_>) -> Vec<String> {
    let wanted = expected.role.dns_name(expected.name);
    if own.holder.to_string() != wanted {
        return vec![format!(
            "tls.cert: it is the certificate of {}, and this is {wanted}",
            own.holder
        )];
    }
    if let Some(ours) = expected.clusters.iter().find(|cluster| !own.is_for(cluster)) {
        let theirs = own.clusters.join("`, `");
        return vec![format!(
            "tls.cert: it is for cluster `{theirs}`, and this is cluster `{ours}`"
        )];
    }
    Vec::new()
}

fn reason(error: &Error) -> String {
    use rustls::CertificateError::{Revoked, UnknownIssuer};
    match error {
        Error::InvalidCertificate(UnknownIssuer) => "no authority in `tls.ca` has signed it".to_owned(),
        Error::InvalidCertificate(Revoked) => "it was revoked".to_owned(),
        other => other.to_string(),
    }
}

fn has_host_name(cert: &rustls_pki_types::CertificateDer<'_>, host: &str) -> bool {
    let parsed = ParsedCertificate::try_from(cert);
    let name = ServerName::try_from(host);
    matches!((parsed, name), (Ok(parsed), Ok(name)) if verify_server_name(&parsed, &name).is_ok())
}

fn field(files: &TlsFiles, error: &TlsError) -> &'static str {
    let is = |path: &Path| match error {
        TlsError::File { path: wrong, .. } | TlsError::Unusable { path: wrong, .. } => wrong == path,
        _ => false,
    };
    if is(&files.key) {
        "tls.key"
    } else if is(&files.cert) {
        "tls.cert"
    } else if is(&files.ca) {
        "tls.ca"
    } else {
        "tls.crl"
    }
}
