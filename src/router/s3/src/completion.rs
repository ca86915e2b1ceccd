//! Makes it safe to repeat the completion of a multipart upload, or to abort it (docs/decisions/s3-retries.md).
//!
//! If the object was written but the gateway did not learn of it, the list of parts remains. A repeated completion or
//! an abort then deletes those parts with their data, which by then belongs to the object. Rule: if the object was made
//! from this upload, the list is first removed without its data. If no filer can establish the state, the request is
//! not safe to send.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::Method;
use tokio::time::timeout;

use super::connections::Connections;
use super::filers::{Filers, LATEST_VERSION, attribute, entry};
use super::request::RequestInfo;

/// Timeout for all requests to one filer.
const FILER_TIMEOUT: Duration = Duration::from_secs(3);
/// The object attribute that names the upload from which it was made.
const UPLOAD_ID: &str = "X-Seaweedfs-Upload-Id";

/// A `CompleteMultipartUpload` or an `AbortMultipartUpload`. `bucket` and `object` are paths at a filer.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Completion {
    bucket: String,
    object: String,
    id: String,
}

/// One lock for each multipart upload that is being completed or aborted.
#[derive(Debug, Default)]
pub(super) struct CompletionLocks(Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>);

impl CompletionLocks {
    pub(super) fn of(&self, completion: Completion) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        locks.entry(completion.id).or_default().clone()
    }
}

impl Completion {
    pub(super) fn of(request_info: &RequestInfo) -> Option<Self> {
        let completes_or_aborts = matches!(request_info.head.method, Method::POST | Method::DELETE);
        let query = request_info.head.uri.query().filter(|_| completes_or_aborts)?;
        let id = query.split('&').find_map(|pair| pair.strip_prefix("uploadId="))?;
        let (bucket, _) = request_info.names();
        Some(Self {
            bucket: format!("/buckets/{bucket}"),
            object: request_info.filer_path(),
            id: id.to_owned(),
        })
    }

    /// Returns whether the request can be sent without harm, whatever the outcome of earlier attempts. False if no
    /// filer can establish that.
    pub(super) async fn make_safe(&self, filers: &Filers) -> bool {
        for filer in &filers.all {
            if timeout(FILER_TIMEOUT, self.make_safe_at(filer)).await == Ok(Some(())) {
                return true;
            }
        }
        false
    }

    async fn make_safe_at(&self, filer: &Arc<Connections>) -> Option<()> {
        // If the buckets are stored under another path, a missing object proves nothing.
        entry(filer, &self.bucket).await?.as_object()?;
        let folder = format!("{}.versions", self.object);
        let versions = entry(filer, &folder).await?;
        let latest = attribute(&versions, LATEST_VERSION).map(|name| format!("{folder}/{name}"));
        let mut is_from_this_upload = false;
        // While versioning is suspended the object lies beside its older versions.
        for path in latest.iter().chain([&self.object]) {
            is_from_this_upload |= attribute(&entry(filer, path).await?, UPLOAD_ID).as_ref() == Some(&self.id);
        }
        if !is_from_this_upload {
            // Unsafe in a versioned bucket: a version that a gateway could not make the latest is deleted with its
            // data, while its list of parts remains.
            return versions.as_null();
        }
        // No signature is checked for this deletion. The gateway was about to do the same, and the id was issued by a
        // gateway.
        let path = format!(
            "{}/.uploads/{}?recursive=true&skipChunkDeletion=true",
            self.bucket, self.id
        );
        let response = filer.send_empty(Method::DELETE, path.parse().ok()?).await.ok()?;
        response.status().is_success().then_some(())
    }
}
