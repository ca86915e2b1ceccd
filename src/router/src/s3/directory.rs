//! Writes to a key that is also a directory, such as `a` while `a/b` exists.
//!
//! Gateways report that conflict as an internal error, which the router and the client would otherwise retry for minutes.

use http::Method;
use serde_json::Value;

use super::filers::{Filers, attribute};
use super::hazard::{OBJECT_LOCK, VERSIONING};
use super::request::Ask;

/// Go's `os.ModeDir`.
const MODE_DIRECTORY: u64 = 1 << 31;

pub(super) const MESSAGE: &str = "the key is also a directory (KEY/), and SeaweedFS cannot store an object under that name. Use \
                                  another key, or delete the objects below it and then KEY/";

/// Whether the request stores an object in the place of a directory. False if no filer answers.
pub(super) async fn conflicts(filers: &Filers, ask: &Ask) -> bool {
    let (bucket, key) = ask.names();
    let completes = ask.head.method == Method::POST && ask.parameter("uploadId").is_some();
    if !(ask.overwrites() || completes) || key.is_empty() || key.ends_with('/') {
        return false;
    }
    let mode = filers
        .lookup(&ask.filer_path())
        .await
        .and_then(|entry| entry.get("Mode")?.as_u64());
    if mode.is_none_or(|mode| mode & MODE_DIRECTORY == 0) {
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
