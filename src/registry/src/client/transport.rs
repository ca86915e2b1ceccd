//! HTTP requests to the first replica that responds, with retries.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderValue, Method, StatusCode};
use quorate_api::backoff::Backoff;
use quorate_api::chain;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio::time::{Instant, sleep};

use crate::wire::REQUEST_TIMEOUT;
use crate::{Error, ErrorCode, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Longer than a failover of MariaDB or SeaweedFS.
const RETRY_WINDOW: Duration = Duration::from_secs(60);
/// Before the first response, a failure is more likely a wrong URL.
const FIRST_CONTACT_WINDOW: Duration = Duration::from_secs(10);
/// Shorter than the server's, so that no request is sent on a closing connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
const RESPONSE_BYTES_MAX: usize = 64 << 20;

#[derive(Debug)]
pub(super) struct Request {
    pub(super) method: Method,
    /// Below `/v1/`.
    pub(super) path: String,
    pub(super) body: Bytes,
    pub(super) timeout: Duration,
}

#[derive(Debug)]
pub(super) struct Transport {
    http: reqwest::Client,
    urls: Vec<String>,
    authorization: HeaderValue,
    /// The index of the URL that is tried first.
    preferred: AtomicUsize,
    has_responded: AtomicBool,
}

impl Request {
    pub(super) fn new(method: Method, path: String, body: Vec<u8>) -> Self {
        Self {
            method,
            path,
            body: body.into(),
            timeout: REQUEST_TIMEOUT + 2 * CONNECT_TIMEOUT,
        }
    }
}

impl Transport {
    pub(super) fn new(urls: &[String], token: &str, ca_pem: Option<&[u8]>) -> Result<Self> {
        urls.iter().try_for_each(|url| check_url(url))?;
        let token = token.trim_start_matches('\u{feff}').trim();
        let mut authorization = HeaderValue::from_str(&format!("Bearer {token}")).map_err(|_| {
            Error::invalid(
                "the registry token contains a control character",
                "keep only the token in its file",
            )
        })?;
        authorization.set_sensitive(true);
        let mut http = reqwest::Client::builder()
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_idle_timeout(IDLE_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none());
        // The default loads the system's roots, which a container image may lack.
        if ca_pem.is_some() || urls.iter().all(|url| url.starts_with("http://")) {
            http = http.tls_backend_preconfigured(tls(ca_pem).map_err(|error| tls_error(&*error))?);
        }
        Ok(Self {
            http: http.build().map_err(|error| tls_error(&error))?,
            urls: urls.iter().map(|url| url.trim_end_matches('/').to_owned()).collect(),
            authorization,
            preferred: AtomicUsize::new(0),
            has_responded: AtomicBool::new(false),
        })
    }

    /// Repeats a request until it has a final result or the retry window ends.
    pub(super) async fn send(&self, request: &Request) -> Result<Vec<u8>> {
        let (mut backoff, mut first_failure) = (Backoff::new(), None);
        loop {
            let error = match self.send_once(request).await {
                Err(error) if error.is_transient() => error,
                result => return result,
            };
            let window = if self.has_responded.load(Ordering::Relaxed) {
                RETRY_WINDOW
            } else {
                FIRST_CONTACT_WINDOW
            };
            if first_failure.get_or_insert_with(Instant::now).elapsed() >= window {
                return Err(error);
            }
            sleep(backoff.after(None)).await;
        }
    }

    /// Tries each URL at most once.
    pub(super) async fn send_once(&self, request: &Request) -> Result<Vec<u8>> {
        let mut last = Error::invalid("no model registry is configured", "give its URL");
        let first = self.preferred.load(Ordering::Relaxed);
        for index in (first..self.urls.len()).chain(0..first) {
            match self.exchange(&self.urls[index], request).await {
                Err(error) if error.is_transient() => last = error,
                result => return result,
            }
            self.preferred.store((index + 1) % self.urls.len(), Ordering::Relaxed);
        }
        Err(last)
    }

    async fn exchange(&self, url: &str, request: &Request) -> Result<Vec<u8>> {
        let failed = |code, problem: &str| {
            Error::new(
                code,
                format!("model registry {url}: {problem}"),
                "check the URL, and that the registry is running",
            )
        };
        let broken = |error: reqwest::Error| failed(ErrorCode::Unavailable, &chain(&error.without_url()));
        let mut response = self
            .http
            .request(request.method.clone(), format!("{url}/v1/{}", request.path))
            .header(AUTHORIZATION, self.authorization.clone())
            .timeout(request.timeout)
            .body(request.body.clone())
            .send()
            .await
            .map_err(broken)?;
        self.has_responded.store(true, Ordering::Relaxed);
        let expected = response.content_length().unwrap_or(0).min(RESPONSE_BYTES_MAX as u64);
        let mut body = Vec::with_capacity(expected as usize);
        while let Some(part) = response.chunk().await.map_err(broken)? {
            if body.len() + part.len() > RESPONSE_BYTES_MAX {
                return Err(failed(
                    ErrorCode::Internal,
                    &format!("the response exceeds {RESPONSE_BYTES_MAX} bytes"),
                ));
            }
            body.extend_from_slice(&part);
        }
        let status = response.status();
        if status.is_success() {
            return Ok(body);
        }
        // A proxy's error has another format.
        let is_transient = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
        let code = if is_transient {
            ErrorCode::Unavailable
        } else {
            ErrorCode::Internal
        };
        Err(serde_json::from_slice(&body).unwrap_or_else(|_| failed(code, &format!("HTTP {status}"))))
    }
}

/// Checks a base URL. The error never quotes credentials.
pub(crate) fn check_url(url: &str) -> Result<()> {
    let hint = "use a URL such as http://HOST:7020";
    if url.contains('@') {
        return Err(Error::invalid("the registry URL contains credentials", hint));
    }
    let is_http = url.starts_with("http://") || url.starts_with("https://");
    if is_http && !url.contains(['?', '#', ' ', ',']) && reqwest::Url::parse(url).is_ok() {
        return Ok(());
    }
    Err(Error::invalid(format!("registry URL {url:?} is invalid"), hint))
}

fn tls(ca_pem: Option<&[u8]>) -> Result<rustls::ClientConfig, Box<dyn std::error::Error>> {
    let mut roots = rustls::RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(ca_pem.unwrap_or_default()) {
        roots.add(certificate?)?;
    }
    if ca_pem.is_some() && roots.is_empty() {
        return Err("the CA file contains no certificate".into());
    }
    let builder = rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    Ok(builder
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth())
}

fn tls_error(error: &dyn std::error::Error) -> Error {
    Error::invalid(
        format!("cannot set up TLS for the model registry: {}", chain(error)),
        "give the PEM file of the CA that signed its certificate",
    )
}
