//! Chooses the operator's remedy for a blocked failover. No automatic action depends on it.
//!
//! Inputs: the ack set, and which nodes are lost, hung or out of disk space. Rule: steps that lose no data come first:
//! free disk space, cancel an optional rebuild, bring nodes back. `--accept-loss` is suggested only for nodes that are
//! permanently lost or can no longer vouch, together with the writes at risk.

use quorate_model::NodeId;
use quorate_model::mariadb::{AgentReport, GtidSet, PLANNER, Phase, Rebuild, RebuildStep, ServerFacts};

use super::explain::{FreeSpace, Remedy, StartNode, WritesAtRisk};
use super::rewound::{rewound, vouches};
use super::view::{ClusterView, is_revoked_for, server_facts};

/// The remedy for a failover that is blocked by missing nodes or full disks; none if it has another cause.
pub(crate) fn remediation<'a>(view: &ClusterView<'a>) -> Option<Remedy<'a>> {
    // Both a restart and a rebuild need free disk space, so that step comes first.
    let free_space_first =
        |full, then: Option<Remedy<'a>>| Remedy::FreeSpaceFirst(free_space(view, full), then.map(Box::new));
    let members = || view.state.ack_set.keys();
    if let Some(full) = members().find(|node| view.disk_stall(node).is_some()) {
        // If all members answer, they have every acknowledged write, and only a second node to acknowledge may be
        // missing.
        let then = if members().any(|member| is_missing(view, member)) {
            restore_nodes(view)
        } else {
            second_node(view).map(Remedy::StartSecondNode)
        };
        return Some(free_space_first(full, then));
    }
    let restore = restore_nodes(view)?;
    Some(match needed_node_with_full_disk(view) {
        Some(full) => free_space_first(full, Some(restore)),
        None => restore,
    })
}

/// Which nodes to bring back or give up. The cases are in order of precedence.
fn restore_nodes<'a>(view: &ClusterView<'a>) -> Option<Remedy<'a>> {
    let lost: Vec<&NodeId> = view
        .spec
        .nodes
        .keys()
        .filter(|node| is_lost_without_consent(view, node))
        .collect();
    let stopped_for_copy = lost.iter().copied().find(|node| has_cancellable_rebuild(view, node));
    let Some(most_advanced) = most_advanced(view) else {
        return (lost.len() == view.spec.nodes.len()).then_some(match stopped_for_copy {
            Some(node) => Remedy::StartAllNodesOrCancelRebuild(lost, node),
            None => Remedy::StartAllNodes(lost),
        });
    };
    if let Some(node) = stopped_for_copy {
        return Some(Remedy::CancelRebuild {
            node,
            risk: WritesAtRisk::MaybeOnMissingNodes(most_advanced),
            silent: lost
                .into_iter()
                .filter(|node| view.fresh_report(node).is_none())
                .collect(),
        });
    }
    let (unable_to_vouch, silent): (Vec<&NodeId>, Vec<&NodeId>) =
        lost.iter().partition(|node| cannot_vouch(view, node));
    if !unable_to_vouch.is_empty() {
        return Some(accept_loss_of_members(view, most_advanced, unable_to_vouch, silent));
    }
    await_nodes(view, most_advanced, lost)
}

/// The remedy for `members` that [can never vouch](cannot_vouch). The nodes in `silent` may still have their writes.
fn accept_loss_of_members<'a>(
    view: &ClusterView<'a>,
    most_advanced: &'a NodeId,
    members: Vec<&'a NodeId>,
    silent: Vec<&'a NodeId>,
) -> Remedy<'a> {
    if !silent.is_empty() {
        let risk = WritesAtRisk::MaybeOnMissingNodes(most_advanced);
        return Remedy::RestoreThenAcceptLossOfMembers { members, silent, risk };
    }
    let risk = risk_without_acknowledged_loss(view, most_advanced, &members)
        .unwrap_or(WritesAtRisk::Unrecoverable(most_advanced));
    Remedy::AcceptLossOfMembers {
        members,
        successor: most_advanced,
        risk,
    }
}

/// The remedy while the election waits for members that hang, or for `lost` nodes that may return with their data.
fn await_nodes<'a>(view: &ClusterView<'a>, most_advanced: &'a NodeId, lost: Vec<&'a NodeId>) -> Option<Remedy<'a>> {
    let members = view.state.ack_set.keys();
    let members: Vec<&NodeId> = members.filter(|member| is_missing(view, member)).collect();
    if !members.is_empty() && members.iter().all(|member| !lost.contains(member)) {
        return Some(Remedy::RestartHungMembers(members));
    }
    if lost.is_empty() {
        return None;
    }
    let others: Vec<&NodeId> = lost.iter().copied().filter(|node| *node != most_advanced).collect();
    let risk = match risk_without_acknowledged_loss(view, most_advanced, &lost) {
        Some(risk) => risk,
        None if members.contains(&most_advanced) && !others.is_empty() => {
            WritesAtRisk::MaybeOnOtherNodes(most_advanced, others)
        }
        None => WritesAtRisk::MaybeOnMissingNodes(most_advanced),
    };
    // The ack set members are enough. The old primary rarely is: under load, its binlog ends with commits that no
    // replica has.
    let old = view.state.primary.as_ref().or(view.state.deposed.as_ref());
    let needed = match old.filter(|old| view.state.ack_set.is_empty() && lost.contains(old)) {
        Some(old) => vec![old],
        None if members.is_empty() => lost.clone(),
        None => members,
    };
    Some(Remedy::RestoreOrAcceptLoss { needed, risk, lost })
}

/// The remaining risk, if it is known that no acknowledged write exists only on the `lost` nodes.
fn risk_without_acknowledged_loss<'a>(
    view: &ClusterView<'a>,
    most_advanced: &'a NodeId,
    lost: &[&'a NodeId],
) -> Option<WritesAtRisk<'a>> {
    let received = |node: &NodeId| {
        view.fresh_report(node)
            .and_then(server_facts)
            .map(|facts| &facts.received)
    };
    let required = &view.state.required;
    let has_received =
        |wanted: &GtidSet| wanted.covers(required) && received(most_advanced).is_some_and(|own| own.covers(wanted));
    // An epoch that has not opened has acknowledged nothing beyond what its election required.
    if view.state.phase == Phase::Elected && has_received(required) {
        return Some(WritesAtRisk::NoneBeforeOpening(most_advanced));
    }
    // Crash recovery truncates no acknowledged commit (docs/decisions/mariadb-durability.md).
    let has_returned = |old: &&NodeId| {
        let has_final_position = |report: &AgentReport| {
            view.is_registered(report) && is_revoked_for(report, view.epoch()) && rewound(view, report).is_none()
        };
        view.state.phase == Phase::Revoking
            && view.fresh_report(old).is_some_and(has_final_position)
            && received(old).is_some_and(has_received)
    };
    view.state.deposed.as_ref().filter(has_returned)?;
    Some(WritesAtRisk::OnlyUnconfirmed(most_advanced, lost.to_vec()))
}

/// The remedy if no acknowledged write is missing, but the best reachable node cannot apply one of them.
pub(crate) fn skip_transaction<'a>(view: &ClusterView<'a>) -> Option<Remedy<'a>> {
    if view
        .state
        .ack_set
        .keys()
        .any(|member| is_lost_without_consent(view, member))
    {
        return None;
    }
    let next_primary = most_advanced(view)?;
    let cannot_apply = |facts: &&ServerFacts| facts.apply_failure.is_some() && !facts.applied.covers(&facts.received);
    view.report(next_primary).and_then(server_facts).filter(cannot_apply)?;
    let mut old_primaries = view.state.primary.iter().chain(&view.state.deposed);
    let silent = old_primaries.find(|node| view.fresh_report(node).is_none())?;
    Some(Remedy::RestoreOrSkipTransaction { silent, next_primary })
}

/// Every disk that accepts no writes, starting with that of `first`.
pub(crate) fn free_space<'a>(view: &ClusterView<'a>, first: &'a NodeId) -> FreeSpace<'a> {
    let nodes = view.spec.nodes.keys();
    let more = nodes
        .filter(|node| *node != first && view.disk_stall(node).is_some())
        .collect();
    FreeSpace { first, more }
}

/// The step to start a second node, if only one is available and no replica could acknowledge its writes.
pub(crate) fn second_node<'a>(view: &ClusterView<'a>) -> Option<StartNode<'a>> {
    // A new directory is registered only once an epoch is open.
    let is_known = |node: &NodeId| view.report(node).is_some_and(|report| view.is_registered(report));
    let is_responsive =
        |node: &NodeId| view.fresh_report(node).and_then(server_facts).is_some() && view.server_hang(node).is_none();
    let is_available = |node: &&NodeId| is_known(node) && (is_responsive(node) || view.disk_stall(node).is_some());
    let is_alone = view.spec.nodes.keys().filter(is_available).count() < 2 && !view.allows_unprotected();
    is_alone.then(|| start_node(view))
}

/// The step to start another node, with the running ones that are ineligible because their directory is new.
pub(crate) fn start_node<'a>(view: &ClusterView<'a>) -> StartNode<'a> {
    let is_new = |node: &&NodeId| {
        view.fresh_report(node)
            .is_some_and(|report| !view.is_registered(report))
    };
    StartNode {
        ineligible: view.spec.nodes.keys().filter(is_new).collect(),
    }
}

/// Whether the election waits for this member: it hangs, or it is lost and no operator has declared that.
fn is_missing(view: &ClusterView<'_>, member: &NodeId) -> bool {
    is_lost_without_consent(view, member) || view.server_hang(member).is_some()
}

/// Whether the node is lost, and no operator has declared that.
fn is_lost_without_consent(view: &ClusterView<'_>, node: &NodeId) -> bool {
    is_lost(view, node) && loss_consent(view, node).is_none()
}

/// Whether the node has no reliable position: it is silent or down, has an unregistered directory, or does not vouch.
pub(crate) fn is_lost(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let vouching = view
        .fresh_report(node)
        .filter(|report| vouches(view, report) && view.is_registered(report));
    vouching.and_then(server_facts).is_none()
}

/// The rebuild with which an operator declared `node` lost, if there is one.
pub(crate) fn loss_consent<'a>(view: &ClusterView<'a>, node: &NodeId) -> Option<&'a Rebuild> {
    view.state.rebuilds.get(node).filter(|rebuild| rebuild.accept_loss)
}

/// Whether a reporting ack set member can never vouch for the writes that it acknowledged: its directory was replaced,
/// it is rewound, or it is revoked and cannot vouch.
fn cannot_vouch(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let (Some(acknowledged), Some(report)) = (view.state.ack_set.get(node), view.fresh_report(node)) else {
        return false;
    };
    let has_final_position = server_facts(report).is_some() && is_revoked_for(report, view.epoch());
    *acknowledged != report.incarnation
        || (view.state.phase == Phase::Revoking && has_final_position && !report.vouch)
        || rewound(view, report).is_some()
}

/// Whether a reporting node still has its old directory, and waits for a rebuild that an operator requested. The
/// directory may be intact, and counts again once the rebuild is cancelled.
pub(crate) fn has_cancellable_rebuild(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let (Some(rebuild), Some(report)) = (view.state.rebuilds.get(node), view.fresh_report(node)) else {
        return false;
    };
    let is_untouched = view
        .rebuild_progress(node)
        .is_none_or(|copy| copy.step != RebuildStep::Installing);
    let is_optional = rebuild.by != PLANNER && !rebuild.accept_loss;
    is_optional && is_untouched && report.incarnation == rebuild.incarnation && !report.pristine
}

/// A node with a full disk, if the next primary would otherwise have no replica to acknowledge its writes.
fn needed_node_with_full_disk<'a>(view: &ClusterView<'a>) -> Option<&'a NodeId> {
    let can_acknowledge = |node: &&NodeId| {
        view.state.ack_set.contains_key(*node) || (view.fresh_report(node).is_some() && view.disk_stall(node).is_none())
    };
    let is_alone = view.spec.nodes.keys().filter(can_acknowledge).count() < 2 && !view.allows_unprotected();
    let mut nodes = view.spec.nodes.keys();
    nodes.find(|node| is_alone && view.disk_stall(node).is_some())
}

/// The reachable candidate with the highest received GTID.
pub(crate) fn most_advanced<'a>(view: &ClusterView<'a>) -> Option<&'a NodeId> {
    let eligible = view.spec.nodes.iter().filter(|(_, spec)| spec.priority > 0);
    let candidates = eligible.filter_map(|(node, _)| {
        let facts: &ServerFacts = view
            .fresh_report(node)
            .filter(|report| view.is_registered(report))
            .and_then(server_facts)?;
        view.errant_gtids(facts).is_empty().then_some((node, facts))
    });
    let best = candidates.reduce(|best, other| {
        if best.1.received.covers(&other.1.received) {
            best
        } else {
            other
        }
    });
    best.map(|(node, _)| node)
}
