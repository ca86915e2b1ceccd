//! Harmless and silent, or a replica.

use std::time::Duration;

use quorate_model::legacy::error_number;
use quorate_model::mariadb::{GtidSet, IoThread, StuckCode, StuckReason, Task};
use quorate_model::{Epoch, Moment, NodeId};

use super::server::{Role, Server, Up};
use super::{Disk, Machine, Step};

/// A receiving thread that is stopped for this long after the attachment will not start by itself.
const ATTACH_GRACE: Duration = Duration::from_millis(500);
/// Pause before replication that stopped with an error is tried again.
const REATTACH_AFTER: Duration = Duration::from_secs(2);
/// Least time from one replay of the relay logs to the next: each reads all that is not applied.
const REPLAY_PAUSE: Duration = Duration::from_secs(5);
/// How long an applier stays stopped that a person, or a tool that makes a backup, has stopped. Then it goes on: the supervisors would
/// otherwise replace the data directory of a node with which nothing is wrong.
const HALTED_MAX: Duration = Duration::from_secs(600);
/// The applier refuses a transaction because it is in this server's binlog already. A server that is killed between logging a definition
/// and noting its position comes back so. A salvage begins after what is in the binlog.
const LOGGED_ALREADY: u32 = 1950;

/// Why a former primary is killed.
const DEPOSED: &str = "its epoch as the primary was over";

impl Machine {
    /// Receives nothing under any lower epoch.
    pub(super) fn be_revoked(&mut self) {
        match self.role() {
            None => self.start_server(),
            Some(Role::Primary(_)) => self.kill(DEPOSED),
            Some(Role::Gated) => self.start_step(Step::Salvage),
            Some(Role::Quiet) => {
                self.replay();
            }
            Some(Role::Replica { .. }) => {
                if self.now >= self.order_at.after(self.settings.hard_revoke_after) {
                    // A server that hangs may still write to its relay log; dead, it cannot.
                    self.kill("it did not stop receiving when a new epoch began");
                } else {
                    self.start_step(Step::StopReceiving);
                }
            }
        }
    }

    /// Replicates from `source` under `epoch`, without what the source once logged for itself.
    pub(super) fn be_replica(&mut self, epoch: Epoch, source: NodeId, source_local: GtidSet, source_holds: GtidSet) {
        if source == self.identity.node {
            self.trouble = Some("a node cannot replicate from itself".into());
            return;
        }
        match self.role() {
            None => self.start_server(),
            Some(Role::Primary(_)) => self.kill(DEPOSED),
            Some(Role::Gated) => self.start_step(Step::Salvage),
            // Attaching truncates `mysql.gtid_slave_pos`. Where that fails for want of room, InnoDB does not recover from its next crash
            // ("Missing FILE_CREATE", seen on 10.11.19).
            Some(Role::Quiet) if matches!(self.probes.trouble(), Some(Disk::Full(_))) => {}
            Some(Role::Quiet) => {
                // Otherwise nobody acknowledges the epoch row of a primary whose replicas have all stopped for good.
                let hopeless = self.up().is_some_and(|up| {
                    up.facts.unappliable.is_some() && !up.facts.applier && source_holds.covers(&up.facts.received)
                });
                let expendable = if hopeless { source_holds } else { GtidSet::new() };
                if (hopeless || self.goes_on() || !self.drain()) && self.step.is_none() && self.now >= self.retry_at {
                    self.set_role(Role::Replica {
                        epoch,
                        source,
                        attached: None,
                    });
                    self.start_step(Step::Attach {
                        epoch,
                        source_local,
                        expendable,
                    });
                }
            }
            Some(Role::Replica {
                epoch: present,
                source: from,
                attached,
            }) if *present == epoch && *from == source => {
                match attached {
                    // An attempt that failed may have started the receiving thread: from the beginning.
                    None => self.start_step(Step::StopReceiving),
                    Some(since) => self.keep_replicating(*since),
                }
            }
            Some(Role::Replica { .. }) => self.start_step(Step::StopReceiving),
        }
    }

    /// Whether the applier works on what was received and never stopped. Then receiving goes on beside it, and nothing is discarded:
    /// this node can acknowledge its new primary although it may apply one transaction for minutes.
    fn goes_on(&self) -> bool {
        self.up()
            .is_some_and(|up| up.facts.applier && !up.facts.applied.covers(&up.facts.received))
    }

    /// Applies what was received first: a new attachment discards what was not applied (invariant I12).
    /// Whether there is something to wait for.
    pub(super) fn drain(&mut self) -> bool {
        let Some(up) = self.up() else { return false };
        if up.facts.applied.covers(&up.facts.received) {
            return false;
        }
        let received = up.facts.received.clone();
        if !self.replay() {
            self.start_step(Step::Drain { received });
        }
        true
    }

    /// The applier of a node that receives nothing any more was stopped before its end, by a person or an error that may be over,
    /// and this node may be the only one that has the rest. Started by GTID now, it would lose the relay logs, so they are replayed as after a boot.
    fn replay(&mut self) -> bool {
        let stopped = |up: &Up| !up.facts.applier && !up.facts.applied.covers(&up.facts.received);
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
            (self.final_binlog, self.halted) = (None, None);
        }
    }

    /// Replication that stopped is taken up again, unless that would discard something.
    fn keep_replicating(&mut self, since: Moment) {
        let Some(up) = self.up() else { return };
        let facts = &up.facts;
        if up.at < since.after(ATTACH_GRACE) || (facts.applier && facts.io != IoThread::No) {
            let well = facts.applier && facts.io == IoThread::Yes;
            let in_vain = well && facts.confirms_nothing && up.at >= since.after(REATTACH_AFTER);
            if well {
                (self.trouble, self.halted) = (None, None);
            }
            // The next loss would stop all writes, since the primary waits for a second confirmation that never comes.
            if in_vain {
                self.attach_again();
            }
            return;
        }
        let error = facts.replication_error.clone();
        if error.is_none() && !facts.applier && !facts.applied.covers(&facts.received) {
            self.wait_for_the_applier();
            return;
        }
        let why = error.unwrap_or_else(|| "replication is stopped".to_owned());
        if !facts.applied.covers(&facts.received) {
            let applied = facts.applied.clone();
            if error_number(&why) == Some(LOGGED_ALREADY) && self.salvaged_again.as_ref() != Some(&applied) {
                self.salvaged_again = Some(applied);
                self.kill("its applier needs a restart to skip a transaction that is already applied");
                return;
            }
            self.trouble = Some(format!("{why}; received transactions wait to be applied").into());
            return;
        }
        if self.trouble.is_none() {
            self.retry_at = self.now.after(REATTACH_AFTER);
        } else if self.now >= self.retry_at {
            self.attach_again();
        }
        self.trouble = Some(why.into());
    }

    fn attach_again(&mut self) {
        if let Some(Role::Replica { attached, .. }) = self.up_mut().map(|up| &mut up.role) {
            *attached = None;
            self.start_step(Step::StopReceiving);
        }
    }

    /// Somebody stopped the applier. That holds for a while; then what was received is replayed, and replication taken up again.
    fn wait_for_the_applier(&mut self) {
        let since = *self.halted.get_or_insert(self.now);
        if self.now < since.after(HALTED_MAX) {
            let text = format!(
                "its applier was stopped manually, with transactions in the relay log: run START SLAVE there; \
                 after {} min the agent does",
                HALTED_MAX.as_secs() / 60
            );
            self.trouble = Some(StuckReason::new(StuckCode::ApplierStopped, text));
            return;
        }
        self.halted = None;
        self.attach_again();
    }

    /// When the task at hand has to be looked at again, if nothing happens.
    pub(super) fn task_deadline(&self) -> Option<Moment> {
        match self.order.as_ref().map(|order| &order.task)? {
            Task::Revoke if matches!(self.server, Server::Up(_)) => {
                Some(self.order_at.after(self.settings.hard_revoke_after))
            }
            Task::Freeze { limit } => Some(self.order_at.after(*limit)),
            Task::Revoke | Task::Follow { .. } | Task::Promote { .. } | Task::Serve { .. } | Task::Rebuild { .. } => {
                None
            }
        }
    }
}
