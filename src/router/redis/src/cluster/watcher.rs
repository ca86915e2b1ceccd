//! Polls the nodes with `CLUSTER NODES` and publishes the merged slot map.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::redis::{NodeId, NodeLine, PublishedMaps};
use quorate_redis::{NodeQueryError, Peer};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::Cluster;
use super::migrations::Migrations;
use crate::access::NodeCredentials;
use crate::commands::Commands;
use crate::map::{NodeReport, SlotMap, count_reporters};

/// Interval between routine polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Shortest pause between polls, however many are requested.
const PAUSE: Duration = Duration::from_millis(3);
/// Nodes queried in a routine poll. A sample is enough, because every node knows all others.
const NODES_PER_POLL: usize = 7;
/// Timeout for all replies of one poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(300);
/// The same for the first poll, which must open the connections.
const FIRST_POLL_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for the remaining replies once a majority has arrived.
const AFTER_MAJORITY_TIMEOUT: Duration = Duration::from_millis(3);
/// Extra wait for the other masters' replies when the map has a new master.
const IMPORTERS_TIMEOUT: Duration = Duration::from_millis(100);

/// The task that polls the topology.
#[derive(Debug)]
pub(crate) struct Watcher {
    cluster: Arc<Cluster>,
    /// Node addresses published by the supervisors.
    published: watch::Receiver<PublishedMaps>,
    /// Connections without a query in progress, by address.
    idle: BTreeMap<String, PollConnection>,
    queries: JoinSet<QueryResult>,
    busy: BTreeSet<String>,
    round: u64,
    /// No node answered the last poll.
    all_silent: bool,
    migrations: Migrations,
}

#[derive(Debug)]
struct PollConnection {
    peer: Peer,
    /// The node's run ID.
    run: String,
    /// The credentials with which the connection was opened.
    credentials: Arc<NodeCredentials>,
}

struct QueryResult {
    address: String,
    round: u64,
    answer: Result<(PollConnection, NodeReport), NodeQueryError>,
}

impl Watcher {
    pub(crate) fn new(cluster: Arc<Cluster>, published: watch::Receiver<PublishedMaps>) -> Self {
        Self {
            cluster,
            published,
            idle: BTreeMap::new(),
            queries: JoinSet::new(),
            busy: BTreeSet::new(),
            round: 0,
            all_silent: false,
            migrations: Migrations::default(),
        }
    }

    /// Polls until `stop`.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        // Polls are numbered. `wanted` is the last one requested, and `done` the last one completed.
        let mut wanted = self.cluster.wanted.subscribe();
        let polling = async {
            loop {
                let number = *wanted.borrow_and_update();
                if self.poll().await {
                    self.cluster.corroborated.store(number, Ordering::Release);
                }
                self.cluster.done.send_replace(number);
                sleep(PAUSE).await;
                tokio::select! {
                    _ = timeout(POLL_INTERVAL, wanted.changed()) => {}
                    Ok(()) = self.published.changed() => {}
                }
            }
        };
        stop.run_until_cancelled(polling).await;
    }

    /// Runs one poll. Returns whether it is corroborated: two nodes answered, or no second answer can be expected.
    async fn poll(&mut self) -> bool {
        self.round += 1;
        // Collect late replies first, or a node that was late once would be left out of this poll too.
        while let Some(late) = self.queries.try_join_next() {
            late.into_iter().for_each(|late| drop(self.finish_query(late)));
        }
        // Reconnect one node at a time after a change of credentials. A poll over new connections only would time out.
        let credentials = self.cluster.credentials();
        let mut idle = self.idle.iter();
        if let Some((outdated, _)) = idle.find(|(_, known)| !Arc::ptr_eq(&known.credentials, &credentials)) {
            self.idle.remove(&outdated.clone());
        }
        let mut targets = self.targets();
        let published_addresses = self.published_addresses(&targets);
        targets.extend(published_addresses.keys().cloned());
        let queried = targets.len();
        for address in targets {
            if self.busy.insert(address.clone()) {
                let known = self.idle.remove(&address);
                let (cluster, round) = (self.cluster.clone(), self.round);
                self.queries.spawn(async move {
                    let answer = query_node(&address, known, &cluster).await;
                    QueryResult { address, round, answer }
                });
            }
        }
        let (mut reported, is_complete) = self.answers(queried).await;
        // An address from the supervisors may belong to another cluster by now, so check the node ID.
        reported.retain(|reported| {
            let expected = published_addresses.get(&reported.address);
            expected.is_none_or(|id| reported.nodes.get(id).is_some_and(|line| line.myself))
        });
        // In a cluster of one master and one replica, the master must be able to continue alone.
        let is_pair = self.cluster.map().all_nodes().count() <= 2;
        let is_corroborated = count_reporters(&reported) > 1 || is_complete || is_pair;
        if reported.is_empty() {
            if !std::mem::replace(&mut self.all_silent, true) {
                tracing::warn!("no node of the Redis Cluster answers");
            }
            return is_corroborated;
        }
        self.all_silent = false;
        let suspect_shards = reported.first().map(|it| self.suspect_shards(it));
        self.cluster.awaited().extend(suspect_shards.into_iter().flatten());
        self.replace_map(&reported).await;
        self.cluster.commands.store(self.cluster.fetched_commands.load_full());
        is_corroborated
    }

    async fn replace_map(&mut self, reported: &[NodeReport]) {
        let before = self.cluster.map.load_full();
        let mut map = before.merge(reported);
        if !map.masters().iter().all(|master| before.has_master(master)) {
            self.await_importers(&map).await;
            // A late reply may have reported a restart.
            map = self.cluster.map().merge(reported);
        }
        self.migrations.expire(&map, Instant::now());
        let torn = self.migrations.torn(&map, &before);
        let map = map
            .with_torn(torn)
            .with_replication_barriers(self.cluster.replication_monitors.open_replication_barriers());
        if !map.is_equivalent(&before) {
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
    async fn await_importers(&mut self, map: &SlotMap) {
        let until = Instant::now() + IMPORTERS_TIMEOUT;
        while map.masters().iter().any(|master| self.busy.contains(&master.address))
            && let Ok(Some(late)) = timeout_at(until, self.queries.join_next()).await
        {
            late.into_iter().for_each(|late| drop(self.finish_query(late)));
        }
    }

    /// The addresses to poll: masters first, rotating in a large cluster, and always the nodes with open slots or an
    /// outstanding reply. While no node answers, all of `redis.nodes` are included too.
    fn targets(&self) -> Vec<String> {
        let map = self.cluster.map();
        let masters = map.masters().len().max(1);
        let first = usize::try_from(self.round).unwrap_or_default() % masters;
        let nodes = map.masters().iter().cycle().skip(first).take(map.masters().len());
        let rest = map.all_nodes().skip(map.masters().len());
        let awaited = std::mem::take(&mut *self.cluster.awaited());
        let known = nodes.chain(rest).map(|node| {
            let is_needed = self.migrations.has_open_slots(&node.id) || awaited.contains(&node.address);
            (node.address.clone(), is_needed)
        });
        let mut found: Vec<String> = Vec::new();
        let config = self.cluster.config.load();
        let seeds = config.nodes.iter();
        let seeds = seeds.map(|address| (address.clone(), self.all_silent));
        for (address, is_needed) in known.chain(seeds) {
            if (found.len() < NODES_PER_POLL || is_needed) && !found.contains(&address) {
                found.push(address);
            }
        }
        found
    }

    /// Further addresses from the supervisors. Empty unless no node answers or none has slots.
    fn published_addresses(&self, targets: &[String]) -> BTreeMap<String, NodeId> {
        let needs_addresses = self.all_silent || self.cluster.map().masters().is_empty();
        let (config, published) = (self.cluster.config.load(), self.published.borrow());
        let map = config.cluster.as_ref().and_then(|name| published.get(name));
        let mut nodes = map
            .filter(|_| needs_addresses)
            .map(|map| map.nodes.clone())
            .unwrap_or_default();
        nodes.retain(|address, _| !targets.contains(address));
        nodes
    }

    /// Processes a finished query: keeps its connection, records its report and returns it.
    fn finish_query(&mut self, QueryResult { address, answer, .. }: QueryResult) -> Option<NodeReport> {
        self.busy.remove(&address);
        self.record_probe(&address, &answer);
        let (known, reported) = answer
            .inspect_err(|error| tracing::debug!(address, %error, "a Redis node did not return the topology"))
            .ok()?;
        self.idle.insert(address, known);
        self.cluster.note_answer(&reported.address);
        self.migrations.note(&reported, Instant::now());
        // Apply a restart even from a late reply. Writes recorded under the old run ID would make `WAIT` return 0.
        if let Some(map) = self.cluster.map().after_restart(&reported) {
            self.cluster.map.store(Arc::new(map));
        }
        Some(reported)
    }

    /// Records whether a node is reachable. An error reply, such as `BUSY`, shows that it is. Seeds that have left the
    /// cluster are of no interest.
    fn record_probe<T>(&self, address: &str, answer: &Result<T, NodeQueryError>) {
        let map = self.cluster.map();
        if map.masters().is_empty() || map.all_nodes().any(|node| node.address == address) {
            let has_answered = answer.as_ref().err().is_none_or(|error| error.code().is_some());
            self.cluster.outcomes.probed(address, has_answered, Clock.now());
        }
    }

    /// The masters whose last poll failed, and their replicas. The supervisors need to know which of them are reachable.
    fn suspect_shards(&self, reported: &NodeReport) -> Vec<String> {
        let suspects = self.cluster.outcomes.suspects(Clock.now());
        let is_suspect =
            |line: &NodeLine| !line.slots.is_empty() && line.address.as_ref().is_some_and(|it| suspects.contains(it));
        let lines = reported.nodes.values();
        lines
            .filter(|line| {
                line.master()
                    .map_or(Some(*line), |id| reported.nodes.get(id))
                    .is_some_and(is_suspect)
            })
            .filter_map(|line| line.address.clone())
            .collect()
    }

    /// The reports that arrive in time, and whether every query has ended, with a reply or an error.
    async fn answers(&mut self, queried: usize) -> (Vec<NodeReport>, bool) {
        let mut reported = Vec::new();
        let mut answered = 0;
        // The first poll has no connections yet, and no client can be served before it ends.
        let first = self.cluster.commands().is_none();
        let mut until = Instant::now() + if first { FIRST_POLL_TIMEOUT } else { POLL_TIMEOUT };
        while answered < queried
            && let Ok(Some(next)) = timeout_at(until, self.queries.join_next()).await
        {
            let Ok(next) = next else { continue };
            let is_current = next.round == self.round;
            answered += usize::from(is_current);
            reported.extend(self.finish_query(next).filter(|_| is_current));
            if reported.len() * 2 > queried {
                until = until.min(Instant::now() + AFTER_MAJORITY_TIMEOUT);
            }
        }
        (reported, answered == queried)
    }
}

async fn query_node(
    address: &str,
    known: Option<PollConnection>,
    cluster: &Cluster,
) -> Result<(PollConnection, NodeReport), NodeQueryError> {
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
    let reported = NodeReport {
        address,
        run_id: known.run.clone(),
        nodes,
    };
    Ok((known, reported))
}

async fn connect(address: &str, cluster: &Cluster) -> Result<PollConnection, NodeQueryError> {
    let credentials = cluster.credentials();
    let mut peer = credentials.client.peer(address).await?;
    let server_info = peer.server_info().await?;
    let count = peer.command_count().await?;
    // With mixed versions, the longer command table wins. Fetch it rarely: it is long, and parsing it blocks the
    // thread's clients.
    let is_newer = || {
        let known = cluster.fetched_commands.load();
        let is_outdated = |known: &Arc<Commands>| {
            known.len() < count || (known.len() == count && known.version != server_info.version)
        };
        known.as_ref().is_none_or(is_outdated)
    };
    if is_newer() {
        let _turn = cluster.fetch_permit.acquire().await;
        if is_newer() {
            let commands = Commands::new(peer.commands().await?, server_info.version.clone());
            cluster.fetched_commands.store(Some(Arc::new(commands)));
        }
    }
    Ok(PollConnection {
        peer,
        run: server_info.run_id,
        credentials,
    })
}
