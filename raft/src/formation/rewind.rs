//! Detects that this node's disk is an old copy, such as a restored VM snapshot, and prepares to rejoin under a new id.
//!
//! Rule: a node is rewound if its log ends before a committed entry that it has acknowledged to the leader. No correct
//! node ever drops such an entry, however slow it is and however often it restarts. Invariant: the log is given up only
//! after the others have committed an entry without this node. Until then it does not campaign, and votes only for
//! candidates that have the entry.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::async_runtime::WatchReceiver;
use tokio::sync::{Notify, watch};

use super::joining;
use super::probe::{self, PeerStatuses};
use super::status::Formation;
use crate::identity::Identity;
use crate::net::Phase;
use crate::node::Inner;
use crate::set_aside;
use crate::types::{LogId, RaftId};

/// This node's evidence that it is rewound.
#[derive(Debug, Default)]
pub(crate) struct Rewind {
    /// An append request was answered with a conflict since the last check.
    conflicted: AtomicBool,
    pub(super) conflict: Notify,
    /// The last committed entry that this id has acknowledged, while the log lacks it.
    pub(crate) forgotten: watch::Sender<Option<LogId>>,
}

impl Rewind {
    /// Requests a check. Conflicts are normal after an election, so this alone proves nothing.
    pub(crate) fn record_conflict(&self) {
        self.conflicted.store(true, Ordering::Relaxed);
        self.conflict.notify_one();
    }

    /// Whether a candidate whose log ends at `last_log_id` lacks an entry that this node has forgotten.
    pub(crate) fn forbids_vote(&self, last_log_id: Option<LogId>) -> bool {
        last_log_id < *self.forgotten.borrow()
    }
}

impl Inner {
    /// On the leader: the last committed entry that each member has acknowledged.
    pub(crate) fn acknowledged(&self) -> Vec<(RaftId, LogId)> {
        let Some(raft) = self.raft() else {
            return Vec::new();
        };
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let matched = metrics.replication.iter().flatten();
        matched
            .filter_map(|(id, matched)| Some((*id, (*matched).min(metrics.local_committed)?)))
            .collect()
    }
}

/// Compares the log with the leader's record of it. Returns `None` unless this node is rewound.
pub(super) async fn check(inner: &Arc<Inner>, me: &Identity) -> Option<Formation> {
    let known = *inner.rewind.forgotten.borrow();
    if !inner.rewind.conflicted.swap(false, Ordering::Relaxed) && known.is_none() {
        return None;
    }
    let statuses = probe::query_statuses(inner).await;
    let acknowledged = acknowledged_by(me, &statuses).max(known)?;
    // The log is read after the leader's record, and from Raft's state, because the metrics can lag behind a reply.
    let last_log_id = inner.raft()?.with_raft_state(|state| state.log_ids.last().copied());
    let is_rewound = last_log_id.await.ok()? < Some(acknowledged);
    inner.rewind.forgotten.send_replace(is_rewound.then_some(acknowledged));
    if !is_rewound {
        return None;
    }
    if known.is_none() {
        tracing::warn!(
            acknowledged = acknowledged.index,
            "the Raft log lacks entries that this supervisor has acknowledged: its disk is an old copy"
        );
    }
    Some(prepare_rejoin(inner, me, &statuses).await)
}

fn acknowledged_by(me: &Identity, statuses: &PeerStatuses) -> Option<LogId> {
    let responses = statuses.responses.iter().filter_map(|(_, answer)| answer.as_ref().ok());
    responses
        .filter(|it| matches!(&it.phase, Phase::Running { cluster_id, .. } if *cluster_id == me.cluster_id))
        .flat_map(|it| &it.acknowledged)
        .filter_map(|(id, log_id)| (*id == me.node_id).then_some(*log_id))
        .max()
}

/// Whether the group knows this very supervisor under a later id, so that the disk is from before its last rejoin.
pub(super) async fn is_superseded(inner: &Inner, me: &Identity, statuses: &PeerStatuses) -> bool {
    let Some(own) = inner.config.own_member() else {
        return false;
    };
    let has_later_id = statuses.running().any(|(_, phase)| match phase {
        Phase::Running { members, .. } => members
            .iter()
            .any(|(id, member)| *id > me.node_id && member.name == own.name && member.raft_addr == own.raft_addr),
        Phase::IdAssigned { .. } | Phase::Empty => false,
    });
    // The address may lead to another machine by now, whose place this node must not take.
    has_later_id
        && probe::query_status(inner, own)
            .await
            .is_ok_and(|it| matches!(it.phase, Phase::Running { node_id, .. } if node_id == me.node_id))
}

/// Stops Raft so that the next start joins with an empty disk, provided that the group can admit this node.
pub(super) async fn prepare_rejoin(inner: &Arc<Inner>, me: &Identity, statuses: &PeerStatuses) -> Formation {
    let waiting = |detail| Formation::Rewound { id: me.node_id, detail };
    // The leader commits an entry for each id, which proves that it has a quorum without this log. The id stays unused.
    if let Err(detail) = joining::obtain_id(inner, statuses).await {
        return waiting(detail);
    }
    if let Err(error) = set_aside::request(&inner.config.data_dir) {
        return waiting(format!("cannot write to {}: {error}", inner.config.data_dir.display()));
    }
    if let Some(raft) = inner.raft()
        && let Err(error) = raft.shutdown().await
    {
        tracing::warn!(%error, "Raft ended abnormally");
    }
    Formation::RejoinPending
}
