//! Decides when the server is fenced against writes and when it is barred from Redis's elections. Both apply during a
//! pause too.
//!
//! Rule: a master requires a replica for writes as soon as it has one, and drops that requirement only after a poll
//! shows that it has not been replaced. A replica is barred while it is in maintenance mode, or under `store` while it
//! is ineligible and has not caught up.

use quorate_model::agent::LinkProbe;
use quorate_model::redis::{AgentOrder, Policy, Replication, View};
use quorate_redis::ReplicaRequirement;

use super::rules::Rules;

/// Polls for which a replica must keep up before its agent overrules the order. Supervisors with a quorum readmit it sooner.
const READMIT_POLLS: u32 = 25;
/// Polls without progress after which a barred replica's link may count as dead.
const DEAD_LINK_POLLS: u32 = 3;
/// The link probe must have lost this many attempts to reach the master's host. A busy master loses none.
const DEAD_LINK_LOST: u8 = 3;

/// The next change of `min-replicas-to-write`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteFence {
    /// No change.
    Keep,
    /// Set it to 1.
    Set,
    /// Set it to 0.
    Lift,
    /// Set it to 0 if [`quorate_planner::redis::may_write_alone`] holds for a new poll of the cluster.
    LiftUnlessReplaced,
}

/// Decides on the write fence of a server.
#[must_use]
pub const fn write_fence(server: &ReplicaRequirement) -> WriteFence {
    match (server.is_master, server.has_replica, server.needs_replica) {
        (true, true, false) => WriteFence::Set,
        (true, false, true) => WriteFence::LiftUnlessReplaced,
        (false, _, true) => WriteFence::Lift,
        _ => WriteFence::Keep,
    }
}

/// Decides whether the agent's own replica may stand in Redis's elections.
#[derive(Debug, Clone, Default)]
pub struct ElectionBar {
    /// An order has excluded the replica, and its bar may still be set.
    was_excluded: bool,
    /// Consecutive polls in which it had caught up.
    caught_up_polls: u32,
}

impl ElectionBar {
    /// Whether polls can be skipped.
    #[must_use]
    pub fn is_idle(&self, order: &AgentOrder) -> bool {
        !self.was_excluded && order.ineligible.is_empty() && order.maintenance.is_empty()
    }

    /// Returns whether to set or lift the bar; none leaves it. `master` is its master's position at the previous poll.
    pub fn next(&mut self, rules: Rules<'_>, own: &View, master: Option<&Replication>) -> Option<bool> {
        let replication = &own.replication;
        let has_reached = |master: &Replication| {
            master.replication_id == replication.replication_id && master.offset <= replication.offset
        };
        let has_caught_up =
            replication.is_in_sync() && replication.awaited_bytes == 0 && master.is_some_and(has_reached);
        self.caught_up_polls = if has_caught_up {
            self.caught_up_polls.saturating_add(1)
        } else {
            0
        };
        let is_in_maintenance = rules.order.is_in_maintenance(&own.id, rules.now);
        let is_ineligible = rules.order.policy == Policy::Store && rules.order.ineligible.contains(&own.id);
        self.was_excluded = is_in_maintenance || is_ineligible || (self.was_excluded && replication.barred);
        own.master()?;
        if is_in_maintenance || (is_ineligible && !has_caught_up) {
            return (!replication.barred).then_some(true);
        }
        let needed = if is_ineligible { READMIT_POLLS } else { 1 };
        (self.was_excluded && replication.barred && self.caught_up_polls >= needed).then_some(false)
    }
}

/// Decides when a barred replica closes a replication link that Redis still reports as up.
///
/// Redis gives up only after `repl-timeout`. Until then `replicated` writes wait for the replica, and TCP's backoff delays
/// its return after a repair. The replica keeps its data and offset.
#[derive(Debug, Clone, Default)]
pub struct DeadLink {
    offset: u64,
    stalled_polls: u32,
}

impl DeadLink {
    /// Returns whether to close the link. `probe` is that of the master's host.
    pub fn next(&mut self, own: &Replication, has_master_answered: bool, probe: Option<&LinkProbe>) -> bool {
        let has_advanced = std::mem::replace(&mut self.offset, own.offset) != own.offset;
        let is_stalled = own.barred && own.link_up && !has_advanced && !has_master_answered;
        self.stalled_polls = if is_stalled {
            self.stalled_polls.saturating_add(1)
        } else {
            0
        };
        self.stalled_polls >= DEAD_LINK_POLLS && probe.is_some_and(|it| it.lost >= DEAD_LINK_LOST)
    }
}
