//! Reading and deleting objects.

use std::collections::BTreeMap;

use aws_sdk_s3::error::ProvideErrorMetadata as _;
use aws_sdk_s3::primitives::ByteStream;
use bytes::Bytes;
use quorate_model::UnixMillis;
use serde::{Deserialize, Serialize};

use super::Client;
use super::bucket::millis;
use super::client::{ATTEMPT_TIMEOUT, status};
use crate::{Error, Result};

/// How often a download is resumed without progress.
const RESUMES_MAX: usize = 2;

/// HTTP headers by lower-case name.
pub(crate) type Headers = BTreeMap<String, String>;

/// An object's metadata.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Head {
    pub(crate) bytes: u64,
    /// Without quotes.
    pub(crate) etag: String,
    pub(crate) modified: Option<UnixMillis>,
    /// The headers that recreate the metadata in an upload.
    pub(crate) headers: Headers,
    #[serde(skip)]
    pub(crate) has_tags: bool,
}

/// The SDK has separate types with equal fields for the replies to HEAD and GET.
macro_rules! head {
    ($reply:ident) => {{
        let standard = [
            ("cache-control", $reply.cache_control),
            ("content-disposition", $reply.content_disposition),
            ("content-encoding", $reply.content_encoding),
            ("content-language", $reply.content_language),
            ("content-type", $reply.content_type),
            ("expires", $reply.expires_string),
            (
                "x-amz-server-side-encryption",
                $reply.server_side_encryption.map(|it| it.as_str().to_owned()),
            ),
            ("x-amz-server-side-encryption-aws-kms-key-id", $reply.ssekms_key_id),
            (
                "x-amz-storage-class",
                $reply.storage_class.map(|it| it.as_str().to_owned()),
            ),
            ("x-amz-website-redirect-location", $reply.website_redirect_location),
        ];
        let standard = standard
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)));
        let user = $reply.metadata.into_iter().flatten();
        Head {
            bytes: $reply.content_length.unwrap_or_default().unsigned_abs(),
            etag: $reply.e_tag.unwrap_or_default().replace('"', ""),
            modified: $reply.last_modified.and_then(millis),
            headers: standard
                .chain(user.map(|(name, value)| (format!("x-amz-meta-{name}"), value)))
                .collect(),
            has_tags: $reply.tag_count.is_some_and(|count| count > 0),
        }
    }};
}

/// An object that is being read. A broken connection is resumed while the object is unchanged.
#[derive(Debug)]
pub(crate) struct Download {
    pub(crate) head: Head,
    client: Client,
    bucket: String,
    key: String,
    body: ByteStream,
    offset: u64,
}

impl Client {
    /// None if the object or its bucket does not exist.
    pub(crate) async fn head(&self, bucket: &str, key: &str) -> Result<Option<Head>> {
        match Box::pin(self.sdk.head_object().bucket(bucket).key(key).send()).await {
            Ok(reply) => Ok(Some(head!(reply))),
            Err(error) if status(&error) == Some(404) => Ok(None),
            Err(error) => Err(self.error(format!("look up {key:?} in bucket {bucket}"), &error)),
        }
    }

    /// None if the object does not exist. A missing bucket is an error.
    pub(crate) async fn get(&self, bucket: &str, key: &str) -> Result<Option<Download>> {
        self.get_from(bucket, key, 0).await
    }

    async fn get_from(&self, bucket: &str, key: &str, offset: u64) -> Result<Option<Download>> {
        let range = (offset > 0).then(|| format!("bytes={offset}-"));
        let request = Box::pin(self.sdk.get_object().bucket(bucket).key(key).set_range(range).send());
        match request.await {
            Ok(reply) => Ok(Some(Download {
                head: head!(reply),
                client: self.clone(),
                bucket: bucket.to_owned(),
                key: key.to_owned(),
                body: reply.body,
                offset,
            })),
            Err(error) if error.code() == Some("NoSuchKey") => Ok(None),
            Err(error) => Err(self.error(format!("read {key:?} in bucket {bucket}"), &error)),
        }
    }

    pub(crate) async fn tags(&self, bucket: &str, key: &str) -> Result<BTreeMap<String, String>> {
        let reply = Box::pin(self.sdk.get_object_tagging().bucket(bucket).key(key).send()).await;
        let reply =
            reply.map_err(|error| self.error(format!("read the tags of {key:?} in bucket {bucket}"), &error))?;
        Ok(reply.tag_set.into_iter().map(|tag| (tag.key, tag.value)).collect())
    }

    pub(crate) async fn delete(&self, bucket: &str, key: &str) -> Result<()> {
        match Box::pin(self.sdk.delete_object().bucket(bucket).key(key).send()).await {
            Err(error) if error.code() != Some("NoSuchKey") => {
                Err(self.error(format!("delete {key:?} in bucket {bucket}"), &error))
            }
            _ => Ok(()),
        }
    }
}

impl Download {
    /// The next bytes, or none after the last.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>> {
        for attempt in 0..=RESUMES_MAX {
            if attempt > 0 {
                match self.client.get_from(&self.bucket, &self.key, self.offset).await? {
                    Some(rest)
                        if rest.head.etag == self.head.etag && self.offset + rest.head.bytes == self.head.bytes =>
                    {
                        self.body = rest.body;
                    }
                    _ => break,
                }
            }
            match tokio::time::timeout(ATTEMPT_TIMEOUT, self.body.try_next()).await {
                Ok(Ok(Some(chunk))) => {
                    self.offset += chunk.len() as u64;
                    return Ok(Some(chunk));
                }
                Ok(Ok(None)) if self.offset >= self.head.bytes => return Ok(None),
                _ => {}
            }
        }
        Err(Error::failed(format!(
            "the download of {:?} in bucket {} stopped after {} of {} bytes",
            self.key, self.bucket, self.offset, self.head.bytes
        )))
    }
}

#[cfg(test)]
impl Client {
    /// Changes only the tags of an object, as an application can.
    pub(crate) async fn put_tag(&self, bucket: &str, key: &str, name: &str) {
        use aws_sdk_s3::types::{Tag, Tagging};
        let tag = Tag::builder().key(name).value("set").build().unwrap();
        let tagging = Tagging::builder().tag_set(tag).build().unwrap();
        let request = self.sdk.put_object_tagging().bucket(bucket).key(key).tagging(tagging);
        Box::pin(request.send()).await.unwrap();
    }
}
