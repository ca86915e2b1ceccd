//! The primary's lease from the supervisors.
//!
//! Rule: a grant names the report that it answers, and the lease runs from the time when that report was sent. Grants
//! for an unknown report or an older epoch are ignored. Invariant: the lease expires here no later than at the
//! supervisor (I10 in docs/protocol.md).

use std::collections::VecDeque;
use std::time::Duration;

use quorate_model::mariadb::{LeaseGrant, LeaseKind};
use quorate_model::{Epoch, Moment};

use super::Machine;

/// The number of reports whose send time is remembered. At one report per 20 ms, this outlasts a default lease.
const SENT_MAX: usize = 128;

/// The supervisors' lease.
#[derive(Debug, Default)]
pub(super) struct Lease {
    epoch: Epoch,
    until: Option<Moment>,
    /// The send time of the latest report that was answered with a grant.
    renewed: Option<Moment>,
    sent: VecDeque<(u64, Moment)>,
}

impl Lease {
    /// Remembers when a report was sent. The lease counts from there, so it ends here before it ends at the grantor.
    pub(super) fn sent(&mut self, seq: u64, at: Moment) {
        self.sent.push_back((seq, at));
        if self.sent.len() > SENT_MAX {
            self.sent.pop_front();
        }
    }

    pub(super) const fn until(&self) -> Option<Moment> {
        self.until
    }

    pub(super) fn is_valid(&self, epoch: Epoch, now: Moment) -> bool {
        self.epoch == epoch && self.until.is_some_and(|until| now < until)
    }

    /// The time since the supervisors last renewed this epoch's lease, or `None` if they never did.
    pub(super) fn time_since_renewal(&self, epoch: Epoch, now: Moment) -> Option<Duration> {
        self.renewed
            .filter(|_| self.epoch == epoch)
            .map(|renewed| now.since(renewed))
    }
}

impl Machine {
    pub(super) fn on_lease(&mut self, grant: &LeaseGrant) {
        let lease = &mut self.lease;
        let Some(&(_, sent)) = lease.sent.iter().find(|(seq, _)| *seq == grant.seq) else {
            return;
        };
        if grant.epoch < lease.epoch {
            return;
        }
        if grant.epoch > lease.epoch {
            lease.epoch = grant.epoch;
            lease.until = None;
            lease.renewed = None;
        }
        lease.until = lease.until.max(Some(sent.after(grant.ttl)));
        lease.renewed = lease.renewed.max(Some(sent));
    }

    /// The kind of lease under which a primary of `epoch` may currently serve clients.
    pub(super) fn current_lease_kind(&self, epoch: Epoch) -> LeaseKind {
        if self.lease.is_valid(epoch, self.now) {
            LeaseKind::Supervisors
        } else if self.failsafe_requester.is_valid(self.now) {
            LeaseKind::Failsafe
        } else {
            LeaseKind::None
        }
    }
}
