//! The router's view of each server: applied position, lag, latency and load.
//!
//! A `Server` represents a node from when it enters the route table until it leaves, or until its process may have
//! been replaced. A node that returns, perhaps restored from an older backup, is a new `Server` with no known position.
//! Results from older connections update the old `Server`, which is no longer consulted. Invariant: a `Server`'s
//! position never decreases.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use quorate_model::mariadb::{Endpoint, RouteTable};
use quorate_model::{Epoch, Moment, NodeId};
use tokio::sync::watch;

use super::agent_positions::AgentPositions;
use super::liveness::Liveness;
use super::read_index::ReadIndex;
use super::stall_detector::StallDetector;
use crate::session::defaults::SessionDefaults;

/// How long a failed server is avoided. The supervisors remove it from the route table in about the same time.
const FAILURE_BACKOFF: Duration = Duration::from_secs(1);
/// The newest round trip has a weight of 1/8 in the average, as in TCP.
const EWMA_SHIFT: u32 = 3;
/// The largest lag that can be stored, in milliseconds: 4.6 hours.
const LAG_MAX_MS: u64 = (1 << LAG_BITS) - 1;
const LAG_BITS: u32 = 24;

/// All servers in the current route table.
#[derive(Debug)]
pub struct Fleet {
    view: ArcSwap<FleetView>,
    pub(crate) read_index: ReadIndex,
    /// Has one receiver per connected supervisor.
    pub supervisors: watch::Sender<()>,
    /// Highest sequence number acknowledged to any session, or read on the primary.
    acknowledged: AtomicU64,
    /// Upper bound for commits whose sequence number could not be read. No server need have reached it.
    unknown_commit_bound: AtomicU64,
    /// Incremented when a route table is applied or a replica's lag becomes known.
    changes: watch::Sender<u64>,
}

/// An immutable list of servers, replaced as a whole. The servers themselves are updated through atomics.
#[derive(Debug, Default)]
pub(crate) struct FleetView {
    pub(crate) epoch: Epoch,
    /// The primary, if the epoch is open.
    pub(crate) primary: Option<Arc<Server>>,
    /// The node that becomes primary when the epoch opens.
    pub(crate) elected: Option<Arc<Server>>,
    /// Replicas that may be read.
    pub(crate) replicas: Vec<Arc<Server>>,
    /// The supervisors name no primary, or report it as lost by also listing it among the nodes that serve no reads
    /// (`standby`).
    pub(crate) primary_lost: bool,
    /// How many nodes serve no reads, a lost primary included.
    pub(crate) standby_count: usize,
    /// The names of all nodes, sorted.
    pub(crate) nodes: Vec<NodeId>,
}

/// One node, for as long as it stays in the route table and its process is known to be the same.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) endpoint: Endpoint,
    /// Statistics that carry over to the node's next `Server`.
    pub(crate) load: Arc<Load>,
    pub(crate) agent: AgentPositions,
    applied: AtomicU64,
    /// The lag in the low bits and the measurement time in the rest, both in milliseconds; 0 if unknown.
    lag: AtomicU64,
    /// Its global variable values at the last poll.
    defaults: ArcSwap<SessionDefaults>,
}

/// A node's load, latency and health.
#[derive(Debug)]
pub(crate) struct Load {
    outstanding: AtomicU32,
    latency_us: AtomicU64,
    avoid_until_us: AtomicU64,
    /// Through it, a session can request an immediate poll.
    pub(crate) liveness: Arc<Liveness>,
    pub(crate) stall_detector: StallDetector,
}

/// A lag and when it was measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lag {
    pub(crate) lag: Duration,
    pub(crate) at: Moment,
}

/// Counts a statement as running on a server until dropped.
#[derive(Debug)]
pub(crate) struct Outstanding(Arc<Load>);

impl Fleet {
    /// A fleet without servers.
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            view: ArcSwap::default(),
            read_index: ReadIndex::default(),
            supervisors: watch::Sender::new(()),
            acknowledged: AtomicU64::new(0),
            unknown_commit_bound: AtomicU64::new(0),
            changes: watch::Sender::new(0),
        })
    }

    /// Signals after each new `Fleet::view` of a route table, and when a replica's lag becomes known. Wait for a
    /// server on this rather than on the route snapshot, which changes before the view does.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// The current servers; cheap enough for every statement. Do not hold the guard across an await.
    pub(crate) fn view(&self) -> Guard<Arc<FleetView>> {
        self.view.load()
    }

    /// Applies a route table. Only one task may call this; a concurrent `Fleet::invalidate` is harmless.
    pub fn apply_route_table(&self, table: &RouteTable) {
        let endpoints = table.writable.iter().chain(&table.elected).chain(&table.readable);
        let nodes: BTreeSet<&NodeId> = endpoints.chain(&table.standby).map(|it| &it.node).collect();
        self.view.rcu(|view| {
            let server = |endpoint: &Endpoint| {
                let known = view.servers().find(|server| server.endpoint.node == endpoint.node);
                match known {
                    Some(server) if server.endpoint == *endpoint => server.clone(),
                    Some(server) => Server::new(endpoint.clone(), server.load.clone()),
                    None => Server::new(endpoint.clone(), Load::new()),
                }
            };
            FleetView {
                epoch: table.epoch,
                primary: table.writable.as_ref().map(server),
                elected: table.elected.as_ref().map(server),
                primary_lost: table.elected.is_none()
                    && table
                        .writable
                        .as_ref()
                        .is_none_or(|primary| table.standby.contains(primary)),
                standby_count: table.standby.len(),
                nodes: nodes.iter().copied().cloned().collect(),
                replicas: table
                    .readable
                    .iter()
                    .filter(|endpoint| {
                        table
                            .writable
                            .as_ref()
                            .is_none_or(|primary| primary.node != endpoint.node)
                    })
                    .map(server)
                    .collect(),
            }
        });
        self.notify_changed();
    }

    /// Replaces `server` with a new `Server` without a known position. Call it when the process may have been replaced:
    /// a connection broke, or its position went back.
    pub(crate) fn invalidate(&self, server: &Arc<Server>) {
        if !self.view().servers().any(|known| Arc::ptr_eq(known, server)) {
            return;
        }
        let fresh = Server::new(server.endpoint.clone(), server.load.clone());
        let renew = |known: &Arc<Server>| {
            if Arc::ptr_eq(known, server) {
                fresh.clone()
            } else {
                known.clone()
            }
        };
        self.view.rcu(|view| FleetView {
            epoch: view.epoch,
            primary: view.primary.as_ref().map(renew),
            elected: view.elected.as_ref().map(renew),
            primary_lost: view.primary_lost,
            standby_count: view.standby_count,
            nodes: view.nodes.clone(),
            replicas: view.replicas.iter().map(renew).collect(),
        });
    }

    /// Waits until `select` returns `Some` for the current view. Never resolves once the router is stopping.
    pub(crate) async fn wait_until<T>(&self, select: impl Fn(&FleetView) -> Option<T>) -> T {
        let mut changes = self.changes();
        loop {
            let found = select(&self.view());
            match found {
                Some(found) => return found,
                None if changes.changed().await.is_err() => std::future::pending().await,
                None => {}
            }
        }
    }

    /// Waits for an epoch after `epoch`, open or not.
    pub(crate) async fn wait_for_epoch_after(&self, epoch: Epoch) {
        self.wait_until(|view| (view.epoch > epoch).then_some(())).await;
    }

    /// Waits for an open primary.
    pub(crate) async fn wait_for_open_primary(&self) -> (Arc<Server>, Epoch) {
        self.wait_until(|view| Some((view.primary.clone()?, view.epoch))).await
    }

    /// Waits for an open or elected primary. An elected node's proxy holds connections until the epoch opens.
    pub(crate) async fn wait_for_primary(&self) -> (Arc<Server>, Epoch) {
        let wait_for_primary = |view: &FleetView| view.primary.as_ref().or(view.elected.as_ref()).cloned();
        self.wait_until(|view| Some((wait_for_primary(view)?, view.epoch)))
            .await
    }

    /// Wakes the sessions that are waiting for an eligible server.
    pub fn notify_changed(&self) {
        self.changes.send_modify(|changes| *changes = changes.wrapping_add(1));
    }

    /// Records a sequence number that was acknowledged to a session, or read on the primary.
    pub(crate) fn acknowledged(&self, sequence: u64) {
        self.acknowledged.fetch_max(sequence, Ordering::AcqRel);
    }

    /// Records a possible commit in `epoch` whose sequence number is unknown, and returns what a read must wait for
    /// instead: the start of the next epoch. A server that has reached it has all of this one.
    pub(crate) fn record_unknown_commit(&self, epoch: Epoch) -> u64 {
        let bound = epoch.next().first_seq();
        self.unknown_commit_bound.fetch_max(bound, Ordering::AcqRel);
        bound
    }

    /// The highest sequence number that a server has reported. Any write that is sent later gets a higher one.
    pub(crate) fn highest_seen(&self) -> u64 {
        self.acknowledged.load(Ordering::Acquire)
    }

    /// The sequence number that `global` causal reads wait for. It may lie in the future, so it is no lower bound for
    /// later writes.
    pub(crate) fn global_causal_position(&self) -> u64 {
        self.highest_seen()
            .max(self.unknown_commit_bound.load(Ordering::Acquire))
    }
}

impl FleetView {
    /// All servers, the primary first.
    pub(crate) fn servers(&self) -> impl Iterator<Item = &Arc<Server>> {
        self.primary.iter().chain(&self.elected).chain(&self.replicas)
    }

    /// The server of a node.
    pub(crate) fn server(&self, node: &NodeId) -> Option<&Arc<Server>> {
        self.servers().find(|server| server.endpoint.node == *node)
    }
}

impl Server {
    fn new(endpoint: Endpoint, load: Arc<Load>) -> Arc<Self> {
        Arc::new(Self {
            endpoint,
            load,
            agent: AgentPositions::default(),
            applied: AtomicU64::new(0),
            lag: AtomicU64::new(0),
            defaults: ArcSwap::default(),
        })
    }

    /// The node's name.
    pub(crate) const fn node(&self) -> &NodeId {
        &self.endpoint.node
    }

    /// Highest sequence number that it is known to have applied; 0 if nothing is known.
    pub(crate) fn applied(&self) -> u64 {
        self.applied.load(Ordering::Acquire)
    }

    /// Records that the server has applied everything up to `sequence`. The evidence, a successful wait or a poll, must
    /// come from a connection opened to *this* `Server`.
    pub(crate) fn advance_applied(&self, sequence: u64) {
        if self.applied() < sequence {
            self.applied.fetch_max(sequence, Ordering::AcqRel);
        }
    }

    /// The variable values that a new connection to it starts with.
    pub(crate) fn defaults(&self) -> Arc<SessionDefaults> {
        self.defaults.load_full()
    }

    pub(crate) fn set_defaults(&self, defaults: SessionDefaults) {
        if **self.defaults.load() != defaults {
            self.defaults.store(Arc::new(defaults));
        }
    }

    /// The last measured lag.
    pub(crate) fn lag(&self) -> Option<Lag> {
        let packed = self.lag.load(Ordering::Acquire);
        (packed != 0).then(|| Lag {
            lag: Duration::from_millis(packed & LAG_MAX_MS),
            at: Moment::from_micros((packed >> LAG_BITS).saturating_mul(1000)),
        })
    }

    /// Records a measured lag; `None` if it is unknown.
    pub(crate) fn set_lag(&self, lag: Option<Duration>, at: Moment) {
        let packed = lag.map_or(0, |lag| {
            let lag_ms = u64::try_from(lag.as_millis()).unwrap_or(LAG_MAX_MS).min(LAG_MAX_MS);
            ((at.as_micros() / 1000) << LAG_BITS) | lag_ms
        });
        self.lag.store(packed, Ordering::Release);
    }
}

impl Load {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            outstanding: AtomicU32::new(0),
            latency_us: AtomicU64::new(0),
            avoid_until_us: AtomicU64::new(0),
            liveness: Arc::default(),
            stall_detector: StallDetector::default(),
        })
    }

    /// Counts a statement as running.
    pub(crate) fn begin(self: &Arc<Self>) -> Outstanding {
        self.outstanding.fetch_add(1, Ordering::Relaxed);
        Outstanding(self.clone())
    }

    /// The number of running statements.
    pub(crate) fn outstanding(&self) -> u32 {
        self.outstanding.load(Ordering::Relaxed)
    }

    /// Records the time to a statement's first reply. An update lost in a race only makes the average adapt more
    /// slowly.
    pub(crate) fn record_latency(&self, latency: Duration) {
        let sample = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX).max(1);
        let old = self.latency_us.load(Ordering::Relaxed);
        let new = if old == 0 {
            sample
        } else {
            old.saturating_sub(old >> EWMA_SHIFT)
                .saturating_add(sample >> EWMA_SHIFT)
        };
        self.latency_us.store(new.max(1), Ordering::Relaxed);
    }

    /// The average reply time; zero before the first sample.
    pub(crate) fn latency(&self) -> Duration {
        Duration::from_micros(self.latency_us.load(Ordering::Relaxed))
    }

    /// Records a failed or broken connection, so that the server is avoided for `FAILURE_BACKOFF`.
    pub(crate) fn failed(&self, now: Moment) {
        let wait_until = now.after(FAILURE_BACKOFF).as_micros();
        self.avoid_until_us.fetch_max(wait_until, Ordering::Relaxed);
    }

    /// Whether the server failed recently.
    pub(crate) fn failed_recently(&self, now: Moment) -> bool {
        self.avoid_until_us.load(Ordering::Relaxed) > now.as_micros()
    }
}

impl Drop for Outstanding {
    fn drop(&mut self) {
        self.0.outstanding.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
#[path = "positions_test.rs"]
mod tests;
