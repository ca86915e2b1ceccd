//! Compares an object's content with its `ETag`.

use http::header::ETAG;
use http::response::Parts;
use md5::{Digest as _, Md5};

/// The MD5 that an object should have, and that of the bytes so far.
#[derive(Debug)]
pub(super) struct Checksum {
    expected: String,
    actual: Md5,
}

/// A download's content is corrupt.
#[derive(Debug, thiserror::Error)]
#[error("the object's content does not match its ETag")]
pub(super) struct Mismatch;

impl Checksum {
    /// Returns `None` unless the `ETag` is the MD5 of the content, which it is not for multipart uploads and encrypted objects.
    pub(super) fn of(head: &Parts) -> Option<Self> {
        let etag = head.headers.get(ETAG)?.to_str().ok()?.trim_matches('"');
        let is_md5 = etag.len() == 32 && etag.bytes().all(|byte| byte.is_ascii_hexdigit());
        let mut names = head.headers.keys();
        let is_encrypted = names.any(|name| name.as_str().starts_with("x-amz-server-side-encryption"));
        (is_md5 && !is_encrypted).then(|| Self {
            expected: etag.to_ascii_lowercase(),
            actual: Md5::new(),
        })
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        self.actual.update(bytes);
    }

    pub(super) fn verify(self) -> Result<(), Mismatch> {
        let matches = hex::encode(self.actual.finalize()) == self.expected;
        matches.then_some(()).ok_or(Mismatch)
    }
}
