//! Verifies a download against its `ETag` and writes it to the cache while it streams to the client.
//!
//! A volume server sends a chunk over 1 MiB before it has checked it, so a corrupt copy arrives with status 200.

use std::io;

use bytes::Bytes;
use http::response::Parts;
use metrics::Counter;
use quorate_router_core::config::S3Verify;
use tokio::task::JoinHandle;
use tokio_util::task::TaskTracker;

use super::cache::{CacheWriter, PendingRead};
use super::etag::Checksum;
use super::range::Extent;
use super::request::RequestInfo;

/// The router-wide state that every sink needs.
#[derive(Debug)]
pub(super) struct SinkContext {
    pub(super) verify: S3Verify,
    pub(super) tasks: TaskTracker,
    pub(super) mismatches: Counter,
}

/// Works on one piece at a time in the blocking pool, and holds no thread while the client is slow.
pub(super) struct DownloadSink {
    work: JoinHandle<Work>,
    tasks: TaskTracker,
    path: String,
    mismatches: Counter,
}

struct Work {
    /// Only if the response holds the whole object.
    checksum: Option<Checksum>,
    cache_writer: Option<CacheWriter>,
}

impl DownloadSink {
    /// Returns `None` if the response is neither verified nor cached. Reads of cached buckets have a `pending_read`.
    pub(super) fn new(
        context: &SinkContext,
        request_info: &RequestInfo,
        head: &Parts,
        pending_read: Option<PendingRead>,
    ) -> Option<Self> {
        let verifies = context.verify.covers(pending_read.is_some());
        if !verifies && pending_read.is_none() {
            return None;
        }
        let extent = Extent::of(request_info, head);
        let checksum = || extent.filter(|_| verifies).and_then(|_| Checksum::of(head));
        let work = Work {
            checksum: checksum().filter(|_| extent.is_some_and(Extent::is_whole)),
            cache_writer: pending_read
                .and_then(|pending_read| CacheWriter::new(pending_read, request_info, head, checksum())),
        };
        (work.checksum.is_some() || work.cache_writer.is_some()).then(|| Self {
            work: context.tasks.spawn(async { work }),
            tasks: context.tasks.clone(),
            path: request_info.head.uri.path().to_owned(),
            mismatches: context.mismatches.clone(),
        })
    }

    pub(super) async fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        let mut work = (&mut self.work).await?;
        self.work = self.tasks.spawn_blocking(move || {
            if let Some(checksum) = &mut work.checksum {
                checksum.update(&chunk);
            }
            work.cache_writer = work.cache_writer.and_then(|cache_writer| cache_writer.write(&chunk));
            work
        });
        Ok(())
    }

    /// Call this after the last piece was written, and send that piece to the client only on success.
    pub(super) async fn finish(self) -> io::Result<()> {
        let Work { checksum, cache_writer } = self.work.await?;
        let finishing = self.tasks.spawn_blocking(move || {
            checksum.map_or(Ok(()), Checksum::verify)?;
            cache_writer.map_or(Ok(()), CacheWriter::commit)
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
