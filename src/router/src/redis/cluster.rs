//! What the router knows of the cluster, and how it keeps that true.
//!
//! In quiet times one look a second is enough. Whoever meets a redirection, a lost connection or a long silence asks for a look at once, and
//! may wait for it: a reply that comes late is passed on only if a look that began after it names the same master.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use quorate_redis::{AskError, Peer, Tls};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::access::Access;
use super::commands::Commands;
use super::dial::{Lost, SILENCE_MAX};
use super::map::{Map, Node, Said};
use super::metrics::RedisMetrics;
use crate::config::Live;

/// Between looks when nothing is the matter.
const CALM: Duration = Duration::from_secs(1);
/// Between looks when somebody waits.
const PAUSE: Duration = Duration::from_millis(3);
/// Between looks while a master does not answer a login.
const WAITING: Duration = Duration::from_millis(100);
/// Nodes asked at each look. Every node knows every other one.
const ASKED: usize = 7;
/// For all answers.
const LOOK_MAX: Duration = Duration::from_millis(300);
/// The same for the first look.
const FIRST_MAX: Duration = Duration::from_secs(3);
/// For the rest of them, once most are there.
const REST_MAX: Duration = Duration::from_millis(3);
/// For a look that somebody waits for.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Shared by everybody who serves Redis.
#[derive(Debug)]
pub(crate) struct Cluster {
    map: ArcSwap<Map>,
    /// Set together with the first map: before that nobody knows who "all masters" are.
    commands: ArcSwapOption<Commands>,
    /// What new connections have learnt; it counts from the end of the look.
    learnt: ArcSwapOption<Commands>,
    /// Looks are numbered: the last one that somebody wants, and the last one that is done.
    wanted: watch::Sender<u64>,
    done: watch::Sender<u64>,
    /// The last look that did not rest on one node's word alone while others were silent.
    witnessed: AtomicU64,
    /// How its nodes are spoken to.
    access: ArcSwap<Access>,
    /// Connections with the router's own login for questions beside the looks, by address.
    peers: Mutex<BTreeMap<String, Peer>>,
    /// The router's settings as they are now.
    pub(crate) config: Live,
    metrics: Arc<RedisMetrics>,
}

impl Cluster {
    pub(crate) fn new(config: Live, access: Access, metrics: Arc<RedisMetrics>) -> Arc<Self> {
        Arc::new(Self {
            config,
            access: ArcSwap::from_pointee(access),
            peers: Mutex::default(),
            map: ArcSwap::default(),
            commands: ArcSwapOption::empty(),
            learnt: ArcSwapOption::empty(),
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

/// Asks the nodes.
#[derive(Debug)]
pub(crate) struct Watcher {
    cluster: Arc<Cluster>,
    /// Connections that nobody uses now.
    idle: BTreeMap<String, Known>,
    asking: JoinSet<Asked>,
    busy: BTreeSet<String>,
    round: u64,
    silent: bool,
}

#[derive(Debug)]
struct Known {
    peer: Peer,
    run: String,
    /// With which it was opened.
    access: Arc<Access>,
}

struct Asked {
    address: String,
    round: u64,
    answer: Result<(Known, Said), AskError>,
}

impl Watcher {
    pub(crate) fn new(cluster: Arc<Cluster>) -> Self {
        Self {
            cluster,
            idle: BTreeMap::new(),
            asking: JoinSet::new(),
            busy: BTreeSet::new(),
            round: 0,
            silent: false,
        }
    }

    /// Looks until `stop`.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut wanted = self.cluster.wanted.subscribe();
        let looking = async {
            loop {
                let number = *wanted.borrow_and_update();
                if self.look().await {
                    self.cluster.witnessed.store(number, Ordering::Release);
                }
                self.cluster.done.send_replace(number);
                sleep(PAUSE).await;
                let _ = timeout(CALM, wanted.changed()).await;
            }
        };
        stop.run_until_cancelled(looking).await;
    }

    /// Says whether two nodes have answered, or no second one is to be expected.
    async fn look(&mut self) -> bool {
        self.round += 1;
        // One at a time: a look over new connections only would be late.
        let access = self.cluster.access();
        let mut idle = self.idle.iter();
        if let Some((outdated, _)) = idle.find(|(_, known)| !Arc::ptr_eq(&known.access, &access)) {
            self.idle.remove(&outdated.clone());
        }
        let targets = self.targets();
        let asked = targets.len();
        for address in targets {
            if self.busy.insert(address.clone()) {
                let known = self.idle.remove(&address);
                let (cluster, round) = (self.cluster.clone(), self.round);
                self.asking.spawn(async move {
                    let answer = ask(&address, known, &cluster).await;
                    Asked { address, round, answer }
                });
            }
        }
        let (said, is_complete) = self.answers(asked).await;
        // Of a master and one replica, the master must be able to go on alone.
        let is_pair = self.cluster.map().everybody().count() <= 2;
        let processes: BTreeSet<&str> = said.iter().map(|said| said.run.as_str()).collect();
        let is_witnessed = processes.len() > 1 || is_complete || is_pair;
        if said.is_empty() {
            if !std::mem::replace(&mut self.silent, true) {
                tracing::warn!("no node of the Redis Cluster answers");
            }
            return is_witnessed;
        }
        self.silent = false;
        let before = self.cluster.map();
        let map = before.merge(&said);
        if !map.is_like(&before) {
            let (slots, masters) = (map.covered(), map.masters().len());
            tracing::info!(slots, masters, "the Redis Cluster's masters or replicas changed");
            self.cluster
                .metrics
                .slots
                .set(f64::from(u32::try_from(slots).unwrap_or_default()));
            self.cluster.map.store(Arc::new(map));
        }
        self.cluster.commands.store(self.cluster.learnt.load_full());
        is_witnessed
    }

    /// Masters first; of many each time others. While none of them answers, all of `redis.nodes` are asked too.
    fn targets(&self) -> Vec<String> {
        let map = self.cluster.map();
        let masters = map.masters().len().max(1);
        let first = usize::try_from(self.round).unwrap_or_default() % masters;
        let nodes = map.masters().iter().cycle().skip(first).take(map.masters().len());
        let rest = map.everybody().skip(map.masters().len());
        let known = nodes.chain(rest).map(|node| node.address.clone());
        let mut found: Vec<String> = Vec::new();
        let config = self.cluster.config.load();
        let seeds = config.redis.iter().flat_map(|side| &side.nodes);
        let seeds = seeds.map(|address| (address.clone(), self.silent));
        for (address, is_needed) in known.map(|address| (address, false)).chain(seeds) {
            if (found.len() < ASKED || is_needed) && !found.contains(&address) {
                found.push(address);
            }
        }
        found
    }

    /// What nodes say in time, and whether all others have refused.
    async fn answers(&mut self, asked: usize) -> (Vec<Said>, bool) {
        let mut said = Vec::new();
        let mut answered = 0;
        // At first there are no connections, and nobody can be served before.
        let first = self.cluster.commands().is_none();
        let mut until = Instant::now() + if first { FIRST_MAX } else { LOOK_MAX };
        while answered < asked
            && let Ok(Some(next)) = timeout_at(until, self.asking.join_next()).await
        {
            let Ok(Asked { address, round, answer }) = next else {
                continue;
            };
            self.busy.remove(&address);
            let current = round == self.round;
            answered += usize::from(current);
            match answer {
                Ok((known, nodes)) => {
                    self.idle.insert(address, known);
                    if current {
                        said.push(nodes);
                    }
                }
                Err(error) => tracing::debug!(address, %error, "a Redis node does not tell"),
            }
            if said.len() * 2 > asked {
                until = until.min(Instant::now() + REST_MAX);
            }
        }
        (said, answered == asked)
    }
}

async fn ask(address: &str, known: Option<Known>, cluster: &Cluster) -> Result<(Known, Said), AskError> {
    let mut known = match known {
        Some(known) => known,
        None => connect(address, cluster).await?,
    };
    let nodes = known.peer.nodes().await?;
    let said = Said {
        address: address.to_owned(),
        run: known.run.clone(),
        nodes,
    };
    Ok((known, said))
}

async fn connect(address: &str, cluster: &Cluster) -> Result<Known, AskError> {
    let access = cluster.access();
    let mut peer = access.client.peer(address).await?;
    let about = peer.about().await?;
    let count = peer.command_count().await?;
    // While versions are mixed, the one that knows more commands counts. The list is long, and no client is served while it is parsed.
    let is_news = || {
        let known = cluster.learnt.load();
        let is_outdated =
            |known: &Arc<Commands>| known.len() < count || (known.len() == count && known.version != about.version);
        known.as_ref().is_none_or(is_outdated)
    };
    if is_news() {
        let commands = Commands::new(peer.commands().await?, about.version.clone());
        if is_news() {
            cluster.learnt.store(Some(Arc::new(commands)));
        }
    }
    Ok(Known {
        peer,
        run: about.run,
        access,
    })
}
