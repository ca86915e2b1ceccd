//! Keys that are also directories, such as `a` and `a/b`.
//!
//! | Request | Gateway | Router |
//! |---|---|---|
//! | write `a` after `a/b` | an internal error, which would be retried for minutes | 409 |
//! | write `a/b` after `a` | turns `a` into a directory | 409, unless `a` is an empty object |
//! | write `a/` after `a` and `a/b`, from 4.53 on | replaces `a` with the marker | 409 |
//! | delete `a/` or `a/b` after writing `a` | deletes `a`, or turns it into a directory | 204; 409 for `a/` in `DeleteObjects` |
//! | read the directory `a` | an empty object | 404 |

use std::time::Duration;

use http::header::{CONTENT_LENGTH, ETAG};
use http::{HeaderMap, Method, Response, StatusCode};
use percent_encoding::utf8_percent_encode;
use quorate_api::clock::Clock;
use serde_json::Value;
use tokio::time::timeout;

use super::error_response::error;
use super::filers::{Filers, VERSIONS_SUFFIX, attribute, versioning};
use super::keys;
use super::payload::{Payload, empty};
use super::recent::RecentPaths;
use super::request::{IN_PATH, RequestInfo, stored_name};

/// From this version on, the key of an object can also be the prefix of other keys.
pub(super) const PREFIX_OBJECTS: (u32, u32) = (4, 53);
/// The attribute of such a directory.
const PREFIX_OBJECT: &str = "x-seaweedfs-prefix-object";
/// Go's `os.ModeDir`.
pub(super) const MODE_DIRECTORY: u64 = 1 << 31;
/// After this time a request proceeds unchecked.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// How many levels of emptied directories a request waits for, and for how long. SeaweedFS removes one in about 15 s.
const CLEANUP_LEVELS: usize = 2;
const CLEANUP_TIME: Duration = Duration::from_secs(35);
/// The MD5 of no bytes.
const EMPTY_ETAG: &str = "\"d41d8cd98f00b204e9800998ecf8427e\"";

pub(super) const BELOW_OBJECT_MESSAGE: &str = "a prefix of the key is an object (A for the key A/B), and SeaweedFS would turn that object into \
                                       a directory. Use another key, or delete that object (in a versioned bucket, its null version)";

pub(super) const KEY_IS_DIRECTORY_MESSAGE: &str = "the key is also a directory (KEY/), and SeaweedFS cannot store an object under that name. Use \
                                  another key, or delete the objects below it and then KEY/";

const DELETES_OBJECT_MESSAGE: &str = "one of the keys ends in a slash, and SeaweedFS would delete the object of the same name \
    without the slash. Nothing was deleted. Leave that key out";

/// Paths recently seen to be directories, so that uploads into a busy directory need no lookup.
#[derive(Debug, Default)]
pub(super) struct KnownDirectories(RecentPaths);

impl KnownDirectories {
    /// Whether the request stores something below an object that has content. False if no filer answers.
    pub(super) async fn is_below_object(&self, filers: &Filers, request_info: &RequestInfo) -> bool {
        if filers.all.is_empty() || !request_info.stores_object() {
            return false;
        }
        let mut path = request_info.filer_path();
        if request_info.names().1.ends_with('/') {
            path.push('/');
        } else {
            // The key is about to become an object.
            self.0.remove_tree(&path);
        }
        let size = timeout(CHECK_TIMEOUT, Box::pin(self.object_above(filers, &path))).await;
        matches!(size, Ok(Some(1..)))
    }

    /// Whether the request deletes a key below an object. Such a key cannot exist. False if no filer answers.
    pub(super) async fn deletes_below_object(
        &self,
        filers: &Filers,
        request_info: &RequestInfo,
        body: Option<&[u8]>,
    ) -> bool {
        if !request_info.deletes() || !filers.was_reached() {
            return false;
        }
        let (bucket, key) = request_info.names();
        let mut paths = Vec::new();
        if request_info.is_for_content() {
            paths.push(request_info.filer_path() + if key.ends_with('/') { "/" } else { "" });
        }
        let markers = keys::deleted_by(request_info, body)
            .into_iter()
            .filter(|key| key.ends_with('/'));
        paths.extend(markers.map(|key| format!("/buckets/{bucket}/{}", utf8_percent_encode(&key, IN_PATH))));
        for path in &paths {
            match timeout(CHECK_TIMEOUT, self.object_above(filers, path)).await {
                Ok(None) => {}
                found => return found.is_ok(),
            }
        }
        false
    }

    /// The size of the nearest ancestor that exists, if that is an object. None also if no filer answers.
    async fn object_above(&self, filers: &Filers, mut path: &str) -> Option<u64> {
        let now = Clock.now();
        // The ancestors end at `/buckets/NAME`.
        while path.matches('/').count() > 3 {
            path = path.rsplit_once('/')?.0;
            if self.0.contains(path, now) {
                break;
            }
            let entry = filers.lookup_fastest(path).await?;
            if is_directory(&entry) {
                self.0.insert(path, now);
                break;
            }
            if !entry.is_null() {
                return entry.get("FileSize")?.as_u64();
            }
        }
        None
    }
}

/// The response to a request that [deletes below an object](KnownDirectories::deletes_below_object).
pub(super) fn response_to_deletion(request_info: &RequestInfo) -> Response<Payload> {
    if request_info.head.method != Method::DELETE {
        return error(StatusCode::CONFLICT, "ExistingObjectIsFile", DELETES_OBJECT_MESSAGE);
    }
    let mut response = Response::new(empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}

pub(super) fn is_directory(entry: &Value) -> bool {
    entry
        .get("Mode")
        .and_then(Value::as_u64)
        .is_some_and(|mode| mode & MODE_DIRECTORY != 0)
}

/// Whether the request stores the marker of a directory that is also an object. False if no filer answers.
pub(super) async fn replaces_prefix_object(filers: &Filers, request_info: &RequestInfo) -> bool {
    if !request_info.overwrites() || !request_info.names().1.ends_with('/') || !filers.was_reached() {
        return false;
    }
    let entry = timeout(CHECK_TIMEOUT, filers.find(&request_info.filer_path())).await;
    entry.is_ok_and(|entry| entry.get("chunks").is_some() || attribute(&entry, PREFIX_OBJECT).is_some())
}

/// Whether a successful response with these headers presents a directory as an empty object. False if no filer answers.
pub(super) async fn is_read_as_object(filers: &Filers, request_info: &RequestInfo, headers: &HeaderMap) -> bool {
    let is_suspect = request_info.head.method == Method::GET
        && headers.get(CONTENT_LENGTH).is_some_and(|length| length == "0")
        && headers.get(ETAG).is_none_or(|etag| etag != EMPTY_ETAG)
        && headers.get("x-amz-version-id").is_none_or(|id| id == "null")
        && request_info.is_for_content()
        && !request_info.names().1.ends_with('/');
    if !is_suspect {
        return false;
    }
    let path = request_info.filer_path();
    let entry = timeout(CHECK_TIMEOUT, Box::pin(filers.lookup_fastest(&path))).await;
    entry.ok().flatten().as_ref().is_some_and(is_directory)
}

/// Whether the key ends in a name of SeaweedFS's own directories, which can never be objects too.
pub(super) fn has_reserved_name(request_info: &RequestInfo) -> bool {
    let key = stored_name(request_info.names().1);
    key.ends_with(VERSIONS_SUFFIX) || key.rsplit('/').next() == Some(".uploads")
}

/// Whether the request stores an object in the place of a directory. False if no filer answers.
///
/// Listings no longer show an emptied directory, so it is no conflict until the request has `waited` long enough for
/// SeaweedFS to remove it.
pub(super) async fn conflicts(filers: &Filers, request_info: &RequestInfo, waited: Duration) -> bool {
    let (bucket, key) = request_info.names();
    let completes = request_info.head.method == Method::POST && request_info.parameter("uploadId").is_some();
    if !(request_info.overwrites() || completes) || key.is_empty() || key.ends_with('/') {
        return false;
    }
    let path = request_info.filer_path();
    let Some(directory) = filers.lookup(&path).await.filter(is_directory) else {
        return false;
    };
    // Versions are stored under another name.
    let bucket = filers.lookup(&format!("/buckets/{bucket}")).await;
    bucket.is_some_and(|entry| versioning(&entry).as_deref() != Some("Enabled"))
        && (waited > CLEANUP_TIME || !is_emptied(filers, path, directory).await)
}

/// Whether a directory is empty or begins with an empty one, and is no directory marker.
async fn is_emptied(filers: &Filers, mut path: String, mut entry: Value) -> bool {
    for _ in 0..CLEANUP_LEVELS {
        if !is_directory(&entry) || entry.get("Mime").is_some_and(|mime| mime != "") {
            return false;
        }
        entry = filers.find_first_in(&path).await;
        let Some(first) = entry.get("FullPath").and_then(Value::as_str) else {
            return true;
        };
        path = utf8_percent_encode(first, IN_PATH).to_string();
    }
    false
}
