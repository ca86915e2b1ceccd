//! The planned change of primary: precheck, freeze and abort.
//!
//! Rule: the old primary freezes commits until a target has caught up. After `freeze_limit`, it is re-elected under the
//! new epoch. If it stops cooperating, the switchover becomes a failover. Invariant: in each case the elected node has
//! every acknowledged write (I5 and I14 in docs/protocol.md).

use std::time::Duration;

use quorate_model::mariadb::{
    AgentReport, Evidence, GtidSet, IoThread, Observations, Phase, Progress, ProxyState, ServerFacts, ServerState,
    State,
};
use quorate_model::{Change, Moment, NodeId};

use super::draft::Draft;
use super::explain::{AbortCause, EpochFact, IneligibleTarget, Reason, Refusal};
use super::forecast::available_facts;
use super::rank::rank;
use super::reachability::router_connect_error;
use super::readiness::{blocking_lock, obstacle};
use super::refused::Refused;
use super::safe::is_switchover;
use super::versions::too_new;
use super::view::{ClusterView, server_facts};

/// The allowance for message latency, added to the policy's freeze limit.
const GRACE: Duration = Duration::from_millis(100);
/// An old primary that has neither frozen nor can reopen is killed after this additional time.
const KILL_AFTER: Duration = Duration::from_secs(1);
/// A target that lacks more transactions cannot catch up within a freeze.
const TARGET_MISSING_MAX: u64 = 1_000;

/// The stage of a switchover whose old primary is still in its role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Stage<'a> {
    /// Commits are frozen, or about to be; aborted at `until`.
    Freezing { until: Moment },
    /// Commits could not be frozen. The old primary reopens once a position is known that covers its acknowledged
    /// writes.
    Aborting { until: Moment },
    /// The old primary reopens. `bound` covers every write that it acknowledged.
    Abort { bound: GtidSet, why: AbortCause<'a> },
}

/// The node that would be promoted if a switchover began now. This is the dry run and the check before the commit.
///
/// # Errors
///
/// The switchover is not possible now. The error includes the next step.
pub fn switchover_precheck(
    state: &State,
    observed: &Observations,
    now: Moment,
    target: Option<&NodeId>,
) -> Result<NodeId, Refused> {
    let Some(view) = ClusterView::new(state, observed, now) else {
        return Err(Refusal::NoCluster.into());
    };
    Ok(precheck(&view, target)?.clone())
}

/// As [`switchover_precheck`].
pub(crate) fn precheck<'a>(view: &ClusterView<'a>, target: Option<&'a NodeId>) -> Result<&'a NodeId, Refusal<'a>> {
    let Some(primary) = view.state.primary.as_ref().filter(|_| view.state.phase == Phase::Open) else {
        return Err(Refusal::EpochNotOpen(view.epoch()));
    };
    check_serving(view, primary)?;
    if let Some(target) = target {
        let Some((node, spec)) = view.spec.nodes.get_key_value(target) else {
            return Err(Refusal::TargetNotDeclared(target));
        };
        if node == primary {
            return Err(Refusal::TargetIsPrimary(node));
        }
        if view.in_maintenance(node) {
            return Err(Refusal::TargetInMaintenance(node));
        }
        if spec.priority == 0 {
            return Err(Refusal::TargetHasPriorityZero(node));
        }
        return match check_target(view, primary, node) {
            Ok(_) => Ok(node),
            Err(why) => Err(match blocking_lock(view, node) {
                Some(lock) => Refusal::TargetLocked(why, lock),
                None => Refusal::TargetIneligible(why),
            }),
        };
    }
    let mut reasons = Vec::new();
    let mut eligible: Vec<(&NodeId, &ServerFacts)> = Vec::new();
    for node in view.non_primaries() {
        match check_target(view, primary, node) {
            _ if view.in_maintenance(node) => reasons.push(IneligibleTarget::InMaintenance(node)),
            Ok(facts) => eligible.push((node, facts)),
            Err(why) => reasons.push(why),
        }
    }
    eligible.retain(|(node, _)| view.spec.nodes.get(*node).is_some_and(|spec| spec.priority > 0));
    eligible.sort_by_key(|(node, facts)| rank(view, node, facts));
    eligible
        .first()
        .map(|(node, _)| *node)
        .ok_or(Refusal::NoTarget(reasons))
}

fn check_serving<'a>(view: &ClusterView<'a>, primary: &'a NodeId) -> Result<(), Refusal<'a>> {
    match view.fresh_report(primary).map(|report| &report.progress) {
        Some(Progress::Serving { epoch }) if *epoch == view.epoch() => Ok(()),
        Some(_) => Err(Refusal::PrimaryNotServing(primary)),
        // It may still be serving.
        None => Err(Refusal::PrimarySilent(primary, view.silence(primary))),
    }
}

/// Whether a replica could take over within a freeze.
fn check_target<'a>(
    view: &ClusterView<'a>,
    primary: &'a NodeId,
    node: &'a NodeId,
) -> Result<&'a ServerFacts, IneligibleTarget<'a>> {
    let Some(report) = view.fresh_report(node) else {
        return Err(IneligibleTarget::Silent(node, view.silence(node)));
    };
    let Some(facts) = server_facts(report) else {
        return Err(IneligibleTarget::ServerDown(node));
    };
    if let Some(why) = view.stall(node) {
        return Err(IneligibleTarget::Stuck(node, why));
    }
    if let Some(why) = router_connect_error(view, node).filter(|_| router_connect_error(view, primary).is_none()) {
        return Err(IneligibleTarget::Unreachable(node, why));
    }
    let is_following = matches!(&report.progress, Progress::Following { epoch, source }
        if *epoch == view.epoch() && source == primary);
    if is_following && facts.io_thread == IoThread::Yes && !facts.applier_running {
        return Err(IneligibleTarget::ApplierStopped(node));
    }
    if !is_following || facts.io_thread != IoThread::Yes {
        return Err(IneligibleTarget::NotReplicating { node, primary });
    }
    if !view.is_registered(report) || !view.errant_gtids(facts).is_empty() {
        return Err(IneligibleTarget::Diverged { node, primary });
    }
    if let Some(why) = too_new(view, node) {
        return Err(IneligibleTarget::TooNew(why));
    }
    if let Some(lock) = blocking_lock(view, node).filter(|_| !facts.applied.covers(&facts.received)) {
        return Err(IneligibleTarget::ApplierLocked(node, lock));
    }
    // If there is no other replica, the old primary must acknowledge its successor's writes.
    let has_acknowledger = view.allows_unprotected()
        || view
            .non_primaries()
            .any(|other| other != node && available_facts(view, other).is_some());
    if let Some(why) = view.disk_stall(primary).filter(|_| !has_acknowledger) {
        return Err(IneligibleTarget::NoAcknowledger {
            node,
            primary,
            stall: why,
        });
    }
    let position = view.report(primary).and_then(server_facts);
    let missing = position.map_or(0, |position| facts.applied.missing_count(&position.binlog_pos));
    if missing > TARGET_MISSING_MAX {
        return Err(IneligibleTarget::TooFarBehind { node, missing, primary });
    }
    if let Some(obstacle) = obstacle(view, node, facts) {
        return Err(IneligibleTarget::NotReady(node, obstacle));
    }
    Ok(facts)
}

/// The old primary's report, if it has stayed in its role without a restart and still cooperates.
fn still_primary<'a>(view: &ClusterView<'a>, old: &NodeId) -> Option<&'a AgentReport> {
    let report = view.fresh_report(old).filter(|report| view.is_registered(report))?;
    let facts = server_facts(report)?;
    let term = view.state.timeline.terms().last().filter(|term| term.node == *old)?;
    let still_primary = match report.progress {
        Progress::Serving { epoch } | Progress::Ready { epoch, .. } => epoch == term.epoch,
        Progress::Frozen { epoch, .. } => epoch == view.epoch(),
        // A restarted server is behind the boot gate, where semi-sync is off.
        Progress::Busy { epoch, .. } | Progress::Stuck { epoch, .. } => {
            epoch >= term.epoch && epoch <= view.epoch() && facts.semi_sync_primary_on
        }
        Progress::Idle | Progress::Revoked { .. } | Progress::Following { .. } => false,
    };
    still_primary.then_some(report)
}

/// The stage of the switchover. None if this epoch is not a switchover, or if the old primary no longer cooperates,
/// which makes it an ordinary failover.
pub(crate) fn stage<'a>(view: &ClusterView<'a>) -> Option<Stage<'a>> {
    let old = view.state.deposed.as_ref()?;
    if view.state.phase != Phase::Revoking || !is_switchover(view) {
        return None;
    }
    let report = still_primary(view, old)?;
    let until = view.observed.phase_since.after(view.policy().freeze_limit).after(GRACE);
    let kill_at = until.after(KILL_AFTER);
    match &report.progress {
        Progress::Frozen { position, .. } if view.now > until => Some(Stage::Abort {
            bound: position.clone(),
            why: AbortCause::NoSuccessorCaughtUp(view.now.since(view.observed.phase_since)),
        }),
        Progress::Frozen { .. } => Some(Stage::Freezing { until }),
        _ if view.now > kill_at => None,
        Progress::Stuck { epoch, why } if *epoch == view.epoch() => Some(match unfrozen_position(view, report) {
            Some(bound) => Stage::Abort {
                bound,
                why: AbortCause::FreezeFailed(why),
            },
            None => Stage::Aborting { until: kill_at },
        }),
        _ => Some(Stage::Freezing { until: kill_at }),
    }
}

/// A position that covers all acknowledged writes of an unfrozen old primary: the end of its binlog, read after its
/// clients were disconnected. It is returned once an ack set member has all of it, so that requiring it cannot block a
/// later election.
fn unfrozen_position(view: &ClusterView<'_>, report: &AgentReport) -> Option<GtidSet> {
    let ServerState::Running { facts, age } = &report.server else {
        return None;
    };
    let clients_disconnected =
        report.promised >= view.epoch() && !matches!(report.proxy_state, ProxyState::Open { .. });
    let is_position_recent =
        view.time_in_phase() >= view.policy().freeze_limit && *age <= view.policy().freeze_limit / 2;
    let replicated = view.state.ack_set.keys().any(|member| {
        view.report(member)
            .and_then(server_facts)
            .is_some_and(|member_facts| member_facts.received.covers(&facts.binlog_pos))
    });
    (clients_disconnected && is_position_recent && replicated && facts.binlog_pos.covers(&view.state.required))
        .then(|| facts.binlog_pos.clone())
}

/// Re-elects the old primary under the new epoch, because epochs never decrease. It must hold `bound`, which guards
/// against an unnoticed restart.
pub(crate) fn abort(view: &ClusterView<'_>, bound: GtidSet, why: AbortCause<'_>, draft: &mut Draft) {
    let Some(old) = view.state.deposed.as_ref() else {
        return;
    };
    let fact = EpochFact::SwitchoverAborted {
        why,
        epoch: view.epoch(),
        bound: &bound,
    };
    draft.because(old, Reason::Observed(fact));
    let evidence = vec![Evidence::new(old, fact)];
    draft.change(Change::Elect {
        epoch: view.epoch(),
        candidate: old.clone(),
        required: bound.clone(),
        // The old members were not revoked, so they can still acknowledge.
        ack_set: view.state.ack_set.clone(),
        positions: [(old.clone(), bound)].into(),
        evidence,
    });
}
