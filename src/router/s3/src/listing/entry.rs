//! A filer's entry, reduced to what a listing shows.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use md5::{Digest as _, Md5};
use serde::Deserialize;

use crate::directory::MODE_DIRECTORY;

/// The name of a version's file is this and its id.
pub(super) const VERSION_FILE_PREFIX: &str = "v_";

/// A file or directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "Stored<'_>")]
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) kind: EntryKind,
    /// In whole seconds, like `Last-Modified`.
    pub(super) modified: Timestamp,
    /// When its last chunk was written, or else `modified`, in nanoseconds since 1970.
    pub(super) written_ns: i64,
    pub(super) size: u64,
    /// Without quotation marks.
    pub(super) etag: String,
    pub(super) storage_class: Option<String>,
    pub(super) owner: Option<String>,
    /// None if it was written before the bucket had versioning.
    pub(super) version_id: Option<String>,
    /// For a directory of versions, the id of the current one.
    pub(super) latest_id: Option<String>,
}

/// What an entry named `a` is to an S3 client.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum EntryKind {
    /// The object `a`, or one version of an object.
    #[default]
    File,
    DeleteMarker,
    /// Only the parent of other entries.
    Directory,
    /// A directory that is also the empty object `a/`.
    DirectoryMarker,
    /// A directory that is also the object `a`.
    PrefixObject,
}

impl Entry {
    pub(super) const fn is_directory(&self) -> bool {
        !matches!(self.kind, EntryKind::File | EntryKind::DeleteMarker)
    }

    /// Whether it is the object under its own name.
    pub(super) const fn is_object(&self) -> bool {
        matches!(self.kind, EntryKind::File | EntryKind::PrefixObject)
    }

    /// Whether it is a version, given that it is in a directory of versions.
    pub(super) fn is_version(&self) -> bool {
        let id = self.name.strip_prefix(VERSION_FILE_PREFIX);
        !self.is_directory() && id.is_some() && id == self.version_id.as_deref()
    }
}

/// The filer's JSON. Binary values are in base64.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Stored<'a> {
    #[serde(borrow)]
    full_path: Cow<'a, str>,
    mtime: Timestamp,
    mode: u64,
    #[serde(borrow)]
    mime: Cow<'a, str>,
    md5: Option<&'a str>,
    file_size: u64,
    #[serde(borrow)]
    extended: Option<Attributes<'a>>,
    #[serde(borrow, default, rename = "chunks")]
    chunks: Vec<Chunk<'a>>,
}

#[derive(Default, Deserialize)]
struct Attributes<'a> {
    #[serde(rename = "Seaweed-X-Amz-ETag")]
    etag: Option<&'a str>,
    #[serde(rename = "X-Amz-Storage-Class")]
    storage_class: Option<&'a str>,
    #[serde(rename = "Seaweed-X-Amz-Owner")]
    owner: Option<&'a str>,
    #[serde(rename = "Seaweed-X-Amz-Version-Id")]
    version_id: Option<&'a str>,
    #[serde(rename = "Seaweed-X-Amz-Latest-Version-Id")]
    latest_id: Option<&'a str>,
    #[serde(rename = "Seaweed-X-Amz-Delete-Marker")]
    delete_marker: Option<&'a str>,
    #[serde(rename = "x-seaweedfs-prefix-object")]
    prefix_object: Option<&'a str>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Chunk<'a> {
    offset: u64,
    size: u64,
    modified_ts_ns: i64,
    #[serde(borrow)]
    e_tag: Cow<'a, str>,
}

impl From<Stored<'_>> for Entry {
    fn from(stored: Stored<'_>) -> Self {
        let attributes = stored.extended.unwrap_or_default();
        let ends = stored.chunks.iter().map(|it| it.offset.saturating_add(it.size));
        let size = ends.fold(stored.file_size, u64::max);
        let kind = if stored.mode & MODE_DIRECTORY == 0 {
            match text(attributes.delete_marker).as_deref() {
                Some("true") => EntryKind::DeleteMarker,
                _ => EntryKind::File,
            }
        } else if attributes.prefix_object.is_some() || !stored.chunks.is_empty() {
            EntryKind::PrefixObject
        } else if stored.mime.is_empty() {
            EntryKind::Directory
        } else {
            EntryKind::DirectoryMarker
        };
        let seconds = stored.mtime.as_second();
        let written_ns = stored.chunks.iter().map(|it| it.modified_ts_ns).max();
        Self {
            name: stored.full_path.rsplit('/').next().unwrap_or_default().to_owned(),
            kind,
            modified: Timestamp::from_second(seconds).unwrap_or_default(),
            written_ns: written_ns.unwrap_or_else(|| seconds.saturating_mul(1_000_000_000)),
            size,
            etag: etag(text(attributes.etag), stored.md5, &stored.chunks),
            storage_class: text(attributes.storage_class),
            owner: text(attributes.owner),
            version_id: text(attributes.version_id),
            latest_id: text(attributes.latest_id),
        }
    }
}

fn bytes(encoded: Option<&str>) -> Option<Vec<u8>> {
    STANDARD.decode(encoded?).ok().filter(|bytes| !bytes.is_empty())
}

fn text(encoded: Option<&str>) -> Option<String> {
    String::from_utf8(bytes(encoded)?).ok()
}

/// The `ETag` that a `GET` returns: the recorded one, else the content's MD5, else one made from those of the chunks.
fn etag(recorded: Option<String>, md5: Option<&str>, chunks: &[Chunk<'_>]) -> String {
    let digest = |chunk: &Chunk<'_>| bytes(Some(&chunk.e_tag)).unwrap_or_default();
    if let Some(recorded) = recorded {
        return recorded.trim_matches('"').to_owned();
    }
    match (bytes(md5), chunks) {
        (Some(md5), _) => hex::encode(md5),
        (None, []) => String::new(),
        (None, [only]) => hex::encode(digest(only)),
        (None, _) => {
            let digests: Vec<u8> = chunks.iter().flat_map(digest).collect();
            format!("{}-{}", hex::encode(Md5::digest(digests)), chunks.len())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(fields: &str) -> Entry {
        let json = format!(r#"{{"FullPath":"/buckets/b/a\u0026b","Mtime":"2027-01-04T09:00:01.5+09:00",{fields}}}"#);
        serde_json::from_str(&json).unwrap()
    }

    #[test]
    fn an_entry_without_a_recorded_etag_gets_that_of_its_chunks() {
        let chunk = r#""e_tag":"1B2M2Y8AsgTpgAmY7PhCfg==","size":5"#;
        let file = r#""Mode":432,"Mime":"","Md5":null,"FileSize":0,"Extended":null"#;
        let one = entry(&format!(r#"{file},"chunks":[{{{chunk}}}]"#));
        assert_eq!((&*one.name, one.size, one.kind), ("a&b", 5, EntryKind::File));
        assert_eq!(one.modified.to_string(), "2027-01-04T00:00:01Z");
        assert_eq!(one.etag, "d41d8cd98f00b204e9800998ecf8427e");
        let two = entry(&format!(r#"{file},"chunks":[{{{chunk}}},{{{chunk},"offset":5}}]"#));
        assert_eq!((two.size, &*two.etag), (10, "5873dd45edd01f09c1ef2e7819369e8e-2"));
    }

    #[test]
    fn a_directory_is_an_object_only_if_a_client_stored_it() {
        for (fields, expected) in [
            (r#""Mime":"","Extended":null"#, EntryKind::Directory),
            (r#""Mime":"httpd/unix-directory""#, EntryKind::DirectoryMarker),
            (r#""Mime":"text/plain","chunks":[{"size":1}]"#, EntryKind::PrefixObject),
            (
                r#""Mime":"","Extended":{"x-seaweedfs-prefix-object":"dHJ1ZQ=="}"#,
                EntryKind::PrefixObject,
            ),
        ] {
            let entry = entry(&format!(r#""Mode":2147484153,"FileSize":0,{fields}"#));
            assert_eq!(entry.kind, expected, "{fields}");
        }
    }
}
