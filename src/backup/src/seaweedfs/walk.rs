//! Derives a bucket's keys from the metadata store, without an S3 listing.
//!
//! | Entry | Key |
//! |---|---|
//! | the file `a/b` | `a/b` |
//! | the file `a.versions/v_ID` with that version id | `a` |
//! | the directory `a` with a content type | `a/` |
//! | the directory `a` that was an object before `a/b` was written | `a` |
//! | the directory `.uploads/ID` of a multipart upload | none |
//!
//! Any other entry under a name such as `a.versions` or `.uploads` is an ordinary key.

use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

use super::filers::{Entry, Filers};
use crate::{Error, Result};

const BUCKETS: &str = "/buckets";
const VERSIONS: &str = ".versions";
const UPLOADS: &str = ".uploads/";
/// An upload id begins with a SHA-1 in hexadecimal.
const UPLOAD_ID_DIGITS: usize = 40;
const VERSION_ID: &str = "Seaweed-X-Amz-Version-Id";
const DELETE_MARKER: &str = "Seaweed-X-Amz-Delete-Marker";
const LATEST_FILE: &str = "Seaweed-X-Amz-Latest-Version-File-Name";
const LATEST_IS_DELETE_MARKER: &str = "Seaweed-X-Amz-Latest-Version-Is-Delete-Marker";
const PREFIX_OBJECT: &str = "x-seaweedfs-prefix-object";
/// Every versioned key is a directory, so one listing at a time would be slow.
const LISTINGS_AT_ONCE: usize = 8;

/// A key that has an entry. It may be deleted, and may occur more than once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredKey {
    pub(super) key: String,
    pub(super) bytes: u64,
    /// The store has a delete marker as its latest version.
    pub(super) is_deleted: bool,
    /// Of its entry, if that is a plain file.
    pub(super) fingerprint: Option<String>,
}

/// A directory whose listing is not finished.
struct Cursor {
    /// The beginning of the keys in it: empty, or ending in a slash.
    prefix: String,
    after: String,
    is_deleted: bool,
}

/// A depth-first walk. Memory grows with the depth of the tree, not with the number of keys.
pub(super) struct Walk<'a> {
    filers: &'a Filers,
    root: String,
    pending: Vec<Cursor>,
}

impl<'a> Walk<'a> {
    /// Fails if the filers lack the bucket, as those of another cluster would.
    pub(super) async fn new(filers: &'a Filers, bucket: &str) -> Result<Self> {
        let root = format!("{BUCKETS}/{bucket}");
        if filers.lookup(&root).await?.is_none() {
            return Err(Error::failed(format!(
                "the filers have no directory {root}. Set `filers` in the backup worker's configuration to those of this cluster"
            )));
        }
        let top = Cursor {
            prefix: String::new(),
            after: String::new(),
            is_deleted: false,
        };
        Ok(Self {
            filers,
            root,
            pending: vec![top],
        })
    }

    /// The next keys, of which there may be none. None at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<StoredKey>>> {
        let rest = self.pending.len().saturating_sub(LISTINGS_AT_ONCE);
        let cursors = self.pending.split_off(rest);
        if cursors.is_empty() {
            return Ok(None);
        }
        let (filers, root) = (self.filers, &self.root);
        let pages = try_join_all(cursors.iter().map(|cursor| async move {
            let directory = format!("{root}/{}", cursor.prefix);
            filers.list(directory.trim_end_matches('/'), &cursor.after).await
        }))
        .await?;
        let mut keys = Vec::new();
        for (cursor, entries) in cursors.into_iter().zip(pages) {
            let Some(after) = next_after(&entries, &cursor.after)? else {
                continue;
            };
            let (found, below) = interpret(&cursor, &entries);
            keys.extend(found);
            self.pending.push(Cursor { after, ..cursor });
            self.pending.extend(below);
        }
        Ok(Some(keys))
    }
}

/// The name at which a listing continues, or none at its end.
fn next_after(entries: &[Entry], after: &str) -> Result<Option<String>> {
    match entries.last() {
        Some(last) if last.name() == after => Err(Error::failed(format!(
            "the filers' listing does not advance beyond {:?}",
            last.full_path
        ))),
        last => Ok(last.map(|last| last.name().to_owned())),
    }
}

/// The keys and the subdirectories on one page of a directory.
fn interpret(cursor: &Cursor, entries: &[Entry]) -> (Vec<StoredKey>, Vec<Cursor>) {
    let (mut keys, mut below, mut version_bytes) = (Vec::new(), Vec::new(), None);
    let versioned = cursor.prefix.strip_suffix('/').and_then(|it| it.strip_suffix(VERSIONS));
    for entry in entries {
        let path = format!("{}{}", cursor.prefix, entry.name());
        if versioned.is_some() && is_version(entry) {
            version_bytes = version_bytes.max(Some(entry.file_size));
            continue;
        }
        if cursor.prefix == UPLOADS && is_upload(entry) {
            continue;
        }
        if entry.is_directory() {
            below.push(Cursor {
                prefix: format!("{path}/"),
                after: String::new(),
                is_deleted: is_set(entry, LATEST_IS_DELETE_MARKER),
            });
        }
        keys.extend(key_suffix(entry).map(|suffix| StoredKey {
            key: path + suffix,
            bytes: entry.file_size,
            is_deleted: is_set(entry, DELETE_MARKER),
            fingerprint: entry.fingerprint().filter(|_| !entry.is_directory()),
        }));
    }
    // A gateway answers for any directory, so a deleted key that ends in a slash would seem to exist.
    let versioned = versioned.filter(|key| !(key.is_empty() || key.ends_with('/') && cursor.is_deleted));
    keys.extend(versioned.zip(version_bytes).map(|(key, bytes)| StoredKey {
        key: key.to_owned(),
        bytes,
        is_deleted: cursor.is_deleted,
        fingerprint: None,
    }));
    (keys, below)
}

/// What follows an entry's path in the key of its object. None for a mere directory.
fn key_suffix(entry: &Entry) -> Option<&'static str> {
    if !entry.is_directory() || !entry.chunks.is_empty() || is_set(entry, PREFIX_OBJECT) {
        return Some("");
    }
    (!entry.mime.is_empty()).then_some("/")
}

fn is_version(entry: &Entry) -> bool {
    let id = entry.name().strip_prefix("v_");
    !entry.is_directory() && id.is_some() && id == entry.attribute(VERSION_ID).as_deref()
}

fn is_upload(entry: &Entry) -> bool {
    let digits = entry.name().bytes().take_while(u8::is_ascii_hexdigit).count();
    entry.is_directory() && digits >= UPLOAD_ID_DIGITS
}

fn is_set(entry: &Entry, attribute: &str) -> bool {
    entry.attribute(attribute).is_some_and(|value| value == "true")
}

/// The entry that a read of `key` should return, or none if the key is absent or deleted.
pub(super) async fn current(filers: &Filers, bucket: &str, key: &str) -> Result<Option<Entry>> {
    let path = format!("{BUCKETS}/{bucket}/{key}");
    let versions = filers.lookup(&format!("{path}{VERSIONS}")).await?;
    let (path, suffix) = match (
        versions.and_then(|it| it.attribute(LATEST_FILE)),
        path.strip_suffix('/'),
    ) {
        (Some(latest), _) => (format!("{path}{VERSIONS}/{latest}"), ""),
        (None, Some(directory)) => (directory.to_owned(), "/"),
        (None, None) => (path, ""),
    };
    let entry = filers.lookup(&path).await?;
    Ok(entry.filter(|entry| key_suffix(entry) == Some(suffix) && !is_set(entry, DELETE_MARKER)))
}

/// The names of all buckets.
pub(super) async fn buckets(filers: &Filers) -> Result<Vec<String>> {
    let (mut names, mut after) = (Vec::new(), String::new());
    loop {
        let entries = filers.list(BUCKETS, &after).await?;
        let Some(last) = next_after(&entries, &after)? else {
            return Ok(names);
        };
        let buckets = entries
            .iter()
            .filter(|it| it.is_directory() && !it.name().starts_with('.'));
        names.extend(buckets.map(|it| it.name().to_owned()));
        after = last;
    }
}

/// Whether a bucket has neither objects nor versions.
pub(super) async fn is_empty(filers: &Filers, bucket: &str) -> Result<bool> {
    let mut walk = Walk::new(filers, bucket).await?;
    while let Some(keys) = walk.next().await? {
        if !keys.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}
