//! A node's metrics, for status pages and exporters.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::Instant;
use openraft::async_runtime::WatchReceiver;
use serde::{Deserialize, Serialize};

use super::handle::Node;
use crate::compatibility::UnsupportedEntry;
use crate::types::RaftId;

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
            unsupported_entry: self.inner.compatibility.first_unsupported().borrow().clone(),
        })
    }
}

impl super::Inner {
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
