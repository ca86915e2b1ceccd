//! Writes that SeaweedFS gets wrong because it keeps the versions of `x` in `x.versions/`.
//!
//! | Request, in a bucket with versioning | Gateway | Router |
//! |---|---|---|
//! | change `x`, if `x.versions` is a null version | turns that object into a directory, or deletes it | 409 |
//! | store the marker `x.versions/` | makes `x` unreadable, or loses the marker | 409 |
//! | store `x.versions` or `x.versions/y` while versioning is suspended | deletes it when `x` changes | 409 |
//! | change `x`, if it has a null version and `x.versions/y` exists | 4.53 keeps serving the null version | 409 |
//! | delete a version of `x` by id in that case | 4.18 leaves the null version unreadable after the last one | 409 |
//! | delete the marker `d/` in any bucket, if `d/.versions/y` exists | 4.53 deletes that too | 409 |
//! | change `x`, if it was deleted while versioning was suspended | 4.53 keeps the old delete marker current | 501 |
//! | a multipart upload over a version while versioning is suspended | keeps serving the old version | 501 |
//! | store the marker `d/` after its deletion | keeps the delete marker | waits a second, so that its time is later |

use std::time::Duration;

use http::{Method, Response, StatusCode};
use percent_encoding::{percent_decode_str, utf8_percent_encode};
use quorate_api::clock::Clock;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::directory::{CHECK_TIMEOUT, is_directory};
use super::error_response::error;
use super::filers::{LATEST_VERSION, VERSION_ID, VERSIONS_SUFFIX, attribute, versioning};
use super::listing::{NULL_ID, is_id, is_inverted};
use super::payload::Payload;
use super::request::{IN_PATH, Kind, RequestInfo};
use super::{S3, keys};

/// From this version on, completing a multipart upload makes the null version current, and deleting a directory marker
/// removes its directory of versions.
const NULL_VERSIONS_REWORKED_IN: (u32, u32) = (4, 41);
/// How many entries of a directory of versions are searched for a client's keys. With more versions than this, a
/// single deletion cannot remove the last one.
const VERSIONS_SEARCHED: usize = 8;
/// The resolution of an entry's time.
const MTIME_STEP: Duration = Duration::from_secs(1);

const COLLISION_MESSAGE: &str = "request refused: SeaweedFS keeps the versions of KEY in KEY.versions/, and this change \
    would damage one of two objects whose names collide in that way. Use another key, or delete the object whose name \
    contains .versions";
const MULTIPART_MESSAGE: &str = "request refused: before SeaweedFS 4.41, a multipart upload does not replace a version \
    while versioning is suspended. Enable versioning, upload the object in one request, or upgrade SeaweedFS";
const HIDDEN_MESSAGE: &str = "request refused: SeaweedFS would not make the new version current. If the key was deleted \
    while versioning was suspended, suspend versioning, upload it, and enable versioning again. Delete any of its \
    versions whose id begins with 1";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Problem {
    Collision,
    StaleVersion,
    HiddenVersion,
    DeletedMarker,
}

/// The change of one key.
#[derive(Debug)]
struct Write<'a> {
    bucket: &'a str,
    key: String,
    change: Change,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Upload,
    MultipartUpload,
    Delete,
    DeleteVersion,
}

impl<'a> Write<'a> {
    fn of(request_info: &'a RequestInfo) -> Self {
        let (bucket, key) = request_info.names();
        let change = match request_info.head.method {
            Method::DELETE if request_info.parameter("versionId").is_some() => Change::DeleteVersion,
            Method::DELETE => Change::Delete,
            Method::POST => Change::MultipartUpload,
            _ => Change::Upload,
        };
        let key = percent_decode_str(key).decode_utf8_lossy().into_owned();
        Self { bucket, key, change }
    }
}

impl S3 {
    /// The error to return instead of forwarding the request. `None` also if no filer answers.
    pub(super) async fn check_versioned_write(
        &self,
        request_info: &RequestInfo,
        body: Option<&[u8]>,
    ) -> Option<Response<Payload>> {
        let (bucket, key) = request_info.names();
        if !self.gateways.filers.was_reached() {
            return None;
        }
        if request_info.kind == Kind::OtherWrite && key.is_empty() {
            self.unversioned_buckets.remove_tree(bucket);
            for key in keys::deleted_by(request_info, body) {
                let deletion = Write {
                    bucket,
                    key,
                    change: Change::DeleteVersion,
                };
                let problem = timeout(CHECK_TIMEOUT, Box::pin(self.problem(&deletion))).await.ok()?;
                if problem == Some(Problem::Collision) {
                    return Some(error(StatusCode::CONFLICT, "ExistingObjectIsFile", COLLISION_MESSAGE));
                }
            }
        }
        let deletes_key = request_info.head.method == Method::DELETE && request_info.is_for_content();
        if !(request_info.stores_object() || deletes_key) {
            return None;
        }
        let problem = timeout(CHECK_TIMEOUT, Box::pin(self.problem(&Write::of(request_info)))).await;
        match problem.ok()?? {
            Problem::Collision => Some(error(StatusCode::CONFLICT, "ExistingObjectIsFile", COLLISION_MESSAGE)),
            Problem::StaleVersion => Some(error(StatusCode::NOT_IMPLEMENTED, "NotImplemented", MULTIPART_MESSAGE)),
            Problem::HiddenVersion => Some(error(StatusCode::NOT_IMPLEMENTED, "NotImplemented", HIDDEN_MESSAGE)),
            Problem::DeletedMarker => {
                sleep(MTIME_STEP).await;
                None
            }
        }
    }

    async fn problem(&self, write: &Write<'_>) -> Option<Problem> {
        let (filers, key) = (&self.gateways.filers, &write.key);
        let path = format!("/buckets/{}/{}", write.bucket, utf8_percent_encode(key, IN_PATH));
        let (versions_path, is_marker) = (format!("{path}{VERSIONS_SUFFIX}"), key.ends_with('/'));
        let stores = matches!(write.change, Change::Upload | Change::MultipartUpload);
        let is_reworked = self.gateways.are_at_least(NULL_VERSIONS_REWORKED_IN);
        if is_reworked && is_marker && !stores {
            let versions = filers.find(&versions_path).await;
            return (!versions.is_null() && !has_current(&versions)).then_some(Problem::Collision);
        }
        let is_suspended = self.bucket_versioning(write.bucket).await? == "Suspended";
        let takes_reserved_name = match key.strip_suffix('/') {
            Some(directory) => directory.ends_with(VERSIONS_SUFFIX),
            None => is_suspended && key.rsplit('/').take(2).any(|it| it.ends_with(VERSIONS_SUFFIX)),
        };
        let versions = filers.find(&versions_path).await;
        if (stores && takes_reserved_name) || !(versions.is_null() || is_directory(&versions)) {
            return Some(Problem::Collision);
        }
        if is_reworked && !versions.is_null() && !is_suspended && write.change != Change::DeleteVersion {
            let first = filers.find_first_in(&versions_path).await;
            let first_id = attribute(&first, VERSION_ID);
            if would_stay_hidden(attribute(&versions, LATEST_VERSION).as_deref(), first_id.as_deref()) {
                return Some(Problem::HiddenVersion);
            }
            if !first.is_null() && first_id.is_none() && !filers.find(&path).await.is_null() {
                return Some(Problem::Collision);
            }
        }
        match write.change {
            _ if !has_current(&versions) => None,
            Change::DeleteVersion if !is_reworked && !is_marker => {
                self.may_hide_null_version(&path).await.then_some(Problem::Collision)
            }
            Change::Upload if is_marker => Some(Problem::DeletedMarker),
            Change::MultipartUpload if is_suspended && !is_reworked => Some(Problem::StaleVersion),
            _ => None,
        }
    }

    /// Whether the object has a null version, and a client's key keeps its directory of versions from being removed.
    /// After the deletion of the last version, that directory would still name it as the current one.
    async fn may_hide_null_version(&self, path: &str) -> bool {
        let filers = &self.gateways.filers;
        let null = filers.find(path).await;
        if null.is_null() || is_directory(&null) {
            return false;
        }
        let directory = format!("{path}{VERSIONS_SUFFIX}");
        let entries = filers.find_in(&directory, VERSIONS_SEARCHED).await;
        entries.iter().any(|entry| attribute(entry, VERSION_ID).is_none())
    }

    async fn bucket_versioning(&self, bucket: &str) -> Option<String> {
        let now = Clock.now();
        if self.unversioned_buckets.contains(bucket, now) {
            return None;
        }
        let state = versioning(&self.gateways.filers.find(&format!("/buckets/{bucket}")).await);
        if state.is_none() {
            self.unversioned_buckets.insert(bucket, now);
        }
        state
    }
}

fn has_current(versions: &Value) -> bool {
    attribute(versions, LATEST_VERSION).is_some()
}

/// After a write, 4.53 takes the directory's first entry for the current version, or its last one if the previous
/// version's id does not count down. `latest_file` names that version, and `first_id` is the id of the first entry.
fn would_stay_hidden(latest_file: Option<&str>, first_id: Option<&str>) -> bool {
    let counts_up = |id: &str| is_id(id) && id != NULL_ID && !is_inverted(id);
    match latest_file.and_then(|file| file.strip_prefix("v_")) {
        Some(NULL_ID) => true,
        latest => first_id.is_some_and(counts_up) && !latest.is_some_and(counts_up),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_is_refused_only_if_an_older_file_would_sort_in_its_place() {
        let (up, down) = ("18f79a7698794340cc", "670865835f3250ed5d");
        for (latest, first, expected) in [
            (Some(down), down, false),
            (None, down, false),
            (Some(up), up, false),
            (Some("null"), down, true),
            (None, up, true),
        ] {
            let file = latest.map(|id| format!("v_{id}"));
            assert_eq!(
                would_stay_hidden(file.as_deref(), Some(first)),
                expected,
                "{latest:?} {first}"
            );
        }
    }
}
