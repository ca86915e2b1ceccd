//! Failsafe leases, which let a primary serve clients while the supervisors are unreachable.
//!
//! Inputs: the time since the supervisors' last lease, and the requests and grants exchanged with replicas. Rule: a
//! replica that grants a lease confirms no revocation until the lease has expired. One ack set member is enough,
//! because a promotion needs all of them revoked. Invariant: the lease ends for the primary, which counts from its
//! request, no later than for the grantor (I10 in docs/protocol.md).

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use quorate_model::mariadb::Task;
use quorate_model::{Epoch, Moment, NodeId};

use super::server::Role;
use super::{DurableState, Effect, Machine, Settings};

/// The number of requests whose send time is remembered.
const REQUESTS_MAX: usize = 16;

/// The primary's side: its recent requests and the lease that it holds.
#[derive(Debug, Default)]
pub(super) struct FailsafeRequester {
    seq: u64,
    sent: VecDeque<(u64, Moment)>,
    next: Option<Moment>,
    current_lease: Option<(NodeId, Moment)>,
}

impl FailsafeRequester {
    pub(super) fn is_valid(&self, now: Moment) -> bool {
        self.current_lease.as_ref().is_some_and(|(_, until)| now < *until)
    }

    pub(super) fn until(&self) -> Option<Moment> {
        self.current_lease.as_ref().map(|(_, until)| *until)
    }

    pub(super) const fn due(&self) -> Option<Moment> {
        self.next
    }

    /// Drops the lease if its grantor has left the ack set, because a promotion no longer needs that node's revocation.
    pub(super) fn drop_unless_granted_by(&mut self, ack_set: &BTreeSet<NodeId>) {
        if self.current_lease.as_ref().is_some_and(|(by, _)| !ack_set.contains(by)) {
            self.current_lease = None;
        }
    }
}

/// The replica's side: the lease that it has granted to a primary.
#[derive(Debug, Default)]
pub(super) struct FailsafeGrantor {
    epoch: Epoch,
    /// The highest sequence number seen. Requests at or below it are stale.
    highest_seq: u64,
    until: Option<Moment>,
}

impl FailsafeGrantor {
    /// A restarted agent does not know when it last granted a lease, so it assumes that it just did.
    pub(super) fn after_restart(settings: &Settings, durable: &DurableState, now: Moment) -> Self {
        Self {
            epoch: durable.failsafe.unwrap_or_default(),
            highest_seq: 0,
            until: durable.failsafe.map(|_| now.after(settings.failsafe_wait)),
        }
    }

    pub(super) const fn until(&self) -> Option<Moment> {
        self.until
    }

    /// Whether every granted lease has expired.
    pub(super) fn expired(&self, now: Moment) -> bool {
        self.until.is_none_or(|until| now >= until)
    }
}

impl Machine {
    /// Requests a lease once the supervisors have been silent for `failsafe_after`, and releases it when the primary
    /// stops serving.
    pub(super) fn request_failsafe(&mut self) {
        let serving = self.serving_epoch();
        let Some(epoch) = serving else {
            let epoch = self.failsafe_request_epoch;
            if self.failsafe_requester.next.take().is_some() {
                self.failsafe_requester.current_lease = None;
                self.failsafe_requester.sent.clear();
                self.failsafe_requester.seq = self.failsafe_requester.seq.saturating_add(1);
                // Close the proxy first, so that the lease is no longer in use when it is released.
                self.sync_proxy_and_relay();
                let seq = self.failsafe_requester.seq;
                self.effects.push(Effect::RequestFailsafe {
                    epoch,
                    seq,
                    release: true,
                });
            }
            return;
        };
        self.failsafe_request_epoch = epoch;
        let waited = self.now.since(self.order_at);
        let silence = self
            .lease
            .time_since_renewal(epoch, self.now)
            .map_or(waited, |silence| silence.min(waited));
        let silent = silence >= self.settings.failsafe_after;
        if !silent {
            return;
        }
        if self.failsafe_requester.next.is_none_or(|next| self.now >= next) {
            let requester = &mut self.failsafe_requester;
            requester.seq = requester.seq.saturating_add(1);
            requester.sent.push_back((requester.seq, self.now));
            if requester.sent.len() > REQUESTS_MAX {
                requester.sent.pop_front();
            }
            requester.next = Some(self.now.after(self.settings.failsafe_after / 2));
            let seq = requester.seq;
            self.effects.push(Effect::RequestFailsafe {
                epoch,
                seq,
                release: false,
            });
        }
    }

    /// The epoch under which clients are served or would be with a lease.
    pub(super) fn serving_epoch(&self) -> Option<Epoch> {
        let order = self.order.as_ref()?;
        let primary = self.primary()?;
        let open = primary.epoch_row.is_some() && primary.writes_allowed && primary.frozen.is_none();
        let current = primary.epoch == order.epoch && matches!(order.task, Task::Serve { .. });
        (open && current).then_some(primary.epoch)
    }

    pub(super) fn on_failsafe_granted(&mut self, by: NodeId, epoch: Epoch, seq: u64, ttl: Duration) {
        if self.serving_epoch() != Some(epoch) || ttl.is_zero() {
            return;
        }
        let member = self.primary().is_some_and(|primary| primary.ack_set.contains(&by));
        let Some(&(_, sent)) = self.failsafe_requester.sent.iter().find(|(number, _)| *number == seq) else {
            return;
        };
        let until = sent.after(ttl);
        if member && self.failsafe_requester.until().is_none_or(|current| until > current) {
            self.failsafe_requester.current_lease = Some((by, until));
        }
    }

    /// Handles a primary's request. A lease is granted only to the primary that this node follows in its promised
    /// epoch, and only once `DurableState::failsafe` records that epoch on disk.
    pub(super) fn on_failsafe_requested(&mut self, from: NodeId, epoch: Epoch, seq: u64, release: bool) {
        let is_stale = self.failsafe_grantor.epoch == epoch && seq <= self.failsafe_grantor.highest_seq;
        if is_stale || epoch < self.failsafe_grantor.epoch {
            return;
        }
        let follows = self.highest_epoch() == epoch
            && self.durable.promised == epoch
            && matches!(self.role(), Some(Role::Replica { epoch: of, source, attached: Some(_) })
                if *of == epoch && *source == from);
        if release {
            if self.failsafe_grantor.epoch == epoch {
                self.failsafe_grantor.highest_seq = seq;
                self.failsafe_grantor.until = None;
                self.reports.send_now();
            }
            return;
        }
        let mut ttl = Duration::ZERO;
        if follows && self.durable.failsafe == Some(epoch) {
            self.failsafe_grantor.epoch = epoch;
            self.failsafe_grantor.highest_seq = seq;
            self.failsafe_grantor.until = Some(self.now.after(self.settings.failsafe_wait));
            ttl = self.settings.failsafe_ttl;
        } else if follows {
            self.persist_failsafe(epoch);
        }
        self.effects.push(Effect::ReplyFailsafe {
            to: from,
            epoch,
            seq,
            ttl,
        });
    }

    /// Records the epoch on disk. The request that triggered this is refused, and the primary repeats it.
    fn persist_failsafe(&mut self, epoch: Epoch) {
        let wanted = DurableState {
            failsafe: Some(epoch),
            ..self.latest_durable()
        };
        if self.latest_durable() != wanted {
            self.pending_durable = Some(wanted);
            self.effects.push(Effect::Persist(wanted));
        }
    }

    /// Whether a granted lease currently forbids confirming a revocation.
    pub(super) fn has_unexpired_failsafe_grant(&self) -> bool {
        !self.failsafe_grantor.expired(self.now)
    }
}
