//! Transfers several objects at a time within a memory budget.

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesOrdered;

use crate::Result;

/// Eight small objects, or two large ones, each of which buffers two parts of an upload.
const SLOTS: usize = 8;
const LARGE_SLOTS: usize = 4;
const LARGE_BYTES: u64 = 2 << 20;

/// Concurrent transfers, whose results keep their order.
pub(super) struct Batch<'a, T> {
    running: FuturesOrdered<BoxFuture<'a, (usize, Result<T>)>>,
    used: usize,
    results: Vec<T>,
}

impl<'a, T: 'a> Batch<'a, T> {
    pub(super) fn new() -> Self {
        Self {
            running: FuturesOrdered::new(),
            used: 0,
            results: Vec::new(),
        }
    }

    /// Adds the transfer of an object of this size, once there is room for it.
    pub(super) async fn push(&mut self, bytes: u64, transfer: BoxFuture<'a, Result<T>>) -> Result<()> {
        let slots = if bytes > LARGE_BYTES { LARGE_SLOTS } else { 1 };
        self.drain_to(SLOTS - slots).await?;
        self.used += slots;
        self.running.push_back(Box::pin(async move { (slots, transfer.await) }));
        Ok(())
    }

    pub(super) async fn finish(mut self) -> Result<Vec<T>> {
        self.drain_to(0).await?;
        Ok(self.results)
    }

    async fn drain_to(&mut self, limit: usize) -> Result<()> {
        while self.used > limit
            && let Some((slots, result)) = self.running.next().await
        {
            self.used -= slots;
            self.results.push(result?);
        }
        Ok(())
    }
}
