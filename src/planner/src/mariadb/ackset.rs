//! Adds replicas to the ack set and removes failed ones.
//!
//! Inputs: the committed ack set and the reports of the primary and its replicas. Rule: a new member is committed
//! before the primary accepts its acknowledgements. A failed member is first disconnected, and its removal is committed
//! once another member has the primary's whole binlog. The last member leaves only if unprotected commits are allowed
//! or every member's directory was replaced. Invariant: every replica that can acknowledge is in the committed set (I3
//! in docs/protocol.md).

mod join;
mod protection;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::mariadb::{Phase, Progress, ServerState};
use quorate_model::{Incarnation, NodeId};

use join::{check_join, propose};

use super::draft::Draft;
use super::explain::{AckSetChange, Action, RemovalCause, Wait};
use super::rewound::vouches;
use super::stream::{is_only_acknowledger, is_receiving_events, is_streaming};
use super::versions::outdated;
use super::view::{ClusterView, server_facts};

/// A member to remove, with the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Removal<'a> {
    pub(crate) node: &'a NodeId,
    why: RemovalCause<'a>,
}

/// The next member to remove, if any. Except for `all_members_lost` and `all_replaced`, a healthy member must remain.
pub(crate) fn next_removal<'a>(view: &ClusterView<'a>) -> Option<Removal<'a>> {
    if view.state.phase != Phase::Open || view.state.paused.is_some() {
        return None;
    }
    if let Some((node, why)) = all_members_lost(view).or_else(|| all_replaced(view)) {
        return Some(Removal { node, why });
    }
    let members = || view.state.ack_set.keys();
    let is_healthy = |other: &NodeId| fault(view, other).is_none() && is_receiving_events(view, other);
    // Failed members leave first: a member that awaits a rebuild still acknowledges, and may have to remain.
    let (node, why, healthy_member_remains) = match members().find_map(|node| Some((node, fault(view, node)?))) {
        Some((node, why)) => {
            let healthy_member_remains = members().any(|other| other != node && is_healthy(other));
            (node, why, healthy_member_remains)
        }
        None => {
            let to_rebuild = |node: &NodeId| view.state.rebuilds.contains_key(node);
            let node = members().find(|node| to_rebuild(node))?;
            let healthy_member_remains =
                members().any(|other| other != node && is_healthy(other) && !to_rebuild(other));
            (node, RemovalCause::ToBeRebuilt, healthy_member_remains)
        }
    };
    healthy_member_remains.then_some(Removal { node, why })
}

/// Returns one member and its fault if all members are lost and unprotected commits are allowed. All then leave at
/// once: a single remaining member would be accepted as proof of writes that only another one acknowledged.
fn all_members_lost<'a>(view: &ClusterView<'a>) -> Option<(&'a NodeId, RemovalCause<'a>)> {
    if !view.allows_unprotected() {
        return None;
    }
    let allows_unprotected = |node: &NodeId| view.state.rebuilds.get(node).is_some_and(|rebuild| rebuild.unprotected);
    let lost =
        |node: &'a NodeId| fault(view, node).or_else(|| allows_unprotected(node).then_some(RemovalCause::ToBeRebuilt));
    let members = view.state.ack_set.keys();
    let lost: Option<Vec<_>> = members.map(|node| Some((node, lost(node)?))).collect();
    lost?.into_iter().next()
}

/// Returns one member if every member's directory was replaced, so that none can ever vouch again. The primary has the
/// writes that they acknowledged, and replicates them to the new directories.
fn all_replaced<'a>(view: &ClusterView<'a>) -> Option<(&'a NodeId, RemovalCause<'a>)> {
    let replaced = |(node, incarnation): (&NodeId, &Incarnation)| {
        view.report(node)
            .is_some_and(|report| report.incarnation != *incarnation)
    };
    let (node, _) = view.state.ack_set.first_key_value()?;
    let all_members = view.state.ack_set.iter().all(replaced);
    all_members.then_some((node, RemovalCause::AllDirectoriesReplaced))
}

/// The replicas whose acknowledgements the primary should accept: the committed set without the member being removed.
pub(crate) fn desired_members(view: &ClusterView<'_>) -> BTreeSet<NodeId> {
    if view.state.paused.is_none() && !is_about_to_open(view) && all_members_lost(view).is_some() {
        return BTreeSet::new();
    }
    let removal = next_removal(view);
    view.state
        .ack_set
        .keys()
        .filter(|node| removal.as_ref().is_none_or(|removal| removal.node != *node))
        .cloned()
        .collect()
}

/// Whether the epoch is elected and a member can acknowledge its epoch row, so that the set needs no change yet.
fn is_about_to_open(view: &ClusterView<'_>) -> bool {
    view.state.phase == Phase::Elected && view.state.ack_set.keys().any(|node| is_streaming(view, node))
}

/// Adds a replica that has caught up, or removes one that failed. One change at a time.
pub(crate) fn adjust(view: &ClusterView<'_>, draft: &mut Draft) {
    let Some(primary) = view.state.primary.as_ref() else {
        return;
    };
    if is_about_to_open(view) {
        return;
    }
    if view.state.paused.is_some() {
        let is_member = |node| view.state.ack_set.contains_key(node) && removal_reason(view, node).is_none();
        if !view.non_primaries().all(is_member) {
            draft.wait_for(Action::AckSetChanges, Wait::Resume, None);
        }
        return;
    }
    if view.state.ack_set.is_empty() {
        if view.state.phase == Phase::Open {
            // Protection means that commits wait for an acknowledgement.
            protection::restore(view, primary, draft);
        }
        return;
    }
    if add(view, primary, draft) {
        return;
    }
    if view.state.phase != Phase::Open {
        open_unprotected(view, draft);
        return;
    }
    match next_removal(view) {
        Some(removal) => remove(view, primary, &removal, draft),
        None => {
            for node in view.state.ack_set.keys() {
                if let Some(why) = removal_reason(view, node) {
                    draft.wait_for(Action::Removal(node, why), Wait::AnotherHealthyMember, None);
                }
            }
        }
    }
}

/// Empties the ack set if no member can acknowledge the epoch row and unprotected commits are allowed. No client has
/// written in this epoch yet, so no proof depends on the members that leave.
fn open_unprotected(view: &ClusterView<'_>, draft: &mut Draft) {
    if let Some((node, why)) = all_members_lost(view) {
        let why = AckSetChange::OpensUnprotected(why);
        propose(view, BTreeMap::new(), node, why, draft);
    }
}

fn add(view: &ClusterView<'_>, primary: &NodeId, draft: &mut Draft) -> bool {
    for node in view
        .non_primaries()
        .filter(|node| !view.state.ack_set.contains_key(*node))
    {
        let Some(report) = view.fresh_report(node) else {
            continue;
        };
        match check_join(view, primary, report) {
            Ok(why) => {
                let mut ack_set = view.state.ack_set.clone();
                ack_set.insert(node.clone(), report.incarnation.clone());
                propose(view, ack_set, node, AckSetChange::Joins(why), draft);
                return true;
            }
            Err(waiting) => draft.wait_for(Action::Join(node), Wait::Join(waiting), None),
        }
    }
    false
}

/// Proposes the removal once the primary has disconnected the member and, normally, another member has the primary's
/// whole binlog.
fn remove(view: &ClusterView<'_>, primary: &NodeId, next_removal: &Removal<'_>, draft: &mut Draft) {
    let node = next_removal.node;
    let what = Action::Removal(node, next_removal.why);
    let Some(report) = view.fresh_report(primary) else {
        draft.wait_for(what, Wait::PrimaryReport(primary), None);
        return;
    };
    let serving = matches!(report.progress, Progress::Serving { epoch } if epoch == view.epoch());
    let Some(binlog_end) = server_facts(report).filter(|_| serving).map(|facts| &facts.binlog_pos) else {
        draft.wait_for(what, Wait::PrimaryToServe(primary), None);
        return;
    };
    let all_members = all_members_lost(view).is_some();
    if report.accepts_acks_from.contains(node) || (all_members && !report.accepts_acks_from.is_empty()) {
        draft.wait_for(what, Wait::MemberDisconnected { primary, node }, None);
        return;
    }
    if all_members {
        let why = AckSetChange::ContinuesUnprotected(next_removal.why);
        propose(view, BTreeMap::new(), node, why, draft);
        return;
    }
    if all_replaced(view).is_some() {
        let mut remaining_members = view.state.ack_set.clone();
        remaining_members.remove(node);
        propose(
            view,
            remaining_members,
            node,
            AckSetChange::LeavesReplaced(next_removal.why),
            draft,
        );
        return;
    }
    let mut ack_set = view.state.ack_set.clone();
    ack_set.remove(node);
    let mut remaining = view.state.ack_set.keys().filter(|member| *member != node);
    let caught_up_member = remaining.find(|member| {
        is_receiving_events(view, member)
            && view
                .report(member)
                .and_then(server_facts)
                .is_some_and(|facts| facts.received.covers(binlog_end))
    });
    match caught_up_member {
        Some(caught_up_member) => {
            let why = AckSetChange::Leaves {
                cause: next_removal.why,
                caught_up_member,
                binlog_end,
            };
            propose(view, ack_set, node, why, draft);
        }
        None => draft.wait_for(what, Wait::RemainingMemberCatchUp(binlog_end, node), None),
    }
}

/// Why a member should leave.
fn removal_reason<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> Option<RemovalCause<'a>> {
    let to_rebuild = view.state.rebuilds.contains_key(node);
    fault(view, node).or_else(|| to_rebuild.then_some(RemovalCause::ToBeRebuilt))
}

/// The member's fault, if any. Faults that may be transient count only after the policy's timeout, `replica_patience`.
fn fault<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> Option<RemovalCause<'a>> {
    let timeout = view.policy().replica_patience;
    let exceeds_timeout = |since: Duration| since > timeout && view.time_in_phase() > timeout;
    let silence = view.silence(node);
    let Some(report) = view.report(node) else {
        return exceeds_timeout(silence).then_some(RemovalCause::NeverReported(silence));
    };
    if exceeds_timeout(silence) {
        return Some(RemovalCause::Silent(silence));
    }
    if view.state.ack_set.get(node) != Some(&report.incarnation) {
        return Some(RemovalCause::DirectoryReplaced);
    }
    if !view.spec.nodes.contains_key(node) {
        return Some(RemovalCause::Undeclared);
    }
    let local_change = server_facts(report).and_then(|facts| facts.local_change.as_ref());
    if let Some(local_change) = local_change.filter(|_| !is_only_acknowledger(view, node)) {
        return Some(RemovalCause::LocalChange(local_change));
    }
    // Outdated: its server is older than the primary's, and another replica can acknowledge.
    if let Some(why) = outdated(view, node) {
        return Some(RemovalCause::Outdated(why));
    }
    if !vouches(view, report) && view.time_in_phase() > timeout {
        // There is no reason to wait longer: its received transactions are unavailable until they are salvaged.
        return Some(match &report.server {
            ServerState::Running { .. } => RemovalCause::CannotVouch,
            ServerState::Down { .. } | ServerState::Starting => RemovalCause::ServerDown,
        });
    }
    if let Some(why) = view.stall(node) {
        return Some(RemovalCause::Stuck(why));
    }
    let no_stream_since = view
        .observed
        .no_stream_since
        .get(node)
        .copied()
        .unwrap_or(view.observed.phase_since);
    let idle_for = match report.source_silence {
        Some(_) if !view.is_stream_idle(node) => return None,
        Some(silence) => silence,
        None => view.now.since(no_stream_since.max(view.observed.phase_since)),
    };
    if exceeds_timeout(idle_for) {
        return Some(match &report.server {
            ServerState::Down { .. } | ServerState::Starting => RemovalCause::ServerDownFor(idle_for),
            ServerState::Running { .. } => RemovalCause::NothingReceived(idle_for),
        });
    }
    None
}
