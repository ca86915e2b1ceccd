//! The state that one supervisor keeps between polls. It may be lost at any time, because safety depends only on the
//! replicated record.
//!
//! Rule: a replica is recorded as lagging when its lag exceeds `LAG_THRESHOLD`, and readmitted only when it is in sync with a
//! reachable master and its measured lag is at most `CAUGHT_UP_MS`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::redis::{Members, NodeId, Observations, Policy, Replication, Role, View};

use super::offsets::{Offsets, reachable_views};
use super::recovery::RestartGrace;
use super::stalls::{Stalls, mark_frozen_hosts};

/// A replica is recorded as lagging at half the lag that forbids its promotion, which leaves time for a poll and a commit.
const LAG_THRESHOLD: Duration = Duration::from_millis(super::candidate::STALE_MAX_MS / 2);
/// It is readmitted at a much smaller lag, so that the record does not flap.
const CAUGHT_UP_MS: u64 = 500;

/// The history of one supervisor's polls.
#[derive(Debug, Clone, Default)]
pub struct PollHistory {
    /// Recent offsets of the masters.
    pub offsets: Offsets,
    stalls: Stalls,
    restarts: RestartGrace,
    /// The last reported replication state of each node.
    replication_states: BTreeMap<NodeId, Replication>,
    /// For each replica of a reachable master, the time since which its offset has been unknown or under another
    /// replication ID.
    incomparable: BTreeMap<NodeId, Moment>,
}

impl PollHistory {
    /// Records a poll, and annotates it with information from earlier polls. `silent_agents` are the nodes whose agent
    /// has an open link but has stopped reporting.
    pub fn observe(
        &mut self,
        observations: &mut Observations,
        silent_agents: &BTreeSet<NodeId>,
        policy: Policy,
        now: Moment,
    ) {
        self.stalls.correct(observations, now);
        mark_frozen_hosts(observations, silent_agents);
        self.offsets.compare(observations, now);
        if policy == Policy::Store {
            self.restarts.apply(observations, now);
        }
    }

    /// The replicas that are to be recorded as lagging after this poll. One leaves `recorded` only on evidence.
    pub fn lagging(
        &mut self,
        recorded: &BTreeSet<NodeId>,
        members: &Members,
        observations: &Observations,
        now: Moment,
    ) -> BTreeSet<NodeId> {
        let views: BTreeMap<&NodeId, &View> = reachable_views(observations).map(|view| (&view.id, view)).collect();
        self.replication_states
            .extend(views.values().map(|view| (view.id.clone(), view.replication.clone())));
        self.replication_states.retain(|id, _| members.contains_key(id));
        let incomparable = std::mem::take(&mut self.incomparable);
        // A node that was forgotten may return while its master is down.
        let all_masters_reachable = members
            .iter()
            .all(|(id, member)| member.slots.is_empty() || views.contains_key(id));
        let mut lagging = recorded.clone();
        lagging.retain(|id| {
            members
                .get(id)
                .map_or(!all_masters_reachable, |member| member.slots.is_empty())
        });
        for (id, member) in members {
            let Role::Replica { of: master } = &member.role else {
                continue;
            };
            let is_master_up = views.contains_key(master);
            let lag = match self
                .replication_states
                .get(id)
                .and_then(|replication| self.offsets.lag_ms(master, replication))
            {
                Some(ms) => Duration::from_millis(ms),
                None if is_master_up => {
                    let since = incomparable.get(id).copied().unwrap_or(now);
                    self.incomparable.insert(id.clone(), since);
                    now.since(since)
                }
                None => Duration::ZERO,
            };
            let replication = views
                .get(id)
                .map(|view| &view.replication)
                .filter(|it| it.is_in_sync() && is_master_up);
            if lag > LAG_THRESHOLD {
                lagging.insert(id.clone());
            } else if replication
                .and_then(|it| self.offsets.measured_lag_ms(master, it))
                .is_some_and(|ms| ms <= CAUGHT_UP_MS)
            {
                lagging.remove(id);
            }
        }
        lagging
    }
}
