//! Verifies a download against its `ETag` and writes it to the cache while it streams to the client.
//!
//! A volume server sends a chunk over 1 MiB before it has checked it, so a corrupt copy arrives with status 200.

use std::io;

use bytes::Bytes;
use http::header::ETAG;
use http::response::Parts;
use md5::{Digest as _, Md5};
use metrics::Counter;
use tokio::task::JoinHandle;
use tokio_util::task::TaskTracker;

use super::S3;
use super::cache::{Fill, Ticket};
use super::range::Extent;
use super::request::RequestInfo;

/// The MD5 that an object should have, and that of the bytes so far.
#[derive(Debug)]
pub(super) struct Checksum {
    expected: String,
    actual: Md5,
}

#[derive(Debug, thiserror::Error)]
#[error("the object's content does not match its ETag")]
pub(super) struct Mismatch;

/// Works on one piece at a time in the blocking pool, and holds no thread while the client is slow.
pub(super) struct Sink {
    work: JoinHandle<Work>,
    tasks: TaskTracker,
    path: String,
    mismatches: Counter,
}

struct Work {
    /// Only if the response holds the whole object.
    checksum: Option<Checksum>,
    fill: Option<Fill>,
}

impl Checksum {
    /// Returns `None` unless the `ETag` is the MD5 of the content, which it is not for multipart uploads and encrypted objects.
    fn of(head: &Parts) -> Option<Self> {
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
        let matches = format!("{:x}", self.actual.finalize()) == self.expected;
        matches.then_some(()).ok_or(Mismatch)
    }
}

impl Sink {
    /// Returns `None` if the response is neither verified nor cached. Reads of cached buckets have a `ticket`.
    pub(super) fn new(s3: &S3, request_info: &RequestInfo, head: &Parts, ticket: Option<Ticket>) -> Option<Self> {
        let verifies = s3.verify.covers(ticket.is_some());
        if !verifies && ticket.is_none() {
            return None;
        }
        let extent = Extent::of(request_info, head);
        let checksum = || extent.filter(|_| verifies).and_then(|_| Checksum::of(head));
        let work = Work {
            checksum: checksum().filter(|_| extent.is_some_and(Extent::is_whole)),
            fill: ticket.and_then(|ticket| Fill::new(ticket, request_info, head, checksum())),
        };
        (work.checksum.is_some() || work.fill.is_some()).then(|| Self {
            work: s3.tasks.spawn(async { work }),
            tasks: s3.tasks.clone(),
            path: request_info.head.uri.path().to_owned(),
            mismatches: s3.metrics.mismatches.clone(),
        })
    }

    pub(super) async fn write(&mut self, piece: Bytes) -> io::Result<()> {
        let mut work = (&mut self.work).await?;
        self.work = self.tasks.spawn_blocking(move || {
            if let Some(checksum) = &mut work.checksum {
                checksum.update(&piece);
            }
            work.fill = work.fill.and_then(|fill| fill.write(&piece));
            work
        });
        Ok(())
    }

    /// Call this after the last piece was written, and send that piece to the client only on success.
    pub(super) async fn finish(self) -> io::Result<()> {
        let Work { checksum, fill } = self.work.await?;
        let finishing = self.tasks.spawn_blocking(move || {
            checksum.map_or(Ok(()), Checksum::verify)?;
            fill.map_or(Ok(()), Fill::commit)
        });
        finishing.await?.map_err(|mismatch| {
            self.mismatches.increment(1);
            // The client sees only a truncated body.
            tracing::warn!(
                path = self.path,
                "S3 download aborted: {mismatch}; run `quorate storage repair --scrub`"
            );
            io::Error::other(mismatch)
        })
    }
}
