//! Decides when a master is started, restarted or replaced.
//!
//! Inputs: the order in force, the server's files, the offsets that the agent has observed, and a poll of the other
//! nodes. Rule: an eligible replica takes over, unless the master's AOF has writes that the replicas lack; then the
//! master restarts. Invariants: no replica is promoted automatically during a pause, under `repair: manual` or in
//! maintenance mode. Under `store`, a master with incomplete files does not start while a reachable replica is known to
//! have more data.

use quorate_model::UnixMillis;
use quorate_model::agent::AutomationBlocker;
use quorate_model::redis::{AgentOrder, Eligibility, NodeId, NodeLine, Observations, Policy, Role, Step, View};
use quorate_planner::redis::{
    AofExtent, FrozenAction, Offsets, StartDecision, decide_start, frozen_action, has_stalled_replica, is_replaced,
    replicas_of, successor,
};

use super::types::{AfterExit, DataDirState, Exit, Restart, Start, WhileFrozen};

/// By how much [`AofExtent::covered_offset`] may understate an intact AOF.
const COVERED_ERROR_BYTES: u64 = 4096;

/// The inputs common to all decisions. For an exit or a freeze, `observations` must have passed through [`Offsets::compare`].
#[derive(Debug, Clone, Copy)]
pub struct Rules<'a> {
    /// The order in force.
    pub order: &'a AgentOrder,
    /// The offsets that the agent has observed of its current server process; empty before the first start.
    pub offsets: &'a Offsets,
    /// The time, for the expiry of pauses.
    pub now: UnixMillis,
}

/// Whether a node is a master with slots. Any other one starts and stops without a decision.
#[must_use]
pub fn owns_slots(own: &NodeLine) -> bool {
    own.role == Role::Master && !own.slots.is_empty()
}

impl Rules<'_> {
    /// Decides after the exit of the master `own`. `observations` are those of the other nodes.
    #[must_use]
    pub fn after_exit(self, own: &NodeId, exit: Exit, files: &DataDirState, observations: &Observations) -> AfterExit {
        let why = match decide_start(own, false, &self.with_exclusions(observations)) {
            StartDecision::Start { .. } => return AfterExit::Nothing,
            StartDecision::Wait { why } => why.to_string(),
            StartDecision::StartAfter(step) => match (self.restart(&step, files, observations), self.blocker()) {
                (Some(restart), _) if exit == Exit::Crashed => return AfterExit::Restart(restart),
                (
                    Some(Restart {
                        gap: recoverable_bytes, ..
                    }),
                    _,
                ) => format!("its replicas lack {recoverable_bytes} bytes of its AOF"),
                (None, Some(blocker)) if exit == Exit::Saved => blocker.to_string(),
                (None, Some(blocker)) => return AfterExit::Forbidden(blocker),
                (None, None) => return AfterExit::TakeOver(step),
            },
        };
        // An old snapshot must not overwrite a replica that is only unresponsive.
        if exit == Exit::Unsaved {
            AfterExit::Nothing
        } else {
            AfterExit::KeepRole { why }
        }
    }

    /// Decides while the master `own` is frozen. `observations` are those of the other nodes.
    #[must_use]
    pub fn while_frozen(self, own: &NodeLine, files: &DataDirState, observations: &Observations) -> WhileFrozen {
        let kill = |why| WhileFrozen::Kill { why };
        match (
            frozen_action(&own.id, &self.with_exclusions(observations)),
            self.blocker(),
        ) {
            (FrozenAction::Wait, _) => WhileFrozen::Wait,
            // Killing a replaced master is a fence, which no order suspends.
            (FrozenAction::Kill { why }, Some(_)) if is_replaced(own, observations) => kill(why.as_str()),
            (_, Some(blocker)) => WhileFrozen::Forbidden(blocker),
            (FrozenAction::Kill { why }, None) => kill(why.as_str()),
            // If it woke up after the takeover, it would acknowledge keys to their source, which then deletes them.
            (FrozenAction::Replace(_), None) if !own.importing.is_empty() => {
                kill("it is the target of a slot migration")
            }
            (FrozenAction::Replace(_), None) if self.recoverable_bytes(&own.id, files, observations).is_some() => {
                kill("its AOF has writes that its replicas lack")
            }
            (FrozenAction::Replace(step), None) => WhileFrozen::TakeOver(step),
        }
    }

    /// Decides whether the former master `own` may start. `has_replicas`: whether its `nodes.conf` lists any node without slots.
    #[must_use]
    pub fn start(self, own: &NodeId, has_replicas: bool, files: &DataDirState, observations: &Observations) -> Start {
        let observations = &self.with_exclusions(observations);
        // Without replicas there is no copy to protect, and empty masters would wait for each other.
        let why = match decide_start(own, files.has_all_data || !has_replicas, observations) {
            StartDecision::Wait { why } => return Start::Blocked { why: why.to_string() },
            StartDecision::Start { why } => why.as_str(),
            StartDecision::StartAfter(_) if files.keeps_role && files.has_all_data => {
                "no replica could replace it when it exited"
            }
            StartDecision::StartAfter(step) => match (self.restart(&step, files, observations), self.blocker()) {
                (Some(restart), _) => return Start::Restart(restart),
                (None, None) => return Start::AfterTakeover(step),
                (None, Some(_)) if replicas_of(own, observations).all(|it| aof_covers(files, it) == Some(true)) => {
                    "its AOF has every write of its replicas"
                }
                (None, Some(blocker)) => return Start::Forbidden(blocker),
            },
        };
        self.protect_replicas(own, files, observations)
            .unwrap_or(Start::Now { why })
    }

    /// A start as the master overwrites the replicas. One that has more than the AOF is the better copy, even if it is ineligible.
    fn protect_replicas(self, own: &NodeId, files: &DataDirState, observations: &Observations) -> Option<Start> {
        if self.order.policy == Policy::Cache
            || files.is_complete
            || matches!(decide_start(own, false, observations), StartDecision::Start { .. })
        {
            return None;
        }
        let is_in_maintenance = |replica: &View| self.order.is_in_maintenance(&replica.id, self.now);
        let ahead = replicas_of(own, observations).filter(|it| {
            // Without an AOF there is only a snapshot, and a replica in maintenance is probably newer.
            let is_newer = || files.aof.is_none() && it.keys > 0 && is_in_maintenance(it);
            !it.replication.syncing && aof_covers(files, it).map_or_else(is_newer, |covers| !covers)
        });
        let Some(best) = ahead.max_by_key(|it| (it.replication.offset, !is_in_maintenance(it))) else {
            let lost = files
                .aof
                .as_ref()
                .map_or(0, |aof| aof.observed_offset.saturating_sub(aof.covered_offset));
            return (lost > COVERED_ERROR_BYTES && has_stalled_replica(own, observations)).then(|| Start::Blocked {
                why: format!("a replica that may have the last {lost} bytes is unresponsive"),
            });
        };
        Some(match self.promotion_blocker(&best.id) {
            Some(blocker) => Start::Forbidden(blocker),
            None => Start::AfterTakeover(Step::TakeOver {
                node: best.id.clone(),
                from: own.clone(),
            }),
        })
    }

    /// Decides whether an empty server at the address of the lost `master` may serve full synchronizations.
    #[must_use]
    pub fn after_disk_loss(self, master: &NodeId, observations: &Observations) -> Start {
        self.start(master, true, &DataDirState::default(), observations)
    }

    /// The takeover after a failed [`Restart`]. `replication_id` is the master's replication ID at the crash.
    #[must_use]
    pub fn fall_back(
        self,
        own: &NodeId,
        fallback: &NodeId,
        replication_id: &str,
        observations: &Observations,
    ) -> Option<Step> {
        let is_unchanged = replicas_of(own, observations)
            .any(|it| it.id == *fallback && it.replication.replication_id == replication_id);
        (is_unchanged && self.promotion_blocker(fallback).is_none()).then(|| Step::TakeOver {
            node: fallback.clone(),
            from: own.clone(),
        })
    }

    /// The handover before a planned stop. `observations` are those of the whole cluster.
    #[must_use]
    pub fn hand_over(self, own: &NodeId, observations: &Observations) -> Option<Step> {
        successor(own, &self.with_exclusions(observations))
    }

    /// The handover of a master whose disk is nearly full.
    #[must_use]
    pub fn hand_over_full_disk(self, own: &NodeId, observations: &Observations) -> Option<Step> {
        self.hand_over(own, observations).filter(|_| self.blocker().is_none())
    }

    /// The AOF's extent, if a restart from it is allowed. A cache prefers the faster takeover where that is allowed.
    #[must_use]
    pub fn restartable(self, files: &DataDirState) -> Option<&AofExtent> {
        let is_wanted = self.order.policy == Policy::Store || self.blocker().is_some();
        files.aof.as_ref().filter(|_| files.may_restart && is_wanted)
    }

    /// The bytes that a restart of `own` would save.
    #[must_use]
    pub fn recoverable_bytes(self, own: &NodeId, files: &DataDirState, observations: &Observations) -> Option<u64> {
        self.restartable(files)?.recoverable(own, observations)
    }

    /// The reason that `replica` may not be promoted automatically, if any.
    #[must_use]
    pub fn promotion_blocker(self, replica: &NodeId) -> Option<AutomationBlocker> {
        let maintenance = self
            .order
            .is_in_maintenance(replica, self.now)
            .then_some(AutomationBlocker::Maintenance);
        self.blocker().or(maintenance)
    }

    /// The pause or other setting in the order that forbids automatic promotions, if any.
    fn blocker(self) -> Option<AutomationBlocker> {
        self.order.automation_blocker(self.now)
    }

    fn restart(self, takeover: &Step, files: &DataDirState, observations: &Observations) -> Option<Restart> {
        let Step::TakeOver { node, from } = takeover else {
            return None;
        };
        Some(Restart {
            gap: self.recoverable_bytes(from, files, observations)?,
            fallback: node.clone(),
        })
    }

    fn with_exclusions(self, observations: &Observations) -> Observations {
        let maintenance = self
            .order
            .maintenance
            .keys()
            .filter(|node| self.order.is_in_maintenance(node, self.now));
        let eligibility = Eligibility {
            lagging: self.order.ineligible.clone(),
            maintenance: maintenance.cloned().collect(),
        };
        let mut observations = observations.clone();
        self.offsets.exclude(&mut observations, &eligibility);
        observations
    }
}

/// Whether the AOF has every write of `replica`; none if they cannot be compared.
fn aof_covers(files: &DataDirState, replica: &View) -> Option<bool> {
    let aof = files
        .aof
        .as_ref()
        .filter(|aof| files.has_all_data && aof.replication_id == replica.replication.replication_id)?;
    Some(aof.covered_offset >= replica.replication.offset)
}
