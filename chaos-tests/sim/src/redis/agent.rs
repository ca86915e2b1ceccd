//! One Redis agent: calls the real decisions in the order in which `quorate_agent::redis` does.

use std::collections::BTreeSet;

use quorate_agent::redis::decision::{
    AfterExit, DataDirState, ElectionBar, Exit, Rules, Start, WhileFrozen, owns_slots,
};
use quorate_model::Moment;
use quorate_model::redis::{
    AgentOrder, AgentReport, Observation, Observations, Replication, Step, Takeover, TakeoverCause,
};
use quorate_planner::redis::{AofExtent, Offsets, has_stalled_replica, replicas_of, successor_of};

use super::model::{Model, ProcessState, address, id, node};
use super::oracle::Actor;
use super::servers::{Servers, latency};
use super::{Sabotage, Tier};
use crate::kernel::clock::Micros;
use crate::tier::{MS, SECOND, host};

const TICK: Micros = 100 * MS;
const FROZEN_AFTER: Micros = 500 * MS;
/// How long the decision after an exit waits for a stalled replica.
const DRAIN_MAX: Micros = 3 * SECOND;
/// How long the start gate leaves a takeover to the supervisors.
const SUPERVISORS_MAX: Micros = 2 * SECOND;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Running,
    /// The agent waits until its server may start.
    Gate,
    /// The server loads its AOF.
    Loading,
    /// The agent has exited with its server, and is restarted.
    Exited,
    /// It stays down until it is restored.
    Down,
}

/// The agent's volatile state, which is lost when its process exits.
#[derive(Debug, Default)]
struct VolatileState {
    offsets: Offsets,
    bar: ElectionBar,
    master_position: Option<Replication>,
    /// Replicas that it has barred for a restart from the AOF.
    barred: BTreeSet<usize>,
    ticks: u64,
}

#[derive(Debug, Default)]
pub(super) struct Agent {
    pub(super) is_frozen: bool,
    node: usize,
    phase: Phase,
    /// When the phase began, or the server last answered.
    since: Micros,
    next: Micros,
    memory: VolatileState,
    order: AgentOrder,
    report: AgentReport,
    /// The master's replication ID and last observed offset.
    checkpoint: Option<(u64, u64)>,
    /// The exit after which the server is to start as the master again.
    keeps_role: Option<Exit>,
}

impl Agent {
    pub(super) fn new(node: usize) -> Self {
        let report = AgentReport {
            node: id(node).to_string(),
            id: Some(id(node)),
            address: address(node),
            ..AgentReport::default()
        };
        Self {
            node,
            report,
            ..Self::default()
        }
    }

    pub(super) fn kill(&mut self, tier: &mut Tier) {
        (self.phase, self.is_frozen) = (Phase::Down, false);
        tier.disconnect(&self.report.node);
    }

    pub(super) fn restore(&mut self) {
        self.is_frozen = false;
        if self.phase == Phase::Down {
            self.phase = Phase::Exited;
        }
    }

    /// SIGTERM: a handover if there is a successor, then a clean shutdown.
    pub(super) fn terminate(&mut self, tier: &mut Tier, servers: &mut Servers) {
        if servers.model.process_state(self.node) != ProcessState::Up {
            return;
        }
        let observations = servers.poll(tier, host(self.node));
        if let Some(step) = self.rules(tier).hand_over(&id(self.node), &observations) {
            servers.execute(tier, Actor::Operator, host(self.node), &step, &observations);
        }
        servers.model.stop(self.node, ProcessState::Down);
        self.after_exit(tier, servers, Exit::Saved);
    }

    pub(super) fn step(&mut self, tier: &mut Tier, servers: &mut Servers) {
        if self.is_frozen || self.phase == Phase::Down {
            return;
        }
        if self.phase != Phase::Exited {
            for order in tier.orders(host(self.node), &self.report.node) {
                if order.index >= self.order.index && servers.sabotage != Some(Sabotage::OrdersIgnored) {
                    self.order = order;
                }
            }
        }
        if tier.now < self.next {
            return;
        }
        self.next = tier.now + TICK;
        self.memory.ticks += 1;
        if self.memory.ticks % 8 == 1 {
            self.report.host_probe = Some(servers.impairments.probe(&servers.model, self.node, servers.sabotage));
            if servers.sabotage == Some(Sabotage::HostNamedByRole) {
                self.report.host = format!("{}-{}", self.node, servers.model.is_running_master(self.node));
            }
            tier.report(host(self.node), &self.report.node, &self.report);
        }
        match (self.phase, servers.model.process_state(self.node)) {
            (Phase::Exited | Phase::Down, _) => {
                servers.model.stop(self.node, ProcessState::Down);
                (self.phase, self.since, self.memory) = (Phase::Gate, tier.now, VolatileState::default());
            }
            (Phase::Gate, _) => self.gate(tier, servers),
            (Phase::Loading, _) => {
                tier.log(|| format!("{} starts", id(self.node)));
                servers.model.start(self.node);
                servers.model.new_history(self.node);
                (self.phase, self.since, self.memory) = (Phase::Running, tier.now, VolatileState::default());
            }
            (Phase::Running, ProcessState::Up) => self.while_running(tier, servers),
            (Phase::Running, ProcessState::Frozen) => self.while_frozen(tier, servers),
            (Phase::Running, ProcessState::Down | ProcessState::Off) => self.after_exit(tier, servers, Exit::Crashed),
        }
    }

    const fn rules(&self, tier: &Tier) -> Rules<'_> {
        Rules {
            order: &self.order,
            offsets: &self.memory.offsets,
            now: tier.unix(),
        }
    }

    /// One tick while the server responds: records its offset, and updates its election bar.
    fn while_running(&mut self, tier: &mut Tier, servers: &mut Servers) {
        let (model, memory) = (&servers.model, &mut self.memory);
        let server = &model.servers[self.node];
        (self.since, self.keeps_role) = (tier.now, None);
        if server.master.is_none() {
            self.checkpoint = Some((server.history, server.offset));
        }
        if memory.ticks % 8 == 1 {
            let observation = Observation::Reachable(Box::new(model.view(self.node)));
            memory.offsets.compare(
                &mut [(address(self.node), observation)].into(),
                Moment::from_micros(tier.now),
            );
        }
        if memory.ticks.is_multiple_of(2) {
            return;
        }
        let earlier = memory.master_position.take();
        if memory.bar.is_idle(&self.order) {
            return;
        }
        memory.master_position = server
            .master
            .filter(|it| model.connected(self.node, *it))
            .map(|it| model.replication(it));
        let rules = Rules {
            order: &self.order,
            offsets: &memory.offsets,
            now: tier.unix(),
        };
        if let Some(barred) = memory.bar.next(rules, &model.view(self.node), earlier.as_ref()) {
            let step = Step::SetBarred {
                node: id(self.node),
                barred,
            };
            servers.execute(
                tier,
                Actor::Agent(self.node),
                host(self.node),
                &step,
                &Observations::new(),
            );
        }
    }

    /// Describes the server's data files, as the real agent would find them on disk.
    fn files(&self, model: &Model) -> DataDirState {
        let server = &model.servers[self.node];
        if server.keys.iter().all(Vec::is_empty) {
            return DataDirState::default();
        }
        let aof =
            self.checkpoint
                .filter(|(history, _)| *history == server.history)
                .map(|(history, observed_offset)| AofExtent {
                    replication_id: history.to_string(),
                    observed_offset,
                    covered_offset: observed_offset.min(server.offset),
                    has_unobserved: server.offset > observed_offset,
                });
        DataDirState {
            has_all_data: true,
            keeps_role: self.keeps_role.is_some(),
            is_complete: self.keeps_role == Some(Exit::Saved),
            may_restart: aof
                .as_ref()
                .is_some_and(|aof| aof.covered_offset == aof.observed_offset),
            aof,
        }
    }

    /// Polls the other nodes. The result does not show this agent's own bars.
    fn poll(&mut self, tier: &Tier, servers: &Servers) -> Observations {
        let mut observations = servers.poll(tier, host(self.node));
        observations.remove(&address(self.node));
        for replica in &self.memory.barred {
            if let Some(Observation::Reachable(view)) = observations.get_mut(&address(*replica)) {
                (view.replication.barred, view.replication.awaited_bytes) = (false, 0);
            }
        }
        self.memory
            .offsets
            .compare(&mut observations, Moment::from_micros(tier.now));
        self.next += latency(&observations);
        observations
    }

    /// Bars the replicas while the AOF has writes that they lack.
    fn bar_for_restart(
        &mut self,
        tier: &mut Tier,
        model: &mut Model,
        files: &DataDirState,
        observations: &Observations,
    ) {
        let own = id(self.node);
        let until = self
            .rules(tier)
            .recoverable_bytes(&own, files, observations)
            .and(files.aof.as_ref())
            .map(|aof| aof.covered_offset);
        for replica in replicas_of(&own, observations)
            .filter(|it| !it.replication.barred)
            .map(|it| node(&it.id))
        {
            let changes = if until.is_some() {
                self.memory.barred.insert(replica)
            } else {
                self.memory.barred.remove(&replica)
            };
            if changes {
                tier.log(|| format!("agent {own} bars {} until {until:?}", id(replica)));
                model.servers[replica].bar = until;
            }
        }
    }

    fn while_frozen(&mut self, tier: &mut Tier, servers: &mut Servers) {
        let own = servers.model.line(self.node, self.node);
        if tier.now < self.since + FROZEN_AFTER || !owns_slots(&own) {
            return;
        }
        let observations = self.poll(tier, servers);
        match self
            .rules(tier)
            .while_frozen(&own, &self.files(&servers.model), &observations)
        {
            WhileFrozen::TakeOver(step) => self.promote(tier, servers, &step, TakeoverCause::Frozen, &observations),
            WhileFrozen::Kill { why } => {
                tier.log(|| format!("agent {} kills its server: {why}", own.id));
                servers.model.stop(self.node, ProcessState::Down);
                self.since = tier.now;
            }
            WhileFrozen::Wait | WhileFrozen::Forbidden(_) => {}
        }
    }

    fn after_exit(&mut self, tier: &mut Tier, servers: &mut Servers, exit: Exit) {
        let own = servers.model.line(self.node, self.node);
        if owns_slots(&own) && self.keeps_role.is_none() {
            let (observations, files) = (self.poll(tier, servers), self.files(&servers.model));
            self.bar_for_restart(tier, &mut servers.model, &files, &observations);
            let decision = self.rules(tier).after_exit(&own.id, exit, &files, &observations);
            let may_wait = exit == Exit::Crashed
                && tier.now < self.since + DRAIN_MAX
                && has_stalled_replica(&own.id, &observations);
            tier.log(|| format!("agent {} after the exit: {decision:?}", own.id));
            match decision {
                AfterExit::Restart(_) | AfterExit::KeepRole { .. } if may_wait => return,
                AfterExit::Restart(_) => {
                    self.phase = Phase::Loading;
                    return;
                }
                AfterExit::KeepRole { .. } => self.keeps_role = Some(exit),
                AfterExit::TakeOver(step) => self.promote(tier, servers, &step, TakeoverCause::Exited, &observations),
                AfterExit::Nothing | AfterExit::Forbidden(_) => {}
            }
        }
        (self.phase, self.next) = (Phase::Exited, tier.now + tier.rng.range(TICK, 2 * SECOND));
        tier.disconnect(&self.report.node);
    }

    /// Runs the start gate, which keeps a former master down until starting it cannot erase its replicas' data.
    fn gate(&mut self, tier: &mut Tier, servers: &mut Servers) {
        let own = servers.model.line(self.node, self.node);
        if owns_slots(&own) && servers.sabotage != Some(Sabotage::StartGateSkipped) {
            let (observations, files) = (self.poll(tier, servers), self.files(&servers.model));
            self.bar_for_restart(tier, &mut servers.model, &files, &observations);
            let decision = self.rules(tier).start(&own.id, true, &files, &observations);
            match &decision {
                Start::AfterTakeover(step) if tier.now > self.since + SUPERVISORS_MAX => {
                    return self.promote(tier, servers, step, TakeoverCause::Exited, &observations);
                }
                Start::AfterTakeover(_) | Start::Forbidden(_) | Start::Blocked { .. } => return,
                Start::Now { .. } | Start::Restart(_) => {
                    tier.log(|| format!("agent {} at the start gate: {decision:?}", own.id));
                }
            }
            if let Some(successor) = successor_of(&own, &observations) {
                servers.model.demote(self.node, node(&successor));
            }
        }
        self.phase = Phase::Loading;
    }

    fn promote(
        &mut self,
        tier: &mut Tier,
        servers: &mut Servers,
        step: &Step,
        cause: TakeoverCause,
        observations: &Observations,
    ) {
        if servers.execute(tier, Actor::Agent(self.node), host(self.node), step, observations)
            && let Some(node) = step.promoted().cloned()
        {
            self.report.takeovers.push(Takeover {
                at: tier.unix(),
                node,
                from: id(self.node),
                cause,
                gap_bytes: 0,
            });
        }
    }
}
