//! The end of an upload in parts, which SeaweedFS must not get twice as it is (decision 0059).
//!
//! If the object was written and the gateway did not learn of it, the list of parts stays. A gateway that is asked again deletes these parts
//! with their data, which is the object's by then, and answers 200. So that list is removed first, without the data.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{Method, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use serde_json::Value;
use tokio::time::timeout;

use super::connections::Connections;
use super::request::Ask;

/// For all that one filer is asked.
const FILER_MAX: Duration = Duration::from_secs(3);
/// Of an object's entry in JSON, in bytes. It lists up to ten thousand parts.
const ENTRY_MAX: usize = 16 << 20;

/// A `CompleteMultipartUpload`. `bucket` and `object` are paths at a filer.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Completion {
    bucket: String,
    object: String,
    id: String,
}

impl Completion {
    pub(super) fn of(ask: &Ask) -> Option<Self> {
        let query = ask.head.uri.query().filter(|_| ask.head.method == Method::POST)?;
        let id = query.split('&').find_map(|pair| pair.strip_prefix("uploadId="))?;
        let (bucket, key) = ask.names();
        Some(Self {
            bucket: format!("/buckets/{bucket}"),
            object: format!("/buckets/{bucket}/{key}"),
            id: id.to_owned(),
        })
    }

    /// Whether it can be sent without harm now, whatever became of earlier ones. If no filer can tell, it cannot.
    pub(super) async fn make_safe(&self, filers: &[Arc<Connections>]) -> bool {
        for filer in filers {
            if timeout(FILER_MAX, self.make_safe_at(filer)).await == Ok(Some(())) {
                return true;
            }
        }
        false
    }

    async fn make_safe_at(&self, filer: &Arc<Connections>) -> Option<()> {
        // With buckets elsewhere, or versions, a missing object says nothing.
        entry(filer, &self.bucket).await?.as_object()?;
        entry(filer, &format!("{}.versions", self.object)).await?.as_null()?;
        let object = entry(filer, &self.object).await?;
        let made_by = object
            .pointer("/Extended/X-Seaweedfs-Upload-Id")
            .and_then(Value::as_str);
        if made_by != Some(&STANDARD.encode(&self.id)) {
            return Some(());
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

/// What a filer has at a path; null if nothing, and none if it does not tell.
async fn entry(filer: &Arc<Connections>, path: &str) -> Option<Value> {
    let uri = format!("{path}?metadata=true").parse().ok()?;
    let answer = filer.ask(Method::GET, uri).await.ok()?;
    let status = answer.status();
    let body = Limited::new(answer.into_body(), ENTRY_MAX).collect().await.ok()?;
    match status {
        StatusCode::OK => serde_json::from_slice(&body.to_bytes()).ok(),
        StatusCode::NOT_FOUND => Some(Value::Null),
        _ => None,
    }
}
