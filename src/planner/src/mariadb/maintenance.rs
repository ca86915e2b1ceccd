//! Maintenance mode: whether a node may enter it, and the switchover away from a primary that has.
//!
//! The node keeps replicating, and stays in the ack set for as long as it runs. Maintenance only orders candidates that are
//! already safe, so no failover proof depends on it.

use std::time::Duration;

use quorate_model::mariadb::{EmptyAckSet, Evidence, Observations, Phase, State};
use quorate_model::{Cause, Change, Moment, NodeId};

use super::draft::Draft;
use super::explain::{Action, EpochFact, MaintenanceEffect, Reason, Refusal, SwitchoverCause, Wait};
use super::refused::Refused;
use super::stream::is_receiving_events;
use super::switchover::precheck;
use super::view::{ClusterView, is_revoked_for, server_facts};

/// Each attempt interrupts writes, so a failed switchover is not repeated at once.
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// How long an election waits for other running replicas before it promotes a node in maintenance.
const ELECTION_WAIT: Duration = Duration::from_secs(1);

/// What entering (`on`) or leaving maintenance would do, one line per effect. This is the dry run and the check before the commit.
///
/// # Errors
///
/// The request is invalid, or stopping the node would stop writes.
pub fn maintenance_precheck(
    state: &State,
    observed: &Observations,
    now: Moment,
    node: &NodeId,
    on: bool,
) -> Result<Vec<String>, Refused> {
    let Some(view) = ClusterView::new(state, observed, now).filter(|view| view.spec.nodes.contains_key(node)) else {
        return Err(Refusal::NodeNotDeclared(node).into());
    };
    if !state.supports_maintenance() {
        return Err(Refusal::LogFormatTooOld(state.format).into());
    }
    if view.in_maintenance(node) == on {
        let refusal = if on {
            Refusal::AlreadyInMaintenance(node)
        } else {
            Refusal::NotInMaintenance(node)
        };
        return Err(refusal.into());
    }
    let effects = if on {
        enter(&view, node)?
    } else {
        vec![MaintenanceEffect::ReturnsToService(node)]
    };
    Ok(effects.into_iter().map(String::from).collect())
}

fn enter<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> Result<Vec<MaintenanceEffect<'a>>, Refusal<'a>> {
    let is_open = |primary: &&NodeId| {
        view.state.phase == Phase::Open && view.fresh_report(primary).and_then(server_facts).is_some()
    };
    let Some(primary) = view.state.primary.as_ref().filter(is_open) else {
        return Err(Refusal::FailoverMayNeedNode(node));
    };
    let replicas = remaining_replicas(view, primary, node)?;
    let mut effects = Vec::new();
    if node == primary {
        effects.push(MaintenanceEffect::Switchover {
            node,
            target: successor(view)?,
        });
    }
    effects.push(MaintenanceEffect::NoReads(node));
    effects.push(MaintenanceEffect::NoRebuildOrPromotion(node));
    match replicas {
        0 => effects.push(MaintenanceEffect::WritesUnprotected(node)),
        1 if !view.allows_unprotected() => effects.push(MaintenanceEffect::NoSpareReplica(node)),
        _ => {}
    }
    Ok(effects)
}

/// How many replicas could still acknowledge writes if `node` and all nodes in maintenance were stopped.
fn remaining_replicas<'a>(view: &ClusterView<'a>, primary: &'a NodeId, node: &'a NodeId) -> Result<usize, Refusal<'a>> {
    let stays_in_service = |other: &NodeId| other != node && !view.in_maintenance(other);
    let acknowledges = |other: &NodeId| {
        view.state.ack_set.contains_key(other)
            && !view.state.rebuilds.contains_key(other)
            && is_receiving_events(view, other)
            && view.stall(other).is_none()
            && view.fresh_report(other).is_some_and(|report| !report.wants_handover)
    };
    let nodes = view.spec.nodes.keys();
    let left = nodes
        .filter(|other| stays_in_service(other) && (*other == primary || acknowledges(other)))
        .count();
    let needed = if view.policy().empty_ack_set == EmptyAckSet::Degrade {
        1
    } else {
        2
    };
    if left < needed {
        return Err(Refusal::WouldStopWrites { node, left, needed });
    }
    Ok(left - 1)
}

fn successor<'a>(view: &ClusterView<'a>) -> Result<&'a NodeId, Refusal<'a>> {
    if view.state.paused.is_some() {
        return Err(Refusal::Paused);
    }
    let target = precheck(view, None)?;
    if view.report(target).is_some_and(|report| report.wants_handover) {
        return Err(Refusal::TargetStopping(target));
    }
    Ok(target)
}

/// Begins a switchover if the primary is in maintenance.
pub(crate) fn switch_away(view: &ClusterView<'_>, draft: &mut Draft) {
    let Some(primary) = view.state.primary.as_ref().filter(|node| view.in_maintenance(node)) else {
        return;
    };
    if draft
        .changes
        .iter()
        .any(|change| matches!(change, Change::Begin { .. }))
    {
        return;
    }
    let what = Action::SwitchoverForMaintenance(primary);
    let retry_at = view.observed.phase_since.after(RETRY_AFTER);
    match remaining_replicas(view, primary, primary).and_then(|_| successor(view)) {
        Err(refused) => draft.wait_for(what, Wait::MaintenanceSuccessor(refused), None),
        Ok(_) if last_promotion_failed(view) && view.now < retry_at => {
            draft.wait_for(what, Wait::PromotionRetryDelay, Some(retry_at));
        }
        Ok(target) => {
            let fact = EpochFact::PrimaryInMaintenance { primary, target };
            draft.because(primary, Reason::Observed(fact));
            draft.change(Change::Begin {
                epoch: view.epoch().next(),
                cause: Cause::Switchover {
                    target: None,
                    why: SwitchoverCause::Maintenance(primary).into(),
                },
                evidence: vec![Evidence::new(primary, fact)],
            });
        }
    }
}

/// Whether the current epoch is an aborted switchover, or replaced a candidate that did not open.
fn last_promotion_failed(view: &ClusterView<'_>) -> bool {
    view.state.history.back().is_some_and(|epoch| {
        let aborted = matches!(epoch.cause, Cause::Switchover { .. }) && epoch.primary == epoch.deposed;
        aborted || epoch.cause == Cause::CandidateLost
    })
}

/// Holds back the election of a node in maintenance that may be the best candidate only because it reported first.
pub(crate) fn delays_election(view: &ClusterView<'_>, best: &NodeId, draft: &mut Draft) -> bool {
    let is_pending = |node: &NodeId| {
        !view.in_maintenance(node)
            && view.state.deposed.as_ref() != Some(node)
            && view
                .fresh_report(node)
                .is_some_and(|report| server_facts(report).is_some() && !is_revoked_for(report, view.epoch()))
    };
    let should_wait =
        view.in_maintenance(best) && view.time_in_phase() < ELECTION_WAIT && view.non_primaries().any(is_pending);
    if should_wait {
        draft.wait_for(
            Action::ElectionInMaintenance(best),
            Wait::OtherPositions,
            Some(view.observed.phase_since.after(ELECTION_WAIT)),
        );
    }
    should_wait
}
