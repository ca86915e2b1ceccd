//! Polls the nodes with `CLUSTER NODES` and publishes the merged slot map.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_model::redis::{NodeId, PublishedMaps};
use quorate_redis::{NodeQueryError, Peer};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::Cluster;
use super::moves::Moves;
use crate::access::Access;
use crate::commands::Commands;
use crate::map::{Map, Said, speakers};

/// Interval between routine polls.
const CALM: Duration = Duration::from_secs(1);
/// Shortest pause between polls, however many are requested.
const PAUSE: Duration = Duration::from_millis(3);
/// Nodes queried in a routine poll. A sample is enough, because every node knows all others.
const ASKED: usize = 7;
/// Timeout for all replies of one poll.
const LOOK_MAX: Duration = Duration::from_millis(300);
/// The same for the first poll, which must open the connections.
const FIRST_MAX: Duration = Duration::from_secs(3);
/// Timeout for the remaining replies once a majority has arrived.
const REST_MAX: Duration = Duration::from_millis(3);
/// Extra wait for the other masters' replies when the map has a new master.
const RECEIVERS_MAX: Duration = Duration::from_millis(100);

/// The task that polls the topology.
#[derive(Debug)]
pub(crate) struct Watcher {
    cluster: Arc<Cluster>,
    /// Node addresses published by the supervisors.
    published: watch::Receiver<PublishedMaps>,
    /// Connections without a query in progress, by address.
    idle: BTreeMap<String, Known>,
    asking: JoinSet<Asked>,
    busy: BTreeSet<String>,
    round: u64,
    silent: bool,
    moves: Moves,
}

#[derive(Debug)]
struct Known {
    peer: Peer,
    run: String,
    /// The credentials with which the connection was opened.
    access: Arc<Access>,
}

struct Asked {
    address: String,
    round: u64,
    answer: Result<(Known, Said), NodeQueryError>,
}

impl Watcher {
    pub(crate) fn new(cluster: Arc<Cluster>, published: watch::Receiver<PublishedMaps>) -> Self {
        Self {
            cluster,
            published,
            idle: BTreeMap::new(),
            asking: JoinSet::new(),
            busy: BTreeSet::new(),
            round: 0,
            silent: false,
            moves: Moves::default(),
        }
    }

    /// Polls until `stop`.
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
                tokio::select! {
                    _ = timeout(CALM, wanted.changed()) => {}
                    Ok(()) = self.published.changed() => {}
                }
            }
        };
        stop.run_until_cancelled(looking).await;
    }

    /// Runs one poll. Returns whether it is corroborated: two nodes answered, or no second answer can be expected.
    async fn look(&mut self) -> bool {
        self.round += 1;
        // Collect late replies first, or a node that was late once would be left out of this poll too.
        while let Some(late) = self.asking.try_join_next() {
            late.into_iter().for_each(|late| drop(self.take_back(late)));
        }
        // Reconnect one node at a time after a change of credentials. A poll over new connections only would time out.
        let access = self.cluster.access();
        let mut idle = self.idle.iter();
        if let Some((outdated, _)) = idle.find(|(_, known)| !Arc::ptr_eq(&known.access, &access)) {
            self.idle.remove(&outdated.clone());
        }
        let mut targets = self.targets();
        let remembered = self.remembered(&targets);
        targets.extend(remembered.keys().cloned());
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
        let (mut said, is_complete) = self.answers(asked).await;
        // An address from the supervisors may belong to another cluster by now, so check the node ID.
        said.retain(|said| {
            let expected = remembered.get(&said.address);
            expected.is_none_or(|id| said.nodes.get(id).is_some_and(|line| line.myself))
        });
        // In a cluster of one master and one replica, the master must be able to continue alone.
        let is_pair = self.cluster.map().everybody().count() <= 2;
        let is_witnessed = speakers(&said) > 1 || is_complete || is_pair;
        if said.is_empty() {
            if !std::mem::replace(&mut self.silent, true) {
                tracing::warn!("no node of the Redis Cluster answers");
            }
            return is_witnessed;
        }
        self.silent = false;
        self.replace_map(&said).await;
        self.cluster.commands.store(self.cluster.learnt.load_full());
        is_witnessed
    }

    async fn replace_map(&mut self, said: &[Said]) {
        let before = self.cluster.map.load_full();
        let mut map = before.merge(said);
        if !map.masters().iter().all(|master| before.has_master(master)) {
            self.await_receivers(&map).await;
            // A late reply may have reported a restart.
            map = self.cluster.map().merge(said);
        }
        self.moves.expire(&map, Instant::now());
        let torn = self.moves.torn(&map, &before);
        let map = map.with_torn(torn).with_barriers(self.cluster.monitors.open_barriers());
        if !map.is_like(&before) {
            let (slots, masters) = (map.covered(), map.masters().len());
            tracing::info!(slots, masters, "the Redis Cluster's masters or replicas changed");
            self.cluster
                .metrics
                .slots
                .set(f64::from(u32::try_from(slots).unwrap_or_default()));
            self.cluster.map.store(Arc::new(map));
        }
    }

    /// Waits briefly for masters whose replies are outstanding. Any of them may be importing a slot from the new
    /// master's predecessor.
    async fn await_receivers(&mut self, map: &Map) {
        let until = Instant::now() + RECEIVERS_MAX;
        while map.masters().iter().any(|master| self.busy.contains(&master.address))
            && let Ok(Some(late)) = timeout_at(until, self.asking.join_next()).await
        {
            late.into_iter().for_each(|late| drop(self.take_back(late)));
        }
    }

    /// The addresses to poll: masters first, rotating in a large cluster, and always the nodes with open slots or an
    /// outstanding reply. While no node answers, all of `redis.nodes` are included too.
    fn targets(&self) -> Vec<String> {
        let map = self.cluster.map();
        let masters = map.masters().len().max(1);
        let first = usize::try_from(self.round).unwrap_or_default() % masters;
        let nodes = map.masters().iter().cycle().skip(first).take(map.masters().len());
        let rest = map.everybody().skip(map.masters().len());
        let awaited = std::mem::take(&mut *self.cluster.awaited());
        let known = nodes.chain(rest).map(|node| {
            let is_needed = self.moves.involve(&node.id) || awaited.contains(&node.address);
            (node.address.clone(), is_needed)
        });
        let mut found: Vec<String> = Vec::new();
        let config = self.cluster.config.load();
        let seeds = config.nodes.iter();
        let seeds = seeds.map(|address| (address.clone(), self.silent));
        for (address, is_needed) in known.chain(seeds) {
            if (found.len() < ASKED || is_needed) && !found.contains(&address) {
                found.push(address);
            }
        }
        found
    }

    /// Further addresses from the supervisors. Empty unless no node answers or none has slots.
    fn remembered(&self, targets: &[String]) -> BTreeMap<String, NodeId> {
        let is_lost = self.silent || self.cluster.map().masters().is_empty();
        let (config, published) = (self.cluster.config.load(), self.published.borrow());
        let map = config.cluster.as_ref().and_then(|name| published.get(name));
        let mut nodes = map.filter(|_| is_lost).map(|map| map.nodes.clone()).unwrap_or_default();
        nodes.retain(|address, _| !targets.contains(address));
        nodes
    }

    /// Processes a finished query: keeps its connection, records its report and returns it.
    fn take_back(&mut self, Asked { address, answer, .. }: Asked) -> Option<Said> {
        self.busy.remove(&address);
        let (known, said) = answer
            .inspect_err(|error| tracing::debug!(address, %error, "a Redis node did not return the topology"))
            .ok()?;
        self.idle.insert(address, known);
        self.cluster.note_answer(&said.address);
        self.moves.note(&said, Instant::now());
        // Apply a restart even from a late reply. Writes recorded under the old run ID would make `WAIT` return 0.
        if let Some(map) = self.cluster.map().after_restart(&said) {
            self.cluster.map.store(Arc::new(map));
        }
        Some(said)
    }

    /// The reports that arrive in time, and whether every query has ended, with a reply or an error.
    async fn answers(&mut self, asked: usize) -> (Vec<Said>, bool) {
        let mut said = Vec::new();
        let mut answered = 0;
        // The first poll has no connections yet, and no client can be served before it ends.
        let first = self.cluster.commands().is_none();
        let mut until = Instant::now() + if first { FIRST_MAX } else { LOOK_MAX };
        while answered < asked
            && let Ok(Some(next)) = timeout_at(until, self.asking.join_next()).await
        {
            let Ok(next) = next else { continue };
            let is_current = next.round == self.round;
            answered += usize::from(is_current);
            said.extend(self.take_back(next).filter(|_| is_current));
            if said.len() * 2 > asked {
                until = until.min(Instant::now() + REST_MAX);
            }
        }
        (said, answered == asked)
    }
}

async fn ask(address: &str, known: Option<Known>, cluster: &Cluster) -> Result<(Known, Said), NodeQueryError> {
    let mut known = match known {
        Some(known) => known,
        None => connect(address, cluster).await?,
    };
    let nodes = known.peer.nodes().await?;
    // Nodes refer to each other by IP address. With a seed's hostname in the map, its node would seem to move, which
    // closes all connections to it.
    let is_seed = cluster.config.load().nodes.iter().any(|seed| seed == address);
    let address = if is_seed {
        known.peer.resolved_address()
    } else {
        address.to_owned()
    };
    let said = Said {
        address,
        run: known.run.clone(),
        nodes,
    };
    Ok((known, said))
}

async fn connect(address: &str, cluster: &Cluster) -> Result<Known, NodeQueryError> {
    let access = cluster.access();
    let mut peer = access.client.peer(address).await?;
    let about = peer.server_info().await?;
    let count = peer.command_count().await?;
    // With mixed versions, the longer command table wins. Fetch it rarely: it is long, and parsing it blocks the
    // thread's clients.
    let is_news = || {
        let known = cluster.learnt.load();
        let is_outdated =
            |known: &Arc<Commands>| known.len() < count || (known.len() == count && known.version != about.version);
        known.as_ref().is_none_or(is_outdated)
    };
    if is_news() {
        let _turn = cluster.learning.acquire().await;
        if is_news() {
            let commands = Commands::new(peer.commands().await?, about.version.clone());
            cluster.learnt.store(Some(Arc::new(commands)));
        }
    }
    Ok(Known {
        peer,
        run: about.run_id,
        access,
    })
}
