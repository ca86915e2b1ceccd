//! A node's metrics, for status pages and exporters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;
use std::time::Duration;

use openraft::Instant;
use openraft::async_runtime::WatchReceiver;
use serde::{Deserialize, Serialize};

use super::handle::Node;
use super::leadership::Role;
use crate::compatibility::UnsupportedEntry;
use crate::types::RaftId;

/// A member counts as alive if it responded within this many election timeouts.
const ALIVE_ELECTION_TIMEOUTS: u32 = 2;

/// A snapshot of a node's metrics.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeMetrics {
    /// This node's id.
    pub id: RaftId,
    /// The term.
    pub term: u64,
    /// The current leader.
    pub leader: Option<RaftId>,
    /// Whether Raft has stopped, and why.
    pub stopped: Option<String>,
    /// Last entry in the log.
    pub last_log: Option<u64>,
    /// Last entry known to be committed.
    pub committed: Option<u64>,
    /// Last entry applied here.
    pub applied: Option<u64>,
    /// Last entry in the snapshot.
    pub snapshot: Option<u64>,
    /// Last entry purged from the log.
    pub purged: Option<u64>,
    /// On the leader: the last entry that each member is known to hold.
    pub matched: BTreeMap<RaftId, Option<u64>>,
    /// On the leader: the time since each member last responded, in milliseconds.
    #[serde(rename = "answered_ms")]
    pub response_age_ms: BTreeMap<RaftId, u64>,
    /// On the leader: the members that have lost entries which they acknowledged. Their `matched` is out of date.
    #[serde(default)]
    pub rewound: BTreeSet<RaftId>,
    /// The first log entry that this build does not support. If set, this supervisor must be upgraded.
    #[serde(rename = "not_understood")]
    pub unsupported_entry: Option<UnsupportedEntry>,
}

impl Node {
    /// This node's metrics, or `None` before it has a log.
    #[must_use]
    pub fn metrics(&self) -> Option<NodeMetrics> {
        let running = self.inner.running.get()?;
        let response_ages = self.inner.response_ages();
        let rewound = self.inner.rewound_followers();
        let metrics = running.raft.metrics();
        let now = metrics.borrow_watched();
        let matched = now.replication.iter().flatten();
        Some(NodeMetrics {
            id: now.id,
            term: now.current_term,
            leader: now.current_leader,
            stopped: now.running_state.as_ref().err().map(ToString::to_string),
            last_log: now.last_log_index,
            committed: now.local_committed.map(|id| id.index),
            applied: now.last_applied.map(|id| id.index),
            snapshot: now.snapshot.map(|id| id.index),
            purged: now.purged.map(|id| id.index),
            matched: matched.map(|(id, matched)| (*id, matched.map(|id| id.index))).collect(),
            response_age_ms: response_ages
                .into_iter()
                .map(|(id, age)| (id, u64::try_from(age.as_millis()).unwrap_or(u64::MAX)))
                .collect(),
            rewound,
            unsupported_entry: self.inner.compatibility.first_unsupported().borrow().clone(),
        })
    }
}

impl super::Inner {
    /// On the leader: whether the member is this node or has just responded.
    pub(crate) fn is_alive(&self, id: RaftId) -> bool {
        let alive_for = self.config.profile.election_max() * ALIVE_ELECTION_TIMEOUTS;
        self.identity().is_some_and(|me| me.node_id == id)
            || self.response_ages().get(&id).is_some_and(|age| *age < alive_for)
    }

    /// The time since this node was elected; zero unless it leads.
    pub(crate) fn led_for(&self) -> Duration {
        let leadership = *self.leadership.borrow();
        if leadership.role == Role::Leader {
            leadership.since.elapsed()
        } else {
            Duration::ZERO
        }
    }

    /// On the leader: the members that rejected their last heartbeat of this term.
    pub(crate) fn rewound_followers(&self) -> BTreeSet<RaftId> {
        let Some(raft) = self.raft() else {
            return BTreeSet::new();
        };
        let metrics = raft.metrics();
        let now = metrics.borrow_watched();
        let conflicts = self.heartbeat_conflicts.lock().unwrap_or_else(PoisonError::into_inner);
        let members = now.replication.iter().flatten().map(|(id, _)| *id);
        members
            .filter(|id| conflicts.get(id) == Some(&now.current_term))
            .collect()
    }

    /// On the leader: the time since each other member last responded.
    pub(crate) fn response_ages(&self) -> BTreeMap<RaftId, Duration> {
        let Some(raft) = self.raft() else {
            return BTreeMap::new();
        };
        let metrics = raft.metrics();
        let now = metrics.borrow_watched();
        let response_ages = now.heartbeat.iter().flatten();
        response_ages
            .filter_map(|(id, at)| at.map(|at| (*id, at.elapsed())))
            .collect()
    }
}
