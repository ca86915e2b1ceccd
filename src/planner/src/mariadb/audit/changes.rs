//! Audits the plan's changes: the committed state and the reports must justify each one.

use std::collections::BTreeMap;

use quorate_model::mariadb::{Admission, HISTORY_DOMAIN, Order, Phase, Progress, ReadFence, ServerState, Task};
use quorate_model::{Cause, Change, Epoch, Incarnation, NodeId, RouterId};

use super::defect::{Defect, EpochStep};
use super::findings::{AuditInput, Violations, report};
use super::invariant::Invariant;
use super::{rebuilds, safety, seed};

pub(super) fn check(case: &AuditInput<'_>, findings: &mut Violations) {
    let moves = case.plan.changes.iter().filter(|change| {
        matches!(
            change,
            Change::Begin { .. }
                | Change::Elect { .. }
                | Change::Open { .. }
                | Change::AckSetChanged { .. }
                | Change::Protection { .. }
        )
    });
    findings.require(moves.count() <= 1, Invariant::I1, || Defect::SeveralEpochSteps);
    for change in &case.plan.changes {
        match change {
            Change::Begin { epoch, cause, evidence } => {
                begin(case, *epoch, cause, findings);
                require_evidence(evidence.len(), EpochStep::Begin, findings);
            }
            Change::Elect { epoch, evidence, .. } => {
                findings.require(
                    *epoch == case.state.epoch && case.state.phase == Phase::Revoking,
                    Invariant::I1,
                    || Defect::ElectionOutOfTurn(*epoch, case.state.epoch, case.state.phase),
                );
                require_evidence(evidence.len(), EpochStep::Elect, findings);
                safety::elect(case, change, findings);
            }
            Change::Open { epoch, evidence, .. } => {
                findings.require(
                    *epoch == case.state.epoch && case.state.phase == Phase::Elected,
                    Invariant::I1,
                    || Defect::OpeningOutOfTurn(*epoch, case.state.epoch, case.state.phase),
                );
                require_evidence(evidence.len(), EpochStep::Open, findings);
                open(case, findings);
            }
            Change::AckSetChanged { epoch, ack_set, .. } => ack_set_changed(case, *epoch, ack_set, findings),
            Change::Protection { epoch, on, .. } => protection(case, *epoch, *on, findings),
            Change::NodeRegistered { node, incarnation, .. } => registered(case, node, incarnation, findings),
            Change::RoutersAdmitted { routers } => routers_admitted(case, routers, findings),
            Change::RebuildBegan {
                node, incarnation, why, ..
            } => rebuilds::begun(case, node, incarnation, why, findings),
            Change::RebuildCancelled { node, .. } => rebuilds::cancelled(case, node, findings),
            Change::PolicyChanged { .. }
            | Change::FormatRaised { .. }
            | Change::RouterAdmitted { .. }
            | Change::RouterRemoved { .. }
            | Change::Maintenance { .. }
            | Change::Paused { .. }
            | Change::Resumed { .. }
            | Change::Removed { .. }
            | Change::RedisMapped { .. }
            | Change::Redis { .. }
            | Change::Seaweedfs { .. }
            | Change::Backup { .. }
            | Change::Noted { .. } => reject_foreign_change(findings),
        }
    }
}

fn reject_foreign_change(findings: &mut Violations) {
    findings.require(false, Invariant::I20, || Defect::ChangeOutsideAuthority);
}

fn require_evidence(evidence: usize, step: EpochStep, findings: &mut Violations) {
    findings.require(evidence > 0, Invariant::I17, || Defect::StepWithoutEvidence(step));
}

fn begin(case: &AuditInput<'_>, epoch: Epoch, cause: &Cause, findings: &mut Violations) {
    let state = case.state;
    findings.require(
        epoch.0 == state.epoch.0 + 1 && state.phase != Phase::Revoking,
        Invariant::I1,
        || Defect::BeginOutOfTurn(epoch, state.epoch, state.phase),
    );
    findings.require(
        state.paused.is_none() || primary_recovered(case, cause),
        Invariant::I19,
        || Defect::BeginWhilePaused,
    );
    let fits = match cause {
        Cause::Bootstrap => state.phase == Phase::Forming,
        Cause::CandidateLost => state.phase == Phase::Elected,
        Cause::PrimaryDown
        | Cause::PrimarySilent
        | Cause::ReplicationCut
        | Cause::DiskStalled
        | Cause::Switchover { .. } => state.phase == Phase::Open,
    };
    findings.require(fits, Invariant::I1, || {
        Defect::CauseInWrongPhase(cause.clone(), state.phase)
    });
    if let Cause::Switchover {
        target: Some(target), ..
    } = cause
    {
        findings.require(!state.maintenance.contains_key(target), Invariant::I19, || {
            Defect::SwitchoverIntoMaintenance(target.clone())
        });
    }
    if *cause == Cause::Bootstrap {
        seed::bootstrap(case, findings);
    }
}

/// The only exception to a pause: the primary restarted without a deliberate stop, and has everything that the ack set
/// received.
fn primary_recovered(case: &AuditInput<'_>, cause: &Cause) -> bool {
    let state = case.state;
    let running = |node: &NodeId, incarnation: Option<&Incarnation>| {
        let report = report(case, node).filter(|report| Some(&report.incarnation) == incarnation && report.vouch)?;
        match &report.server {
            ServerState::Running { facts, .. } if !facts.semi_sync_armed => Some(&facts.received),
            ServerState::Running { .. } | ServerState::Down { .. } | ServerState::Starting => None,
        }
    };
    let Some(primary) = state.primary.as_ref() else {
        return false;
    };
    let registered = state.nodes.get(primary).map(|record| &record.incarnation);
    matches!(cause, Cause::PrimaryDown | Cause::CandidateLost)
        && !case.seen.stopped.contains(primary)
        && running(primary, registered).is_some_and(|ours| {
            let mut members = state.ack_set.iter();
            members.all(|(node, incarnation)| {
                running(node, Some(incarnation)).is_some_and(|received| ours.covers(received))
            })
        })
}

fn open(case: &AuditInput<'_>, findings: &mut Violations) {
    let state = case.state;
    let ready = state
        .primary
        .as_ref()
        .and_then(|node| report(case, node))
        .is_some_and(|report| matches!(report.progress, Progress::Ready { epoch, .. } if epoch == state.epoch));
    findings.require(ready, Invariant::I15, || Defect::OpensBeforeReady);
    findings.require(row_is_held(case), Invariant::I6, || Defect::OpensBeforeRowIsReplicated);
    let strict = state
        .spec
        .as_ref()
        .is_some_and(|spec| spec.policy.read_fence == ReadFence::Strict);
    findings.require(!strict || reads_are_fenced(case), Invariant::I9, || {
        Defect::OpensBeforeReadFence
    });
}

fn row_is_held(case: &AuditInput<'_>) -> bool {
    let state = case.state;
    let row = state
        .primary
        .as_ref()
        .and_then(|node| report(case, node))
        .and_then(|report| {
            if let Progress::Ready { barrier, .. } = &report.progress {
                Some(barrier.seq)
            } else {
                None
            }
        });
    let holds = |node: &NodeId| {
        report(case, node).is_some_and(|report| {
            matches!(&report.server, ServerState::Running { facts, .. } if facts.received.seq(HISTORY_DOMAIN) >= row)
        })
    };
    state.ack_set.is_empty() || state.ack_set.keys().any(holds)
}

/// The read fence: the old primary is fenced, every router has confirmed the epoch, or the last lease has expired.
fn reads_are_fenced(case: &AuditInput<'_>) -> bool {
    let state = case.state;
    let Some(old) = state.deposed.as_ref() else {
        return true;
    };
    if state.primary.as_ref() == Some(old) || report(case, old).is_some_and(|report| report.fenced >= state.epoch) {
        return true;
    }
    let confirmed = |router: &RouterId| {
        case.seen
            .routers
            .get(router)
            .is_some_and(|seen| seen.value.confirmed >= state.epoch)
    };
    if matches!(&state.routers, Admission::Named(names) if names.iter().all(confirmed)) {
        return true;
    }
    let wait = state
        .spec
        .as_ref()
        .map(|spec| spec.policy.lease_wait())
        .unwrap_or_default();
    let last = case.seen.last_grant.map_or(case.seen.leader_since, |(_, granted)| {
        granted.max(case.seen.leader_since)
    });
    case.now >= last.after(wait)
}

fn ack_set_changed(
    case: &AuditInput<'_>,
    epoch: Epoch,
    ack_set: &BTreeMap<NodeId, Incarnation>,
    findings: &mut Violations,
) {
    let state = case.state;
    findings.require(
        epoch == state.epoch && matches!(state.phase, Phase::Elected | Phase::Open),
        Invariant::I3,
        || Defect::AckSetChangeOutOfTurn(epoch, state.epoch, state.phase),
    );
    findings.require(state.paused.is_none(), Invariant::I19, || {
        Defect::AckSetChangeWhilePaused
    });
    findings.require(
        !ack_set.is_empty() || state.allows_unprotected() || all_replaced(case),
        Invariant::I3,
        || Defect::AckSetEmptied,
    );
    for (node, incarnation) in ack_set {
        let old = state.ack_set.get(node);
        findings.require(old.is_none_or(|old| old == incarnation), Invariant::I3, || {
            Defect::MemberDirectorySwapped(node.clone())
        });
        findings.require(
            old.is_some() || state.primary.as_ref() != Some(node),
            Invariant::I3,
            || Defect::PrimaryJoinsAckSet(node.clone()),
        );
    }
    if state.ack_set.is_empty() {
        ack_set.keys().for_each(|node| first_member(case, node, findings));
    }
    for node in state.ack_set.keys().filter(|node| !ack_set.contains_key(*node)) {
        removal(case, node, ack_set, findings);
    }
}

fn protection(case: &AuditInput<'_>, epoch: Epoch, on: bool, findings: &mut Violations) {
    let state = case.state;
    let fits = epoch == state.epoch && state.phase == Phase::Open && state.ack_set.is_empty() && state.paused.is_none();
    findings.require(fits && state.unprotected == on, Invariant::I6, || {
        Defect::ProtectionChangeOutOfTurn
    });
}

/// The first member of an empty ack set must have every write that was committed unprotected.
fn first_member(case: &AuditInput<'_>, node: &NodeId, findings: &mut Violations) {
    let running = |node: &NodeId| match &report(case, node)?.server {
        ServerState::Running { facts, .. } => Some(facts),
        ServerState::Starting | ServerState::Down { .. } => None,
    };
    let primary =
        case.state.primary.as_ref().filter(|primary| {
            report(case, primary).is_some_and(|report| report.order_index >= case.state.protected_from)
        });
    let end = primary.and_then(running).filter(|facts| facts.semi_sync_armed);
    let holds = end
        .zip(running(node))
        .is_some_and(|(end, theirs)| theirs.received.covers(&end.binlog_pos));
    findings.require(!case.state.unprotected && holds, Invariant::I5, || {
        Defect::FirstMemberLacksWrites(node.clone())
    });
}

/// Whether every member's data directory was replaced since it joined.
pub(super) fn all_replaced(case: &AuditInput<'_>) -> bool {
    let gone = |(node, incarnation): (&NodeId, &Incarnation)| {
        report(case, node).is_some_and(|report| report.incarnation != *incarnation)
    };
    case.state.ack_set.iter().all(gone)
}

fn removal(case: &AuditInput<'_>, node: &NodeId, rest: &BTreeMap<NodeId, Incarnation>, findings: &mut Violations) {
    // The supervisor proposes a removal only after the primary accepts an order without the member. Without that order
    // it would wait forever.
    let order = case
        .state
        .primary
        .as_ref()
        .and_then(|primary| case.plan.orders.get(primary));
    let admits = |order: &Order| matches!(&order.task, Task::Serve { ack_set, .. } | Task::Promote { ack_set, .. } if ack_set.contains(node));
    findings.require(!order.is_some_and(admits), Invariant::I3, || {
        Defect::LeavesWhileCounted(node.clone())
    });
    // No client has written in an epoch that never opened, and the position that its primary must hold is committed.
    if case.state.phase == Phase::Elected && rest.is_empty() && case.state.allows_unprotected() {
        return;
    }
    let primary = case.state.primary.as_ref().and_then(|primary| report(case, primary));
    let Some(primary) = primary else {
        findings.require(false, Invariant::I3, || {
            Defect::LeavesWithoutPrimaryReport(node.clone())
        });
        return;
    };
    let serving = matches!(primary.progress, Progress::Serving { epoch } if epoch == case.state.epoch);
    findings.require(serving && !primary.ackable.contains(node), Invariant::I3, || {
        Defect::LeavesWhileAcknowledging(node.clone())
    });
    let ServerState::Running { facts: end, .. } = &primary.server else {
        findings.require(false, Invariant::I5, || Defect::LeavesWithoutBarrier(node.clone()));
        return;
    };
    let held = rest.iter().any(|(member, incarnation)| {
        report(case, member).is_some_and(|report| {
            report.incarnation == *incarnation
                && matches!(&report.server, ServerState::Running { facts, .. } if facts.received.covers(&end.binlog_pos))
        })
    });
    let is_unprotected = rest.is_empty() && case.state.allows_unprotected();
    findings.require(held || is_unprotected || all_replaced(case), Invariant::I5, || {
        Defect::LeavesWithOnlyCopy(node.clone())
    });
}

fn registered(case: &AuditInput<'_>, node: &NodeId, incarnation: &Incarnation, findings: &mut Violations) {
    let state = case.state;
    let replaced = state
        .nodes
        .get(node)
        .is_some_and(|known| known.incarnation != *incarnation);
    let counts = state.ack_set.contains_key(node)
        || state.primary.as_ref() == Some(node)
        || state.deposed.as_ref() == Some(node);
    findings.require(!(replaced && counts), Invariant::I4, || {
        Defect::NeededDirectoryReplaced(node.clone())
    });
}

fn routers_admitted(case: &AuditInput<'_>, routers: &Admission, findings: &mut Violations) {
    let is_enforced = case
        .state
        .primary
        .as_ref()
        .filter(|_| case.state.phase == Phase::Open)
        .and_then(|primary| report(case, primary))
        .is_some_and(|report| report.admitted.is_subset_of(routers));
    findings.require(
        is_enforced || case.state.routers.is_subset_of(routers),
        Invariant::I9,
        || Defect::RoutersNarrowedEarly(routers.clone()),
    );
}
