//! Configuration of the AWS SDK, and translation of its errors.

use std::fmt::{self, Display};
use std::path::Path;
use std::time::Duration;

use aws_sdk_s3::config::retry::RetryConfig;
use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::config::{
    BehaviorVersion, Region, RequestChecksumCalculation, ResponseChecksumValidation, StalledStreamProtectionConfig,
};
use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::tls::{Provider, TlsContext, TrustStore};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::Keys;
use crate::{Context as _, Error, Result};

/// Longer than a router holds a request during a failover.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(70);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The slowest upload that does not time out.
const MIN_BYTES_PER_SECOND: usize = 128 << 10;

/// How to reach a store.
#[derive(Debug, Default)]
pub(crate) struct Connection<'a> {
    /// None: Amazon S3.
    pub(crate) endpoint: Option<String>,
    pub(crate) region: Option<String>,
    /// None: anonymous.
    pub(crate) keys: Option<Keys>,
    pub(crate) ca_file: Option<&'a Path>,
}

/// A connection pool for one store. A request is attempted up to three times.
#[derive(Clone)]
pub(crate) struct Client {
    pub(super) sdk: aws_sdk_s3::Client,
    name: String,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Client").field(&self.name).finish()
    }
}

impl Client {
    pub(crate) fn new(connection: Connection<'_>) -> Result<Self> {
        let Connection {
            endpoint,
            region,
            keys,
            ca_file,
        } = connection;
        endpoint.as_deref().map_or(Ok(()), validate_endpoint)?;
        let http = aws_smithy_http_client::Builder::new();
        let http = if endpoint.as_ref().is_some_and(|url| url.starts_with("http://")) {
            http.build_http()
        } else {
            http.tls_provider(Provider::Rustls(CryptoMode::AwsLc))
                .tls_context(tls(ca_file)?)
                .build_https()
        };
        let mut config = aws_sdk_s3::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new(region.unwrap_or_else(|| "us-east-1".to_owned())))
            .http_client(http)
            .retry_config(RetryConfig::standard())
            .timeout_config(timeouts(0))
            // Downloads have their own timeout, which allows for a failover.
            .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
            // Many stores ignore or reject the newer checksums. Uploads carry Content-MD5 instead.
            .request_checksum_calculation(RequestChecksumCalculation::WhenRequired)
            .response_checksum_validation(ResponseChecksumValidation::WhenRequired);
        if let Some(url) = &endpoint {
            config = config.endpoint_url(url.trim_end_matches('/')).force_path_style(true);
        }
        config = match keys {
            Some(Keys(keys)) => config.credentials_provider(keys),
            None => config.allow_no_auth(),
        };
        Ok(Self {
            sdk: aws_sdk_s3::Client::from_conf(config.build()),
            name: endpoint.unwrap_or_else(|| "Amazon S3".to_owned()),
        })
    }

    /// Describes a failed request, such as "read BUCKET/KEY".
    pub(super) fn error<E>(&self, request: impl Display, error: &SdkError<E>) -> Error
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
    {
        let operation = format!("cannot {request} at {}", self.name);
        let Some(status @ 300..) = status(error) else {
            return Error::caused(operation, error);
        };
        let details = [error.code(), error.message()].into_iter().flatten();
        let details = details.fold(format!("HTTP {status}"), |all, text| {
            format!("{all}, {}", text.trim_end_matches('.'))
        });
        let advice = if status == 403 {
            ". Check the S3 credentials and their permissions"
        } else {
            ""
        };
        Error::failed(format!("{operation}: {details}{advice}"))
    }
}

/// The HTTP status of a failed request, if there was a response.
pub(super) fn status<E>(error: &SdkError<E>) -> Option<u16> {
    error.raw_response().map(|response| response.status().as_u16())
}

/// The timeouts of a request with a body of this size.
pub(super) fn timeouts(bytes: usize) -> TimeoutConfig {
    TimeoutConfig::builder()
        .connect_timeout(CONNECT_TIMEOUT)
        .operation_attempt_timeout(ATTEMPT_TIMEOUT + Duration::from_secs((bytes / MIN_BYTES_PER_SECOND) as u64))
        .build()
}

/// Checks the syntax of an endpoint URL.
pub(crate) fn validate_endpoint(endpoint: &str) -> Result<()> {
    if endpoint.contains('@') {
        return Err(Error::invalid(
            "the S3 endpoint contains credentials. Move them to credentials_file",
        ));
    }
    let is_http = endpoint.starts_with("http://") || endpoint.starts_with("https://");
    if is_http && reqwest::Url::parse(endpoint).is_ok_and(|url| url.query().is_none()) {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "S3 endpoint {endpoint:?} is invalid. Use a URL such as https://HOST:PORT"
    )))
}

fn tls(ca_file: Option<&Path>) -> Result<TlsContext> {
    let mut trust = TrustStore::default();
    if let Some(path) = ca_file {
        let operation = format!("cannot load ca_file {}", path.display());
        let pem = std::fs::read(path).context(&operation)?;
        // The SDK panics on an invalid certificate.
        let mut roots = rustls::RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(&pem) {
            roots.add(certificate.context(&operation)?).context(&operation)?;
        }
        if roots.is_empty() {
            return Err(Error::invalid(format!("{operation}: it contains no PEM certificate")));
        }
        trust = TrustStore::empty().with_pem_certificate(pem);
    }
    TlsContext::builder()
        .with_trust_store(trust)
        .build()
        .context("cannot configure TLS for S3")
}
