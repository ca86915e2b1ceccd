//! Broadcasts route tables from the main event loop to the routers' links.
//!
//! One task for each cluster writes to all links in a loop, oldest first. That avoids waking ten thousand tasks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt as _;
use quorate_model::ClusterId;
use tokio::sync::watch;
use tokio::task::{unconstrained, yield_now};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::frame_writer::FrameWriter;
use crate::mariadb::controllers::EncodedRouteTable;

/// Links that are written to before the thread's other tasks get a turn: a few milliseconds.
const BATCH: usize = 512;

/// The routers of every cluster.
#[derive(Debug)]
pub(crate) struct Fanout {
    clusters: Mutex<BTreeMap<ClusterId, Arc<Subscribers>>>,
    tasks: TaskTracker,
}

/// The routers of one cluster.
#[derive(Debug)]
pub(super) struct Subscribers {
    tables: watch::Receiver<Option<EncodedRouteTable>>,
    /// By connection ID.
    writers: Mutex<BTreeMap<u64, Arc<FrameWriter>>>,
    /// The cluster was removed.
    closed: CancellationToken,
}

/// Takes a link out of the list when it ends.
struct Subscription<'a>(&'a Subscribers, u64);

impl Fanout {
    pub(crate) fn new(tasks: TaskTracker) -> Self {
        Self {
            clusters: Mutex::default(),
            tasks,
        }
    }

    /// The subscribers to a cluster's `tables`. The first call starts the broadcast task on the caller's thread.
    pub(super) fn of(
        &self,
        cluster: &ClusterId,
        tables: &watch::Receiver<Option<EncodedRouteTable>>,
    ) -> Arc<Subscribers> {
        let mut clusters = self.clusters.lock().unwrap_or_else(PoisonError::into_inner);
        let subscribers = clusters.entry(cluster.clone()).or_insert_with(|| {
            let subscribers = Arc::new(Subscribers {
                tables: tables.clone(),
                writers: Mutex::default(),
                closed: CancellationToken::new(),
            });
            self.tasks.spawn(subscribers.clone().broadcast(self.tasks.clone()));
            subscribers
        });
        subscribers.clone()
    }
}

impl Subscribers {
    /// Sends a link the current table and every later one, until the future is dropped or the cluster is removed.
    pub(super) async fn serve(self: Arc<Self>, id: u64, writer: Arc<FrameWriter>) {
        self.writers().insert(id, writer.clone());
        let _subscription = Subscription(&self, id);
        self.clone().send_newest(writer).await;
        self.closed.cancelled().await;
    }

    async fn broadcast(self: Arc<Self>, tasks: TaskTracker) {
        let mut tables = self.tables.clone();
        while tables.changed().await.is_ok() {
            let writers: Vec<_> = self.writers().values().cloned().collect();
            for batch in writers.chunks(BATCH) {
                for writer in batch {
                    let mut sending = Box::pin(unconstrained(self.clone().send_newest(writer.clone())));
                    // A router whose socket is full must not delay the others, so its write continues in a separate
                    // task.
                    if sending.as_mut().now_or_never().is_none() {
                        tasks.spawn(sending);
                    }
                }
                yield_now().await;
            }
        }
        self.closed.cancel();
    }

    async fn send_newest(self: Arc<Self>, writer: Arc<FrameWriter>) {
        writer
            .send(|| self.tables.borrow().as_ref().map(|issued| issued.frame.clone()))
            .await;
    }

    fn writers(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<FrameWriter>>> {
        self.writers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Subscription<'_> {
    fn drop(&mut self) {
        self.0.writers().remove(&self.1);
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::link::{FromSupervisor, receive};
    use quorate_model::Epoch;
    use quorate_model::mariadb::RouteTable;
    use tokio::io::{DuplexStream, duplex};

    use super::*;

    fn table(epoch: u64) -> Option<EncodedRouteTable> {
        let table = RouteTable {
            cluster: "main".into(),
            epoch: Epoch(epoch),
            index: epoch,
            revision: 0,
            writable: None,
            elected: None,
            readable: Vec::new(),
            standby: Vec::new(),
            lazy_confirmation: true,
        };
        EncodedRouteTable::new(table).ok()
    }

    async fn next_epoch(router: &mut DuplexStream) -> Option<u64> {
        let FromSupervisor::Routes(table) = receive(router).await.ok()? else {
            return None;
        };
        Some(table.epoch.0)
    }

    #[tokio::test]
    async fn a_router_that_reads_nothing_holds_up_no_other_and_gets_the_newest_table() {
        let (tasks, (sender, tables)) = (TaskTracker::new(), watch::channel(table(1)));
        let subscribers = Fanout::new(tasks.clone()).of(&"main".into(), &tables);
        let [mut slow, mut quick] = [(1, 8), (2, 4096)].map(|(id, capacity)| {
            let (router, link) = duplex(capacity);
            tasks.spawn(subscribers.clone().serve(id, Arc::new(FrameWriter::new(link))));
            router
        });
        assert_eq!(next_epoch(&mut quick).await, Some(1));
        for epoch in 2..=5 {
            sender.send_replace(table(epoch));
            assert_eq!(next_epoch(&mut quick).await, Some(epoch));
        }
        assert_eq!(
            [next_epoch(&mut slow).await, next_epoch(&mut slow).await],
            [Some(1), Some(5)]
        );
        drop(sender);
        assert_eq!(
            [next_epoch(&mut slow).await, next_epoch(&mut quick).await],
            [None, None]
        );
        assert!(subscribers.writers().is_empty());
    }
}
