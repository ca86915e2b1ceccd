//! Rebuilds a node that cannot recover by itself, or that an operator named.
//!
//! ```text
//!  needs ─► RebuildBegan (committed) ─► leaves the ack set ─► Task::Rebuild ─► new directory registered
//! ```
//!
//! Rule: one node is copied at a time, and a running copy continues through a failover. Invariant: a directory is not
//! touched while a safety proof may depend on it (I3 and I12 in docs/protocol.md). A replica that has stopped applying
//! may have the only second copy of acknowledged writes in its relay logs.

use std::time::Duration;

use quorate_model::mariadb::{Observations, PLANNER, Phase, RebuildPolicy, State, Task, space_for_copy};
use quorate_model::{Change, Moment, NodeId};

use super::draft::Draft;
use super::explain::{Action, CancelCause, NoStandaloneSource, Reason, RebuildWait, Refusal, Wait};
use super::forecast::standalone_candidate;
use super::needs::{RebuildNeed, rebuild_need};
use super::refused::Refused;
use super::register::proof_dependency;
use super::source::choose_source;
use super::stream::is_receiving_events;
use super::view::{ClusterView, server_facts};
use super::{seed, service};

/// A rebuild whose node is silent for longer no longer blocks other rebuilds.
const INACTIVE_AFTER: Duration = Duration::from_secs(30);

/// Cancels an obsolete rebuild or begins the next one, and records why the others are deferred.
pub(crate) fn begin(view: &ClusterView<'_>, draft: &mut Draft) {
    if cancel_obsolete(view, draft) {
        return;
    }
    for node in view
        .state
        .rebuilds
        .keys()
        .filter(|node| view.fresh_report(node).is_none())
    {
        draft.wait_for(Action::RebuildOfSilentNode(node), Wait::AgentReport, None);
    }
    let mut begun = false;
    for node in view
        .non_primaries()
        .filter(|node| !view.state.rebuilds.contains_key(*node))
    {
        let Some((need, record)) = rebuild_need(view, node).zip(view.state.nodes.get(node)) else {
            continue;
        };
        let what = Action::Rebuild(node, need.why);
        if let Some((waiting, until)) = obstacle(view, node, &need) {
            draft.wait_for(what, Wait::Rebuild(waiting), until);
        } else if begun {
            draft.wait_for(what, Wait::PreviousRebuild, None);
        } else {
            begun = true;
            draft.because(node, Reason::CannotRecover(need.why));
            draft.change(Change::RebuildBegan {
                node: node.clone(),
                incarnation: record.incarnation.clone(),
                source: None,
                unprotected: false,
                accept_loss: false,
                why: need.why.into(),
            });
        }
    }
}

/// The condition that defers an automatic rebuild, and its deadline.
fn obstacle<'a>(
    view: &ClusterView<'a>,
    node: &'a NodeId,
    need: &RebuildNeed<'_>,
) -> Option<(RebuildWait<'a>, Option<Moment>)> {
    if view.in_maintenance(node) {
        return Some((RebuildWait::MaintenanceOrOperator(node), None));
    }
    let foreign_seed = seed::seed_of(view, node).into_iter().collect();
    if !view.state.timeline.errant(&foreign_seed).is_empty() {
        return Some((RebuildWait::ForeignSeed(node), None));
    }
    if view.policy().rebuild == RebuildPolicy::Manual {
        return Some((RebuildWait::ManualPolicy(node), None));
    }
    let record = view.state.nodes.get(node);
    if view.state.cancelled_rebuilds.get(node) == record.map(|record| &record.incarnation) {
        return Some((RebuildWait::CancelledByOperator(node), None));
    }
    if view.state.paused.is_some() {
        return Some((RebuildWait::Resume, None));
    }
    if need.until.is_some() {
        let waiting = if need.backoff {
            RebuildWait::Backoff(node)
        } else {
            RebuildWait::GracePeriod
        };
        return Some((waiting, need.until));
    }
    if let Some(other) = active_rebuilds(view).next() {
        return Some((RebuildWait::OtherRebuild(other), None));
    }
    if let Err(why) = check_may_leave_ack_set(view, node) {
        return Some((why, None));
    }
    choose_source(view, node, None, None)
        .err()
        .map(|why| (RebuildWait::Source(why), None))
}

/// The last member that can acknowledge never leaves the ack set.
fn check_may_leave_ack_set<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> Result<(), RebuildWait<'a>> {
    let can_acknowledge = |other: &&NodeId| {
        *other != node && !view.state.rebuilds.contains_key(*other) && is_receiving_events(view, other)
    };
    if !view.state.ack_set.contains_key(node) || view.state.ack_set.keys().any(|other| can_acknowledge(&other)) {
        return Ok(());
    }
    Err(RebuildWait::AnotherMember(node))
}

/// The nodes with a committed rebuild that are reporting and not deferred.
fn active_rebuilds<'a>(view: &ClusterView<'a>) -> impl Iterator<Item = &'a NodeId> {
    let view = *view;
    let committed = view.state.rebuilds.keys();
    committed.filter(move |node| view.silence(node) <= INACTIVE_AFTER && !is_deferred(&view, node))
}

/// An automatic rebuild that has not started copying waits while its node is in maintenance.
fn is_deferred(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let automatic = view
        .state
        .rebuilds
        .get(node)
        .is_some_and(|rebuild| rebuild.by == PLANNER);
    automatic && view.in_maintenance(node) && view.rebuild_progress(node).is_none()
}

/// Cancels the rebuild of a node that has become the primary or is no longer declared. Returns whether it did.
fn cancel_obsolete(view: &ClusterView<'_>, draft: &mut Draft) -> bool {
    // A node that was declared lost and is silent is the primary only nominally.
    let is_declared_lost = |node: &NodeId| view.state.rebuilds.get(node).is_some_and(|rebuild| rebuild.accept_loss);
    let is_primary = |node: &NodeId| {
        view.state.primary.as_ref() == Some(node) && (view.fresh_report(node).is_some() || !is_declared_lost(node))
    };
    let obsolete = |node: &&NodeId| is_primary(node) || !view.spec.nodes.contains_key(*node);
    let Some(node) = view
        .state
        .rebuilds
        .keys()
        .find(obsolete)
        .filter(|_| view.state.paused.is_none())
    else {
        return false;
    };
    let why = if is_primary(node) {
        CancelCause::BecamePrimary
    } else {
        CancelCause::Undeclared
    };
    draft.because(node, Reason::RebuildCancelled(why));
    draft.change(Change::RebuildCancelled {
        node: node.clone(),
        why: why.into(),
    });
    true
}

/// Orders the node's committed rebuild if it can run now, and returns whether it gave an order. Otherwise the node
/// keeps its usual role.
pub(crate) fn order(view: &ClusterView<'_>, node: &NodeId, draft: &mut Draft) -> bool {
    let Some(rebuild) = view.state.rebuilds.get(node) else {
        return false;
    };
    let what = Action::CommittedRebuild(node, rebuild);
    if let Some(why) = proof_dependency(view, node) {
        draft.wait_for(what, Wait::ProofDependency(why), None);
        return false;
    }
    if view
        .report(node)
        .is_some_and(|report| report.incarnation != rebuild.incarnation)
    {
        let task = Task::Revoke;
        draft.order(node, task, Reason::AwaitsRegistration);
        return true;
    }
    let copy = view.rebuild_progress(node);
    let waiting = if is_deferred(view, node) {
        Err(RebuildWait::Maintenance)
    } else if let Some(first) = next_in_turn(view).filter(|first| *first != node) {
        Err(RebuildWait::OtherRebuild(first))
    } else if view.state.paused.is_some() && copy.is_none() {
        Err(RebuildWait::Resume)
    } else {
        let from = copy.map(|copy| &copy.source);
        // If there is no other source, a running copy waits for its current one.
        let source = choose_source(view, node, rebuild.source.as_ref(), from);
        source.or_else(|why| {
            from.filter(|from| should_wait_for_source(view, from))
                .ok_or(RebuildWait::Source(why))
        })
    };
    let source = match waiting {
        Ok(source) => source,
        Err(why) => {
            draft.wait_for(what, Wait::Rebuild(why), None);
            return false;
        }
    };
    let Some(address) = view.spec.nodes.get(source).map(|spec| spec.door.clone()) else {
        draft.wait_for(what, Wait::NodeDeclaration(source), None);
        return false;
    };
    let task = Task::Rebuild {
        operation: rebuild.operation.clone(),
        source: source.clone(),
        source_door: address,
    };
    let because = Reason::Rebuilds(source, rebuild);
    draft.order(node, task, because);
    true
}

/// Whether an unavailable source is worth waiting for: it is declared and not known to have errant transactions.
fn should_wait_for_source(view: &ClusterView<'_>, source: &NodeId) -> bool {
    let facts = view.report(source).and_then(server_facts);
    view.spec.nodes.contains_key(source) && facts.is_none_or(|facts| view.errant_gtids(facts).is_empty())
}

/// The node whose turn it is: one that is already copying, otherwise the oldest rebuild.
fn next_in_turn<'a>(view: &ClusterView<'a>) -> Option<&'a NodeId> {
    let free = active_rebuilds(view).filter(|node| proof_dependency(view, node).is_none());
    free.min_by_key(|node| {
        let rebuild = view.state.rebuilds.get(*node);
        let is_copying = view.rebuild_progress(node).is_some();
        (!is_copying, rebuild.map(|rebuild| rebuild.at), *node)
    })
}

/// The source from which `node` would be rebuilt now. This is the dry run and the check before the commit.
/// `unprotected` lets commits continue without protection during the rebuild.
///
/// # Errors
///
/// The rebuild is not possible now. The error includes the next step.
pub fn rebuild_precheck(
    state: &State,
    observed: &Observations,
    now: Moment,
    node: &NodeId,
    from: Option<&NodeId>,
    unprotected: bool,
) -> Result<NodeId, Refused> {
    let Some(view) = ClusterView::new(state, observed, now).filter(|view| view.state.phase != Phase::Forming) else {
        return Err(Refusal::NoPrimaryYet.into());
    };
    let is_primary = |primary: &NodeId| view.state.phase == Phase::Open && view.fresh_report(primary).is_some();
    if !state.primary.as_ref().is_some_and(is_primary) {
        let refusal = if unprotected {
            Refusal::CannotOpenAlone
        } else {
            Refusal::NoWorkingPrimary
        };
        return Ok(standalone_source(&view, node, from, unprotected).map_err(refusal)?);
    }
    if state.primary.as_ref() == Some(node) {
        return Err(Refusal::RebuildOfPrimary(node).into());
    }
    if !unprotected {
        check_may_leave_ack_set(&view, node).map_err(Refusal::LastAcknowledger)?;
    }
    // With `unprotected`, the node may be absent: it is rebuilt when its machine returns.
    let is_present = view.fresh_report(node).is_some_and(|report| view.is_registered(report));
    if !unprotected && !is_present {
        return Err(Refusal::NodeAbsent(node, view.silence(node)).into());
    }
    let source = choose_source(&view, node, from, None)
        .cloned()
        .map_err(Refusal::NoSource)?;
    // While writes are blocked, `unprotected` ends the outage, and the copy can wait for space. The disk of an absent
    // node is unknown.
    let ends_outage = unprotected && service::blocked(&view).is_some();
    match lacking_space(&view, node, &source).filter(|_| is_present && !ends_outage) {
        // The rebuild would only wait for space, possibly with unprotected commits all that time.
        Some(refusal) => Err(refusal.into()),
        None => Ok(source),
    }
}

/// The node that becomes primary without a replica, if the failover is blocked and the operator allows unprotected
/// commits. It is the source once its epoch opens.
fn standalone_source<'a>(
    view: &ClusterView<'a>,
    node: &'a NodeId,
    from: Option<&'a NodeId>,
    unprotected: bool,
) -> Result<NodeId, NoStandaloneSource<'a>> {
    let Some(blocked) = service::blocked(view) else {
        return Err(NoStandaloneSource::PrimaryChanging);
    };
    if !unprotected {
        return Err(NoStandaloneSource::NeedsUnprotected(blocked.blocker));
    }
    let next_primary = standalone_candidate(view).map_err(NoStandaloneSource::NoCandidate)?;
    if next_primary == node {
        return Err(NoStandaloneSource::WouldBePrimary(node));
    }
    match from {
        Some(from) if from != next_primary => Err(NoStandaloneSource::OnlySource(next_primary)),
        _ => Ok(next_primary.clone()),
    }
}

/// Why a copy of `source` does not fit beside the current data of `node`, if that is known.
fn lacking_space<'a>(view: &ClusterView<'_>, node: &'a NodeId, source: &NodeId) -> Option<Refusal<'a>> {
    let needed = space_for_copy(view.report(source)?.data_bytes) >> 20;
    let report = view.report(node)?;
    let free = report.probes.space?.free.saturating_add(report.reclaimable_bytes) >> 20;
    (free < needed).then_some(Refusal::NoSpace {
        node,
        needed_mib: needed,
        free_mib: free,
    })
}
