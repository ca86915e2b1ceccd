//! Automatic switchovers: before a planned stop, back to the older version during an upgrade, and away from a primary
//! that no router can reach.
//!
//! Each needs a target that passes the switchover precheck, and none begins during a pause (I19 in docs/protocol.md).

use std::iter::once;
use std::time::Duration;

use quorate_model::mariadb::{Evidence, EvidenceCode};
use quorate_model::{Cause, Change, NodeId, legacy};

use super::draft::Draft;
use super::explain::{Action, EpochFact, Reason, SwitchoverCause, Wait};
use super::reachability::{
    UNREACHABLE_GRACE, is_reachable_alternative, router_connect_error, silent_router, unreachable_since,
};
use super::switchover::precheck;
use super::versions::{older, outdated};
use super::view::ClusterView;

/// The longer wait if the new primary is unreachable too. The routers are then the likely cause, and repeated
/// switchovers would not help.
const REPEAT_UNREACHABLE_WAIT: Duration = Duration::from_secs(60);

/// Begins a switchover if the primary's agent is shutting down.
pub(crate) fn on_planned_stop(view: &ClusterView<'_>, draft: &mut Draft) {
    let Some(primary) = view.state.primary.as_ref() else {
        return;
    };
    if !view.fresh_report(primary).is_some_and(|report| report.wants_handover) {
        return;
    }
    let what = Action::HandoverOnStop(primary);
    if view.state.paused.is_some() {
        draft.wait_for(what, Wait::Resume, None);
        return;
    }
    match precheck(view, None) {
        // A target that is also stopping would need another switchover at once.
        Ok(target) if view.report(target).is_some_and(|report| report.wants_handover) => {
            draft.wait_for(what, Wait::SuccessorNotStopping, None);
        }
        Ok(target) => {
            let why = EpochFact::PrimaryStopping { primary, target };
            draft.because(primary, Reason::Observed(why));
            draft.change(Change::Begin {
                epoch: view.epoch().next(),
                cause: Cause::Switchover {
                    target: None,
                    why: SwitchoverCause::PlannedStop(primary).into(),
                },
                evidence: vec![Evidence::new(primary, why)],
            });
        }
        Err(refused) => draft.wait_for(what, Wait::SwitchoverPrecheck(refused), None),
    }
}

/// After a failover to a newer major version, switches back to an older replica that had to follow it. A primary chosen
/// by a switchover stays.
pub(crate) fn to_older_version(view: &ClusterView<'_>, draft: &mut Draft) {
    let Some(primary) = view.state.primary.as_ref().filter(|_| view.state.paused.is_none()) else {
        return;
    };
    if view.fresh_report(primary).is_none_or(|report| report.wants_handover) {
        return;
    }
    let operation = view.state.operation.as_ref().map(|operation| &operation.cause);
    if operation.is_none_or(|cause| matches!(cause, Cause::Switchover { .. })) {
        return;
    }
    let is_older_replica = |node: &&NodeId| older(view, node, primary).is_some() && outdated(view, node).is_none();
    let Some(target) = view.state.ack_set.keys().find(is_older_replica) else {
        return;
    };
    let is_stopping = view.report(target).is_none_or(|report| report.wants_handover);
    let is_cut_off = router_connect_error(view, primary).is_some() && !is_reachable_alternative(view, target);
    if is_stopping || is_cut_off || precheck(view, Some(target)).is_err() {
        return;
    }
    let why = EpochFact::OlderReplicaCaughtUp { target, primary };
    draft.because(target, Reason::Observed(why));
    draft.change(Change::Begin {
        epoch: view.epoch().next(),
        cause: Cause::Switchover {
            target: Some(target.clone()),
            why: SwitchoverCause::OlderVersion(target).into(),
        },
        evidence: vec![Evidence::new(target, why)],
    });
}

/// Switches over from a primary that no router can reach to a replica that they can reach.
pub(crate) fn to_reachable(view: &ClusterView<'_>, draft: &mut Draft) {
    let Some(primary) = view.state.primary.as_ref() else {
        return;
    };
    let has_begun = draft
        .changes
        .iter()
        .any(|change| matches!(change, Change::Begin { .. }));
    if has_begun {
        return;
    }
    let Some(since) = unreachable_since(view, primary) else {
        if let Some(router) = silent_router(view, primary) {
            let what = Action::HandoverDespiteSilentRouter(primary);
            // `router_patience` is how long a router may be silent before it is no longer admitted.
            let grace_period = view.policy().router_patience;
            let waiting = Wait::SilentRouter(router, grace_period);
            draft.wait_for(what, waiting, None);
        }
        return;
    };
    let why = SwitchoverCause::Unreachable(primary);
    let code = EvidenceCode::PrimaryUnreachable;
    let is_repeat = view.state.history.back().is_some_and(|epoch| {
        matches!(epoch.cause, Cause::Switchover { .. }) && epoch.evidence.iter().any(|it| it.code() == Some(code))
    });
    let grace_period = if is_repeat {
        REPEAT_UNREACHABLE_WAIT
    } else {
        UNREACHABLE_GRACE
    };
    let due = since.after(grace_period);
    let what = Action::HandoverToReachable(primary);
    let target = precheck(view, None).map(|best| {
        let eligible = view.non_primaries().filter(|node| precheck(view, Some(node)).is_ok());
        once(best)
            .chain(eligible)
            .find(|node| is_reachable_alternative(view, node))
    });
    match target {
        _ if view.state.paused.is_some() => draft.wait_for(what, Wait::Resume, None),
        Err(refused) => draft.wait_for(what, Wait::SwitchoverPrecheck(refused), None),
        Ok(None) => draft.wait_for(what, Wait::ReachableReplica, None),
        Ok(_) if view.now < due => draft.wait_for(what, Wait::TransientFaultGrace, Some(due)),
        Ok(Some(target)) => {
            let fact = EpochFact::PrimaryUnreachable(primary, router_connect_error(view, primary).unwrap_or_default());
            draft.because(primary, Reason::HandsOver(fact, target));
            draft.change(Change::Begin {
                epoch: view.epoch().next(),
                cause: Cause::Switchover {
                    target: Some(target.clone()),
                    why: legacy::evidence_text(code, why.into()),
                },
                evidence: vec![Evidence::new(primary, fact).with_code(code, view.state)],
            });
        }
    }
}
