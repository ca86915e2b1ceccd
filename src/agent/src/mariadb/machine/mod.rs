//! The agent's state machine. It takes an event and the time and returns effects, without I/O, a clock or randomness.
//!
//! The machine is level-triggered. Each event updates the known state; [`Machine::handle`] then compares that state
//! with the last accepted order and emits the next action. A duplicate order, a lost report or a restart therefore only
//! costs time.
//!
//! Each module has one set of rules. The invariants are defined in docs/protocol.md.
//!
//! - `orders`: refuses an epoch below the promise, or a Raft index below the highest seen in the epoch. The promise is
//!   on disk before an order is executed (I2, I16).
//! - `boot`: starts the server behind the boot gate, salvages first, and kills it (I11).
//! - `replica`: revocation and replication. A server that was primary in this boot is never demoted by SQL; it is killed and
//!   restarted behind the gate (I12, I13).
//! - `primary`: drain, arm, epoch row, open, freeze (I14, I15).
//! - `rebuild`: keeps the server down until its data directory is replaced (I3).
//! - `lease`, `failsafe`: when clients may be served, and the leases granted to a primary (I9, I10).
//! - `proxy`: which connections are admitted and which acknowledgements are forwarded (I3, I8).
//! - `probe`, `stop`, `findings`, `report`: write probes, the planned stop, and reports to the supervisors.

mod boot;
mod durable;
mod effect;
mod event;
mod failsafe;
mod findings;
mod identity;
mod lease;
mod orders;
mod primary;
mod probe;
mod proxy;
mod rebuild;
mod replica;
mod report;
mod server;
mod settings;
mod stop;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::mariadb::{GtidSet, Order, ServerVersion, StuckReason, Task};
use quorate_model::{Epoch, Finding, Moment, NodeId};

pub use durable::DurableState;
pub use effect::{BinlogRecovery, Effect, Probe, ProxyPolicy, RebuildJob, SourceEndpoint, Step};
pub use event::{DiskStatus, Event, StepResult};
pub use identity::Identity;
pub use settings::Settings;

use failsafe::{FailsafeGrantor, FailsafeRequester};
use findings::UnknownSemiSyncClients;
use lease::Lease;
use probe::Probes;
use rebuild::Rebuilding;
use report::Reports;
use server::{PendingStep, Role, Server};

/// The state machine of one MariaDB agent.
#[derive(Debug)]
pub struct Machine {
    identity: Identity,
    settings: Settings,
    /// The state that is on disk.
    durable: DurableState,
    /// The state that is being written to disk.
    pending_durable: Option<DurableState>,
    /// The last accepted order; carried out only once its epoch is promised on disk.
    order: Option<Order>,
    order_at: Moment,
    server: Server,
    step: Option<PendingStep>,
    last_step_id: u64,
    /// No step or start is attempted before this time.
    retry_at: Moment,
    failed_starts: u32,
    /// The pending binlog truncation, kept until the server has started with it.
    pending_truncation: Option<BinlogRecovery>,
    /// The number of observations since the order's task changed. The first may have started before the change.
    observation_count: u32,
    /// Why the order cannot be executed. Cleared by the next success.
    stuck_reason: Option<StuckReason>,
    /// The epoch and boot in which the promotion began. Another boot cannot continue it.
    promotion_started_in: Option<(Epoch, u64)>,
    lease: Lease,
    failsafe_requester: FailsafeRequester,
    /// The epoch of the last failsafe request.
    failsafe_request_epoch: Epoch,
    failsafe_grantor: FailsafeGrantor,
    probes: Probes,
    stream_last_byte_at: Option<Moment>,
    /// A lower bound on when the server last received a transaction. More data may be buffered between the relay and
    /// the server.
    last_received_at: Moment,
    /// The position at which the binlog of the exited server ends.
    final_binlog: Option<GtidSet>,
    findings: Vec<Finding>,
    /// Why the agent itself ended this server's last term as primary.
    self_fence_finding: Option<Finding>,
    /// The applied position at which the server was last restarted to clear error 1950, so that this happens once per
    /// position.
    last_restart_position: Option<GtidSet>,
    /// Until this time, an observation may have been read during the last salvage.
    salvage_observable_until: Moment,
    /// Since when the applier has been stopped without an error.
    applier_stopped_at: Option<Moment>,
    /// The earliest time of the next relay log replay.
    replay_at: Moment,
    /// The reason why commits are blocked.
    commits_blocked: Option<Finding>,
    /// The reason why the replica lags.
    lagging: Option<Finding>,
    /// The MEMORY tables that lack rows.
    memory_rows_missing: Option<Finding>,
    unknown_semi_sync_clients: UnknownSemiSyncClients,
    /// The server settings that must be the same on every node, by name.
    shared_settings: BTreeMap<String, String>,
    data_bytes: u64,
    /// The size of quarantined data directories that may be deleted when a rebuild needs the space.
    reclaimable_bytes: u64,
    version: Option<ServerVersion>,
    /// The deadline for the handover during a planned stop.
    stop_deadline: Option<Moment>,
    exited: bool,
    /// The policy last sent to the proxy. `relay` is the same for the relay.
    proxy: ProxyPolicy,
    /// The last epoch in which the running server replicated from a primary.
    last_replica_epoch: Option<Epoch>,
    /// Nodes that were just removed from the ack set, and how many more observations must arrive before reports omit
    /// them.
    recent_ack_set_removals: Option<(BTreeSet<NodeId>, u8)>,
    relay: Option<SourceEndpoint>,
    /// While this is set, a rebuild may be using the data directory, and the server is not started.
    rebuild: Option<Rebuilding>,
    reports: Reports,
    now: Moment,
    effects: Vec<Effect>,
}

impl Machine {
    /// A machine whose server is down; the first [`Event::Tick`] boots it behind the gate.
    #[must_use]
    pub fn new(identity: Identity, settings: Settings, durable: DurableState, now: Moment) -> Self {
        let failsafe_grantor = FailsafeGrantor::after_restart(&settings, &durable, now);
        Self {
            identity,
            settings,
            durable,
            pending_durable: None,
            order: None,
            order_at: now,
            server: Server::never_started(now),
            step: None,
            last_step_id: 0,
            retry_at: now,
            failed_starts: 0,
            pending_truncation: None,
            observation_count: 0,
            stuck_reason: None,
            promotion_started_in: None,
            lease: Lease::default(),
            failsafe_requester: FailsafeRequester::default(),
            failsafe_request_epoch: Epoch::ZERO,
            failsafe_grantor,
            probes: Probes::default(),
            stream_last_byte_at: None,
            last_received_at: Moment::ZERO,
            final_binlog: None,
            findings: Vec::new(),
            self_fence_finding: None,
            last_restart_position: None,
            salvage_observable_until: Moment::ZERO,
            applier_stopped_at: None,
            replay_at: now,
            commits_blocked: None,
            lagging: None,
            memory_rows_missing: None,
            unknown_semi_sync_clients: UnknownSemiSyncClients::default(),
            shared_settings: BTreeMap::new(),
            data_bytes: 0,
            reclaimable_bytes: 0,
            version: None,
            stop_deadline: None,
            exited: false,
            proxy: ProxyPolicy::closed(),
            last_replica_epoch: None,
            recent_ack_set_removals: None,
            relay: None,
            rebuild: None,
            reports: Reports::default(),
            now,
            effects: Vec::new(),
        }
    }

    /// Processes one event and returns the effects to execute. A `now` earlier than a previous one is ignored.
    pub fn handle(&mut self, now: Moment, event: Event) -> Vec<Effect> {
        self.now = self.now.max(now);
        self.apply_event(event);
        self.kill_on_local_write();
        // Apply restrictions to the proxy and the relay before taking the next action.
        self.sync_proxy_and_relay();
        self.advance();
        self.request_failsafe();
        self.start_probes();
        self.sync_proxy_and_relay();
        self.report_if_due();
        self.finish_stop();
        std::mem::take(&mut self.effects)
    }

    fn apply_event(&mut self, event: Event) {
        match event {
            Event::Order(order) => self.on_order(order),
            Event::Lease(grant) => self.on_lease(&grant),
            Event::Persisted(durable) => self.on_persisted(durable),
            Event::ServerUp { boot, observation } => self.on_server_up(boot, observation),
            Event::ServerExited { boot, exit } => self.on_server_exit(boot, exit),
            Event::FinalBinlog { boot, position } => self.on_final_binlog(boot, position),
            Event::Observed { boot, observation } => self.on_observed(boot, observation),
            Event::StepDone { id, result } => self.on_step_done(id, result),
            Event::DiskSpace(space) => self.probes.space = Some(space),
            Event::DiskProbed(disk) => self.on_disk_probed(disk),
            Event::StillWaitingForSpace { boot } => self.restart_if_waiting_for_space(boot),
            Event::ReplicaCount(replicas) => self.unknown_semi_sync_clients.proxied_replicas = replicas,
            Event::CommitsBlocked(finding) => self.commits_blocked = finding,
            Event::Lagging(finding) => self.lagging = finding,
            Event::MemoryRowsMissing(finding) => self.memory_rows_missing = finding,
            Event::ProbeDone { probe, ok } => self.probes.record_result(probe, ok),
            Event::Stream(last_byte) => self.stream_last_byte_at = last_byte,
            Event::FailsafeRequested {
                from,
                epoch,
                seq,
                release,
            } => self.on_failsafe_requested(from, epoch, seq, release),
            Event::FailsafeGranted { by, epoch, seq, ttl } => self.on_failsafe_granted(by, epoch, seq, ttl),
            Event::Findings(findings) => self.findings = findings,
            Event::SharedSettings(shared_settings) => self.shared_settings = shared_settings,
            Event::Sizes { data, reclaimable } => (self.data_bytes, self.reclaimable_bytes) = (data, reclaimable),
            Event::Version(version) => self.version = Some(version),
            Event::RebuildProgressed(progress) => self.on_rebuild_progress(progress),
            Event::RebuildEnded { installed } => self.on_rebuild_ended(installed),
            Event::Terminate => self.on_terminate(),
            Event::Tick => {}
        }
    }

    /// Takes the next action towards the current order.
    fn advance(&mut self) {
        if self.stopping_now() {
            self.kill("the agent was signalled to stop");
            return;
        }
        let Some(order) = self.order.clone() else {
            self.boot_when_due();
            return;
        };
        if self.durable.promised < order.epoch {
            self.persist(|durable| durable.promised = order.epoch);
            // Stopping replication is safe in any epoch, so it need not wait for the promise to reach the disk.
            if order.task == Task::Revoke && matches!(self.role(), Some(Role::Replica { .. })) {
                self.start_step(Step::StopReceiving);
            }
            return;
        }
        if !matches!(order.task, Task::Rebuild { .. }) {
            self.cancel_rebuild();
        }
        match order.task {
            Task::Revoke => self.revoke(),
            Task::Rebuild {
                operation,
                source,
                source_door: source_address,
            } => self.run_rebuild(RebuildJob {
                operation,
                source,
                source_address,
            }),
            Task::Follow {
                source,
                source_local_position,
                source_min_position: source_position,
                ..
            } => self.follow(order.epoch, source, source_local_position, source_position),
            Task::Freeze { limit } => self.freeze(limit),
            Task::Promote {
                operation, required, ..
            } => self.promote(order.epoch, operation, &required),
            Task::Serve { .. } => self.open_for_writes(order.epoch),
        }
    }

    /// When [`Event::Tick`] is needed next, if nothing else happens before.
    #[must_use]
    pub fn next_wake_time(&self) -> Moment {
        let report = self.reports.due(&self.settings);
        [
            Some(self.retry_at),
            self.boot_deadline(),
            self.task_deadline(),
            self.stop_deadline,
            self.lease.until(),
            self.failsafe_requester.until(),
            self.failsafe_requester.due(),
            self.failsafe_grantor.until(),
            self.probes.due(&self.settings),
        ]
        .into_iter()
        .flatten()
        .filter(|at| *at > self.now)
        .fold(report, Moment::min)
    }

    /// How often the server should be observed.
    #[must_use]
    pub fn observe_every(&self) -> Duration {
        let is_idle_replica = self.step.is_none() && !matches!(self.role(), Some(Role::Primary(_)));
        Duration::from_millis(if is_idle_replica { 250 } else { 100 })
    }

    /// Whether the current order lets commits complete without an acknowledgement.
    #[must_use]
    pub fn is_unprotected(&self) -> bool {
        self.order.as_ref().is_some_and(|order| order.unprotected)
    }

    /// The identity of the node and its data directory.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The state that is known to be on disk.
    #[must_use]
    pub const fn durable(&self) -> &DurableState {
        &self.durable
    }
}
