//! Sends requests where they belong, and sees them through: one hub for all clients of a thread that have the same login.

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

/// Between attempts for those who wait.
const RETRY: Duration = Duration::from_millis(10);
/// How long a master that took no connection is not chosen where another one will do.
const AVOIDED: Duration = Duration::from_secs(2);
/// Requests of one hub that may wait for a master.
const PARKED_MAX: usize = 65_536;

/// All that clients of one thread and one login share.
#[derive(Debug)]
pub(crate) struct Hub {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) login: Login,
    pub(crate) clock: Clock,
    pub(crate) stop: CancellationToken,
    /// Whatever runs until `stop`, on the thread that begins it.
    pub(crate) tasks: TaskTracker,
    pub(crate) scripts: Arc<Scripts>,
    pub(crate) metrics: Arc<RedisMetrics>,
    pub(crate) budget: Arc<Budget>,
    pub(crate) pool: Pool,
    lines: Mutex<Vec<Arc<Line>>>,
    parked: Mutex<VecDeque<Ticket>>,
    /// Clients with a parked write that waits for a replica. Their later reads are parked behind it.
    unadmitted: Mutex<BTreeSet<usize>>,
    /// Masters that took no connection, and when.
    avoided: Mutex<BTreeMap<NodeId, Moment>>,
    absent: Mutex<Absent>,
    news: Arc<Notify>,
    /// Ends who tends the parked ones.
    _ended: DropGuard,
}

/// What every hub needs.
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
    /// To be called on the thread whose clients it is for.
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

    /// Sends a request to whoever can answer it by `map`, or lets it wait for one. Requests for one slot keep their order if they go by one map.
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
        // A replica that is told something, for example. Whoever leads must go on doing so.
        let leads = !matches!(ticket.place, Place::Node(_)) || map.has_master(node);
        let role = if leads { Role::Master } else { Role::Any };
        let line = self.line(node, role, ticket.large);
        if ticket.guard == Guard::Off {
            return line.send(ticket);
        }
        self.admit(map, &line.node.address, ticket)
            .map_or(Ok(()), |ticket| line.send(ticket))
    }

    /// Who can answer now.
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

    /// Who may read for the owner of a slot.
    fn replica(&self, map: &Map, slot: u16) -> Option<Arc<Node>> {
        let replica = self.replicas.of(map.owner(slot)?)?;
        (!self.is_silent(&replica)).then_some(replica)
    }

    /// A master took no connection: whatever any master can do is left to others for a while.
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

    /// Answers a request to a cache that nobody answers.
    pub(crate) fn have_nothing(&self, replies: &Replies, number: u64, miss: Miss) {
        let reply = miss.reply(self.login.protocol);
        self.metrics.missed.increment(1);
        replies.give(number, Reply::Large(reply));
    }

    /// A cache was not answered in time. A replica that is late says nothing of its master, whose writes would be dropped.
    pub(crate) fn miss(&self, place: &Place) {
        if let Some(node) = self.node(place)
            && self.readers(place, &node).is_empty()
        {
            locked(&self.absent).note(&node.id, self.clock.now());
        }
    }

    /// Whether a cache need not ask the master of a slot: it was silent a moment ago.
    pub(crate) fn is_absent(&self, slot: u16, now: Moment) -> bool {
        let node = self.node(&Place::Slot(slot));
        node.is_some_and(|node| locked(&self.absent).is(&node.id, || self.last(&node, Line::heard), now))
    }

    /// When bytes last went to or came from any node that may answer there.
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

    /// The replicas that may answer there for `master`.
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

    /// A further client uses this hub without a login. It must not inherit the rights that the lines had when they were opened.
    pub(super) fn admit_anonymous(&self) {
        locked(&self.lines).iter().for_each(|line| line.reset());
    }

    /// A line is closed.
    pub(crate) fn forget(&self, line: &Arc<Line>) {
        locked(&self.lines).retain(|other| !Arc::ptr_eq(other, line));
    }

    fn park(&self, ticket: Ticket) {
        self.park_for(ticket, Cause::NoMaster);
    }

    /// Lets a request wait; it is sent again after the next look at the cluster.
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

    /// Tries again for all who wait. Says whether somebody still does.
    fn try_again(self: &Arc<Self>) -> bool {
        let now = self.clock.now();
        let all = std::mem::take(&mut *locked(&self.parked));
        locked(&self.unadmitted).clear();
        let map = self.cluster.map();
        for ticket in all {
            // A master that lacks a replica is asked once more: its own reply is passed on.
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

/// Looks after those who wait for a master.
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
