//! Tracks the leader's authority to act, and grants the primary's lease.
//!
//! Rule: a lease ends at most `lease_ttl` after the last quorum acknowledgement, and none is granted while a new epoch
//! is being proposed. Invariant: a lease expires for its holder before this leader or a successor considers it expired
//! (I10 in docs/protocol.md).

use std::time::Duration;

use quorate_model::mariadb::{LeaseGrant, State};
use quorate_model::{Change, Moment, NodeId};

use super::{Effect, Machine};

/// A shorter lease would end before its grant arrives.
const LEASE_MIN: Duration = Duration::from_millis(50);

impl Machine {
    /// Resets the leader's state when leadership begins, ends or changes term.
    pub(super) fn leadership(&mut self, now: Moment, term: Option<u64>, effects: &mut Vec<Effect>) {
        if !self.authority.set_term(term) {
            return;
        }
        self.plan = None;
        if !std::mem::take(&mut self.violations).is_empty() {
            effects.push(Effect::Alarm(Vec::new()));
        }
        self.sent_orders.clear();
        self.published = None;
        self.forget_proposals(effects);
        self.observed.leader_since = self.lease_wait_start(now);
        self.observed.last_grant = None;
        self.observed.phase_since = now;
    }

    /// Accounts for a shortened `lease_ttl`: leases granted earlier keep their original duration.
    pub(super) fn policy_changed(&mut self, now: Moment, before: &State) {
        let wait = |state: &State| state.spec.as_ref().map(|spec| spec.policy.lease_wait());
        if wait(before) > wait(&self.state) {
            self.longer_leases_until = now.after(wait(before).unwrap_or_default());
            self.observed.leader_since = self.lease_wait_start(self.observed.leader_since);
        }
    }

    /// The time from which one `lease_wait` (the wait that is sure to outlast a lease) covers every earlier grant,
    /// including those under a longer `lease_ttl`.
    fn lease_wait_start(&self, leader_since: Moment) -> Moment {
        let wait = u64::try_from(self.policy().lease_wait().as_micros()).unwrap_or(u64::MAX);
        leader_since.max(Moment::from_micros(
            self.longer_leases_until.as_micros().saturating_sub(wait),
        ))
    }

    pub(super) fn quorum_acked(&mut self, now: Moment, age: Duration, effects: &mut Vec<Effect>) {
        if self.authority.acknowledge(now, age) {
            self.decide(now, effects);
        }
    }

    /// Grants a lease in reply to the primary's report. It ends at most `lease_ttl` after the last quorum
    /// acknowledgement. A successor is elected later than that, and waits at least as long from its election (I10).
    pub(super) fn grant(&mut self, now: Moment, node: &NodeId, seq: u64, effects: &mut Vec<Effect>) {
        if !self.may_act(now) || !self.violations.is_empty() || self.is_proposing(begins_epoch) {
            return;
        }
        let leased = self.plan.as_ref().and_then(|plan| plan.lease.as_ref());
        let (Some((primary, epoch)), Some(quorum_acked_at)) = (leased, self.authority.acked()) else {
            return;
        };
        if primary != node || *epoch != self.state.epoch {
            return;
        }
        let epoch = *epoch;
        let ttl = now.until(quorum_acked_at.after(self.policy().lease_ttl));
        if ttl < LEASE_MIN {
            return;
        }
        self.observed.last_grant = Some((epoch, now));
        effects.push(Effect::Grant {
            node: node.clone(),
            grant: LeaseGrant { epoch, seq, ttl },
        });
    }
}

const fn begins_epoch(change: &Change) -> bool {
    matches!(change, Change::Begin { .. })
}
