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

use super::cache::{Fill, Ticket};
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

impl Sink {
    /// Returns `None` if the response is neither verified nor cached. Reads of cached buckets have a `ticket`.
    pub(super) fn new(
        context: &SinkContext,
        request_info: &RequestInfo,
        head: &Parts,
        ticket: Option<Ticket>,
    ) -> Option<Self> {
        let verifies = context.verify.covers(ticket.is_some());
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
            work: context.tasks.spawn(async { work }),
            tasks: context.tasks.clone(),
            path: request_info.head.uri.path().to_owned(),
            mismatches: context.mismatches.clone(),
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
