//! Why a call failed.

use std::error::Error as _;

use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use thiserror::Error;

use crate::rest::{ErrorBody, ErrorCode};
use crate::tls::operator_client_config;

/// Why a call failed.
#[derive(Debug, Error)]
pub enum ClientError {
    /// No base URL was given.
    #[error("no supervisor is known; name one with its URL, or point to a lab")]
    NoSupervisor,
    /// The roots are unusable.
    #[error("the CA certificate is unusable: {0}")]
    Roots(String),
    /// The HTTP client could not be built.
    #[error("cannot set up the HTTP client")]
    Setup(#[source] reqwest::Error),
    /// No supervisor responded.
    #[error("no supervisor answers; {}", list(tried))]
    Unreachable {
        /// Each one that was tried, and why it failed.
        tried: Vec<(String, String)>,
    },
    /// The connection broke after a change was sent.
    #[error(
        "the connection to {base} was lost; the change may or may not have been made: check `quorate events` before you retry"
    )]
    Uncertain {
        /// The supervisor's base URL.
        base: String,
        /// The transport error.
        #[source]
        source: reqwest::Error,
    },
    /// A supervisor refused.
    #[error("{0}")]
    Refused(ErrorBody),
    /// The answer is not what this version expects.
    #[error("cannot parse the response of {base}; check that it is a supervisor of a compatible version")]
    InvalidResponse {
        /// The supervisor's base URL.
        base: String,
        /// The decoding error.
        #[source]
        source: reqwest::Error,
    },
    /// An event stream ended.
    #[error("the stream of events broke")]
    Stream(#[source] reqwest::Error),
}

impl ClientError {
    /// Whether a change may have been made despite the error.
    #[must_use]
    pub const fn is_uncertain(&self) -> bool {
        matches!(self, Self::Uncertain { .. } | Self::InvalidResponse { .. })
            || matches!(self.code(), Some(ErrorCode::Uncertain | ErrorCode::Timeout))
    }

    /// The code of a refusal.
    #[must_use]
    pub const fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused(body) => Some(body.code),
            _ => None,
        }
    }
}

fn list(tried: &[(String, String)]) -> String {
    let parts: Vec<String> = tried.iter().map(|(base, why)| format!("{base}: {why}")).collect();
    parts.join("; ")
}

/// The innermost cause of an HTTP client error, which is the informative part.
pub(super) fn root_cause(error: &reqwest::Error) -> String {
    let mut cause = error.source();
    let mut text = if error.is_timeout() {
        "timed out".to_owned()
    } else {
        String::new()
    };
    while let Some(inner) = cause {
        text = inner.to_string();
        cause = inner.source();
    }
    if text.is_empty() { error.to_string() } else { text }
}

/// The body of a refusal.
pub(super) async fn refused(answer: reqwest::Response) -> ClientError {
    let base = answer.url().origin().ascii_serialization();
    match answer.json().await {
        Ok(body) => ClientError::Refused(body),
        Err(source) => ClientError::InvalidResponse { base, source },
    }
}

/// TLS that trusts the given roots only.
pub(super) fn tls(ca_pem: &[u8]) -> Result<ClientConfig, ClientError> {
    let mut roots = RootCertStore::empty();
    for cert in CertificateDer::pem_slice_iter(ca_pem) {
        let cert = cert.map_err(|error| ClientError::Roots(error.to_string()))?;
        roots.add(cert).map_err(|error| ClientError::Roots(error.to_string()))?;
    }
    if roots.is_empty() {
        return Err(ClientError::Roots("no certificate in it".to_owned()));
    }
    operator_client_config(roots).map_err(ClientError::Roots)
}
