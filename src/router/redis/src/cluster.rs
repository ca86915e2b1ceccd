//! What the router knows of the cluster, and how it keeps that true.
//!
//! In quiet times one look a second is enough. Whoever meets a redirection, a lost connection or a long silence asks for a look at once, and
//! may wait for it: a reply that comes late is passed on only if a look that began after it names the same master.

mod moves;
mod watcher;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use quorate_redis::{AskError, PAUSE_MAX, Peer, Tls};
use quorate_router_core::config::LiveRedis;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};

use super::access::Access;
use super::commands::Commands;
use super::dial::{Lost, SILENCE_MAX};
use super::durability::Monitors;
use super::map::{Map, Node};
use super::metrics::RedisMetrics;

pub(crate) use watcher::Watcher;

/// Between looks while a master does not answer a login.
const WAITING: Duration = Duration::from_millis(100);
/// For a look that somebody waits for.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// A node that has answered a look within this time is awake. No frozen master is replaced sooner.
const AWAKE: Duration = Duration::from_secs(1);
/// One that has not for this time is asleep. Calm looks are a second apart.
const ASLEEP: Duration = Duration::from_secs(2);

/// Shared by everybody who serves Redis.
#[derive(Debug)]
pub(crate) struct Cluster {
    map: ArcSwap<Map>,
    /// Set together with the first map: before that nobody knows who "all masters" are.
    commands: ArcSwapOption<Commands>,
    /// What new connections have learnt; it counts from the end of the look.
    learnt: ArcSwapOption<Commands>,
    /// Lets one connection at a time fetch them, or a start would parse the list of every node.
    learning: Semaphore,
    /// Looks are numbered: the last one that somebody wants, and the last one that is done.
    wanted: watch::Sender<u64>,
    done: watch::Sender<u64>,
    /// The last look that did not rest on one node's word alone while others were silent.
    witnessed: AtomicU64,
    /// When nodes that are not asleep last answered a look, by address.
    answered: Mutex<BTreeMap<String, Instant>>,
    /// Addresses of nodes that owe a client a reply, for the next look.
    awaited: Mutex<BTreeSet<String>>,
    /// How its nodes are spoken to.
    access: ArcSwap<Access>,
    /// Connections with the router's own login for questions beside the looks, by address.
    peers: Mutex<BTreeMap<String, Peer>>,
    /// The router's settings as they are now.
    pub(crate) config: LiveRedis,
    /// Of the masters that take replicated writes.
    pub(crate) monitors: Monitors,
    metrics: Arc<RedisMetrics>,
}

impl Cluster {
    pub(crate) fn new(config: LiveRedis, access: Access, metrics: Arc<RedisMetrics>) -> Arc<Self> {
        Arc::new(Self {
            config,
            monitors: Monitors::default(),
            access: ArcSwap::from_pointee(access),
            answered: Mutex::default(),
            awaited: Mutex::default(),
            peers: Mutex::default(),
            map: ArcSwap::default(),
            commands: ArcSwapOption::empty(),
            learnt: ArcSwapOption::empty(),
            learning: Semaphore::new(1),
            wanted: watch::Sender::new(1),
            done: watch::Sender::new(0),
            witnessed: AtomicU64::new(0),
            metrics,
        })
    }

    /// The router's own login and TLS settings.
    pub(crate) fn access(&self) -> Arc<Access> {
        self.access.load_full()
    }

    /// Replaces them for new connections.
    pub(crate) fn set_access(&self, access: Access) {
        self.access.store(Arc::new(access));
        self.peers().clear();
        self.hint();
    }

    /// For the next connection to a node.
    pub(crate) fn tls(&self) -> Option<Tls> {
        self.access.load().tls.clone()
    }

    /// Asks a node with the router's own login, over a connection that is kept until it fails.
    pub(crate) async fn ask<T, F>(&self, address: &str, question: impl Fn(Peer) -> F) -> Result<T, AskError>
    where
        F: Future<Output = Result<T, AskError>>,
    {
        let kept = self.peers().get(address).cloned();
        if let Some(peer) = kept
            && let Ok(answer) = question(peer).await
        {
            return Ok(answer);
        }
        let map = Arc::clone(&self.map());
        self.peers()
            .retain(|kept, _| kept != address && map.everybody().any(|node| node.address == *kept));
        let peer = Box::pin(self.access().client.peer(address)).await?;
        self.peers().insert(address.to_owned(), peer.clone());
        question(peer).await
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<String, Peer>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a node that had no slots may be sent keys of its first ones. A master that was replaced has none either, but says of itself
    /// that it has, or that it is a replica.
    pub(crate) async fn may_import(&self, node: &Node) -> bool {
        let said = self
            .ask(&node.address, |mut peer| async move { peer.nodes().await })
            .await;
        self.look_again().await;
        let own = said.ok().and_then(|nodes| nodes.into_values().find(|line| line.myself));
        own.is_some_and(|own| {
            own.master().is_none() && (own.slots.is_empty() || self.map().masters().iter().any(|it| it.id == own.id))
        })
    }

    fn note_answer(&self, address: &str) {
        let mut answered = self.answered.lock().unwrap_or_else(PoisonError::into_inner);
        answered.retain(|_, at| at.elapsed() < ASLEEP);
        answered.insert(address.to_owned(), Instant::now());
    }

    /// Whether a master that was replaced so long `ago` may still refuse what it was sent, which spares the client an `UNCERTAIN`.
    /// After a handover it does, once its pause ends.
    pub(crate) fn may_yet_refuse(&self, node: &Node, ago: Duration) -> bool {
        ago < PAUSE_MAX && self.has_answered(node, AWAKE)
    }

    /// A node owes a reply, so the next look asks it. Of many nodes only some are asked otherwise, and the rest would seem asleep.
    pub(crate) fn wait_for(&self, node: &Node) {
        self.awaited().insert(node.address.clone());
    }

    fn awaited(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.awaited.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a node has missed the last looks.
    pub(crate) fn is_asleep(&self, node: &Node) -> bool {
        !self.has_answered(node, ASLEEP)
    }

    fn has_answered(&self, node: &Node, within: Duration) -> bool {
        let answered = self.answered.lock().unwrap_or_else(PoisonError::into_inner);
        answered.get(&node.address).is_some_and(|at| at.elapsed() < within)
    }

    /// Who owns what.
    pub(crate) fn map(&self) -> Guard<Arc<Map>> {
        self.map.load()
    }

    /// The servers' commands; none before the first map is there.
    pub(crate) fn commands(&self) -> Guard<Option<Arc<Commands>>> {
        self.commands.load()
    }

    /// Something is the matter: look soon.
    pub(crate) fn hint(&self) {
        let done = *self.done.borrow();
        self.wanted.send_if_modified(|wanted| {
            let more = *wanted <= done;
            *wanted = (*wanted).max(done + 1);
            more
        });
    }

    /// Returns when a look that began after this call is done, or after a second at most.
    pub(crate) async fn look_again(&self) {
        let mut number = 0;
        self.wanted.send_modify(|wanted| {
            *wanted += 1;
            number = *wanted;
        });
        let mut done = self.done.subscribe();
        let _ = timeout(WAIT_MAX, done.wait_for(|done| *done >= number)).await;
    }

    /// As [`Self::look_again`], until more than one node has answered. A replaced master that wakes up still names itself.
    pub(crate) async fn second_opinion(&self) -> Result<(), Lost> {
        let before = *self.wanted.borrow();
        let witnessed = async {
            while self.witnessed.load(Ordering::Acquire) <= before {
                self.look_again().await;
            }
        };
        timeout(SILENCE_MAX, witnessed).await.map_err(|_| Lost::Silent)
    }

    /// Returns once a master that keeps its caller waiting is none any more.
    pub(crate) async fn until_replaced(&self, node: &Node) {
        loop {
            sleep(WAITING).await;
            self.look_again().await;
            if !self.map().has_master(node) {
                return;
            }
        }
    }
}
