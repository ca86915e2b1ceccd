//! The pool of idle server connections, and the limit on open ones.
//!
//! Every connection, idle or in use, holds one of its server's `max_backends` permits ([`Permit`]). A session gets, in
//! this order: a matching idle connection; a free permit to dial; the permit of an idle connection that does not match,
//! which is closed; or a position in a FIFO queue. Sessions delayed by the limit on concurrent dials (see
//! [`slow_start`](super::slow_start)) join the same queue, so after a failover the first connections serve all sessions
//! in turn. While any session waits, [`Permit::has_waiters`] makes the others release their connections after each
//! statement.
//!
//! Invariant: no pooled connection outlives its epoch. [`Pool::keep`] drops them when it ends, and none is accepted
//! later.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::{Epoch, NodeId};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub(crate) use super::permit::{Permit, PoolGrant};
pub(crate) use super::pooled::{AcquireError, Key, Pooled};
use super::server_pool::{Acquisition, Counts, ServerPool};
use quorate_router_core::config::LiveConfig;
use quorate_router_core::fleet_metrics::{Granted, NotGranted};
use quorate_router_core::metrics::Metrics;

/// How often dead and expired idle connections are dropped.
const SWEEP_EVERY: Duration = Duration::from_secs(1);

/// The connection pool for all servers.
#[derive(Debug)]
pub(crate) struct Pool<K: Key, B: Pooled> {
    config: LiveConfig,
    /// Epochs below this one have ended.
    min_epoch: watch::Receiver<Epoch>,
    server_pools: Mutex<BTreeMap<NodeId, Arc<ServerPool<K, B>>>>,
    counts: Arc<Counts>,
    metrics: Arc<Metrics>,
    clock: Clock,
}

impl<K: Key, B: Pooled> Pool<K, B> {
    /// An empty pool. `min_epoch` is the oldest epoch that has not ended, from `Connections::epoch_floor`.
    pub(crate) fn new(
        config: LiveConfig,
        min_epoch: watch::Receiver<Epoch>,
        metrics: Arc<Metrics>,
        clock: Clock,
    ) -> Arc<Self> {
        Arc::new(Self {
            config,
            min_epoch,
            server_pools: Mutex::default(),
            counts: Arc::default(),
            metrics,
            clock,
        })
    }

    /// Returns a matching idle connection or a permit to open one, waiting if necessary.
    ///
    /// # Errors
    /// See [`AcquireError`].
    pub(crate) async fn take(&self, key: &K) -> Result<PoolGrant<K, B>, AcquireError> {
        let granted = self.wait_for(key).await;
        match &granted {
            Ok(PoolGrant::Idle(..)) => self.metrics.fleet.granted(Granted::Idle),
            Ok(PoolGrant::Dial(_)) => self.metrics.fleet.granted(Granted::Dial),
            Err(AcquireError::QueueFull(_)) => self.metrics.fleet.not_granted(NotGranted::Full),
            Err(AcquireError::TimedOut(_)) => self.metrics.fleet.not_granted(NotGranted::TimedOut),
            Err(AcquireError::EpochEnded(_)) => self.metrics.fleet.not_granted(NotGranted::EpochEnded),
        }
        granted
    }

    async fn wait_for(&self, key: &K) -> Result<PoolGrant<K, B>, AcquireError> {
        let server_pool = self.server_pool(key.node());
        let mut min_epoch = self.min_epoch.clone();
        let granted = match server_pool.take(key)? {
            Acquisition::Granted(grant) => return Ok(grant),
            Acquisition::Queued(granted) => granted,
        };
        let wait = self.config.load().pool.wait();
        tokio::select! {
            granted = timeout(wait, granted) => match granted {
                Ok(Ok(grant)) => Ok(grant),
                Ok(Err(_)) | Err(_) => Err(AcquireError::TimedOut(wait)),
            },
            // The sender lives as long as the router.
            _ = min_epoch.wait_for(|min_epoch| key.epoch() < *min_epoch) => Err(AcquireError::EpochEnded(key.epoch())),
        }
    }

    /// Returns a connection to the pool. It must be idle, outside a transaction, and free of session state that `key`
    /// does not describe.
    pub(crate) fn put(&self, permit: Permit<K, B>, key: K, connection: B) {
        permit.put(key, connection, self.clock.now());
    }

    /// The number of concurrent dials allowed to a server.
    pub(crate) fn dial_limit(&self, node: &NodeId) -> u32 {
        self.server_pool(node).dials()
    }

    /// Idle connections, open connections and waiters, over all servers.
    pub(crate) fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Drops idle connections that are dead, expired or of an ended epoch. Drops all of them at `stop`.
    pub(crate) async fn keep(self: Arc<Self>, stop: CancellationToken) {
        let mut min_epoch = self.min_epoch.clone();
        min_epoch.mark_changed();
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                Ok(()) = min_epoch.changed() => {
                    self.drop_ended_epochs(*min_epoch.borrow_and_update());
                }
                () = tokio::time::sleep(SWEEP_EVERY) => {
                    let (now, keep) = (self.clock.now(), self.config.load().pool.idle_connection_ttl());
                    self.sweep(|_, connection, since| now.since(since) < keep && connection.has_no_pending_input());
                    self.metrics.fleet.backends(self.counts.read());
                }
            }
        }
        self.sweep(|_, _, _| false);
    }

    /// Drops every idle connection of an epoch below `min_epoch`.
    fn drop_ended_epochs(&self, min_epoch: Epoch) {
        self.sweep(|key, _, _| key.epoch() >= min_epoch);
    }

    /// Drops the idle connections that fail the predicate, and forgets unused servers.
    fn sweep(&self, keep: impl Fn(&K, &B, quorate_model::Moment) -> bool) {
        let server_pools: Vec<_> = self.lock().values().cloned().collect();
        for server_pool in &server_pools {
            server_pool.sweep(&keep);
        }
        // The map holds one reference and `server_pools` another. Any further one is a permit, or a session acquiring one.
        let mut map = self.lock();
        drop(server_pools);
        map.retain(|_, server_pool| Arc::strong_count(server_pool) > 1 || !server_pool.is_empty());
    }

    fn server_pool(&self, node: &NodeId) -> Arc<ServerPool<K, B>> {
        let mut map = self.lock();
        if let Some(server_pool) = map.get(node) {
            return server_pool.clone();
        }
        let server_pool = Arc::new(ServerPool::new(
            self.config.clone(),
            self.min_epoch.clone(),
            self.counts.clone(),
        ));
        map.insert(node.clone(), server_pool.clone());
        server_pool
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Arc<ServerPool<K, B>>>> {
        self.server_pools.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
#[path = "pool_test.rs"]
mod tests;
