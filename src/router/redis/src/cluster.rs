//! The router's view of the cluster, and the interface to the task that polls it.
//!
//! The topology is polled once a second. A redirection, a lost connection or a long silence requests an immediate poll,
//! and the caller may wait for it. A reply that follows a long silence on its connection is forwarded only if a poll
//! that began after the reply names the same master.

mod migrations;
mod watcher;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use quorate_redis::{NodeQueryError, PAUSE_MAX, Peer, Tls};
use quorate_router_core::config::LiveRedisConfig;
use quorate_router_core::outcomes::Recorder;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};

use super::access::NodeCredentials;
use super::commands::Commands;
use super::dial::{ConnectionLoss, MASTER_SILENCE_MAX};
use super::durability::ReplicationMonitors;
use super::map::SlotMap;
use super::metrics::RedisMetrics;
use super::node::Node;

pub(crate) use watcher::Watcher;

/// Interval between polls while a master does not answer a login.
const LOGIN_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Longest wait for a requested poll.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// A node that has answered a poll within this time is responsive. No hung master is replaced sooner.
const RESPONSIVE_WITHIN: Duration = Duration::from_secs(1);
/// A node that has not answered for this time is unresponsive. Routine polls are a second apart.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(2);

/// Cluster state that all threads and sessions share.
#[derive(Debug)]
pub(crate) struct Cluster {
    map: ArcSwap<SlotMap>,
    /// The command table. Published after the first map, because commands for all masters cannot be routed without one.
    commands: ArcSwapOption<Commands>,
    /// The newest command table that a connection has fetched. It takes effect at the end of the poll.
    fetched_commands: ArcSwapOption<Commands>,
    /// Lets one connection at a time fetch the command table; otherwise startup would parse that of every node.
    fetch_permit: Semaphore,
    /// Polls are numbered. `wanted` is the last one requested, and `done` the last one completed.
    wanted: watch::Sender<u64>,
    done: watch::Sender<u64>,
    /// The last corroborated poll: one that did not rely on a single node while others were silent.
    corroborated: AtomicU64,
    /// When each node last answered a poll, by address. Entries older than `UNRESPONSIVE_AFTER` are dropped.
    answered: Mutex<BTreeMap<String, Instant>>,
    /// Addresses of nodes with an outstanding reply, which the next poll must include.
    awaited: Mutex<BTreeSet<String>>,
    /// Credentials and TLS settings for connections to nodes.
    credentials: ArcSwap<NodeCredentials>,
    /// Connections (*peers*) with the router's own login for queries other than the topology poll, by address.
    peers: Mutex<BTreeMap<String, Peer>>,
    /// The router's current settings.
    pub(crate) config: LiveRedisConfig,
    /// The tasks that poll replication offsets for `durability: replicated`, one for each master that is written to.
    pub(crate) replication_monitors: ReplicationMonitors,
    /// Records faults for the supervisors.
    pub(crate) outcomes: Arc<Recorder>,
    metrics: Arc<RedisMetrics>,
}

impl Cluster {
    pub(crate) fn new(
        config: LiveRedisConfig,
        credentials: NodeCredentials,
        metrics: Arc<RedisMetrics>,
        outcomes: Arc<Recorder>,
    ) -> Arc<Self> {
        Arc::new(Self {
            config,
            replication_monitors: ReplicationMonitors::default(),
            credentials: ArcSwap::from_pointee(credentials),
            answered: Mutex::default(),
            awaited: Mutex::default(),
            peers: Mutex::default(),
            map: ArcSwap::default(),
            commands: ArcSwapOption::empty(),
            fetched_commands: ArcSwapOption::empty(),
            fetch_permit: Semaphore::new(1),
            wanted: watch::Sender::new(1),
            done: watch::Sender::new(0),
            corroborated: AtomicU64::new(0),
            outcomes,
            metrics,
        })
    }

    /// The router's own login and TLS settings.
    pub(crate) fn credentials(&self) -> Arc<NodeCredentials> {
        self.credentials.load_full()
    }

    /// Replaces the login and TLS settings for new connections.
    pub(crate) fn set_credentials(&self, credentials: NodeCredentials) {
        self.credentials.store(Arc::new(credentials));
        self.peers().clear();
        self.request_poll();
    }

    /// The TLS settings for a new connection to a node.
    pub(crate) fn tls(&self) -> Option<Tls> {
        self.credentials.load().tls.clone()
    }

    /// Queries a node with the router's own login. The connection is cached; if it fails, the query is repeated once on
    /// a new one.
    pub(crate) async fn query<T, F>(&self, address: &str, run_query: impl Fn(Peer) -> F) -> Result<T, NodeQueryError>
    where
        F: Future<Output = Result<T, NodeQueryError>>,
    {
        let cached = self.peers().get(address).cloned();
        if let Some(peer) = cached
            && let Ok(answer) = run_query(peer).await
        {
            return Ok(answer);
        }
        let map = Arc::clone(&self.map());
        self.peers()
            .retain(|cached, _| cached != address && map.all_nodes().any(|node| node.address == *cached));
        let peer = Box::pin(self.credentials().client.peer(address)).await?;
        self.peers().insert(address.to_owned(), peer.clone());
        run_query(peer).await
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<String, Peer>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a node that had no slots may receive requests for the first ones that it imports. A replaced master has
    /// no slots in the map either, but it still claims some itself, or reports that it is a replica.
    pub(crate) async fn may_import(&self, node: &Node) -> bool {
        let reported = self
            .query(&node.address, |mut peer| async move { peer.nodes().await })
            .await;
        self.await_poll().await;
        let own = reported
            .ok()
            .and_then(|nodes| nodes.into_values().find(|line| line.myself));
        own.is_some_and(|own| {
            own.master().is_none() && (own.slots.is_empty() || self.map().masters().iter().any(|it| it.id == own.id))
        })
    }

    fn note_answer(&self, address: &str) {
        let mut answered = self.answered.lock().unwrap_or_else(PoisonError::into_inner);
        answered.retain(|_, at| at.elapsed() < UNRESPONSIVE_AFTER);
        answered.insert(address.to_owned(), Instant::now());
    }

    /// Whether a master that was replaced `ago` may still reject its pending requests, which spares their clients the
    /// router's `UNCERTAIN` error. After a switchover it does so when its `CLIENT PAUSE` ends.
    pub(crate) fn may_still_reject(&self, node: &Node, ago: Duration) -> bool {
        ago < PAUSE_MAX && self.has_answered(node, RESPONSIVE_WITHIN)
    }

    /// Includes a node with an outstanding reply in the next poll. In a large cluster a poll covers only some nodes,
    /// and the rest would seem unresponsive.
    pub(crate) fn include_in_next_poll(&self, node: &Node) {
        self.awaited().insert(node.address.clone());
    }

    fn awaited(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.awaited.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a node has answered no poll for `UNRESPONSIVE_AFTER`.
    pub(crate) fn is_unresponsive(&self, node: &Node) -> bool {
        !self.has_answered(node, UNRESPONSIVE_AFTER)
    }

    fn has_answered(&self, node: &Node, within: Duration) -> bool {
        let answered = self.answered.lock().unwrap_or_else(PoisonError::into_inner);
        answered.get(&node.address).is_some_and(|at| at.elapsed() < within)
    }

    /// The current slot map.
    pub(crate) fn map(&self) -> Guard<Arc<SlotMap>> {
        self.map.load()
    }

    /// The servers' command table; `None` until the first map is available.
    pub(crate) fn commands(&self) -> Guard<Option<Arc<Commands>>> {
        self.commands.load()
    }

    /// Publishes `map` and an empty command table, as if every later poll confirmed them.
    #[cfg(test)]
    pub(crate) fn assume(&self, map: SlotMap) {
        self.map.store(Arc::new(map));
        self.commands
            .store(Some(Arc::new(Commands::new(BTreeMap::new(), String::new()))));
        self.corroborated.store(u64::MAX, Ordering::Release);
    }

    /// Requests a poll without waiting for it.
    pub(crate) fn request_poll(&self) {
        let done = *self.done.borrow();
        self.wanted.send_if_modified(|wanted| {
            let is_new_request = *wanted <= done;
            *wanted = (*wanted).max(done + 1);
            is_new_request
        });
    }

    /// Waits for a poll that began after this call, for at most a second.
    pub(crate) async fn await_poll(&self) {
        let mut number = 0;
        self.wanted.send_modify(|wanted| {
            *wanted += 1;
            number = *wanted;
        });
        let mut done = self.done.subscribe();
        let _ = timeout(WAIT_MAX, done.wait_for(|done| *done >= number)).await;
    }

    /// As [`Self::await_poll`], but repeats until a poll is corroborated by a second node, or no second node can be
    /// expected. A replaced master that resumes still reports itself as the master. Fails after `MASTER_SILENCE_MAX`.
    pub(crate) async fn await_corroborated_poll(&self) -> Result<(), ConnectionLoss> {
        let before = *self.wanted.borrow();
        let corroborated = async {
            while self.corroborated.load(Ordering::Acquire) <= before {
                self.await_poll().await;
            }
        };
        timeout(MASTER_SILENCE_MAX, corroborated)
            .await
            .map_err(|_| ConnectionLoss::Silent)
    }

    /// Polls until `node` is no longer a master.
    pub(crate) async fn until_replaced(&self, node: &Node) {
        loop {
            sleep(LOGIN_POLL_INTERVAL).await;
            self.await_poll().await;
            if !self.map().has_master(node) {
                return;
            }
        }
    }
}
