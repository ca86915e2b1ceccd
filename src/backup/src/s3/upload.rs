//! Uploads of unknown length: one PUT for a small object, multipart otherwise.

use aws_sdk_s3::Config;
use aws_sdk_s3::config::http::HttpRequest;
use aws_sdk_s3::config::retry::RetryConfig;
use aws_sdk_s3::types::{CompletedMultipartUpload, CompletedPart};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use quorate_model::UnixMillis;
use tokio::task::JoinSet;

use super::bucket::millis;
use super::client::{status, timeouts};
use super::{Client, Headers};
use crate::{Context as _, Error, Result};

/// The limit of S3.
const PARTS_MAX: i32 = 10_000;

/// A larger part is sent before the next one is filled.
const OVERLAPPED_BYTES_MAX: usize = 128 << 20;

/// The buffers take at most 256 MiB for the first 1.25 TiB, and 4 TiB fit.
const fn part_bytes(sent: i32) -> usize {
    match sent {
        ..2000 => 8 << 20,
        2000..2500 => 32 << 20,
        2500..4500 => 128 << 20,
        4500..8500 => 256 << 20,
        _ => 1936 << 20,
    }
}

#[derive(Debug, Clone)]
struct Target {
    client: Client,
    bucket: String,
    key: String,
}

/// An object that becomes visible in [`Upload::finish`].
#[derive(Debug)]
pub(crate) struct Upload {
    target: Target,
    headers: Headers,
    buffer: Vec<u8>,
    id: Option<String>,
    sent: i32,
    in_flight: JoinSet<Result<CompletedPart>>,
    parts: Vec<CompletedPart>,
}

impl Client {
    pub(crate) fn upload(&self, bucket: &str, key: &str, headers: Headers) -> Upload {
        Upload {
            target: self.target(bucket, key),
            headers,
            buffer: Vec::new(),
            id: None,
            sent: 0,
            in_flight: JoinSet::new(),
            parts: Vec::new(),
        }
    }

    /// Aborts up to 1,000 multipart uploads under `prefix`: all, or those known to have started `before` a time.
    pub(crate) async fn abort_uploads(&self, bucket: &str, prefix: &str, before: Option<UnixMillis>) -> Result<()> {
        let reply = Box::pin(self.sdk.list_multipart_uploads().bucket(bucket).prefix(prefix).send()).await;
        let reply = reply.map_err(|error| self.error(format!("list the uploads of bucket {bucket}"), &error))?;
        for upload in reply.uploads.unwrap_or_default() {
            let started = upload.initiated.and_then(millis);
            if let (Some(key), Some(id)) = (upload.key, upload.upload_id)
                && key.starts_with(prefix)
                && before.is_none_or(|before| started.is_some_and(|started| started < before))
                // In SeaweedFS, aborting a completed upload can delete the object's data.
                && self.head(bucket, &key).await?.is_none()
            {
                self.target(bucket, &key).abort(id).await?;
            }
        }
        Ok(())
    }

    fn target(&self, bucket: &str, key: &str) -> Target {
        Target {
            client: self.clone(),
            bucket: bucket.to_owned(),
            key: key.to_owned(),
        }
    }
}

impl Upload {
    pub(crate) async fn write(&mut self, mut bytes: &[u8]) -> Result<()> {
        while !bytes.is_empty() {
            if self.buffer.len() == part_bytes(self.sent) {
                self.send_part().await?;
                if part_bytes(self.sent) > OVERLAPPED_BYTES_MAX {
                    self.wait_for_part().await?;
                }
                self.buffer.reserve_exact(part_bytes(self.sent));
            }
            let (now, later) = bytes.split_at(bytes.len().min(part_bytes(self.sent) - self.buffer.len()));
            self.buffer.extend_from_slice(now);
            bytes = later;
        }
        Ok(())
    }

    pub(crate) async fn finish(&mut self) -> Result<()> {
        if self.id.is_none() {
            return Box::pin(self.target.put(self.headers.clone(), std::mem::take(&mut self.buffer))).await;
        }
        self.send_part().await?;
        self.wait_for_part().await?;
        Box::pin(self.target.complete(self.id.take(), std::mem::take(&mut self.parts))).await
    }

    async fn send_part(&mut self) -> Result<()> {
        self.wait_for_part().await?;
        if self.sent == PARTS_MAX {
            return Err(Error::failed(format!(
                "cannot {}: it exceeds {PARTS_MAX} parts (about 4 TiB)",
                self.target.request()
            )));
        }
        if self.id.is_none() {
            self.id = Some(Box::pin(self.target.start(self.headers.clone())).await?);
        }
        self.sent += 1;
        let body = std::mem::take(&mut self.buffer);
        self.in_flight
            .spawn(self.target.clone().part(self.id.clone(), self.sent, body));
        Ok(())
    }

    async fn wait_for_part(&mut self) -> Result<()> {
        if let Some(part) = self.in_flight.join_next().await {
            self.parts.push(part.context("the upload task failed")??);
        }
        Ok(())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        // Best effort, and bounded by the request timeout. Pruning aborts what remains in a repository.
        if let (Some(id), Ok(runtime)) = (self.id.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(self.target.clone().abort(id));
        }
    }
}

impl Target {
    fn request(&self) -> String {
        format!("write {:?} in bucket {}", self.key, self.bucket)
    }

    async fn put(&self, headers: Headers, body: Vec<u8>) -> Result<()> {
        let config = Config::builder().timeout_config(timeouts(body.len()));
        let request = self
            .client
            .sdk
            .put_object()
            .bucket(&self.bucket)
            .key(&self.key)
            .content_md5(STANDARD.encode(Md5::digest(&body)))
            .body(body.into())
            .customize()
            .disable_payload_signing()
            .config_override(config)
            .map_request(move |request| with_headers(request, &headers));
        Box::pin(request.send())
            .await
            .map(drop)
            .map_err(|error| self.client.error(self.request(), &error))
    }

    async fn start(&self, headers: Headers) -> Result<String> {
        let request = self
            .client
            .sdk
            .create_multipart_upload()
            .bucket(&self.bucket)
            .key(&self.key)
            .customize()
            .map_request(move |request| with_headers(request, &headers));
        let reply = Box::pin(request.send())
            .await
            .map_err(|error| self.client.error(self.request(), &error))?;
        reply
            .upload_id
            .ok_or_else(|| Error::failed(format!("cannot {}: the reply has no upload id", self.request())))
    }

    async fn part(self, id: Option<String>, number: i32, body: Vec<u8>) -> Result<CompletedPart> {
        let config = Config::builder().timeout_config(timeouts(body.len()));
        let hashing = tokio::task::spawn_blocking(move || (STANDARD.encode(Md5::digest(&body)), body));
        let (md5, body) = hashing.await.context("the checksum task failed")?;
        let request = self
            .client
            .sdk
            .upload_part()
            .bucket(&self.bucket)
            .key(&self.key)
            .set_upload_id(id)
            .part_number(number)
            .content_md5(md5)
            .body(body.into())
            .customize()
            .disable_payload_signing()
            .config_override(config);
        let reply = Box::pin(request.send())
            .await
            .map_err(|error| self.client.error(self.request(), &error))?;
        Ok(CompletedPart::builder()
            .part_number(number)
            .set_e_tag(reply.e_tag)
            .build())
    }

    async fn complete(&self, id: Option<String>, parts: Vec<CompletedPart>) -> Result<()> {
        // In SeaweedFS, a repeated completion can delete the object's data. Each part adds a second to the timeout.
        let config = Config::builder()
            .retry_config(RetryConfig::disabled())
            .timeout_config(timeouts(parts.len() << 17));
        let request = self
            .client
            .sdk
            .complete_multipart_upload()
            .bucket(&self.bucket)
            .key(&self.key)
            .set_upload_id(id)
            .multipart_upload(CompletedMultipartUpload::builder().set_parts(Some(parts)).build())
            .customize()
            .config_override(config);
        Box::pin(request.send())
            .await
            .map(drop)
            .map_err(|error| self.client.error(self.request(), &error))
    }

    async fn abort(self, id: String) -> Result<()> {
        let request = self
            .client
            .sdk
            .abort_multipart_upload()
            .bucket(&self.bucket)
            .key(&self.key)
            .upload_id(id);
        match Box::pin(request.send()).await {
            Err(error) if status(&error) != Some(404) => {
                Err(self.client.error(format!("abort the upload of {:?}", self.key), &error))
            }
            _ => Ok(()),
        }
    }
}

fn with_headers(mut request: HttpRequest, headers: &Headers) -> Result<HttpRequest> {
    for (name, value) in headers {
        request
            .headers_mut()
            .try_insert(name.clone(), value.clone())
            .with_context(|| format!("cannot set header {name:?}"))?;
    }
    Ok(request)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tebibyte_needs_a_quarter_of_the_workers_default_memory() {
        let parts = || (0..PARTS_MAX).map(part_bytes);
        assert!(
            parts()
                .take_while(|bytes| *bytes <= 2 * OVERLAPPED_BYTES_MAX)
                .sum::<usize>()
                >= 1280 << 30
        );
        assert!(parts().sum::<usize>() >= 4 << 40);
    }
}
