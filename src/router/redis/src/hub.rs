//! Routes requests to shared connections, and parks those that no master can serve yet. There is one pool for each
//! thread and login.
//!
//! Inputs: a request's destination and the slot map. Rule: send to the slot's owner, or to a replica if the read allows
//! it. If there is no owner or the slot is torn, park the request and retry after each poll until its deadline; a cache
//! request gets its fallback reply instead. Invariant: requests for one slot that are routed by the same map keep their
//! order.

#![expect(
    clippy::result_large_err,
    reason = "a ticket is handed back; a box would cost an allocation"
)]

mod admission;
mod judge;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::Moment;
use quorate_model::redis::NodeId;
use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::absent::Absent;
use super::budget::Budget;
use super::cluster::Cluster;
use super::dial::Login;
use super::durability::Guard;
use super::line::{Lane, Line, Role};
use super::map::{Map, Node};
use super::metrics::RedisMetrics;
use super::miss::Miss;
use super::pool::Pool;
use super::replicas::Replicas;
use super::replies::{Replies, Reply};
use super::scripts::Scripts;
use super::ticket::{Cause, Place, Recipient, Ticket};

/// Interval between retries of parked requests.
const RETRY: Duration = Duration::from_millis(10);
/// How long an unreachable master is avoided for requests that any master can serve.
const AVOIDED: Duration = Duration::from_secs(2);
/// Maximum number of parked requests in one pool.
const PARKED_MAX: usize = 65_536;

/// The connections and parked requests that the clients of one thread and one login share.
#[derive(Debug)]
pub(crate) struct Hub {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) login: Login,
    pub(crate) clock: Clock,
    pub(crate) stop: CancellationToken,
    /// Tracks background tasks. Each runs on the thread that spawned it, until `stop`.
    pub(crate) tasks: TaskTracker,
    pub(crate) scripts: Arc<Scripts>,
    pub(crate) metrics: Arc<RedisMetrics>,
    pub(crate) budget: Arc<Budget>,
    pub(crate) pool: Pool,
    lines: Mutex<Vec<Arc<Line>>>,
    parked: Mutex<VecDeque<Ticket>>,
    /// Clients with a parked write that waits for a replica. Their later reads are parked behind it.
    unadmitted: Mutex<BTreeSet<usize>>,
    /// Masters to which a connection failed, and when.
    avoided: Mutex<BTreeMap<NodeId, Moment>>,
    absent: Mutex<Absent>,
    news: Arc<Notify>,
    /// Stops the retry task when the pool is dropped.
    _ended: DropGuard,
}

/// The router-wide state that every pool needs.
#[derive(Debug, Clone)]
pub(crate) struct Around {
    pub(crate) budget: Arc<Budget>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) scripts: Arc<Scripts>,
    pub(crate) metrics: Arc<RedisMetrics>,
    pub(crate) clock: Clock,
    pub(crate) stop: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

impl Hub {
    /// Must be called on the thread whose clients will use the pool.
    pub(crate) fn start(around: Around, login: Login) -> Arc<Self> {
        let ended = around.stop.child_token();
        let news = Arc::new(Notify::new());
        let hub = Arc::new(Self {
            cluster: around.cluster,
            replicas: around.replicas,
            login,
            clock: around.clock,
            stop: around.stop,
            tasks: around.tasks,
            scripts: around.scripts,
            metrics: around.metrics,
            budget: around.budget,
            pool: Pool::default(),
            lines: Mutex::default(),
            parked: Mutex::default(),
            unadmitted: Mutex::default(),
            avoided: Mutex::default(),
            absent: Mutex::default(),
            news: news.clone(),
            _ended: ended.clone().drop_guard(),
        });
        let weak = Arc::downgrade(&hub);
        let tending = async move { ended.run_until_cancelled(tend(weak, news)).await };
        hub.tasks.spawn(tending);
        hub
    }

    /// Sends a request to the node that `map` selects, or parks it. Requests for one slot keep their order if they use
    /// the same map.
    pub(crate) fn send(self: &Arc<Self>, map: &Map, ticket: Ticket) {
        if matches!(ticket.place, Place::Slot(slot) | Place::Near(slot) if map.is_torn(slot)) {
            self.park_for(ticket, Cause::HalfMoved);
        } else if let Err(ticket) = self.try_send(map, ticket) {
            self.park(ticket);
        }
    }

    fn try_send(self: &Arc<Self>, map: &Map, mut ticket: Ticket) -> Result<(), Ticket> {
        if let Place::Near(slot) = ticket.place {
            if let Some(replica) = self.replica(map, slot) {
                return self.line(&replica, Role::Replica, ticket.large).send(ticket);
            }
            ticket.place = Place::Slot(slot);
        }
        let Some(node) = self.node_by(map, &ticket.place) else {
            return Err(ticket);
        };
        // A request for a specific node may target a replica. If that node is a master, it must remain one for the
        // reply to count.
        let leads = !matches!(ticket.place, Place::Node(_)) || map.has_master(node);
        let role = if leads { Role::Master } else { Role::Any };
        let line = self.line(node, role, ticket.large);
        if ticket.guard == Guard::Off {
            return line.send(ticket);
        }
        self.admit(map, &line.node.address, ticket)
            .map_or(Ok(()), |ticket| line.send(ticket))
    }

    /// The node that the current map selects for `place`.
    pub(crate) fn node(&self, place: &Place) -> Option<Arc<Node>> {
        self.node_by(&self.cluster.map(), place).cloned()
    }

    fn node_by<'a>(&self, map: &'a Map, place: &'a Place) -> Option<&'a Arc<Node>> {
        match place {
            Place::Slot(slot) | Place::Near(slot) => map.owner(*slot).filter(|_| !map.is_torn(*slot)),
            Place::Anybody(nth) => {
                let masters = map.masters();
                let (before, from) = masters.split_at(nth % masters.len().max(1));
                let all = || from.iter().chain(before);
                all().find(|node| !self.is_silent(node)).or_else(|| all().next())
            }
            Place::Node(node) => Some(node),
        }
    }

    /// A responsive replica that may serve reads of `slot`.
    fn replica(&self, map: &Map, slot: u16) -> Option<Arc<Node>> {
        let replica = self.replicas.of(map.owner(slot)?)?;
        (!self.is_silent(&replica)).then_some(replica)
    }

    /// Records a failed connection. For `AVOIDED`, requests that any master can serve go elsewhere.
    pub(crate) fn avoid(&self, node: &Node) {
        let now = self.clock.now();
        let mut avoided = locked(&self.avoided);
        avoided.retain(|_, at| now.since(*at) < AVOIDED);
        avoided.insert(node.id.clone(), now);
    }

    fn is_silent(&self, node: &Node) -> bool {
        let avoided = locked(&self.avoided).get(&node.id).copied();
        if avoided.is_some_and(|at| self.clock.now().since(at) < AVOIDED) {
            return true;
        }
        let lines = locked(&self.lines);
        let mut own = lines.iter().filter(|line| line.node.address == node.address);
        own.any(|line| line.is_silent())
    }

    /// Gives a cache request its fallback reply.
    pub(crate) fn have_nothing(&self, replies: &Replies, number: u64, miss: Miss) {
        let reply = miss.reply(self.login.protocol);
        self.metrics.missed.increment(1);
        replies.give(number, Reply::Large(reply));
    }

    /// Opens the circuit breaker after a cache request timed out. A slow replica does not open it, because its master's
    /// writes would then be dropped.
    pub(crate) fn miss(&self, place: &Place) {
        if let Some(node) = self.node(place)
            && self.readers(place, &node).is_empty()
        {
            locked(&self.absent).note(&node.id, self.clock.now());
        }
    }

    /// Whether the cache port should skip the master of `slot` because it recently timed out.
    pub(crate) fn is_absent(&self, slot: u16, now: Moment) -> bool {
        let node = self.node(&Place::Slot(slot));
        node.is_some_and(|node| locked(&self.absent).is(&node.id, || self.last(&node, Line::heard), now))
    }

    /// When bytes were last sent to or received from any node that may serve `place`.
    pub(crate) fn moved(&self, place: &Place) -> Moment {
        let Some(master) = self.node(place) else {
            return Moment::ZERO;
        };
        let nodes = self.readers(place, &master).into_iter().chain([master]);
        nodes
            .map(|node| self.last(&node, Line::moved))
            .max()
            .unwrap_or_default()
    }

    /// The replicas of `master` that may serve `place`.
    fn readers(&self, place: &Place, master: &Node) -> Vec<Arc<Node>> {
        match place {
            Place::Near(_) => self.replicas.all_of(master),
            Place::Slot(_) | Place::Anybody(_) | Place::Node(_) => Vec::new(),
        }
    }

    fn last(&self, node: &Node, at: impl Fn(&Line) -> Moment) -> Moment {
        let lines = locked(&self.lines);
        let own = lines.iter().filter(|line| line.node.address == node.address);
        own.map(|line| at(line)).max().unwrap_or_default()
    }

    fn line(self: &Arc<Self>, node: &Arc<Node>, role: Role, large: bool) -> Arc<Line> {
        let lane = Lane { large, role };
        let mut lines = locked(&self.lines);
        let of_lane = || lines.iter().filter(|line| line.lane == lane);
        let found = of_lane().find(|line| Arc::ptr_eq(&line.node, node));
        let found = found.or_else(|| of_lane().find(|line| line.node.address == node.address));
        if let Some(line) = found {
            return line.clone();
        }
        let line = Line::new(node.clone(), lane);
        lines.push(line.clone());
        drop(lines);
        self.tasks.spawn(line.clone().run(self.clone()));
        line
    }

    /// Prepares for another unauthenticated client, which must not inherit the rights that the connections had when
    /// they were opened.
    pub(super) fn admit_anonymous(&self) {
        locked(&self.lines).iter().for_each(|line| line.reset());
    }

    /// Removes a closed connection.
    pub(crate) fn forget(&self, line: &Arc<Line>) {
        locked(&self.lines).retain(|other| !Arc::ptr_eq(other, line));
    }

    fn park(&self, ticket: Ticket) {
        self.park_for(ticket, Cause::NoMaster);
    }

    /// Parks a request until the next retry. A cache request gets its fallback reply instead.
    pub(super) fn park_for(&self, mut ticket: Ticket, cause: Cause) {
        ticket.cause = cause;
        if let Some(miss) = ticket.miss {
            self.metrics.missed.increment(ticket.to.replies().is_some().into());
            self.cluster.hint();
            return ticket.answer(Reply::Large(miss.reply(self.login.protocol)));
        }
        if let Place::Near(slot) = ticket.place {
            ticket.place = Place::Slot(slot);
        }
        ticket.hold();
        let mut parked = locked(&self.parked);
        if parked.len() >= PARKED_MAX {
            drop(parked);
            return ticket.refuse("CLUSTERDOWN too many commands wait for a master already; try again");
        }
        parked.push_back(ticket);
        drop(parked);
        self.metrics.parked.increment(1);
        self.news.notify_one();
    }

    /// Retries or expires all parked requests. Returns whether any are parked again.
    fn try_again(self: &Arc<Self>) -> bool {
        let now = self.clock.now();
        let all = std::mem::take(&mut *locked(&self.parked));
        locked(&self.unadmitted).clear();
        let map = self.cluster.map();
        for ticket in all {
            // A request that waits for a replica is sent once more after its deadline, so that the client gets the
            // actual `NOREPLICAS` error.
            if now >= ticket.until && ticket.cause != Cause::NoReplica {
                ticket.expire();
            } else if let (Place::Node(node), Recipient::Scan { shard, .. }) = (&ticket.place, &ticket.to)
                && !map.has_process(node)
            {
                let restart = shard.restart();
                ticket.answer(Reply::Small(&restart));
            } else {
                self.send(&map, ticket);
            }
        }
        !locked(&self.parked).is_empty()
    }
}

/// Retries parked requests until the pool is dropped.
async fn tend(hub: Weak<Hub>, news: Arc<Notify>) {
    loop {
        news.notified().await;
        while let Some(hub) = hub.upgrade() {
            // A replica may be missing for hours. Its master's monitor requests a new map when that changes.
            let awaits_replica = |ticket: &Ticket| ticket.guard != Guard::Off && ticket.cause == Cause::NoReplica;
            let is_monitored = {
                let parked = locked(&hub.parked);
                !parked.is_empty() && parked.iter().all(awaits_replica)
            };
            if is_monitored {
                tokio::time::sleep(RETRY).await;
            } else {
                hub.cluster.look_again().await;
            }
            if !hub.try_again() {
                break;
            }
            drop(hub);
            tokio::time::sleep(RETRY).await;
        }
    }
}

pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
