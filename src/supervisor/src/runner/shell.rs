//! Connects a runner to Raft, the links and its driver. Each cluster has its own thread, so its planning delays no
//! other cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_api::clock::Clock;
use quorate_model::cluster::Engine as _;
use quorate_model::{Command, Moment, RepairVote, Reply};
use quorate_raft::Node;
use tokio::runtime::Builder;
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::warn;

use super::handle::Responder;
use super::raft::{commit, leads};
use super::{
    ActionId, Controller, Driver, Event, Execution, Handle, Output, ProposalOutcome, RequestId, Runner, Snapshot,
    Submission, WatchedLoop,
};

const TICK: Duration = Duration::from_millis(50);
/// The status is refreshed at least this often, and at the tick after each observation or change.
const STATUS_EVERY: Duration = Duration::from_millis(500);
/// Frames from links that can wait: two from each of a thousand agents.
const EVENTS_MAX: usize = 2048;
/// Requests or observations that can wait.
const QUEUE_MAX: usize = 64;
/// The same as the main thread's: unoptimised builds keep large futures on the stack.
const STACK_BYTES: usize = 8 * 1024 * 1024;

/// This supervisor's latest vote on each cluster (the repairs that it confirms), with a sequence number.
pub(crate) type Votes<S> = BTreeMap<String, (u64, RepairVote<S>)>;

/// Leadership as the main event loop (`Core`) has confirmed it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Leadership {
    pub(crate) term: Option<u64>,
    /// When a quorum last acknowledged it.
    pub(crate) acked: Option<Moment>,
}

/// What all clusters' threads share.
#[derive(Debug, Clone)]
pub(crate) struct Environment {
    pub(crate) node: Node,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) tasks: TaskTracker,
    pub(crate) stop: CancellationToken,
    /// Registers a loop with the watchdog.
    pub(crate) watchdog: mpsc::Sender<WatchedLoop>,
}

/// The receiving ends of the thread's queues.
struct Inbox<C: Controller> {
    events: mpsc::Receiver<Event<C>>,
    requests: mpsc::Receiver<(Submission<C::Request>, Responder)>,
    observations: mpsc::Receiver<C::Observation>,
}

/// The channels for the runner's outputs.
struct Outbox<C: Controller> {
    snapshots: watch::Sender<Arc<Snapshot<C>>>,
    orders: watch::Sender<BTreeMap<String, C::Order>>,
    votes: watch::Sender<Votes<C::Vote>>,
    poll: watch::Sender<C::Poll>,
    observations: mpsc::Sender<C::Observation>,
}

/// The IO loop around one `Runner`: delivers its events and performs its outputs.
struct IoLoop<'a, C: Controller, D> {
    runner: Runner<C>,
    driver: &'a D,
    environment: Environment,
    outbox: Outbox<C>,
    term: Option<u64>,
    /// Running actions and proposals.
    work: FuturesUnordered<LocalBoxFuture<'a, Event<C>>>,
    cancellations: BTreeMap<ActionId, CancellationToken>,
    responders: BTreeMap<RequestId, Responder>,
    status_due: Moment,
}

/// Starts a cluster's thread.
pub(crate) fn spawn<C: Controller>(
    runner: Runner<C>,
    driver: impl Driver<C>,
    votes: watch::Sender<Votes<C::Vote>>,
    environment: Environment,
) -> io::Result<Handle<C>> {
    let (event_sender, events) = mpsc::channel(EVENTS_MAX);
    let (request_sender, requests) = mpsc::channel(QUEUE_MAX);
    let (observation_sender, observations) = mpsc::channel(QUEUE_MAX);
    let inbox = Inbox::<C> {
        events,
        requests,
        observations,
    };
    let outbox = Outbox::<C> {
        snapshots: watch::Sender::new(Arc::new(runner.snapshot(Clock.now()))),
        orders: watch::Sender::default(),
        votes,
        poll: watch::Sender::default(),
        observations: observation_sender,
    };
    let handle = Handle {
        events: event_sender,
        requests: request_sender,
        snapshots: outbox.snapshots.subscribe(),
        orders: outbox.orders.subscribe(),
    };
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let tracked = environment.tasks.token();
    let body = move || {
        // A supervisor that has lost this thread must not keep leading.
        let _stops_supervisor = environment.stop.clone().drop_guard();
        let io_loop = IoLoop {
            runner,
            driver: &driver,
            environment,
            outbox,
            term: None,
            work: FuturesUnordered::new(),
            cancellations: BTreeMap::new(),
            responders: BTreeMap::new(),
            status_due: Moment::ZERO,
        };
        runtime.block_on(io_loop.run(inbox));
        drop(tracked);
    };
    let name = C::Engine::KIND.as_str().to_owned();
    thread::Builder::new().name(name).stack_size(STACK_BYTES).spawn(body)?;
    Ok(handle)
}

impl<C: Controller, D: Driver<C>> IoLoop<'_, C, D> {
    async fn run(mut self, mut inbox: Inbox<C>) {
        let (driver, stop) = (self.driver, self.environment.stop.clone());
        let watched = WatchedLoop::publishing(C::Engine::KIND.as_str(), self.outbox.snapshots.subscribe());
        // This fails only if the supervisor is stopping.
        let _stopping = self.environment.watchdog.send(watched).await;
        // As a set of one, the observer is polled only when it was woken itself.
        let observer = driver.observe(self.outbox.poll.subscribe(), self.outbox.observations.clone());
        let mut observer = FuturesUnordered::from_iter([observer.boxed_local()]);
        let (mut applied, mut leadership) = (self.environment.node.watch_state(), self.environment.leadership.clone());
        let mut tick = interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut requests: RequestId = 0;
        self.feed(Event::Tick { unix: Clock.unix() });
        loop {
            let event = tokio::select! {
                () = stop.cancelled() => break,
                _ = observer.next() => break,
                Ok(()) = applied.changed() => None,
                Ok(()) = leadership.changed() => None,
                Some(event) = inbox.events.recv() => Some(event),
                Some(event) = self.work.next() => Some(event),
                Some(observation) = inbox.observations.recv() => Some(Event::Observed(observation)),
                Some((submission, responder)) = inbox.requests.recv() => {
                    requests += 1;
                    self.responders.insert(requests, responder);
                    Some(Event::Request { id: requests, submission })
                }
                _ = tick.tick() => Some(Event::Tick { unix: Clock.unix() }),
            };
            self.follow_raft();
            if let Some(Event::Finished { id, .. }) = &event {
                self.cancellations.remove(id);
                while let Ok(progress) = inbox.observations.try_recv() {
                    self.feed(Event::Observed(progress));
                }
            }
            if let Some(event) = event {
                self.feed(event);
            }
        }
        drop((observer, inbox));
        // Actions were cancelled with `stop`, and release their locks now.
        while !self.cancellations.is_empty()
            && let Some(event) = self.work.next().await
        {
            if let Event::Finished { id, .. } = event {
                self.cancellations.remove(&id);
            }
        }
    }

    /// Leadership is read before the state, so a new leader's state has every entry of earlier terms.
    fn follow_raft(&mut self) {
        let (node, confirmed) = (&self.environment.node, *self.environment.leadership.borrow());
        let term = confirmed.term.filter(|term| leads(node, *term));
        let (has_leader, tier) = (node.leadership().borrow().leader.is_some(), node.state());
        if term != self.term {
            self.term = None;
            self.feed(Event::Leadership { term: None, has_leader });
            self.outbox.orders.send_modify(BTreeMap::clear);
        }
        self.feed(Event::Applied(tier));
        self.term = term;
        self.feed(Event::Leadership { term, has_leader });
        if let Some(acked) = confirmed.acked {
            self.feed(Event::QuorumAcked {
                age: Clock.now().since(acked),
            });
        }
    }

    fn feed(&mut self, event: Event<C>) {
        let (now, is_tick) = (Clock.now(), matches!(event, Event::Tick { .. }));
        if matches!(event, Event::Observed(_) | Event::Finished { .. }) {
            self.status_due = now;
        }
        for output in self.runner.handle(now, event) {
            self.perform(output);
        }
        if is_tick && (now >= self.status_due || self.has_unpublished_record()) {
            self.publish();
        }
    }

    fn has_unpublished_record(&self) -> bool {
        !self.outbox.snapshots.borrow().record.ptr_eq(self.runner.record())
    }

    fn publish(&mut self) {
        let snapshot = self.runner.snapshot(Clock.now());
        if let Some(status) = &snapshot.status {
            self.driver.export(status);
        }
        self.outbox.snapshots.send_replace(Arc::new(snapshot));
        self.outbox.orders.send_if_modified(|orders| {
            orders.retain(|node, _| self.runner.orders().contains_key(node));
            false
        });
        self.status_due = Clock.now().after(STATUS_EVERY);
    }

    fn perform(&mut self, output: Output<C>) {
        match output {
            Output::Propose(command) => self.propose(*command),
            Output::Vote(vote) => self.outbox.votes.send_modify(|votes| {
                let number = votes.get(&vote.cluster).map_or(0, |(number, _)| number + 1);
                votes.insert(vote.cluster.clone(), (number, vote));
            }),
            Output::Poll(poll) => drop(self.outbox.poll.send_replace(poll)),
            Output::Execute { id, action } => self.execute(id, action),
            Output::Cancel(id) => {
                if let Some(cancel) = self.cancellations.get(&id) {
                    cancel.cancel();
                }
            }
            Output::Order { node, order } => self
                .outbox
                .orders
                .send_modify(|orders| drop(orders.insert(node, order))),
            Output::Answer { id, answer } => {
                if self.has_unpublished_record() {
                    self.publish();
                }
                if let Some(responder) = self.responders.remove(&id) {
                    // The operator may have disconnected.
                    let _ = responder.send(answer);
                }
            }
        }
    }

    fn propose(&self, command: Command) {
        let Some(term) = self.term else { return };
        let node = self.environment.node.clone();
        self.work.push(Box::pin(async move {
            let outcome = commit(&node, term, &command).await;
            if matches!(outcome, ProposalOutcome::NotProposed(_) | ProposalOutcome::Replied(Reply::Refused { .. })) {
                warn!(cluster = %command.cluster, key = %command.key, ?outcome, "a change of the cluster's record was rejected");
            }
            Event::ProposalDone { key: command.key, outcome }
        }));
    }

    fn execute(&mut self, id: ActionId, action: C::Action) {
        let (driver, cancel) = (self.driver, self.environment.stop.child_token());
        self.cancellations.insert(id, cancel.clone());
        let execution = Execution {
            cancel: cancel.clone(),
            progress: self.outbox.observations.clone(),
            node: self.environment.node.clone(),
            term: self.term,
        };
        self.work.push(Box::pin(async move {
            let overdue = async {
                cancel.cancelled().await;
                sleep(D::CANCEL_TIMEOUT).await;
            };
            let outcome = tokio::select! {
                outcome = driver.execute(action, execution) => Some(outcome),
                () = overdue => None,
            };
            Event::Finished { id, outcome }
        }));
    }
}
