//! Decides whether a replica may join the ack set.
//!
//! It must be healthy, registered, streaming steadily from the primary, free of errant transactions and nearly caught
//! up.

use std::collections::BTreeMap;

use quorate_model::mariadb::{AgentReport, Evidence};
use quorate_model::{Change, Incarnation, NodeId};

use crate::mariadb::draft::Draft;
use crate::mariadb::explain::{AckSetChange, JoinWait, JoiningReplica, Reason};
use crate::mariadb::rewound::vouches;
use crate::mariadb::stream::{is_only_acknowledger, is_streaming};
use crate::mariadb::versions::outdated;
use crate::mariadb::view::{ClusterView, server_facts};

/// A replica that lacks more transactions than this does not join yet.
const JOIN_MISSING_MAX: u64 = 100;

/// Returns why the replica may join the ack set, or the condition that it must meet first.
pub(crate) fn check_join<'a>(
    view: &ClusterView<'a>,
    primary: &'a NodeId,
    report: &'a AgentReport,
) -> Result<JoiningReplica<'a>, JoinWait<'a>> {
    let node = &report.node;
    if view.state.rebuilds.contains_key(node) {
        return Err(JoinWait::RebuildEnd);
    }
    if let Some(why) = view.disk_stall(node) {
        return Err(JoinWait::WritableDisk(why));
    }
    if let Some(why) = view.server_hang(node) {
        return Err(JoinWait::ServerResponse(why));
    }
    if !view.is_registered(report) {
        return Err(JoinWait::Registration(node));
    }
    if !is_streaming(view, node) {
        return Err(JoinWait::Stream(primary));
    }
    // Joining is stricter than staying, so that a member does not flap. The check is skipped if commits wait and no
    // member is streaming.
    let is_urgent = !view.state.unprotected && !view.state.ack_set.keys().any(|member| is_streaming(view, member));
    if !is_urgent && !is_stream_steady(view, node) {
        return Err(JoinWait::SteadyStream(primary));
    }
    if !vouches(view, report) {
        return Err(JoinWait::Vouching);
    }
    let Some(replica_facts) = server_facts(report).filter(|facts| view.errant_gtids(facts).is_empty()) else {
        return Err(JoinWait::NoErrantTransactions);
    };
    if let Some(local_change) = replica_facts
        .local_change
        .as_ref()
        .filter(|_| !is_only_acknowledger(view, node))
    {
        return Err(JoinWait::RebuildOfLocalChange(local_change));
    }
    if let Some(why) = outdated(view, node) {
        return Err(JoinWait::Upgrade(why));
    }
    let primary_facts = view.report(primary).and_then(server_facts);
    let missing = primary_facts.map_or(0, |primary_facts| {
        replica_facts.received.missing_count(&primary_facts.binlog_pos)
    });
    if missing > JOIN_MISSING_MAX {
        return Err(JoinWait::CatchUp(missing));
    }
    Ok(JoiningReplica { primary, missing })
}

pub(crate) fn propose(
    view: &ClusterView<'_>,
    ack_set: BTreeMap<NodeId, Incarnation>,
    about: &NodeId,
    why: AckSetChange<'_>,
    draft: &mut Draft,
) {
    draft.because(about, Reason::AckSet(why));
    draft.change(Change::AckSetChanged {
        epoch: view.epoch(),
        ack_set,
        evidence: vec![Evidence::new(about, why)],
    });
}

/// Whether the replica's stream is active, and has not been idle within the policy's replica timeout,
/// `replica_patience`.
fn is_stream_steady(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let last_idle_at = view.observed.last_idle_at.get(node);
    let was_recently_idle = last_idle_at.is_some_and(|at| view.now.since(*at) <= view.policy().replica_patience);
    !was_recently_idle && !view.observed.idle_since.contains_key(node)
}
