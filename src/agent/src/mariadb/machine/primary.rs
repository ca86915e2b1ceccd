//! Promotes the server, opens it for writes, and freezes it for a switchover.
//!
//! Inputs: a `Promote`, `Serve` or `Freeze` order, and the server's role and positions. Rule: the server must have
//! received the order's `required` position. It then applies its relay log, enables semi-sync and writes the epoch row;
//! writes are unlocked only by a `Serve` order after that row is acknowledged. Invariants: a server that restarted
//! cannot resume its epoch (I14 in docs/protocol.md), and clients are served only after the epoch row (I15).

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::mariadb::{GtidSet, LOCAL_DOMAIN, StuckCode, StuckReason, Task};
use quorate_model::{Epoch, Finding, FindingCode, NodeId, OperationId, Severity};

use super::server::{Primary, Role};
use super::{Effect, Machine, Step};

/// How long after a `Promote` order a finding of a missing replication account causes a restart.
const MISSING_ACCOUNT_GRACE: Duration = Duration::from_secs(1);

impl Machine {
    /// Executes a `Promote` order: drains the relay log, arms semi-sync and writes the epoch row. Clients are not
    /// admitted yet.
    pub(super) fn promote(&mut self, epoch: Epoch, operation: OperationId, required: &GtidSet) {
        match self.role() {
            None => {
                self.stuck_reason = Some("the server has stopped since its election, and needs a new one".into());
                self.boot_when_due();
            }
            Some(Role::AtBootGate) => self.start_step(Step::Salvage),
            Some(Role::Replica { .. }) => self.start_step(Step::StopReceiving),
            Some(Role::Detached) => self.begin_promotion(epoch, required),
            Some(Role::Primary(primary)) if primary.epoch < epoch => self.stay_primary(epoch, required),
            Some(Role::Primary(primary)) if !primary.semi_sync_armed => self.start_step(Step::ArmSemiSync),
            Some(Role::Primary(_)) if self.pending_protection_change().is_some() => self.apply_protection(),
            Some(Role::Primary(primary)) if primary.epoch_row.is_none() => {
                if self.replication_account_missing() {
                    self.restart_for_accounts(epoch);
                // `last_primary_epoch` must be on disk before the epoch's first row, so that a restarted server cannot resume the
                // epoch.
                } else if self.durable.last_primary_epoch >= epoch {
                    self.start_step(Step::WriteEpoch { epoch, operation });
                }
            }
            Some(Role::Primary(_)) => {}
        }
    }

    /// Whether the replication account is missing, so that no replica can acknowledge the epoch row. An operator cannot
    /// recreate it, because every server is read-only until there is a primary.
    fn replication_account_missing(&self) -> bool {
        let is_gone = |finding: &Finding| finding.code == FindingCode::AccountReplication;
        self.now >= self.order_at.after(MISSING_ACCOUNT_GRACE) && self.findings.iter().any(is_gone)
    }

    /// Kills the server, which recreates Quorate's accounts when it starts. The next epoch can then open.
    fn restart_for_accounts(&mut self, epoch: Epoch) {
        self.findings
            .retain(|finding| finding.code != FindingCode::AccountReplication);
        self.kill("a restart recreates the replication account");
        self.stuck_reason = Some(format!(
            "the replicas' account is missing, so no replica could acknowledge epoch {epoch}; the server recreates it at startup"
        ).into());
    }

    fn begin_promotion(&mut self, epoch: Epoch, required: &GtidSet) {
        let Some(up) = self.up() else { return };
        let received = &up.observation.received;
        if !received.covers(required) {
            self.stuck_reason =
                Some(format!("holds {received}, but the primary of epoch {epoch} must hold {required}").into());
            return;
        }
        let promotion_started = self.promotion_started_in == Some((epoch, up.boot));
        if self.durable.last_primary_epoch >= epoch && !promotion_started {
            self.stuck_reason = Some(StuckReason::new(
                StuckCode::NotPromoted,
                format!(
                    "the server was restarted since it was made primary of epoch {epoch}; that requires a new epoch"
                ),
            ));
            return;
        }
        if !promotion_started {
            self.promotion_started_in = Some((epoch, up.boot));
            self.persist(|durable| durable.last_primary_epoch = epoch);
        }
        // The drain and arm steps overlap with persisting `last_primary_epoch`. Only the epoch row has to wait for that.
        if self.drain_relay_log() || self.step.is_some() || self.now < self.retry_at {
            return;
        }
        let ack_set = self.ordered_ack_set();
        self.set_role(Role::Primary(Primary {
            epoch,
            semi_sync_armed: false,
            protected: false,
            epoch_row: None,
            writes_allowed: false,
            read_only_reenabled: false,
            frozen: None,
            ack_set,
            local_domain_position: GtidSet::new(),
        }));
        self.final_binlog = None;
        self.start_step(Step::ArmSemiSync);
    }

    /// Kills a primary that has logged a transaction in the local GTID domain. Replicas acknowledge such transactions
    /// but ignore them, so a write that no other node has was confirmed, and more could follow.
    pub(super) fn kill_on_local_write(&mut self) {
        let Some((up, primary)) = self.up().zip(self.primary()) else {
            return;
        };
        if !primary.semi_sync_armed || primary.local_domain_position.covers(&up.observation.local_position) {
            return;
        }
        let problem = format!(
            "as primary of epoch {} this server logged up to {} for itself; its term was ended",
            primary.epoch, up.observation.local_position
        );
        self.self_fence_finding = Some(Finding {
            code: FindingCode::PrimaryLocalWrite,
            severity: Severity::Critical,
            problem,
            lost_guarantee: "those writes were acknowledged and exist only on this node".to_owned(),
            remedy: format!(
                "read it with mariadb-binlog (GTID domain {LOCAL_DOMAIN}) and write it again on the primary; find the session that sets \
                 gtid_domain_id, and revoke SUPER and BINLOG REPLAY from its account"
            ),
        });
        self.kill("a client made a write that is not replicated");
    }

    /// Continues as primary after an aborted switchover, in a new epoch and with a new epoch row.
    fn stay_primary(&mut self, epoch: Epoch, required: &GtidSet) {
        let frozen = self.primary().and_then(|primary| primary.frozen.as_ref());
        let has_required = frozen.is_some_and(|position| position.covers(required))
            || self.up().is_some_and(|up| up.observation.applied.covers(required));
        if !has_required {
            self.stuck_reason =
                Some(format!("does not hold {required}, which the primary of epoch {epoch} must hold").into());
            return;
        }
        if self.durable.last_primary_epoch < epoch {
            self.persist(|durable| durable.last_primary_epoch = epoch);
            return;
        }
        if self.step.is_some() {
            return;
        }
        if self.primary().is_some_and(|primary| primary.frozen.is_some()) {
            self.start_step(Step::Unfreeze);
            return;
        }
        if self.pending_protection_change().is_some() {
            // Restore protection before the epoch row, whose commit must prove that a replica acknowledges.
            self.apply_protection();
            return;
        }
        let ack_set = self.ordered_ack_set();
        if let Some(primary) = self.primary_mut() {
            primary.epoch = epoch;
            primary.epoch_row = None;
            primary.ack_set = ack_set;
        }
        self.reports.send_now();
        let order = self.order.clone();
        if let Some(Task::Promote { operation, .. }) = order.map(|order| order.task) {
            self.start_step(Step::WriteEpoch { epoch, operation });
        }
    }

    /// The protection setting that the order requires, if it differs from the current one.
    fn pending_protection_change(&self) -> Option<bool> {
        let wanted = !self.order.as_ref()?.unprotected;
        self.primary()
            .filter(|primary| primary.semi_sync_armed && primary.frozen.is_none() && primary.protected != wanted)
            .map(|_| wanted)
    }

    fn apply_protection(&mut self) {
        let Some(on) = self.pending_protection_change() else {
            return;
        };
        if !on {
            self.cancel_epoch_row();
        }
        if self.step.is_some() || self.now < self.retry_at {
            return;
        }
        if let Some(primary) = self.primary_mut() {
            // Report the server as unprotected from before the step, because its outcome may be unknown.
            primary.protected = false;
        }
        self.start_step(Step::SetProtection { on });
    }

    /// Cancels a pending epoch row, which waits for an acknowledgement that no replica can give. It is written again
    /// once protection is off.
    fn cancel_epoch_row(&mut self) {
        if let Some(pending) = &mut self.step
            && matches!(pending.step, Step::WriteEpoch { .. })
            && !pending.cancelled
        {
            pending.cancelled = true;
            self.effects.push(Effect::CancelStep { id: pending.id });
        }
    }

    fn ordered_ack_set(&self) -> BTreeSet<NodeId> {
        match self.order.as_ref().map(|order| &order.task) {
            Some(Task::Promote { ack_set, .. } | Task::Serve { ack_set, .. }) => ack_set.clone(),
            Some(Task::Revoke | Task::Follow { .. } | Task::Freeze { .. } | Task::Rebuild { .. }) | None => {
                BTreeSet::new()
            }
        }
    }

    /// Executes a `Serve` order by allowing writes. The epoch row must have been acknowledged in this boot.
    pub(super) fn open_for_writes(&mut self, epoch: Epoch) {
        match self.role() {
            None => {
                self.stuck_reason = Some("the server is down".into());
                self.boot_when_due();
            }
            Some(Role::Primary(primary)) if primary.epoch == epoch && primary.epoch_row.is_some() => {
                if primary.frozen.is_some() {
                    self.start_step(Step::Unfreeze);
                } else if self.pending_protection_change().is_some() {
                    self.apply_protection();
                } else if !primary.writes_allowed || primary.read_only_reenabled {
                    self.start_step(Step::AllowWrites);
                }
            }
            Some(Role::AtBootGate) => {
                self.stuck_reason = Some(StuckReason::new(
                    StuckCode::NotPromoted,
                    format!("not ready under epoch {epoch}: the server was restarted"),
                ));
                self.boot_when_due();
            }
            Some(Role::Detached | Role::Replica { .. } | Role::Primary(_)) => {
                self.stuck_reason = Some(StuckReason::new(
                    StuckCode::NotPromoted,
                    format!("not ready under epoch {epoch} in this run of the server"),
                ));
            }
        }
    }

    /// Executes a `Freeze` order. A freeze that does not succeed within `limit` is abandoned. A successful one is kept,
    /// because the promise already excludes clients from the old epoch.
    pub(super) fn freeze(&mut self, limit: Duration) {
        let left = self.now.until(self.order_at.after(limit));
        match self.role() {
            Some(Role::Primary(primary)) if primary.frozen.is_some() => {}
            Some(Role::Primary(primary)) if primary.epoch_row.is_some() => {
                if !left.is_zero() {
                    self.start_step(Step::Freeze { limit: left });
                    return;
                }
                if let Some(pending) = &mut self.step {
                    if matches!(pending.step, Step::Freeze { .. }) && !pending.cancelled {
                        pending.cancelled = true;
                        self.effects.push(Effect::CancelStep { id: pending.id });
                    }
                } else if self.observation_count > 1 {
                    // Wait for the second observation. The report then carries positions that were read after clients
                    // were disconnected, and so bound every acknowledged write.
                    self.stuck_reason =
                        Some(format!("commits could not be frozen within {} ms", limit.as_millis()).into());
                }
            }
            Some(Role::AtBootGate | Role::Detached | Role::Replica { .. } | Role::Primary(_)) | None => {
                self.stuck_reason = Some("only an open primary can be frozen".into());
                self.boot_when_due();
            }
        }
    }
}
