//! Selects the replicas that may serve reads.
//!
//! Rule: a replica is eligible if its link is up and it has reached the offset that its master had at the previous
//! poll, under the same replication ID. This bounds how stale a read can be. Offsets are polled only while clients use
//! replica reads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::future::join_all;
use quorate_api::clock::Clock;
use quorate_model::Moment;
use quorate_model::redis::{NodeId, Replication};
use quorate_redis::{Client, Peer};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::cluster::Cluster;
use super::map::SlotMap;
use super::node::Node;

/// Interval between polls. An eligible replica lags by at most this plus the duration of a poll, and usually by a
/// millisecond.
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// Timeout for one node's reply.
const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// Polling stops after this long without a replica read.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The eligible replicas, shared by all threads.
#[derive(Debug, Default)]
pub(crate) struct Replicas {
    /// Keyed by the master's ID.
    eligible: ArcSwap<BTreeMap<NodeId, Vec<Arc<Node>>>>,
    round_robin: AtomicUsize,
    /// When a replica was last requested, in microseconds.
    last_requested: AtomicU64,
    demand: Notify,
}

impl Replicas {
    /// An eligible replica of `master`, chosen round-robin.
    pub(crate) fn of(&self, master: &Node) -> Option<Arc<Node>> {
        let now = Clock.now().as_micros();
        let before = self.last_requested.swap(now, Ordering::Relaxed);
        if Duration::from_micros(now.saturating_sub(before)) > POLL_INTERVAL {
            self.demand.notify_one();
        }
        let eligible = self.eligible.load();
        let all = eligible.get(&master.id)?;
        all.get(self.round_robin.fetch_add(1, Ordering::Relaxed) % all.len().max(1))
            .cloned()
    }

    /// All eligible replicas of `master`.
    pub(crate) fn all_of(&self, master: &Node) -> Vec<Arc<Node>> {
        self.eligible.load().get(&master.id).cloned().unwrap_or_default()
    }

    /// Excludes an unresponsive replica until the next poll.
    pub(crate) fn avoid(&self, node: &Node) {
        self.eligible.rcu(|eligible| {
            let mut eligible = BTreeMap::clone(eligible);
            eligible
                .values_mut()
                .for_each(|all| all.retain(|other| other.id != node.id));
            eligible
        });
    }

    fn is_wanted(&self) -> bool {
        let last = Moment::from_micros(self.last_requested.load(Ordering::Relaxed));
        Clock.now().since(last) < IDLE_TIMEOUT
    }

    /// Polls until `stop`.
    pub(crate) async fn watch(self: Arc<Self>, cluster: Arc<Cluster>, stop: CancellationToken) {
        let mut poller = OffsetPoller {
            peers: BTreeMap::new(),
            before: BTreeMap::new(),
        };
        let watching = async {
            loop {
                if self.is_wanted() {
                    let map = Arc::clone(&cluster.map());
                    self.eligible
                        .store(Arc::new(poller.eligible(&map, &cluster.credentials().client).await));
                    sleep(POLL_INTERVAL).await;
                } else {
                    self.eligible.store(Arc::default());
                    poller.before.clear();
                    self.demand.notified().await;
                }
            }
        };
        stop.run_until_cancelled(watching).await;
    }
}

struct OffsetPoller {
    /// Connections for the router's own queries, by address.
    peers: BTreeMap<String, Peer>,
    /// Each master's replication state at the previous poll.
    before: BTreeMap<NodeId, Replication>,
}

impl OffsetPoller {
    async fn eligible(&mut self, map: &SlotMap, client: &Client) -> BTreeMap<NodeId, Vec<Arc<Node>>> {
        let queries = map.all_nodes().map(|node| {
            let known = self.peers.remove(&node.address);
            async move {
                let query = async {
                    let mut peer = match known {
                        Some(peer) => peer,
                        None => client.peer(&node.address).await?,
                    };
                    let reported = peer.replication().await?;
                    Ok::<_, quorate_redis::NodeQueryError>((peer, reported))
                };
                let (peer, reported) = timeout(POLL_TIMEOUT, query).await.ok()?.ok()?;
                Some((node.clone(), peer, reported))
            }
        });
        let mut reported = BTreeMap::new();
        for (node, peer, replication) in join_all(queries).await.into_iter().flatten() {
            self.peers.insert(node.address.clone(), peer);
            reported.insert(node.id.clone(), replication);
        }
        let caught_up = eligible(map, &self.before, &reported);
        let masters = map.masters().iter();
        self.before = masters.filter_map(|master| reported.remove_entry(&master.id)).collect();
        caught_up
    }
}

/// For each master, the replicas that have reached its offset of the previous poll.
fn eligible(
    map: &SlotMap,
    before: &BTreeMap<NodeId, Replication>,
    reported: &BTreeMap<NodeId, Replication>,
) -> BTreeMap<NodeId, Vec<Arc<Node>>> {
    let of = |master: &Arc<Node>| {
        let previous = before.get(&master.id)?;
        let has_caught_up = |node: &&Arc<Node>| {
            reported.get(&node.id).is_some_and(|replica| {
                replica.link_up
                    && !replica.syncing
                    && replica.replication_id == previous.replication_id
                    && replica.offset >= previous.offset
            })
        };
        let eligible: Vec<Arc<Node>> = map.replicas().iter().filter(has_caught_up).cloned().collect();
        Some((master.id.clone(), eligible))
    };
    map.masters().iter().filter_map(of).collect()
}

#[cfg(test)]
mod tests {
    use super::super::map::example_with_replicas;
    use super::*;

    fn at(history: &str, offset: u64, link_up: bool) -> Replication {
        Replication {
            replication_id: history.to_owned(),
            offset,
            link_up,
            ..Replication::default()
        }
    }

    #[test]
    fn only_replicas_that_reached_their_masters_offset_are_eligible() {
        let map = example_with_replicas(&["a", "b"]);
        let [first, second] = map.masters() else { unreachable!() };
        let [one, other] = map.replicas() else { unreachable!() };
        let before = [
            (first.id.clone(), at("x", 100, false)),
            (second.id.clone(), at("y", 100, false)),
        ]
        .into();
        let found = |one_at: Replication, other_at: Replication| {
            let reported = [(one.id.clone(), one_at), (other.id.clone(), other_at)].into();
            let caught_up = eligible(&map, &before, &reported);
            [first, second].map(|master| caught_up[&master.id].len())
        };
        assert_eq!(found(at("x", 100, true), at("y", 120, true)), [1, 1]);
        assert_eq!(found(at("x", 99, true), at("y", 100, false)), [0, 0]);
        assert_eq!(found(at("x", 100, true), at("x", 100, true)), [2, 0]);
        let never = eligible(&map, &BTreeMap::new(), &BTreeMap::new());
        assert!(never.is_empty(), "the masters' offsets are not known yet");
    }
}
