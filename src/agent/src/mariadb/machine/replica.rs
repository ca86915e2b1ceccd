//! Executes `Revoke` and `Follow` orders, and restarts replication that has stopped.
//!
//! Inputs: the order, and the server's role, positions and replication threads. Rule: a primary is killed, a server at
//! the boot gate salvages its relay logs, and a replica stops its I/O thread, which leaves it `Detached`. The server
//! then attaches to the new source once its relay log is applied, or while its applier is still running. Invariants:
//! received transactions are discarded only if the source has them (I12 in docs/protocol.md), and a primary is never
//! demoted by SQL (I13).

use std::time::Duration;

use quorate_model::mariadb::{GtidSet, IoThread, ReplicationError, ReplicationErrorKind, StuckCode, StuckReason, Task};
use quorate_model::{Epoch, Moment, NodeId};

use super::server::{Role, Server, Up};
use super::{DiskStatus, Machine, Step};

/// An I/O thread that is still stopped this long after attaching will not start by itself.
const ATTACH_GRACE: Duration = Duration::from_millis(500);
/// Pause before replication that stopped with an error is tried again.
const REATTACH_AFTER: Duration = Duration::from_secs(2);
/// Minimum interval between relay log replays, each of which reads all unapplied events.
const REPLAY_PAUSE: Duration = Duration::from_secs(5);
/// How long an applier that an operator or a backup tool stopped is left alone. It is then restarted, or the
/// supervisors would rebuild a healthy node.
const MANUAL_STOP_MAX: Duration = Duration::from_secs(600);

/// Why a former primary is killed.
const DEPOSED: &str = "its epoch as the primary was over";

impl Machine {
    /// Brings the server into a state in which it receives nothing from an earlier epoch's primary.
    pub(super) fn revoke(&mut self) {
        match self.role() {
            None => self.start_server(),
            Some(Role::Primary(_)) => self.kill(DEPOSED),
            Some(Role::AtBootGate) => self.start_step(Step::Salvage),
            Some(Role::Detached) => {
                self.replay_relay_log();
            }
            Some(Role::Replica { .. }) => {
                if self.now >= self.order_at.after(self.settings.revoke_kill_after) {
                    // A hung server could still write to its relay log; a dead one cannot.
                    self.kill("it did not stop receiving when a new epoch began");
                } else {
                    self.start_step(Step::StopReceiving);
                }
            }
        }
    }

    /// Replicates from `source` in `epoch`, skipping the source's transactions in the local GTID domain.
    pub(super) fn follow(&mut self, epoch: Epoch, source: NodeId, source_local: GtidSet, source_position: GtidSet) {
        if source == self.identity.node {
            self.stuck_reason = Some("a node cannot replicate from itself".into());
            return;
        }
        match self.role() {
            None => self.start_server(),
            Some(Role::Primary(_)) => self.kill(DEPOSED),
            Some(Role::AtBootGate) => self.start_step(Step::Salvage),
            // Attaching truncates `mysql.gtid_slave_pos`. If that fails on a full disk, InnoDB cannot recover from its
            // next crash ("Missing FILE_CREATE", seen on 10.11.19).
            Some(Role::Detached) if matches!(self.probes.disk_fault(), Some(DiskStatus::Full(_))) => {}
            Some(Role::Detached) => {
                // Give up a relay log that cannot be applied if the source has all of it. Otherwise, if every replica
                // were in this state, none could acknowledge the epoch row.
                let discard_relay_log = self.up().is_some_and(|up| {
                    up.observation.apply_failure.is_some()
                        && !up.observation.applier_running
                        && source_position.covers(&up.observation.received)
                });
                let discardable = if discard_relay_log {
                    source_position
                } else {
                    GtidSet::new()
                };
                if (discard_relay_log || self.applier_has_backlog() || !self.drain_relay_log())
                    && self.step.is_none()
                    && self.now >= self.retry_at
                {
                    self.set_role(Role::Replica {
                        epoch,
                        source,
                        attached: None,
                    });
                    self.start_step(Step::Attach {
                        epoch,
                        source_local,
                        discardable,
                    });
                }
            }
            Some(Role::Replica {
                epoch: current_epoch,
                source: from,
                attached,
            }) if *current_epoch == epoch && *from == source => {
                match attached {
                    // A failed attempt may have started the I/O thread, so stop it and start over.
                    None => self.start_step(Step::StopReceiving),
                    Some(since) => self.keep_replicating(*since),
                }
            }
            Some(Role::Replica { .. }) => self.start_step(Step::StopReceiving),
        }
    }

    /// Whether the applier is running and has a backlog. The I/O thread can then restart without discarding the relay
    /// log, so this node can acknowledge its new primary even while one transaction takes minutes to apply.
    fn applier_has_backlog(&self) -> bool {
        self.up().is_some_and(|up| {
            up.observation.applier_running && !up.observation.applied.covers(&up.observation.received)
        })
    }

    /// Starts applying the relay log, because attaching would discard unapplied events (I12 in docs/protocol.md).
    /// Returns whether any remain.
    pub(super) fn drain_relay_log(&mut self) -> bool {
        let Some(up) = self.up() else { return false };
        if up.observation.applied.covers(&up.observation.received) {
            return false;
        }
        let received = up.observation.received.clone();
        if !self.replay_relay_log() {
            self.start_step(Step::DrainRelayLog { received });
        }
        true
    }

    /// Replays the relay logs as after a boot, if an operator or an error stopped the applier before their end. This
    /// node may have the only copy of the rest, and restarting replication in GTID mode would delete them. Returns
    /// whether a replay started.
    fn replay_relay_log(&mut self) -> bool {
        let stopped =
            |up: &Up| !up.observation.applier_running && !up.observation.applied.covers(&up.observation.received);
        if self.step.is_some() || self.now < self.replay_at.max(self.retry_at) || !self.up().is_some_and(stopped) {
            return false;
        }
        self.replay_at = self.now.after(REPLAY_PAUSE);
        self.start_step(Step::Salvage);
        true
    }

    pub(super) fn attached(&mut self) {
        let now = self.now;
        if let Some(Role::Replica { attached, .. }) = self.up_mut().map(|up| &mut up.role) {
            *attached = Some(now);
            (self.final_binlog, self.applier_stopped_at) = (None, None);
        }
    }

    /// Restarts replication that has stopped, unless that would discard received transactions.
    fn keep_replicating(&mut self, since: Moment) {
        let Some(up) = self.up() else { return };
        let observation = &up.observation;
        if up.observed_at < since.after(ATTACH_GRACE)
            || (observation.applier_running && observation.io_thread != IoThread::No)
        {
            let healthy = observation.applier_running && observation.io_thread == IoThread::Yes;
            let not_acknowledging =
                healthy && observation.semi_sync_replica_off && up.observed_at >= since.after(REATTACH_AFTER);
            if healthy {
                (self.stuck_reason, self.applier_stopped_at) = (None, None);
            }
            // This replica sends no acknowledgements, so losing the other one would stop all writes.
            if not_acknowledging {
                self.attach_again();
            }
            return;
        }
        let error = observation.replication_error.as_ref();
        if error.is_none() && !observation.applier_running && !observation.applied.covers(&observation.received) {
            self.wait_for_the_applier();
            return;
        }
        let why = error.map_or_else(|| "replication is stopped".to_owned(), ToString::to_string);
        if !observation.applied.covers(&observation.received) {
            let applied = observation.applied.clone();
            // The server was killed between logging a DDL statement and recording its position. A salvage starts after
            // the binlog's end, which clears the error.
            let is_logged = error.map(ReplicationError::kind) == Some(ReplicationErrorKind::AlreadyLogged);
            if is_logged && self.last_restart_position.as_ref() != Some(&applied) {
                self.last_restart_position = Some(applied);
                self.kill("its applier needs a restart to skip a transaction that is already applied");
                return;
            }
            self.stuck_reason = Some(format!("{why}; received transactions wait to be applied").into());
            return;
        }
        if self.stuck_reason.is_none() {
            self.retry_at = self.now.after(REATTACH_AFTER);
        } else if self.now >= self.retry_at {
            self.attach_again();
        }
        self.stuck_reason = Some(why.into());
    }

    fn attach_again(&mut self) {
        if let Some(Role::Replica { attached, .. }) = self.up_mut().map(|up| &mut up.role) {
            *attached = None;
            self.start_step(Step::StopReceiving);
        }
    }

    /// Handles a manually stopped applier. After `MANUAL_STOP_MAX` the relay log is replayed and replication restarts.
    fn wait_for_the_applier(&mut self) {
        let since = *self.applier_stopped_at.get_or_insert(self.now);
        if self.now < since.after(MANUAL_STOP_MAX) {
            let text = format!(
                "its applier was stopped manually, with transactions in the relay log: run START SLAVE there; \
                 after {} min the agent does",
                MANUAL_STOP_MAX.as_secs() / 60
            );
            self.stuck_reason = Some(StuckReason::new(StuckCode::ApplierStopped, text));
            return;
        }
        self.applier_stopped_at = None;
        self.attach_again();
    }

    /// The deadline of the current task, if it has one.
    pub(super) fn task_deadline(&self) -> Option<Moment> {
        match self.order.as_ref().map(|order| &order.task)? {
            Task::Revoke if matches!(self.server, Server::Up(_)) => {
                Some(self.order_at.after(self.settings.revoke_kill_after))
            }
            Task::Freeze { limit } => Some(self.order_at.after(*limit)),
            Task::Revoke | Task::Follow { .. } | Task::Promote { .. } | Task::Serve { .. } | Task::Rebuild { .. } => {
                None
            }
        }
    }
}
