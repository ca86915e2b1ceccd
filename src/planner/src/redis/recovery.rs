//! Decides when a crashed master is restarted from its AOF instead of being replaced
//! (docs/decisions/redis-failover.md).
//!
//! Inputs: the replication offsets that the AOF covers, and those of the replicas. Rule: a restart is preferred only if
//! the AOF has everything that the best replica has, and that replica is known to lack writes.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::redis::{NodeId, Observation, Observations, View};

use super::candidate;
use super::cluster_view::ClusterView;
use super::text::AWAITING_RESTART;

/// Redis writes a batch to the AOF just before it replicates and acknowledges it. An AOF that is ahead by less shows no lost write.
const LAST_BATCH_BYTES: u64 = 1 << 20;
/// How long supervisors wait for the agent, which may itself be restarting, when the replica is known to lack writes.
const GAP_GRACE: Duration = Duration::from_secs(5);
/// The same after a replica was unresponsive. That slows down polls, so a gap may have gone unobserved.
const STALL_GRACE: Duration = Duration::from_secs(2);

/// The known extent of a stopped master's AOF, in replication offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AofExtent {
    /// The replication ID.
    pub replication_id: String,
    /// The master's last observed offset.
    pub observed_offset: u64,
    /// The AOF has every write up to this offset.
    pub covered_offset: u64,
    /// Whether it may have writes beyond `observed_offset`.
    pub has_unobserved: bool,
}

impl AofExtent {
    /// The bytes that a restart of `master` saves: none unless its best replica has a known gap and the AOF covers that replica.
    #[must_use]
    pub fn recoverable(&self, master: &NodeId, observations: &Observations) -> Option<u64> {
        let streams = replicas_of(master, observations).map(|view| &view.replication);
        let best = streams
            .filter(|it| it.replication_id == self.replication_id)
            .map(|it| it.offset)
            .max()?;
        let gap = self.covered_offset.checked_sub(best).filter(|gap| *gap > 0)?;
        (self.observed_offset > best || gap > LAST_BATCH_BYTES).then_some(gap)
    }

    /// Whether the AOF has writes that `successor` lacks; none if that is unknown.
    #[must_use]
    pub fn is_ahead_of(&self, successor: &NodeId, observations: &Observations) -> Option<bool> {
        let successor_offset = self.offset_of(successor, observations)?;
        if self.covered_offset > successor_offset {
            return Some(true);
        }
        (self.observed_offset <= successor_offset && !self.has_unobserved).then_some(false)
    }

    /// The offset up to which `successor` has the AOF's writes, if that is known.
    #[must_use]
    pub fn offset_of(&self, successor: &NodeId, observations: &Observations) -> Option<u64> {
        let (replication_id, offset) = ClusterView::new(observations)
            .views
            .get(successor)?
            .replication
            .previous_history
            .as_ref()?;
        (*replication_id == self.replication_id).then_some(*offset)
    }
}

/// The replicas of `master` that answer.
pub fn replicas_of<'a>(master: &'a NodeId, observations: &'a Observations) -> impl Iterator<Item = &'a View> {
    observations.values().filter_map(move |observation| match observation {
        Observation::Reachable(view) if view.master() == Some(master) => Some(view.as_ref()),
        _ => None,
    })
}

/// Whether a replica of `master` accepts connections without answering.
#[must_use]
pub fn has_stalled_replica(master: &NodeId, observations: &Observations) -> bool {
    candidate::unresponsive_replica(&ClusterView::new(observations), master).is_some()
}

/// Delays a supervisor's takeover that may lose writes, so that the master's agent decides first. Only the agent can read the AOF.
#[derive(Debug, Clone, Default)]
pub struct RestartGrace {
    /// When each address was last unresponsive.
    stalled: BTreeMap<String, Moment>,
    /// Since when each crashed master has had an eligible replica with a gap, by address.
    waiting: BTreeMap<String, Moment>,
}

impl RestartGrace {
    /// Reports such a master as busy during the grace period. A master whose host is unreachable gets none.
    pub fn apply(&mut self, observations: &mut Observations, now: Moment) {
        self.stalled.retain(|_, at| now.since(*at) < STALL_GRACE);
        let unresponsive = observations
            .iter()
            .filter(|(_, observation)| **observation == Observation::Unresponsive);
        self.stalled
            .extend(unresponsive.map(|(address, _)| (address.clone(), now)));
        self.waiting
            .retain(|address, _| !matches!(observations.get(address), None | Some(Observation::Reachable(_))));
        if !observations
            .values()
            .any(|observation| *observation == Observation::ConnectionRefused)
        {
            return;
        }
        let cluster = ClusterView::new(observations);
        let crashed = cluster
            .known_nodes()
            .filter(|id| cluster.observation(id) == Some(&Observation::ConnectionRefused));
        let awaiting_restart: Vec<String> = crashed
            .filter_map(|master| self.awaiting_restart(&cluster, master, now))
            .collect();
        for address in awaiting_restart {
            let why = AWAITING_RESTART.to_owned();
            observations.insert(address, Observation::Busy { why });
        }
    }

    fn awaiting_restart(&mut self, cluster: &ClusterView<'_>, master: &NodeId, now: Moment) -> Option<String> {
        let replica = candidate::choose(cluster, master).ok()?;
        let has_gap = cluster.views.get(replica)?.replication.behind_bytes > Some(0);
        if !has_gap && !self.stalled.contains_key(cluster.address(replica)?) {
            return None;
        }
        let address = cluster.address(master)?.to_owned();
        let since = *self.waiting.entry(address.clone()).or_insert(now);
        (now.since(since) < GAP_GRACE).then_some(address)
    }
}
