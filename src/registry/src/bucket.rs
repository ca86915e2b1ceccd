//! The registry's objects in S3.
//!
//! ```text
//! v1/chunks/SHA256.UNIX_MS.RANDOM   one upload of a chunk
//! v1/versions/MODEL/NUMBER          the manifest that got this number; never deleted
//! ```
//!
//! No two uploads of a chunk share a key, so a delayed DELETE cannot remove a later upload.

use std::time::Duration;

use aws_sdk_s3::config::retry::RetryConfig;
use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::config::{
    BehaviorVersion, Credentials, Region, RequestChecksumCalculation, ResponseChecksumValidation,
    StalledStreamProtectionConfig,
};
use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use bytes::Bytes;
use quorate_api::chain;
use quorate_api::clock::Clock;
use tokio::io::AsyncReadExt as _;
use tokio::sync::OnceCell;

use crate::config::{S3Config, read_secret};
use crate::manifest::{CHUNK_BYTES, is_digest};
use crate::{Error, Result};

const CHUNKS: &str = "v1/chunks/";
const VERSIONS: &str = "v1/versions/";
/// Longer than the router holds a request during a failover.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(70);

pub(crate) struct Bucket {
    sdk: aws_sdk_s3::Client,
    name: String,
    created: OnceCell<()>,
}

/// Part of a listing, without the prefix.
pub(crate) struct Page {
    pub(crate) names: Vec<String>,
    /// The continuation token, unless this is the last page.
    pub(crate) next: Option<String>,
}

impl Bucket {
    pub(crate) fn new(config: &S3Config) -> Result<Self> {
        let access_key = config.access_key_file.as_deref().map(read_secret).transpose()?;
        let keys = Credentials::new(
            access_key.as_ref().unwrap_or(&config.access_key),
            read_secret(&config.secret_key_file)?,
            None,
            None,
            "quorate",
        );
        let sdk = aws_sdk_s3::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new("us-east-1"))
            .http_client(aws_smithy_http_client::Builder::new().build_http())
            .endpoint_url(config.endpoint.trim_end_matches('/'))
            .force_path_style(true)
            .credentials_provider(keys)
            // The router and the registry's clients retry.
            .retry_config(RetryConfig::disabled())
            .timeout_config(
                TimeoutConfig::builder()
                    .operation_attempt_timeout(ATTEMPT_TIMEOUT)
                    .build(),
            )
            .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
            // SeaweedFS ignores these checksums.
            .request_checksum_calculation(RequestChecksumCalculation::WhenRequired)
            .response_checksum_validation(ResponseChecksumValidation::WhenRequired);
        Ok(Self {
            sdk: aws_sdk_s3::Client::from_conf(sdk.build()),
            name: config.bucket.clone(),
            created: OnceCell::new(),
        })
    }

    /// Stores a chunk and returns the object's name.
    pub(crate) async fn put_chunk(&self, digest: &str, bytes: Bytes) -> Result<String> {
        let object = format!("{digest}.{}.{:016x}", Clock.unix().0, rand::random::<u64>());
        self.put(format!("{CHUNKS}{object}"), bytes).await?;
        Ok(object)
    }

    /// An object's unverified content, if it exists.
    pub(crate) async fn get_chunk(&self, object: &str) -> Result<Option<Vec<u8>>> {
        let request = self
            .sdk
            .get_object()
            .bucket(&self.name)
            .key(format!("{CHUNKS}{object}"));
        let Some(reply) = self.unless(404, "read", Box::pin(request.send()).await)? else {
            return Ok(None);
        };
        let mut bytes = Vec::with_capacity(reply.content_length.unwrap_or(0).clamp(0, CHUNK_BYTES as i64) as usize);
        let mut body = Box::pin(reply.body.into_async_read().take(CHUNK_BYTES as u64 + 1));
        match body.read_to_end(&mut bytes).await {
            Ok(_) => Ok(Some(bytes)),
            Err(error) => Err(self.unavailable("read", &chain(&error))),
        }
    }

    pub(crate) async fn has_chunk(&self, object: &str) -> Result<bool> {
        let request = self
            .sdk
            .head_object()
            .bucket(&self.name)
            .key(format!("{CHUNKS}{object}"));
        Ok(self.unless(404, "read", Box::pin(request.send()).await)?.is_some())
    }

    pub(crate) async fn delete_chunk(&self, object: String) -> Result<()> {
        let request = self
            .sdk
            .delete_object()
            .bucket(&self.name)
            .key(format!("{CHUNKS}{object}"));
        self.unless(404, "delete from", Box::pin(request.send()).await)
            .map(drop)
    }

    pub(crate) async fn list_chunks(&self, token: Option<String>) -> Result<Page> {
        self.list(CHUNKS, token).await
    }

    /// Records that a number is taken, outside the database, which may be restored to an earlier time.
    pub(crate) async fn record_version(&self, model: &str, version: u64, manifest: Vec<u8>) -> Result<()> {
        self.put(format!("{VERSIONS}{model}/{version}"), manifest.into()).await
    }

    /// The highest recorded number, or 0.
    pub(crate) async fn highest_version(&self, model: &str) -> Result<u64> {
        let (mut highest, mut token) = (0, None);
        loop {
            let page = self.list(&format!("{VERSIONS}{model}/"), token).await?;
            highest = page
                .names
                .iter()
                .filter_map(|name| name.parse().ok())
                .fold(highest, u64::max);
            token = page.next;
            if token.is_none() {
                return Ok(highest);
            }
        }
    }

    async fn put(&self, key: String, bytes: Bytes) -> Result<()> {
        self.created.get_or_try_init(|| self.create()).await?;
        let request = self.sdk.put_object().bucket(&self.name).key(key).body(bytes.into());
        let reply = Box::pin(request.customize().disable_payload_signing().send()).await;
        reply.map(drop).map_err(|error| self.failed("write to", &error))
    }

    async fn create(&self) -> Result<()> {
        // An account may have access to its bucket without the right to create one.
        if Box::pin(self.sdk.head_bucket().bucket(&self.name).send()).await.is_ok() {
            return Ok(());
        }
        self.unless(
            409,
            "create",
            Box::pin(self.sdk.create_bucket().bucket(&self.name).send()).await,
        )
        .map(drop)
    }

    async fn list(&self, prefix: &str, token: Option<String>) -> Result<Page> {
        let request = self
            .sdk
            .list_objects_v2()
            .bucket(&self.name)
            .prefix(prefix)
            .set_continuation_token(token);
        let Some(reply) = self.unless(404, "list", Box::pin(request.send()).await)? else {
            return Ok(Page {
                names: Vec::new(),
                next: None,
            });
        };
        let names = reply
            .contents()
            .iter()
            .filter_map(|object| object.key()?.strip_prefix(prefix));
        Ok(Page {
            names: names.map(str::to_owned).collect(),
            next: reply
                .next_continuation_token()
                .filter(|_| reply.is_truncated == Some(true))
                .map(str::to_owned),
        })
    }

    /// The reply, or none if the request failed with this HTTP status.
    fn unless<T, E>(&self, status: u16, verb: &str, reply: Result<T, SdkError<E>>) -> Result<Option<T>>
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
    {
        match reply {
            Err(error)
                if error
                    .raw_response()
                    .is_some_and(|response| response.status().as_u16() == status) =>
            {
                Ok(None)
            }
            reply => reply.map(Some).map_err(|error| self.failed(verb, &error)),
        }
    }

    fn failed<E>(&self, verb: &str, error: &SdkError<E>) -> Error
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
    {
        let cause = match error.raw_response().map(|response| response.status().as_u16()) {
            Some(403) => "access denied; check s3.access_key and s3.secret_key_file".to_owned(),
            Some(status @ 300..) => format!("HTTP {status} {}", error.message().unwrap_or_default()),
            _ => chain(error),
        };
        self.unavailable(verb, &cause)
    }

    fn unavailable(&self, verb: &str, cause: &str) -> Error {
        Error::unavailable(format!(
            "the model registry cannot {verb} bucket `{}`: {cause}",
            self.name
        ))
    }
}

/// The digest and upload time in a chunk object's name. None for an object that the registry did not write.
pub(crate) fn parse_object(object: &str) -> Option<(&str, u64)> {
    let (digest, rest) = object.split_once('.').filter(|(digest, _)| is_digest(digest))?;
    Some((digest, rest.split_once('.')?.0.parse().ok()?))
}
