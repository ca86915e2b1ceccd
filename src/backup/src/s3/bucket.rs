//! Requests on buckets: listings and settings.

use aws_sdk_s3::config::http::HttpRequest;
use aws_sdk_s3::primitives::DateTime;
use aws_sdk_s3::types::EncodingType;
use percent_encoding::percent_decode_str;
use quorate_model::UnixMillis;

use super::Client;
use super::client::status;
use crate::{Context as _, Error, Result};

/// An object in a listing.
#[derive(Debug)]
pub(crate) struct Listed {
    pub(crate) key: String,
    pub(crate) bytes: u64,
    pub(crate) modified: Option<UnixMillis>,
}

/// Up to 1,000 entries of a listing. SeaweedFS does not sort them by key.
#[derive(Debug, Default)]
pub(crate) struct Page {
    pub(crate) objects: Vec<Listed>,
    pub(crate) directories: Vec<String>,
    /// The continuation token, unless this is the last page.
    pub(crate) next: Option<String>,
}

impl Client {
    pub(crate) async fn buckets(&self) -> Result<Vec<String>> {
        let reply = Box::pin(self.sdk.list_buckets().send()).await;
        let reply = reply.map_err(|error| self.error("list the buckets", &error))?;
        Ok(reply
            .buckets
            .into_iter()
            .flatten()
            .filter_map(|bucket| bucket.name)
            .collect())
    }

    /// Whether the store denies these credentials a listing of `bucket`, which need not exist.
    pub(crate) async fn denies(&self, bucket: &str) -> Result<bool> {
        match Box::pin(self.sdk.list_objects_v2().bucket(bucket).max_keys(1).send()).await {
            Err(error) if status(&error) == Some(403) => Ok(true),
            Err(error) if status(&error) != Some(404) => Err(self.error("check the permissions", &error)),
            _ => Ok(false),
        }
    }

    pub(crate) async fn create_bucket(&self, bucket: &str) -> Result<()> {
        match Box::pin(self.sdk.create_bucket().bucket(bucket).send()).await {
            Err(error) if status(&error) != Some(409) => Err(self.error(format!("create bucket {bucket}"), &error)),
            _ => Ok(()),
        }
    }

    /// Lists one `directory`, which is empty or ends in a slash, or else the whole bucket.
    pub(crate) async fn list(&self, bucket: &str, directory: Option<&str>, token: Option<String>) -> Result<Page> {
        let mut request = self
            .sdk
            .list_objects_v2()
            .bucket(bucket)
            .encoding_type(EncodingType::Url);
        if let Some(directory) = directory {
            request = request.prefix(directory).delimiter("/");
        }
        let reply = Box::pin(request.set_continuation_token(token.clone()).send()).await;
        let reply = reply.map_err(|error| self.error(format!("list bucket {bucket}"), &error))?;
        let is_encoded = reply.encoding_type == Some(EncodingType::Url);
        let decode = |key: Option<String>| -> Result<String> {
            let key = key.unwrap_or_default();
            if !is_encoded {
                return Ok(key);
            }
            String::from_utf8(percent_decode_str(&key.replace('+', " ")).collect())
                .with_context(|| format!("cannot decode key {key:?} in bucket {bucket}"))
        };
        let mut page = Page::default();
        for object in reply.contents.into_iter().flatten() {
            page.objects.push(Listed {
                key: decode(object.key)?,
                bytes: object.size.unwrap_or_default().unsigned_abs(),
                modified: object.last_modified.and_then(millis),
            });
        }
        for directory in reply.common_prefixes.into_iter().flatten() {
            page.directories.push(decode(directory.prefix)?);
        }
        if reply.is_truncated == Some(true) {
            page.next = reply.next_continuation_token;
            if page.next.is_none() || page.next == token {
                return Err(Error::failed(format!(
                    "cannot list bucket {bucket}: the listing is truncated but has no new continuation token"
                )));
            }
        }
        Ok(page)
    }

    /// The document of a bucket subresource such as `cors`, or none if it is unset or unsupported.
    ///
    /// The SDK's types cannot be serialised. Its policy requests carry plain text, so they are sent to each subresource.
    pub(crate) async fn setting(&self, bucket: &str, name: &'static str) -> Result<Option<String>> {
        let request = self.sdk.get_bucket_policy().bucket(bucket).customize();
        match Box::pin(request.map_request(move |request| subresource(request, name)).send()).await {
            Ok(reply) => Ok(reply.policy),
            Err(error) if matches!(status(&error), Some(404 | 405 | 501)) => Ok(None),
            Err(error) => Err(self.error(format!("read the {name} setting of bucket {bucket}"), &error)),
        }
    }

    /// Writes a document that [`Client::setting`] returned.
    pub(crate) async fn put_setting(&self, bucket: &str, name: &'static str, document: &str) -> Result<()> {
        let request = self.sdk.put_bucket_policy().bucket(bucket).policy(document).customize();
        let reply = Box::pin(request.map_request(move |request| subresource(request, name)).send()).await;
        reply
            .map(drop)
            .map_err(|error| self.error(format!("write the {name} setting of bucket {bucket}"), &error))
    }
}

fn subresource(mut request: HttpRequest, name: &str) -> Result<HttpRequest> {
    let uri = request.uri().replace("?policy", &format!("?{name}"));
    request.set_uri(uri).context("cannot build the S3 request")?;
    Ok(request)
}

pub(super) fn millis(time: DateTime) -> Option<UnixMillis> {
    u64::try_from(time.to_millis().ok()?).ok().map(UnixMillis)
}
