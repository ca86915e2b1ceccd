//! The supervisor processes: feeds events to their runners and routes the outputs, as `runner::shell` does in production.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::cluster::{Engine, Record, Shared};
use quorate_model::{ClusterId, Moment, SupervisorId, Tier, UnixMillis};
use quorate_supervisor::runner::{Accepted, ActionId, Controller, Denied, Event, Output, Runner, Settings, Snapshot};

use super::raft::Raft;
use super::{Execution, MS, SECOND, START_UNIX_MS, Started, VOTERS, host};
use crate::Breach;
use crate::kernel::Rng;
use crate::kernel::clock::{Clock, Micros};
use crate::kernel::network::Network;
use crate::kernel::queue::Queue;
use crate::kernel::trace::Trace;

const TICK: Micros = 50 * MS;
/// A cancelled action is dropped after this time.
const CANCEL_TIMEOUT: Micros = 4 * SECOND;

type Spec<C> = <<C as Controller>::Engine as Engine>::Spec;

/// The settings of a run that do not depend on the engine.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// Determines all delays and choices.
    pub seed: u64,
    /// Keep the log of the run.
    pub trace: bool,
    /// Records are local until [`Supervisors::end_rollback_window`].
    pub rollback_window: bool,
}

/// A planted bug between a runner and Raft.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Defect {
    /// Runners get the committed state with something missing.
    Omits(fn(&mut Tier)),
    /// A leader acts on its proposals before they are committed.
    AppliesEarly,
    /// Actions are never cancelled.
    IgnoresCancel,
}

#[derive(Debug)]
pub(super) enum Timer<C: Controller> {
    Deliver {
        to: usize,
        process_id: u64,
        event: Box<Event<C>>,
    },
    Tick(usize),
    Start(usize),
    Thaw(usize),
    Heartbeat,
    Commit,
    Reconnect(Vec<(usize, usize)>),
}

/// One supervisor's machine.
#[derive(Debug)]
pub(super) struct Voter<C: Controller> {
    pub(super) process: Option<Process<C>>,
    /// Its configuration file.
    pub(super) spec: Spec<C>,
    /// None after a wipe, until the leader has sent a snapshot. It does not vote meanwhile.
    pub(super) disk: Option<Arc<Tier>>,
    clock: Clock,
}

/// A supervisor's volatile state, which a crash loses.
#[derive(Debug)]
pub(super) struct Process<C: Controller> {
    runner: Runner<C>,
    /// Identifies the process; unique in a run.
    pub(super) process_id: u64,
    /// The term in which it believes that it leads.
    pub(super) term: Option<u64>,
    pub(super) poll: C::Poll,
    /// The queued events while it is frozen; `None` while it runs.
    pub(super) backlog: Option<Vec<Event<C>>>,
    /// Running actions, and when each was cancelled.
    pub(super) actions: BTreeMap<ActionId, Option<Micros>>,
    /// Orders that have not reached their agents.
    pub(super) orders: BTreeMap<String, C::Order>,
}

/// The supervisors of one cluster, with the clock and the network of the run.
#[derive(Debug)]
pub struct Supervisors<C: Controller> {
    pub(crate) now: Micros,
    pub(crate) rng: Rng,
    pub(crate) network: Network,
    pub(crate) defect: Option<Defect>,
    /// Actions that the simulated driver has not picked up yet.
    pub(crate) started: Vec<Started<C>>,
    pub(super) trace: Trace,
    pub(super) breach: Option<Breach>,
    pub(super) name: ClusterId,
    pub(super) raft: Raft,
    pub(super) record: Shared<Record<C::Engine>>,
    pub(super) voters: Vec<Voter<C>>,
    pub(super) answers: BTreeMap<u64, Result<Accepted, Denied>>,
    pub(super) serial: u64,
    timers: Queue<Timer<C>>,
    controller: fn() -> C,
}

pub(super) fn id(at: usize) -> SupervisorId {
    SupervisorId::new(format!("s{}", at + 1))
}

impl<C: Controller> Supervisors<C> {
    pub(crate) fn new(options: Options, servers: usize, spec: &Spec<C>, controller: fn() -> C) -> Self {
        let mut rng = Rng::new(options.seed);
        let voters = (0..VOTERS).map(|_| Voter {
            process: None,
            spec: spec.clone(),
            disk: Some(Arc::default()),
            clock: Clock::new(rng.range(SECOND, 900 * SECOND), rng.below(2001).cast_signed() - 1000),
        });
        let mut tier = Self {
            now: 0,
            voters: voters.collect(),
            network: Network::new(host(servers), &mut rng),
            rng,
            defect: None,
            started: Vec::new(),
            trace: Trace::new(options.trace),
            breach: None,
            name: "sim".into(),
            raft: Raft::new(options.rollback_window),
            record: Shared::new(Record::new(spec.clone())),
            answers: BTreeMap::new(),
            serial: 0,
            timers: Queue::default(),
            controller,
        };
        for at in 0..VOTERS {
            let wait = tier.rng.below(200 * MS);
            tier.after(wait, Timer::Start(at));
            tier.after(wait, Timer::Tick(at));
        }
        tier.after(0, Timer::Heartbeat);
        tier
    }

    /// Microseconds since the start of the run.
    #[must_use]
    pub const fn now(&self) -> u64 {
        self.now
    }

    /// The wall time.
    #[must_use]
    pub const fn unix(&self) -> UnixMillis {
        UnixMillis(START_UNIX_MS + self.now / MS)
    }

    /// The committed record, whether or not any supervisor has applied it.
    #[must_use]
    pub fn record(&self) -> &Record<C::Engine> {
        &self.record
    }

    /// The cluster's snapshot as the leader's API would return it.
    #[must_use]
    pub fn snapshot(&self) -> Option<Snapshot<C>> {
        let voter = &self.voters[self.leader()?];
        Some(voter.process.as_ref()?.runner.snapshot(voter.clock.local(self.now)))
    }

    /// The time on a supervisor's monotonic clock.
    pub(crate) fn moment(&self, at: usize) -> Moment {
        self.voters[at].clock.local(self.now)
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.record
            .paused
            .as_ref()
            .is_some_and(|pause| pause.until.is_none_or(|until| self.unix() < until))
    }

    pub(crate) fn log(&mut self, line: impl FnOnce() -> String) {
        self.trace.log(self.now, line);
    }

    /// Ends the run with a broken invariant.
    pub(crate) fn fail(&mut self, invariant: &'static str, what: String) {
        self.breach.get_or_insert(Breach {
            invariant,
            what,
            at: self.now,
        });
    }

    pub(super) fn after(&mut self, wait: Micros, timer: Timer<C>) {
        self.timers.push(self.now + wait, timer);
    }

    /// The process of a supervisor that is neither down nor frozen.
    pub(super) fn awake(&self, at: usize) -> Option<&Process<C>> {
        self.voters[at]
            .process
            .as_ref()
            .filter(|process| process.backlog.is_none())
    }

    pub(super) fn advance(&mut self, until: Micros) {
        while let Some((at, timer)) = self.timers.pop_until(until) {
            self.now = at;
            self.trace.record_event(at, &());
            match timer {
                Timer::Deliver { to, process_id, event } if self.process_id(to) == Some(process_id) => {
                    self.feed(to, *event);
                }
                Timer::Deliver { .. } => {}
                Timer::Tick(at) => self.tick(at),
                Timer::Start(at) => self.start(at),
                Timer::Thaw(at) => self.thaw(at),
                Timer::Heartbeat => self.heartbeat(),
                Timer::Commit => self.commit_due(),
                Timer::Reconnect(pairs) => pairs.into_iter().for_each(|(from, to)| self.network.unblock(from, to)),
            }
        }
        self.now = until;
    }

    pub(super) fn start(&mut self, at: usize) {
        let voter = &mut self.voters[at];
        if voter.process.is_some() {
            return;
        }
        self.serial += 1;
        let settings = Settings {
            me: id(at),
            supervisors: VOTERS,
            nonce: self.serial,
            authority: Duration::from_millis(1500),
        };
        let now = voter.clock.local(self.now);
        voter.process = Some(Process {
            runner: Runner::new(
                settings,
                self.name.as_str(),
                voter.spec.clone(),
                (self.controller)(),
                now,
            ),
            process_id: self.serial,
            term: None,
            poll: C::Poll::default(),
            backlog: None,
            actions: BTreeMap::new(),
            orders: BTreeMap::new(),
        });
        if let Some(stored) = voter.disk.clone() {
            let replay = self.rng.below(100 * MS);
            self.deliver(at, replay, Event::Applied(stored));
        }
        self.log(|| format!("{} starts", id(at)));
        self.feed(at, Event::Tick { unix: self.unix() });
    }

    fn tick(&mut self, at: usize) {
        self.after(TICK, Timer::Tick(at));
        let Some(process) = self.awake(at) else { return };
        let overdue = process
            .actions
            .iter()
            .find(|(_, since)| since.is_some_and(|it| self.now > it + CANCEL_TIMEOUT));
        if let Some((&id, _)) = overdue {
            self.feed(at, Event::Finished { id, outcome: None });
        }
        self.feed(at, Event::Tick { unix: self.unix() });
    }

    /// Sends an event to the supervisor's current process.
    pub(super) fn deliver(&mut self, to: usize, wait: Micros, event: Event<C>) {
        if let Some(process_id) = self.process_id(to) {
            self.after(
                wait,
                Timer::Deliver {
                    to,
                    process_id,
                    event: Box::new(event),
                },
            );
        }
    }

    /// Passes an event to a runner and executes its outputs, or queues it while the process is frozen.
    pub(super) fn feed(&mut self, at: usize, event: Event<C>) {
        let voter = &mut self.voters[at];
        let Some(process) = &mut voter.process else { return };
        if let Some(backlog) = &mut process.backlog {
            return backlog.push(event);
        }
        if let Event::Finished { id, .. } = &event {
            process.actions.remove(id);
        }
        for output in process.runner.handle(voter.clock.local(self.now), event) {
            self.perform(at, output);
        }
    }

    fn perform(&mut self, at: usize, output: Output<C>) {
        let Some(process) = &mut self.voters[at].process else {
            return;
        };
        match output {
            Output::Propose(command) => self.propose(at, &command),
            Output::Vote(vote) => {
                for to in 0..VOTERS {
                    let wait = self.network.delay(&mut self.rng);
                    if to != at && self.network.connected(at, to) {
                        self.deliver(to, wait, Event::Vote(vote.clone()));
                    }
                }
            }
            Output::Poll(poll) => process.poll = poll,
            Output::Execute { id, action } => {
                process.actions.insert(id, None);
                let execution = Execution {
                    supervisor: at,
                    process_id: process.process_id,
                    term: process.term,
                    id,
                };
                self.started.push(Started {
                    execution,
                    action,
                    committed: self.record.clone(),
                });
            }
            Output::Cancel(_) if matches!(self.defect, Some(Defect::IgnoresCancel)) => {}
            Output::Cancel(id) => {
                if let Some(since) = process.actions.get_mut(&id) {
                    since.get_or_insert(self.now);
                }
            }
            Output::Order { node, order } => drop(process.orders.insert(node, order)),
            Output::Answer { id, answer } => {
                self.log(|| format!("request {id}: {:?}", answer.as_ref().map(|it| &it.plan)));
                self.answers.insert(id, answer);
            }
        }
    }
}
