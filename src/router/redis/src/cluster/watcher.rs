//! Asks the nodes who owns what, and replaces the map.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_model::redis::{NodeId, PublishedMaps};
use quorate_redis::{AskError, Peer};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::Cluster;
use super::moves::Moves;
use crate::access::Access;
use crate::commands::Commands;
use crate::map::{Map, Said, speakers};

/// Between looks when nothing is the matter.
const CALM: Duration = Duration::from_secs(1);
/// Between looks when somebody waits.
const PAUSE: Duration = Duration::from_millis(3);
/// Nodes asked at each look. Every node knows every other one.
const ASKED: usize = 7;
/// For all answers.
const LOOK_MAX: Duration = Duration::from_millis(300);
/// The same for the first look.
const FIRST_MAX: Duration = Duration::from_secs(3);
/// For the rest of them, once most are there.
const REST_MAX: Duration = Duration::from_millis(3);
/// For the other masters, when there is a new one.
const RECEIVERS_MAX: Duration = Duration::from_millis(100);

/// Asks the nodes.
#[derive(Debug)]
pub(crate) struct Watcher {
    cluster: Arc<Cluster>,
    /// From the supervisors.
    published: watch::Receiver<PublishedMaps>,
    /// Connections that nobody uses now.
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
    /// With which it was opened.
    access: Arc<Access>,
}

struct Asked {
    address: String,
    round: u64,
    answer: Result<(Known, Said), AskError>,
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
                tokio::select! {
                    _ = timeout(CALM, wanted.changed()) => {}
                    Ok(()) = self.published.changed() => {}
                }
            }
        };
        stop.run_until_cancelled(looking).await;
    }

    /// Says whether two nodes have answered, or no second one is to be expected.
    async fn look(&mut self) -> bool {
        self.round += 1;
        // Or a node that was late once would be left out of this look as well.
        while let Some(late) = self.asking.try_join_next() {
            late.into_iter().for_each(|late| drop(self.take_back(late)));
        }
        // One at a time: a look over new connections only would be late.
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
        // Such an address may belong to another cluster by now.
        said.retain(|said| {
            let expected = remembered.get(&said.address);
            expected.is_none_or(|id| said.nodes.get(id).is_some_and(|line| line.myself))
        });
        // Of a master and one replica, the master must be able to go on alone.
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
            // A late answer may have told of a restart.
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

    /// Any master that is still being asked may have keys that a new one knows nothing of.
    async fn await_receivers(&mut self, map: &Map) {
        let until = Instant::now() + RECEIVERS_MAX;
        while map.masters().iter().any(|master| self.busy.contains(&master.address))
            && let Ok(Some(late)) = timeout_at(until, self.asking.join_next()).await
        {
            late.into_iter().for_each(|late| drop(self.take_back(late)));
        }
    }

    /// Masters first; of many each time others, and always those that are amid a move or owe a reply. While none of them answers,
    /// all of `redis.nodes` are asked too.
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

    /// While no node answers, or none has slots: where else the supervisors have seen the nodes.
    fn remembered(&self, targets: &[String]) -> BTreeMap<String, NodeId> {
        let is_lost = self.silent || self.cluster.map().masters().is_empty();
        let (config, published) = (self.cluster.config.load(), self.published.borrow());
        let map = config.cluster.as_ref().and_then(|name| published.get(name));
        let mut nodes = map.filter(|_| is_lost).map(|map| map.nodes.clone()).unwrap_or_default();
        nodes.retain(|address, _| !targets.contains(address));
        nodes
    }

    /// Keeps the connection of a question that has ended, and returns the answer.
    fn take_back(&mut self, Asked { address, answer, .. }: Asked) -> Option<Said> {
        self.busy.remove(&address);
        let (known, said) = answer
            .inspect_err(|error| tracing::debug!(address, %error, "a Redis node did not return the topology"))
            .ok()?;
        self.idle.insert(address, known);
        self.cluster.note_answer(&said.address);
        self.moves.note(&said, Instant::now());
        // However late it is. Writes that are noted under a former process would make `WAIT` say 0.
        if let Some(map) = self.cluster.map().after_restart(&said) {
            self.cluster.map.store(Arc::new(map));
        }
        Some(said)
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

async fn ask(address: &str, known: Option<Known>, cluster: &Cluster) -> Result<(Known, Said), AskError> {
    let mut known = match known {
        Some(known) => known,
        None => connect(address, cluster).await?,
    };
    let nodes = known.peer.nodes().await?;
    // Nodes call each other by IP. A seed's name in the map would make its node seem to move, which ends all connections to it.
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
        let _turn = cluster.learning.acquire().await;
        if is_news() {
            let commands = Commands::new(peer.commands().await?, about.version.clone());
            cluster.learnt.store(Some(Arc::new(commands)));
        }
    }
    Ok(Known {
        peer,
        run: about.run,
        access,
    })
}
