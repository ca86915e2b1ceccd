//! Writes that SeaweedFS gets wrong in a bucket with versioning, where the versions of `x` are in `x.versions/`.
//!
//! | Request | Gateway | Router |
//! |---|---|---|
//! | change `x`, if `x.versions` is a null version | turns that object into a directory | 409 |
//! | store the marker `x.versions/`, if `x` has a current version | makes `x` unreadable | 409 |
//! | store `x.versions/y` while versioning is suspended | deletes it at the next upload of `x` | 409 |
//! | a multipart upload over a version while versioning is suspended | keeps serving the old version | 501 |
//! | store the marker `d/` after its deletion | keeps the delete marker | waits a second, so that its time is later |

use std::time::Duration;

use http::{Method, Response, StatusCode};
use quorate_api::clock::Clock;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::S3;
use super::directory::{CHECK_TIMEOUT, is_directory};
use super::error_response::error;
use super::filers::{LATEST_VERSION, VERSIONS_SUFFIX, attribute, versioning};
use super::payload::Payload;
use super::request::{Kind, RequestInfo, stored_name};

/// From this version on, completing a multipart upload makes the null version current.
const MULTIPART_FIXED_IN: (u32, u32) = (4, 41);
/// The resolution of an entry's time.
const MTIME_STEP: Duration = Duration::from_secs(1);

const COLLISION_MESSAGE: &str = "request refused: in a bucket with versioning, SeaweedFS keeps the versions of KEY in \
    KEY.versions/, and this change would damage another object whose name collides with that. Use another key, or delete \
    the null version of KEY.versions";
const MULTIPART_MESSAGE: &str = "request refused: before SeaweedFS 4.41, a multipart upload does not replace a version \
    while versioning is suspended. Enable versioning, upload the object in one request, or upgrade SeaweedFS";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Problem {
    Collision,
    StaleVersion,
    DeletedMarker,
}

impl S3 {
    /// The error to return instead of forwarding the request. `None` also if no filer answers.
    pub(super) async fn check_versioned_write(&self, request_info: &RequestInfo) -> Option<Response<Payload>> {
        let (bucket, key) = request_info.names();
        if request_info.kind == Kind::OtherWrite && key.is_empty() {
            self.unversioned_buckets.remove_tree(bucket);
        }
        let adds_marker = request_info.head.method == Method::DELETE
            && request_info.is_for_content()
            && request_info.parameter("versionId").is_none();
        if !(request_info.stores_object() || adds_marker) || !self.gateways.filers.was_reached() {
            return None;
        }
        match timeout(CHECK_TIMEOUT, Box::pin(self.problem(request_info)))
            .await
            .ok()??
        {
            Problem::Collision => Some(error(StatusCode::CONFLICT, "ExistingObjectIsFile", COLLISION_MESSAGE)),
            Problem::StaleVersion => Some(error(StatusCode::NOT_IMPLEMENTED, "NotImplemented", MULTIPART_MESSAGE)),
            Problem::DeletedMarker => {
                sleep(MTIME_STEP).await;
                None
            }
        }
    }

    async fn problem(&self, request_info: &RequestInfo) -> Option<Problem> {
        let (filers, now) = (&self.gateways.filers, Clock.now());
        let (bucket, key) = request_info.names();
        if self.unversioned_buckets.contains(bucket, now) {
            return None;
        }
        let Some(state) = versioning(&filers.find(&format!("/buckets/{bucket}")).await) else {
            self.unversioned_buckets.insert(bucket, now);
            return None;
        };
        let (path, name) = (request_info.filer_path(), stored_name(key));
        let (stores, is_marker, is_suspended) =
            (request_info.stores_object(), key.ends_with('/'), state == "Suspended");
        let has_current = |versions: &Value| attribute(versions, LATEST_VERSION).is_some();
        let collides = if is_marker {
            name.ends_with(VERSIONS_SUFFIX) && has_current(&filers.find(&path).await)
        } else {
            is_suspended
                && name
                    .rsplit_once('/')
                    .is_some_and(|(parent, _)| parent.ends_with(VERSIONS_SUFFIX))
        };
        let slash = if is_marker { "/" } else { "" };
        let versions = filers.find(&format!("{path}{slash}{VERSIONS_SUFFIX}")).await;
        if (stores && collides) || !(versions.is_null() || is_directory(&versions)) {
            return Some(Problem::Collision);
        }
        let is_multipart = request_info.head.method == Method::POST;
        match (stores && has_current(&versions), is_marker) {
            (true, true) => Some(Problem::DeletedMarker),
            (true, false) if is_suspended && is_multipart && !self.gateways.are_at_least(MULTIPART_FIXED_IN) => {
                Some(Problem::StaleVersion)
            }
            _ => None,
        }
    }
}
