//! The end of an upload in parts, which SeaweedFS must not get twice as it is (docs/decisions/s3-retries.md).
//!
//! If the object was written and the gateway did not learn of it, the list of parts stays. A gateway that is asked again, or told to abort,
//! deletes these parts with their data, which is the object's by then. So that list is removed first, without the data.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::Method;
use tokio::time::timeout;

use super::connections::Connections;
use super::filers::{Filers, LATEST_VERSION, attribute, entry};
use super::request::Ask;

/// For all that one filer is asked.
const FILER_MAX: Duration = Duration::from_secs(3);
/// Attribute of an object: the upload that it was made of.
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
pub(super) struct Turns(Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>);

impl Turns {
    pub(super) fn of(&self, completion: Completion) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        locks.entry(completion.id).or_default().clone()
    }
}

impl Completion {
    pub(super) fn of(ask: &Ask) -> Option<Self> {
        let ends = matches!(ask.head.method, Method::POST | Method::DELETE);
        let query = ask.head.uri.query().filter(|_| ends)?;
        let id = query.split('&').find_map(|pair| pair.strip_prefix("uploadId="))?;
        let (bucket, _) = ask.names();
        Some(Self {
            bucket: format!("/buckets/{bucket}"),
            object: ask.filer_path(),
            id: id.to_owned(),
        })
    }

    /// Whether it can be sent without harm now, whatever became of earlier ones. If no filer can tell, it cannot.
    pub(super) async fn make_safe(&self, filers: &Filers) -> bool {
        for filer in &filers.all {
            if timeout(FILER_MAX, self.make_safe_at(filer)).await == Ok(Some(())) {
                return true;
            }
        }
        false
    }

    async fn make_safe_at(&self, filer: &Arc<Connections>) -> Option<()> {
        // With buckets elsewhere a missing object says nothing.
        entry(filer, &self.bucket).await?.as_object()?;
        let folder = format!("{}.versions", self.object);
        let versions = entry(filer, &folder).await?;
        let latest = attribute(&versions, LATEST_VERSION).map(|name| format!("{folder}/{name}"));
        let mut is_made = false;
        // While versioning is suspended the object lies beside its older versions.
        for path in latest.iter().chain([&self.object]) {
            is_made |= attribute(&entry(filer, path).await?, UPLOAD_ID).as_ref() == Some(&self.id);
        }
        if !is_made {
            // A version that a gateway could not make the newest is deleted with its data, and its list of parts stays.
            return versions.as_null();
        }
        // Nobody's signature is checked for this. It is what the gateway was about to do, and the id is one that a gateway made.
        let path = format!(
            "{}/.uploads/{}?recursive=true&skipChunkDeletion=true",
            self.bucket, self.id
        );
        let answer = filer.ask(Method::DELETE, path.parse().ok()?).await.ok()?;
        answer.status().is_success().then_some(())
    }
}
