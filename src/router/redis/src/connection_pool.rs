//! Routes requests to shared connections, and parks those that no master can serve yet. There is one pool for each
//! thread and login.
//!
//! Inputs: a request's destination and the slot map. Rule: send to the slot's owner, or to a replica if the read allows
//! it. If there is no owner or the slot is torn, park the request and retry after each topology poll until its
//! deadline. A request on the cache listener gets a fallback reply such as a miss instead. Invariant: requests for one
//! slot that are routed by the same map keep their order.

#![expect(
    clippy::result_large_err,
    reason = "a ticket is handed back; a box would cost an allocation"
)]

mod admission;
mod outcome;
mod reporting;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::Moment;
use quorate_model::redis::NodeId;
use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::backend_connection::{BackendConnection, Purpose, Role};
use super::budget::MemoryBudget;
use super::circuit_breaker::CircuitBreaker;
use super::cluster::Cluster;
use super::dial::Login;
use super::durability::DurabilityRule;
use super::lock::locked;
use super::map::SlotMap;
use super::metrics::RedisMetrics;
use super::miss::Fallback;
use super::node::Node;
use super::recipient::Recipient;
use super::replicas::Replicas;
use super::replies::{Reply, ReplyQueue};
use super::scripts::Scripts;
use super::ticket::{Destination, ParkReason, RoutedRequest};
use super::wait_connections::WaitConnections;

/// Interval between retries of parked requests.
const RETRY: Duration = Duration::from_millis(10);
/// How long an unreachable master is avoided for requests that any master can serve.
const AVOID_FOR: Duration = Duration::from_secs(2);
/// Maximum number of parked requests in one pool.
const PARKED_MAX: usize = 65_536;

/// The connections and parked requests that the clients of one thread and one login share.
#[derive(Debug)]
pub(crate) struct ConnectionPool {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) login: Login,
    pub(crate) clock: Clock,
    pub(crate) stop: CancellationToken,
    /// Tracks background tasks. Each runs on the thread that spawned it, until `stop`.
    pub(crate) tasks: TaskTracker,
    pub(crate) scripts: Arc<Scripts>,
    pub(crate) metrics: Arc<RedisMetrics>,
    pub(crate) budget: Arc<MemoryBudget>,
    pub(crate) wait_connections: WaitConnections,
    connections: Mutex<Vec<Arc<BackendConnection>>>,
    parked: Mutex<VecDeque<RoutedRequest>>,
    /// Clients with a parked write that waits for a replica. Their later reads are parked behind it.
    clients_awaiting_replica: Mutex<BTreeSet<usize>>,
    /// Masters to which a connection failed, and when.
    avoided: Mutex<BTreeMap<NodeId, Moment>>,
    breaker: Mutex<CircuitBreaker>,
    parked_notify: Arc<Notify>,
    /// Stops the retry task when the pool is dropped.
    _ended: DropGuard,
}

/// The router-wide state that every pool needs.
#[derive(Debug, Clone)]
pub(crate) struct PoolContext {
    pub(crate) budget: Arc<MemoryBudget>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) scripts: Arc<Scripts>,
    pub(crate) metrics: Arc<RedisMetrics>,
    pub(crate) clock: Clock,
    pub(crate) stop: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

impl ConnectionPool {
    /// Must be called on the thread whose clients will use the pool.
    pub(crate) fn start(context: PoolContext, login: Login) -> Arc<Self> {
        let ended = context.stop.child_token();
        let parked_notify = Arc::new(Notify::new());
        let pool = Arc::new(Self {
            cluster: context.cluster,
            replicas: context.replicas,
            login,
            clock: context.clock,
            stop: context.stop,
            tasks: context.tasks,
            scripts: context.scripts,
            metrics: context.metrics,
            budget: context.budget,
            wait_connections: WaitConnections::default(),
            connections: Mutex::default(),
            parked: Mutex::default(),
            clients_awaiting_replica: Mutex::default(),
            avoided: Mutex::default(),
            breaker: Mutex::default(),
            parked_notify: parked_notify.clone(),
            _ended: ended.clone().drop_guard(),
        });
        let weak = Arc::downgrade(&pool);
        let retrying = async move { ended.run_until_cancelled(run_retries(weak, parked_notify)).await };
        pool.tasks.spawn(retrying);
        pool
    }

    /// Sends a request to the node that `map` selects, or parks it. Requests for one slot keep their order if they use
    /// the same map.
    pub(crate) fn send(self: &Arc<Self>, map: &SlotMap, routed: RoutedRequest) {
        if matches!(routed.destination, Destination::Slot(slot) | Destination::ReplicaOf(slot) if map.is_torn(slot)) {
            self.park_for(routed, ParkReason::PartiallyMigrated);
        } else if let Err(routed) = self.try_send(map, routed) {
            self.park(routed);
        }
    }

    fn try_send(self: &Arc<Self>, map: &SlotMap, mut routed: RoutedRequest) -> Result<(), RoutedRequest> {
        if let Destination::ReplicaOf(slot) = routed.destination {
            if let Some(replica) = self.replica(map, slot) {
                return self
                    .connection(&replica, Role::Replica, routed.has_large_values)
                    .send(routed);
            }
            routed.destination = Destination::Slot(slot);
        }
        let Some(node) = self.node_by(map, &routed.destination) else {
            return Err(routed);
        };
        // A request for a specific node may target a replica. If that node is a master, it must remain one for the
        // reply to count.
        let is_master = !matches!(routed.destination, Destination::Node(_)) || map.has_master(node);
        let role = if is_master { Role::Master } else { Role::Any };
        let connection = self.connection(node, role, routed.has_large_values);
        if routed.durability == DurabilityRule::Off {
            return connection.send(routed);
        }
        self.require_eligible_replica(map, &connection.node.address, routed)
            .map_or(Ok(()), |routed| connection.send(routed))
    }

    /// The node that the current map selects for `destination`.
    pub(crate) fn node(&self, destination: &Destination) -> Option<Arc<Node>> {
        self.node_by(&self.cluster.map(), destination).cloned()
    }

    fn node_by<'a>(&self, map: &'a SlotMap, destination: &'a Destination) -> Option<&'a Arc<Node>> {
        match destination {
            Destination::Slot(slot) | Destination::ReplicaOf(slot) => map.owner(*slot).filter(|_| !map.is_torn(*slot)),
            Destination::AnyMaster(nth) => {
                let masters = map.masters();
                let (before, from) = masters.split_at(nth % masters.len().max(1));
                let all = || from.iter().chain(before);
                all().find(|node| !self.is_silent(node)).or_else(|| all().next())
            }
            Destination::Node(node) => Some(node),
        }
    }

    /// A responsive replica that may serve reads of `slot`.
    fn replica(&self, map: &SlotMap, slot: u16) -> Option<Arc<Node>> {
        let replica = self.replicas.of(map.owner(slot)?)?;
        (!self.is_silent(&replica)).then_some(replica)
    }

    /// Records a failed connection. For `AVOID_FOR`, requests that any master can serve go elsewhere.
    pub(crate) fn avoid(&self, node: &Node) {
        let now = self.clock.now();
        let mut avoided = locked(&self.avoided);
        avoided.retain(|_, at| now.since(*at) < AVOID_FOR);
        avoided.insert(node.id.clone(), now);
    }

    /// Whether a reply from the node is overdue, or a connection to it recently failed.
    fn is_silent(&self, node: &Node) -> bool {
        let avoided = locked(&self.avoided).get(&node.id).copied();
        if avoided.is_some_and(|at| self.clock.now().since(at) < AVOID_FOR) {
            return true;
        }
        let connections = locked(&self.connections);
        let mut own = connections
            .iter()
            .filter(|connection| connection.node.address == node.address);
        own.any(|connection| connection.is_silent())
    }

    /// Gives a cache request its fallback reply.
    pub(crate) fn reply_with_fallback(&self, replies: &ReplyQueue, number: u64, cache_miss: Fallback) {
        let reply = cache_miss.reply(self.login.protocol);
        self.metrics.missed.increment(1);
        replies.deliver(number, Reply::Large(reply));
    }

    /// Opens the circuit breaker after a cache request timed out. A slow replica does not open it, because its master's
    /// writes would then be dropped.
    pub(crate) fn cache_miss(&self, destination: &Destination) {
        if let Some(node) = self.node(destination)
            && self.serving_replicas(destination, &node).is_empty()
        {
            locked(&self.breaker).record_timeout(&node.id, self.clock.now());
        }
    }

    /// Whether cache requests should skip the master of `slot` because it recently timed out.
    pub(crate) fn is_breaker_open(&self, slot: u16, now: Moment) -> bool {
        let node = self.node(&Destination::Slot(slot));
        node.is_some_and(|node| {
            locked(&self.breaker).should_skip(
                &node.id,
                || self.latest_time(&node, BackendConnection::last_received),
                now,
            )
        })
    }

    /// When bytes were last sent to or received from any node that may serve `destination`.
    pub(crate) fn last_activity(&self, destination: &Destination) -> Moment {
        let Some(master) = self.node(destination) else {
            return Moment::ZERO;
        };
        let nodes = self.serving_replicas(destination, &master).into_iter().chain([master]);
        nodes
            .map(|node| self.latest_time(&node, BackendConnection::last_activity))
            .max()
            .unwrap_or_default()
    }

    /// The replicas of `master` that may serve `destination`.
    fn serving_replicas(&self, destination: &Destination, master: &Node) -> Vec<Arc<Node>> {
        match destination {
            Destination::ReplicaOf(_) => self.replicas.all_of(master),
            Destination::Slot(_) | Destination::AnyMaster(_) | Destination::Node(_) => Vec::new(),
        }
    }

    fn latest_time(&self, node: &Node, at: impl Fn(&BackendConnection) -> Moment) -> Moment {
        let connections = locked(&self.connections);
        let own = connections
            .iter()
            .filter(|connection| connection.node.address == node.address);
        own.map(|connection| at(connection)).max().unwrap_or_default()
    }

    fn connection(self: &Arc<Self>, node: &Arc<Node>, role: Role, has_large_values: bool) -> Arc<BackendConnection> {
        let purpose = Purpose { has_large_values, role };
        let mut connections = locked(&self.connections);
        let with_purpose = || connections.iter().filter(|connection| connection.purpose == purpose);
        let found = with_purpose().find(|connection| Arc::ptr_eq(&connection.node, node));
        let found = found.or_else(|| with_purpose().find(|connection| connection.node.address == node.address));
        if let Some(connection) = found {
            return connection.clone();
        }
        let connection = BackendConnection::new(node.clone(), purpose);
        connections.push(connection.clone());
        drop(connections);
        self.tasks.spawn(connection.clone().run(self.clone()));
        connection
    }

    /// Prepares for another unauthenticated client, which must not inherit the rights that the connections had when
    /// they were opened.
    pub(super) fn reset_authentication(&self) {
        locked(&self.connections)
            .iter()
            .for_each(|connection| connection.reset());
    }

    /// Removes a closed connection.
    pub(crate) fn forget(&self, connection: &Arc<BackendConnection>) {
        locked(&self.connections).retain(|other| !Arc::ptr_eq(other, connection));
    }

    fn park(&self, routed: RoutedRequest) {
        self.park_for(routed, ParkReason::NoMaster);
    }

    /// Parks a request until the next retry. A cache request gets its fallback reply instead.
    pub(super) fn park_for(&self, mut routed: RoutedRequest, cause: ParkReason) {
        routed.park_reason = cause;
        if let Some(cache_miss) = routed.fallback {
            self.metrics
                .missed
                .increment(routed.recipient.replies().is_some().into());
            self.cluster.request_poll();
            return routed.answer(Reply::Large(cache_miss.reply(self.login.protocol)));
        }
        if let Destination::ReplicaOf(slot) = routed.destination {
            routed.destination = Destination::Slot(slot);
        }
        routed.mark_parked();
        self.report_wait(&mut routed);
        let mut parked = locked(&self.parked);
        if parked.len() >= PARKED_MAX {
            drop(parked);
            self.report_failure(&routed);
            return routed.refuse("CLUSTERDOWN too many commands wait for a master already; try again");
        }
        parked.push_back(routed);
        drop(parked);
        self.metrics.parked.increment(1);
        self.parked_notify.notify_one();
    }

    /// Retries or expires all parked requests. Returns whether any are parked again.
    fn retry_parked(self: &Arc<Self>) -> bool {
        let now = self.clock.now();
        let all = std::mem::take(&mut *locked(&self.parked));
        locked(&self.clients_awaiting_replica).clear();
        let map = self.cluster.map();
        for routed in all {
            // A write that its master has refused is sent once more after its deadline, so that the client gets the
            // master's own error.
            if now >= routed.deadline && routed.park_reason != ParkReason::NoReplica {
                self.report_failure(&routed);
                routed.expire();
            } else if let (Destination::Node(node), Recipient::Scan { shard, .. }) =
                (&routed.destination, &routed.recipient)
                && !map.has_process(node)
            {
                // The server has restarted or left, so its SCAN cursor is void. The client gets one that scans the shard again.
                let restart = shard.restart();
                routed.answer(Reply::Small(&restart));
            } else {
                self.send(&map, routed);
            }
        }
        !locked(&self.parked).is_empty()
    }
}

/// Retries parked requests until the pool is dropped.
async fn run_retries(pool: Weak<ConnectionPool>, parked_notify: Arc<Notify>) {
    loop {
        parked_notify.notified().await;
        while let Some(pool) = pool.upgrade() {
            // A replica may be missing for hours. The task that polls its master's replicas requests a new map when
            // that changes.
            let awaits_replica = |routed: &RoutedRequest| {
                routed.durability != DurabilityRule::Off && routed.park_reason == ParkReason::NoReplica
            };
            let is_monitored = {
                let parked = locked(&pool.parked);
                !parked.is_empty() && parked.iter().all(awaits_replica)
            };
            if is_monitored {
                tokio::time::sleep(RETRY).await;
            } else {
                pool.cluster.await_poll().await;
            }
            if !pool.retry_parked() {
                break;
            }
            drop(pool);
            tokio::time::sleep(RETRY).await;
        }
    }
}
