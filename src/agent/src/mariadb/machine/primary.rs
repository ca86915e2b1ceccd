//! Becoming primary, opening, freezing.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::mariadb::{GtidSet, LOCAL_DOMAIN, StuckCode, StuckReason, Task};
use quorate_model::{Epoch, Finding, NodeId, OperationId, Severity};

use super::server::{Primary, Role};
use super::{Effect, Machine, Step};

/// The doctor's finding that the account of the replicas is missing or cannot be used.
const REPLICAS_ACCOUNT: &str = "account.replication";
/// How long a new primary waits for replicas that have no account there.
const REFUSED_MAX: Duration = Duration::from_secs(1);

impl Machine {
    /// Drained, armed, and the epoch row acknowledged; clients stay out.
    pub(super) fn be_primary(&mut self, epoch: Epoch, operation: OperationId, required: &GtidSet) {
        match self.role() {
            None => {
                self.trouble = Some("the server has stopped since its election, and needs a new one".into());
                self.boot_when_due();
            }
            Some(Role::Gated) => self.start_step(Step::Salvage),
            Some(Role::Replica { .. }) => self.start_step(Step::StopReceiving),
            Some(Role::Quiet) => self.take_the_role(epoch, required),
            Some(Role::Primary(primary)) if primary.epoch < epoch => self.stay_primary(epoch, required),
            Some(Role::Primary(primary)) if !primary.armed => self.start_step(Step::Arm),
            Some(Role::Primary(_)) if self.must_protect().is_some() => self.protect(),
            Some(Role::Primary(primary)) if primary.barrier.is_none() => {
                if self.lets_no_replica_in() {
                    self.restart_for_accounts(epoch);
                // From the first row on, a restarted server must not go on under this epoch.
                } else if self.durable.led >= epoch {
                    self.start_step(Step::WriteEpoch { epoch, operation });
                }
            }
            Some(Role::Primary(_)) => {}
        }
    }

    /// Whether nobody will ever acknowledge the epoch row, since the account of the replicas is gone. Without a primary nobody can make it: every
    /// server is read-only.
    fn lets_no_replica_in(&self) -> bool {
        let is_gone = |finding: &Finding| finding.code == REPLICAS_ACCOUNT;
        self.now >= self.order_at.after(REFUSED_MAX) && self.findings.iter().any(is_gone)
    }

    /// A server makes Quorate's own accounts anew when it starts. The next epoch begins with them.
    fn restart_for_accounts(&mut self, epoch: Epoch) {
        self.findings.retain(|finding| finding.code != REPLICAS_ACCOUNT);
        self.kill("a restart recreates the replication account");
        self.trouble = Some(format!(
            "the replicas' account is missing, so no replica could acknowledge epoch {epoch}; the server recreates it at startup"
        ).into());
    }

    fn take_the_role(&mut self, epoch: Epoch, required: &GtidSet) {
        let Some(up) = self.up() else { return };
        let received = &up.facts.received;
        if !received.covers(required) {
            self.trouble =
                Some(format!("holds {received}, but the primary of epoch {epoch} must hold {required}").into());
            return;
        }
        let began = self.leading == Some((epoch, up.boot));
        if self.durable.led >= epoch && !began {
            self.trouble = Some(
                format!(
                    "the server was restarted since it was made primary of epoch {epoch}; that requires a new epoch"
                )
                .into(),
            );
            return;
        }
        if !began {
            self.leading = Some((epoch, up.boot));
            self.persist(|durable| durable.led = epoch);
        }
        // The server works while the disk does: nothing is written under the epoch before it is noted.
        if self.drain() || self.step.is_some() || self.now < self.retry_at {
            return;
        }
        let ackable = self.ordered_ack_set();
        self.set_role(Role::Primary(Primary {
            epoch,
            armed: false,
            protected: false,
            barrier: None,
            unlocked: false,
            relocked: false,
            frozen: None,
            ackable,
            local: GtidSet::new(),
        }));
        self.final_binlog = None;
        self.start_step(Step::Arm);
    }

    /// Replicas acknowledge what they ignore. A primary that logs something for itself has therefore confirmed a write that nobody
    /// else holds: its term ends at once, before there are more of them.
    pub(super) fn guard_history(&mut self) {
        let Some((up, primary)) = self.up().zip(self.primary()) else {
            return;
        };
        if !primary.armed || primary.local.covers(&up.facts.local) {
            return;
        }
        let problem = format!(
            "as primary of epoch {} this server logged up to {} for itself; its term was ended",
            primary.epoch, up.facts.local
        );
        self.alarm = Some(Finding {
            code: "primary.local_write".to_owned(),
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

    /// An aborted handover: the same server goes on as primary, under a new epoch and with a new epoch row.
    fn stay_primary(&mut self, epoch: Epoch, required: &GtidSet) {
        let frozen = self.primary().and_then(|primary| primary.frozen.as_ref());
        let holds = frozen.is_some_and(|position| position.covers(required))
            || self.up().is_some_and(|up| up.facts.applied.covers(required));
        if !holds {
            self.trouble =
                Some(format!("does not hold {required}, which the primary of epoch {epoch} must hold").into());
            return;
        }
        if self.durable.led < epoch {
            self.persist(|durable| durable.led = epoch);
            return;
        }
        if self.step.is_some() {
            return;
        }
        if self.primary().is_some_and(|primary| primary.frozen.is_some()) {
            self.start_step(Step::Thaw);
            return;
        }
        if self.must_protect().is_some() {
            // Before the epoch row: it must prove that somebody acknowledges.
            self.protect();
            return;
        }
        let ack_set = self.ordered_ack_set();
        if let Some(primary) = self.primary_mut() {
            primary.epoch = epoch;
            primary.barrier = None;
            primary.ackable = ack_set;
        }
        self.reports.hurry();
        let order = self.order.clone();
        if let Some(Task::Promote { operation, .. }) = order.map(|order| order.task) {
            self.start_step(Step::WriteEpoch { epoch, operation });
        }
    }

    /// What the order says of commits, if it is not so yet.
    fn must_protect(&self) -> Option<bool> {
        let wanted = !self.order.as_ref()?.unprotected;
        self.primary()
            .filter(|primary| primary.armed && primary.frozen.is_none() && primary.protected != wanted)
            .map(|_| wanted)
    }

    fn protect(&mut self) {
        let Some(on) = self.must_protect() else { return };
        if !on {
            self.give_up_the_epoch_row();
        }
        if self.step.is_some() || self.now < self.retry_at {
            return;
        }
        if let Some(primary) = self.primary_mut() {
            // From here on a commit may be confirmed that nobody else has.
            primary.protected = false;
        }
        self.start_step(Step::Protect { on });
    }

    /// It waits for an acknowledgement that nobody is left to give. Once commits wait for nobody it is written again.
    fn give_up_the_epoch_row(&mut self) {
        if let Some(pending) = &mut self.step
            && matches!(pending.step, Step::WriteEpoch { .. })
            && !pending.cancelled
        {
            pending.cancelled = true;
            self.out.push(Effect::CancelStep { id: pending.id });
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

    /// Open for writes. Only a server that became ready in this boot.
    pub(super) fn be_open(&mut self, epoch: Epoch) {
        match self.role() {
            None => {
                self.trouble = Some("the server is down".into());
                self.boot_when_due();
            }
            Some(Role::Primary(primary)) if primary.epoch == epoch && primary.barrier.is_some() => {
                if primary.frozen.is_some() {
                    self.start_step(Step::Thaw);
                } else if self.must_protect().is_some() {
                    self.protect();
                } else if !primary.unlocked || primary.relocked {
                    self.start_step(Step::Unlock);
                }
            }
            Some(Role::Gated) => {
                self.trouble = Some(StuckReason::new(
                    StuckCode::NotPromoted,
                    format!("not ready under epoch {epoch}: the server was restarted"),
                ));
                self.boot_when_due();
            }
            Some(Role::Quiet | Role::Replica { .. } | Role::Primary(_)) => {
                self.trouble = Some(StuckReason::new(
                    StuckCode::NotPromoted,
                    format!("not ready under epoch {epoch} in this run of the server"),
                ));
            }
        }
    }

    /// Commits frozen, clients out. A freeze that does not come within `limit` is given up; one that came is kept:
    /// the promise bars clients from the old epoch anyway.
    pub(super) fn be_frozen(&mut self, limit: Duration) {
        let left = self.now.until(self.order_at.after(limit));
        match self.role() {
            Some(Role::Primary(primary)) if primary.frozen.is_some() => {}
            Some(Role::Primary(primary)) if primary.barrier.is_some() => {
                if !left.is_zero() {
                    self.start_step(Step::Freeze { limit: left });
                    return;
                }
                if let Some(pending) = &mut self.step {
                    if matches!(pending.step, Step::Freeze { .. }) && !pending.cancelled {
                        pending.cancelled = true;
                        self.out.push(Effect::CancelStep { id: pending.id });
                    }
                } else if self.observed > 1 {
                    // Beside this stand positions that were read after the clients were put out: they bound
                    // everything that was acknowledged to one of them.
                    self.trouble = Some(format!("commits could not be frozen within {} ms", limit.as_millis()).into());
                }
            }
            Some(Role::Gated | Role::Quiet | Role::Replica { .. } | Role::Primary(_)) | None => {
                self.trouble = Some("only an open primary can be frozen".into());
                self.boot_when_due();
            }
        }
    }
}
