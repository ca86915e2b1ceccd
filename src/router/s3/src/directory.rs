//! Keys that are also directories, such as `a` and `a/b`.
//!
//! | Request | Gateway | Router |
//! |---|---|---|
//! | write `a` after `a/b` | an internal error, which would be retried for minutes | 409 |
//! | write `a/b` after `a` | turns `a` into a directory | 409, unless `a` is an empty object |
//! | read the directory `a` | an empty object | 404 |

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::header::{CONTENT_LENGTH, ETAG};
use http::{HeaderMap, Method};
use quorate_api::clock::Clock;
use quorate_model::Moment;
use serde_json::Value;
use tokio::time::timeout;

use super::filers::{Filers, OBJECT_LOCK, VERSIONING, attribute};
use super::request::RequestInfo;

/// From this version on, the key of an object can also be the prefix of other keys.
pub(super) const PREFIX_OBJECTS: (u32, u32) = (4, 53);
/// Go's `os.ModeDir`.
const MODE_DIRECTORY: u64 = 1 << 31;
/// After this time a request proceeds unchecked.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// Short, because a client of another router can replace a directory with an object.
const PARENT_TTL: Duration = Duration::from_secs(1);
const PARENTS_MAX: usize = 256;
/// The MD5 of no bytes.
const EMPTY_ETAG: &str = "\"d41d8cd98f00b204e9800998ecf8427e\"";

pub(super) const BELOW_OBJECT_MESSAGE: &str = "a prefix of the key is an object (A for the key A/B), and SeaweedFS would turn that object into \
                                       a directory. Use another key, or delete that object (in a versioned bucket, its null version)";

pub(super) const KEY_IS_DIRECTORY_MESSAGE: &str = "the key is also a directory (KEY/), and SeaweedFS cannot store an object under that name. Use \
                                  another key, or delete the objects below it and then KEY/";

/// Paths recently seen to be directories, so that uploads into a busy directory need no lookup.
#[derive(Debug, Default)]
pub(super) struct KnownDirectories(Mutex<BTreeMap<String, Moment>>);

impl KnownDirectories {
    /// Whether the request stores something below an object that has content. False if no filer answers.
    pub(super) async fn is_below_object(&self, filers: &Filers, request_info: &RequestInfo) -> bool {
        let is_multipart = request_info.head.method == Method::POST
            && ["uploads", "uploadId"]
                .iter()
                .any(|name| request_info.parameter(name).is_some());
        if filers.all.is_empty() || !(request_info.overwrites() || is_multipart) {
            return false;
        }
        let mut path = request_info.filer_path();
        if request_info.names().1.ends_with('/') {
            path.push('/');
        } else {
            // The key is about to become an object.
            let below = format!("{path}/");
            self.known()
                .retain(|known, _| *known != path && !known.starts_with(&below));
        }
        timeout(CHECK_TIMEOUT, Box::pin(self.check_ancestors(filers, &path))).await == Ok(Some(true))
    }

    /// The nearest ancestor that exists decides, as in the filer.
    async fn check_ancestors(&self, filers: &Filers, mut path: &str) -> Option<bool> {
        let now = Clock.now();
        // The ancestors end at `/buckets/NAME`.
        while path.matches('/').count() > 3 {
            path = path.rsplit_once('/')?.0;
            let seen = self.known().get(path).copied();
            if seen.is_some_and(|at| now < at.after(PARENT_TTL)) {
                break;
            }
            let entry = filers.lookup_fastest(path).await?;
            if is_directory(&entry) {
                self.remember(path, now);
                break;
            }
            if !entry.is_null() {
                return Some(entry.get("FileSize")?.as_u64()? > 0);
            }
        }
        Some(false)
    }

    fn remember(&self, path: &str, now: Moment) {
        let mut known = self.known();
        if known.len() >= PARENTS_MAX {
            known.clear();
        }
        known.insert(path.to_owned(), now);
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<String, Moment>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_directory(entry: &Value) -> bool {
    entry
        .get("Mode")
        .and_then(Value::as_u64)
        .is_some_and(|mode| mode & MODE_DIRECTORY != 0)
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

/// Whether the request stores an object in the place of a directory. False if no filer answers.
pub(super) async fn conflicts(filers: &Filers, request_info: &RequestInfo) -> bool {
    let (bucket, key) = request_info.names();
    let completes = request_info.head.method == Method::POST && request_info.parameter("uploadId").is_some();
    if !(request_info.overwrites() || completes) || key.is_empty() || key.ends_with('/') {
        return false;
    }
    if !filers
        .lookup(&request_info.filer_path())
        .await
        .as_ref()
        .is_some_and(is_directory)
    {
        return false;
    }
    // Versions are stored under another name.
    let is_versioned = |entry: &Value| {
        [OBJECT_LOCK, VERSIONING]
            .iter()
            .any(|name| attribute(entry, name).as_deref() == Some("Enabled"))
    };
    let bucket = filers.lookup(&format!("/buckets/{bucket}")).await;
    bucket.is_some_and(|entry| !is_versioned(&entry))
}
