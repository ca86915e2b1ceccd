//! Refuses copies whose result would be wrong, judging by the source's entry.
//!
//! | Source | Gateway | Router |
//! |---|---|---|
//! | its current version is a delete marker | overwrites the destination with an empty object | 404 |
//! | a version that is newer than the null version, while versioning is suspended | copies the null version | 501 |
//! | has metadata that the request [replaces](super::replacing_copy) | keeps that metadata | 501 |

use http::{Response, StatusCode};
use percent_encoding::utf8_percent_encode;
use serde_json::Value;

use super::error_response::error;
use super::filers::{DELETE_MARKER, Filers, LATEST_VERSION, VERSIONS_SUFFIX, attribute, versioning};
use super::payload::Payload;
use super::request::{COPY_SOURCE, IN_PATH, Kind, RequestInfo, stored_name};
use super::{S3, replacing_copy};

const SHADOWED_MESSAGE: &str = "request refused: while versioning is suspended, SeaweedFS would not copy the source's \
    current version. Add that version's id to x-amz-copy-source, or enable versioning";

/// What a copy reads.
enum Source {
    /// The entry of the version that the request names; null if there is none.
    Entry(Value),
    /// The gateway would read the entry under the source's own name instead of the current version.
    Shadowed,
}

impl S3 {
    /// The error to return instead of forwarding the request. A router without filers cannot check it.
    pub(super) async fn check_copy(&self, request_info: &RequestInfo) -> Option<Response<Payload>> {
        let (filers, headers) = (&self.gateways.filers, &request_info.head.headers);
        let source = headers.get(COPY_SOURCE).filter(|_| filers.was_reached())?;
        let source = String::from_utf8_lossy(source.as_bytes());
        let (source, version_id) = source.split_once("?versionId=").unwrap_or((&source, ""));
        let source = stored_name(source);
        let entry = match self.within_wait(find(filers, &source, version_id)).await {
            Ok(Source::Entry(entry)) => entry,
            Ok(Source::Shadowed) => {
                return Some(error(StatusCode::NOT_IMPLEMENTED, "NotImplemented", SHADOWED_MESSAGE));
            }
            Err(response) => return Some(response),
        };
        if attribute(&entry, DELETE_MARKER).is_some_and(|it| it == "true") {
            return Some(error(
                StatusCode::NOT_FOUND,
                "NoSuchKey",
                "the source of the copy is deleted",
            ));
        }
        if request_info.kind != Kind::Copy || self.gateways.are_at_least(replacing_copy::FIXED_IN) {
            return None;
        }
        let is_self_copy = source == stored_name(request_info.head.uri.path());
        let text = replacing_copy::refusal_reason(headers, &entry, is_self_copy)?;
        Some(error(StatusCode::NOT_IMPLEMENTED, "NotImplemented", &text))
    }
}

/// `source` begins with the bucket. The caller sets the timeout.
async fn find(filers: &Filers, source: &str, version_id: &str) -> Source {
    let path = format!("/buckets/{}", utf8_percent_encode(source, IN_PATH));
    let versions = format!("{path}{VERSIONS_SUFFIX}");
    let file = match version_id {
        "null" => None,
        "" => attribute(&filers.find(&versions).await, LATEST_VERSION),
        id if id.bytes().all(|it| it.is_ascii_hexdigit()) => Some(format!("v_{id}")),
        _ => return Source::Entry(Value::Null),
    };
    let Some(file) = file else {
        return Source::Entry(filers.find(&path).await);
    };
    let entry = filers.find(&format!("{versions}/{file}")).await;
    let bucket = path.splitn(4, '/').take(3).collect::<Vec<_>>().join("/");
    let is_shadowed = version_id.is_empty()
        && attribute(&entry, DELETE_MARKER).is_none()
        && versioning(&filers.find(&bucket).await).as_deref() == Some("Suspended")
        && !filers.find(&path).await.is_null();
    if is_shadowed {
        Source::Shadowed
    } else {
        Source::Entry(entry)
    }
}
