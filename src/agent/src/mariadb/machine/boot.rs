//! Starts and kills the server, runs steps on it, and applies their results and the server's observations.
//!
//! Inputs: process events, the dead server's final binlog position, and the order's `keep_binlog_until` position. Rule: a server
//! starts only after its binlog was examined and the new boot number is on disk. A former primary keeps its binlog up
//! to `keep_binlog_until`; if no order supplies that in time, MariaDB truncates the transactions that it had not committed.
//! Invariants: every start is behind the boot gate (I11 in docs/protocol.md), and a server is stopped only with SIGKILL
//! (I13).

use std::time::Duration;

use quorate_model::Moment;
use quorate_model::mariadb::{ExitReason, GtidSet, IoThread, Order, ReplicationErrorKind, ServerFacts, Task};

use super::server::{Down, PendingStep, Role, Server, Up};
use super::{BinlogRecovery, Effect, Machine, Step, StepResult};

/// The delay between failed starts doubles up to this many times.
const FAILED_STARTS_MAX: u32 = 6;

/// How long a former primary's restart waits for an order that states how much of its binlog other nodes have. Its
/// successor opens meanwhile.
const KEEP_POSITION_WAIT: Duration = Duration::from_secs(1);
/// Additional wait while the supervisors are in contact but have not determined that position. The nodes that know it
/// are then unreachable, and this binlog may be the only copy.
const UNDECIDED_EXTRA_WAIT: Duration = Duration::from_secs(4);

/// An observation that was read during a step can arrive this long after the step ended.
const OBSERVATION_DELAY_MAX: Duration = Duration::from_secs(1);

impl Machine {
    /// Starts the server, once its previous binlog has been examined and the new boot number is on disk.
    pub(super) fn start_server(&mut self) {
        if self.rebuild.is_some() {
            return;
        }
        let (now, retry_at, durable_boot, next) = (
            self.now,
            self.retry_at,
            self.durable.boot,
            self.latest_durable().boot.saturating_add(1),
        );
        // A failed start may not have truncated the binlog yet, and later orders no longer mention that tail, so repeat
        // the same truncation.
        let binlog_to_keep = self.pending_truncation.clone().or_else(|| self.binlog_to_keep());
        let keep_position_deadline = self.keep_position_deadline();
        let Server::Down(down) = &mut self.server else {
            return;
        };
        if !down.binlog_examined || now < retry_at {
            return;
        }
        let Some(binlog_to_keep) =
            binlog_to_keep.or_else(|| (now >= keep_position_deadline).then_some(BinlogRecovery::Truncated))
        else {
            return;
        };
        match down.next_boot {
            None => {
                down.next_boot = Some(next);
                self.persist(|durable| durable.boot = next);
            }
            Some(boot) if durable_boot >= boot => {
                // No node that a failover relies on has the truncated tail, so report `end` as the epoch's final
                // position.
                if let BinlogRecovery::KeptUpTo(end) = &binlog_to_keep {
                    self.final_binlog = Some(end.clone());
                    self.pending_truncation = Some(binlog_to_keep.clone());
                }
                self.server = Server::Starting { boot, killed: false };
                self.effects.push(Effect::Start {
                    boot,
                    binlog: binlog_to_keep,
                });
            }
            Some(_) => {}
        }
    }

    /// When a former primary starts even without a `keep_binlog_until` position from the supervisors.
    fn keep_position_deadline(&self) -> Moment {
        let Server::Down(down) = &self.server else {
            return self.now;
        };
        let is_undecided = |order: &Order| order.task == Task::Revoke && order.keep_binlog_until.is_none();
        match down.was_primary && self.final_binlog.is_some() && self.order.as_ref().is_some_and(is_undecided) {
            true => down.keep_position_deadline.after(UNDECIDED_EXTRA_WAIT),
            false => down.keep_position_deadline,
        }
    }

    /// How much of the binlog to keep. `None` unless both its final position and the order's `keep_binlog_until` position are known.
    fn binlog_to_keep(&self) -> Option<BinlogRecovery> {
        let end = self.final_binlog.as_ref()?;
        let keep_until = self.order.as_ref()?.keep_binlog_until.as_ref()?;
        Some(if keep_until.covers(end) {
            BinlogRecovery::Kept
        } else {
            BinlogRecovery::KeptUpTo(keep_until.clone())
        })
    }

    /// Restarts a dead server after a delay, and salvages one that has just started; both are safe behind the boot
    /// gate. The delay lets the supervisors observe the death and the final binlog position.
    pub(super) fn boot_when_due(&mut self) {
        match &self.server {
            Server::Down(down) if self.now >= down.start_at => self.start_server(),
            Server::Up(up) if matches!(up.role, Role::AtBootGate) => self.start_step(Step::Salvage),
            Server::Down(_) | Server::Starting { .. } | Server::Up(_) => {}
        }
    }

    pub(super) fn boot_deadline(&self) -> Option<Moment> {
        match &self.server {
            Server::Down(_) if self.keep_position_deadline() > self.now => Some(self.keep_position_deadline()),
            Server::Down(down) => Some(down.start_at),
            Server::Starting { .. } | Server::Up(_) => None,
        }
    }

    /// Sends SIGKILL, the only way in which a server is stopped (I13 in docs/protocol.md).
    pub(super) fn kill(&mut self, why: &'static str) {
        let (boot, killed) = match &mut self.server {
            Server::Down(_) => return,
            Server::Starting { boot, killed } => (*boot, killed),
            Server::Up(up) => (up.boot, &mut up.killed),
        };
        if !*killed {
            *killed = true;
            self.sync_proxy_and_relay();
            self.effects.push(Effect::Kill { boot, why });
        }
    }

    pub(super) fn start_step(&mut self, step: Step) {
        if self.step.is_some() || self.now < self.retry_at || self.up().is_none() {
            return;
        }
        // Update the relay and the proxy first: a step may rely on the relay being cut or retargeted, or on replicas
        // being admitted.
        self.sync_proxy_and_relay();
        self.last_step_id = self.last_step_id.saturating_add(1);
        let id = self.last_step_id;
        self.effects.push(Effect::Step { id, step: step.clone() });
        self.step = Some(PendingStep {
            id,
            step,
            cancelled: false,
        });
    }

    pub(super) fn on_server_up(&mut self, boot: u64, observation: ServerFacts) {
        if let Server::Starting { boot: starting, killed } = self.server
            && starting == boot
        {
            let role = Role::AtBootGate;
            self.server = Server::Up(Box::new(Up {
                boot,
                killed,
                observation,
                observed_at: self.now,
                role,
            }));
            self.stuck_reason = None;
            self.failed_starts = 0;
            self.pending_truncation = None;
        }
    }

    pub(super) fn on_server_exit(&mut self, boot: u64, exit: ExitReason) {
        let (failed_to_start, was_primary) = match &self.server {
            Server::Starting { boot: running, killed } if *running == boot => (!killed, false),
            Server::Up(up) if up.boot == boot => (false, matches!(up.role, Role::Primary(_))),
            Server::Starting { .. } | Server::Up(_) | Server::Down(_) => return,
        };
        if failed_to_start {
            self.stuck_reason = Some(format!("the server ended while it started ({exit}); see its error log").into());
            let pause = self
                .settings
                .retry_after
                .saturating_mul(1 << self.failed_starts.min(FAILED_STARTS_MAX));
            self.failed_starts = self.failed_starts.saturating_add(1);
            self.retry_at = self.now.after(pause);
        }
        // These findings described the process that has just exited.
        (self.commits_blocked, self.lagging, self.memory_rows_missing) = (None, None, None);
        let exit = match self.stop_deadline {
            Some(_) => "stopped with its agent".into(),
            None => exit,
        };
        self.server = Server::Down(Down {
            exit: Some(exit),
            boot,
            was_primary,
            binlog_examined: false,
            keep_position_deadline: self.now,
            start_at: self.now.after(self.settings.restart_after),
            next_boot: None,
        });
        self.step = None;
        self.probes.reset();
    }

    /// Records the end of a dead server's binlog. Only the first death in the primary role proves where an epoch ended;
    /// a later boot may truncate the binlog, so its end must not replace that position.
    pub(super) fn on_final_binlog(&mut self, boot: u64, position: Option<GtidSet>) {
        if let Server::Down(down) = &mut self.server
            && down.boot == boot
        {
            down.binlog_examined = true;
            if down.was_primary {
                down.keep_position_deadline = self.now.after(KEEP_POSITION_WAIT);
                if self.final_binlog.is_none() {
                    self.final_binlog = position;
                }
            }
        }
    }

    pub(super) fn on_observed(&mut self, boot: u64, mut observation: ServerFacts) {
        let now = self.now;
        let is_salvaging = matches!(&self.step, Some(pending) if matches!(pending.step, Step::Salvage));
        if let Server::Up(up) = &mut self.server
            && up.boot == boot
        {
            // A successful salvage can also end with this error, at the partial event that a full disk leaves. It is no
            // reason for a rebuild.
            if (is_salvaging || now < self.salvage_observable_until) && up.observation.apply_failure.is_none() {
                observation
                    .apply_failure
                    .take_if(|error| error.kind() == ReplicationErrorKind::RelayLogUnreadable);
            }
            if up.observation.received != observation.received {
                self.last_received_at = up.observed_at;
            }
            if observation.acknowledged_commits > up.observation.acknowledged_commits {
                self.probes.acknowledged(now);
            }
            self.unknown_semi_sync_clients.count(&observation, now);
            // Semi-sync was disabled outside the agent. Record that, so that it is enabled again unless the order
            // allows unprotected commits.
            if let Role::Primary(primary) = &mut up.role
                && primary.writes_allowed
                && primary.protected
                && !observation.semi_sync_primary_on
            {
                primary.protected = false;
                self.retry_at = now.after(self.settings.retry_after);
            }
            // Require two consecutive observations, because the first may predate the unlock.
            let stays_read_only = up.observation.read_only && observation.read_only;
            if let Role::Primary(primary) = &mut up.role {
                primary.read_only_reenabled = primary.writes_allowed && stays_read_only;
            }
            merge(up, observation, now);
            self.count_observation();
        }
    }

    pub(super) fn on_step_done(&mut self, id: u64, result: StepResult) {
        if self.step.as_ref().is_none_or(|pending| pending.id != id) {
            return;
        }
        let Some(pending) = self.step.take() else { return };
        let now = self.now;
        if let StepResult::Done(observation) = &result
            && let Some(up) = self.up_mut()
        {
            merge(up, observation.clone(), now);
        }
        match (pending.step, result) {
            (step, StepResult::Failed(why)) => {
                if !pending.cancelled {
                    // A freeze is retried until its limit, and only then reported as stuck.
                    if !matches!(step, Step::Freeze { .. }) {
                        self.stuck_reason = Some(why);
                    }
                    self.retry_at = now.after(self.settings.retry_after);
                }
                return;
            }
            (Step::StopReceiving, StepResult::Done(observation)) if observation.io_thread != IoThread::No => {
                self.stuck_reason = Some("the replica I/O thread does not stop".into());
                self.retry_at = now.after(self.settings.retry_after);
                return;
            }
            (Step::Salvage, StepResult::Done(_)) => {
                self.salvage_observable_until = now.after(OBSERVATION_DELAY_MAX);
                self.set_role(Role::Detached);
            }
            (Step::StopReceiving, StepResult::Done(_)) => self.set_role(Role::Detached),
            (Step::Attach { .. }, StepResult::Done(_)) => self.attached(),
            (Step::ArmSemiSync, StepResult::Done(observation)) => {
                // This finding says why the agent itself ended the server's last term as primary.
                self.self_fence_finding = None;
                self.edit_primary(|primary| {
                    primary.semi_sync_armed = true;
                    primary.protected = true;
                    primary.local_domain_position = observation.local_position;
                });
            }
            (Step::SetProtection { on }, StepResult::Done(_)) => self.edit_primary(|primary| primary.protected = on),
            (Step::AllowWrites, StepResult::Done(_)) => self.edit_primary(|primary| {
                primary.writes_allowed = true;
                primary.read_only_reenabled = false;
            }),
            (Step::Unfreeze, StepResult::Done(_)) => self.edit_primary(|primary| primary.frozen = None),
            (Step::WriteEpoch { epoch, .. }, StepResult::Written(gtid)) => self.edit_primary(|primary| {
                if primary.epoch == epoch {
                    primary.epoch_row = Some(gtid);
                }
            }),
            (Step::Freeze { .. }, StepResult::Frozen(at)) => self.edit_primary(|primary| primary.frozen = Some(at)),
            (_, StepResult::Done(_) | StepResult::Written(_) | StepResult::Frozen(_)) => {}
        }
        self.stuck_reason = None;
    }

    fn edit_primary(&mut self, change: impl FnOnce(&mut super::server::Primary)) {
        if let Some(primary) = self.primary_mut() {
            change(primary);
        }
    }
}

/// Merges an observation. One that was read before a step ended can arrive after it. Positions never decrease within a
/// boot, so a position that does not cover the known one is ignored.
fn merge(up: &mut Up, mut observation: ServerFacts, now: Moment) {
    for (new, old) in [
        (&mut observation.received, &up.observation.received),
        (&mut observation.applied, &up.observation.applied),
        (&mut observation.binlog_pos, &up.observation.binlog_pos),
        (&mut observation.local_position, &up.observation.local_position),
    ] {
        if !new.covers(old) {
            new.clone_from(old);
        }
    }
    up.observation = observation;
    up.observed_at = now;
}
