//! Audits the plan's changes: the committed state and the reports must justify each one.

use std::collections::BTreeMap;

use quorate_model::mariadb::{Admission, HISTORY_DOMAIN, Order, Phase, Progress, ReadFence, ServerState, Task};
use quorate_model::{Cause, Change, Epoch, Incarnation, NodeId, RouterId};

use super::defect::{Defect, EpochStep};
use super::findings::{AuditInput, Violations, report};
use super::invariant::Invariant;
use super::{rebuilds, safety, seed};

pub(super) fn check(input: &AuditInput<'_>, violations: &mut Violations) {
    let epoch_steps = input.plan.changes.iter().filter(|change| {
        matches!(
            change,
            Change::Begin { .. }
                | Change::Elect { .. }
                | Change::Open { .. }
                | Change::AckSetChanged { .. }
                | Change::Protection { .. }
        )
    });
    violations.require(epoch_steps.count() <= 1, Invariant::I1, || Defect::SeveralEpochSteps);
    for change in &input.plan.changes {
        match change {
            Change::Begin { epoch, cause, evidence } => {
                begin(input, *epoch, cause, violations);
                require_evidence(evidence.len(), EpochStep::Begin, violations);
            }
            Change::Elect { epoch, evidence, .. } => {
                violations.require(
                    *epoch == input.state.epoch && input.state.phase == Phase::Revoking,
                    Invariant::I1,
                    || Defect::ElectionOutOfTurn(*epoch, input.state.epoch, input.state.phase),
                );
                require_evidence(evidence.len(), EpochStep::Elect, violations);
                safety::elect(input, change, violations);
            }
            Change::Open { epoch, evidence, .. } => {
                violations.require(
                    *epoch == input.state.epoch && input.state.phase == Phase::Elected,
                    Invariant::I1,
                    || Defect::OpeningOutOfTurn(*epoch, input.state.epoch, input.state.phase),
                );
                require_evidence(evidence.len(), EpochStep::Open, violations);
                open(input, violations);
            }
            Change::AckSetChanged { epoch, ack_set, .. } => ack_set_changed(input, *epoch, ack_set, violations),
            Change::Protection { epoch, on, .. } => protection(input, *epoch, *on, violations),
            Change::NodeRegistered { node, incarnation, .. } => registered(input, node, incarnation, violations),
            Change::RoutersAdmitted { routers } => routers_admitted(input, routers, violations),
            Change::RebuildBegan {
                node, incarnation, why, ..
            } => rebuilds::check_begin(input, node, incarnation, why, violations),
            Change::RebuildCancelled { node, .. } => rebuilds::check_cancel(input, node, violations),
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
            | Change::WatermarksRaised { .. }
            | Change::Noted { .. } => reject_unauthorised_change(violations),
        }
    }
}

fn reject_unauthorised_change(violations: &mut Violations) {
    violations.require(false, Invariant::I20, || Defect::ChangeOutsideAuthority);
}

fn require_evidence(evidence: usize, step: EpochStep, violations: &mut Violations) {
    violations.require(evidence > 0, Invariant::I17, || Defect::StepWithoutEvidence(step));
}

fn begin(input: &AuditInput<'_>, epoch: Epoch, cause: &Cause, violations: &mut Violations) {
    let state = input.state;
    violations.require(
        epoch.0 == state.epoch.0 + 1 && state.phase != Phase::Revoking,
        Invariant::I1,
        || Defect::BeginOutOfTurn(epoch, state.epoch, state.phase),
    );
    violations.require(
        state.paused.is_none() || primary_recovered(input, cause),
        Invariant::I19,
        || Defect::BeginWhilePaused,
    );
    let phase_matches = match cause {
        Cause::Bootstrap => state.phase == Phase::Forming,
        Cause::CandidateLost => state.phase == Phase::Elected,
        Cause::PrimaryDown
        | Cause::PrimarySilent
        | Cause::ReplicationCut
        | Cause::DiskStalled
        | Cause::Switchover { .. } => state.phase == Phase::Open,
    };
    violations.require(phase_matches, Invariant::I1, || {
        Defect::CauseInWrongPhase(cause.clone(), state.phase)
    });
    if let Cause::Switchover {
        target: Some(target), ..
    } = cause
    {
        violations.require(!state.maintenance.contains_key(target), Invariant::I19, || {
            Defect::SwitchoverIntoMaintenance(target.clone())
        });
    }
    if *cause == Cause::Bootstrap {
        seed::bootstrap(input, violations);
    }
}

/// The only exception to a pause: the primary restarted without a deliberate stop, and has everything that the ack set
/// received.
fn primary_recovered(input: &AuditInput<'_>, cause: &Cause) -> bool {
    let state = input.state;
    let running_facts = |node: &NodeId, incarnation: Option<&Incarnation>| {
        let report = report(input, node).filter(|report| Some(&report.incarnation) == incarnation && report.vouch)?;
        match &report.server {
            ServerState::Running { facts, .. } if !facts.semi_sync_primary_on => Some(&facts.received),
            ServerState::Running { .. } | ServerState::Down { .. } | ServerState::Starting => None,
        }
    };
    let Some(primary) = state.primary.as_ref() else {
        return false;
    };
    let registered = state.nodes.get(primary).map(|record| &record.incarnation);
    matches!(cause, Cause::PrimaryDown | Cause::CandidateLost)
        && !input.observed.deliberately_stopped.contains(primary)
        && running_facts(primary, registered).is_some_and(|primary_received| {
            let mut members = state.ack_set.iter();
            members.all(|(node, incarnation)| {
                running_facts(node, Some(incarnation)).is_some_and(|received| primary_received.covers(received))
            })
        })
}

fn open(input: &AuditInput<'_>, violations: &mut Violations) {
    let state = input.state;
    let ready = state
        .primary
        .as_ref()
        .and_then(|node| report(input, node))
        .is_some_and(|report| matches!(report.progress, Progress::Ready { epoch, .. } if epoch == state.epoch));
    violations.require(ready, Invariant::I15, || Defect::OpensBeforeReady);
    violations.require(is_epoch_row_replicated(input), Invariant::I6, || {
        Defect::OpensBeforeRowIsReplicated
    });
    let strict = state
        .spec
        .as_ref()
        .is_some_and(|spec| spec.policy.read_fence == ReadFence::Strict);
    violations.require(!strict || reads_are_fenced(input), Invariant::I9, || {
        Defect::OpensBeforeReadFence
    });
}

fn is_epoch_row_replicated(input: &AuditInput<'_>) -> bool {
    let state = input.state;
    let epoch_row_seq = state
        .primary
        .as_ref()
        .and_then(|node| report(input, node))
        .and_then(|report| {
            if let Progress::Ready { epoch_row, .. } = &report.progress {
                Some(epoch_row.seq)
            } else {
                None
            }
        });
    let has_received = |node: &NodeId| {
        report(input, node).is_some_and(|report| {
            matches!(&report.server, ServerState::Running { facts, .. } if facts.received.seq(HISTORY_DOMAIN) >= epoch_row_seq)
        })
    };
    state.ack_set.is_empty() || state.ack_set.keys().any(has_received)
}

/// The read fence: the old primary is fenced, every router has confirmed the epoch, or the last lease has expired.
fn reads_are_fenced(input: &AuditInput<'_>) -> bool {
    let state = input.state;
    let Some(old) = state.deposed.as_ref() else {
        return true;
    };
    if state.primary.as_ref() == Some(old) || report(input, old).is_some_and(|report| report.fenced >= state.epoch) {
        return true;
    }
    let confirmed = |router: &RouterId| {
        input
            .observed
            .routers
            .get(router)
            .is_some_and(|observed| observed.value.confirmed >= state.epoch)
    };
    if matches!(&state.routers, Admission::Named(names) if names.iter().all(confirmed)) {
        return true;
    }
    let wait = state
        .spec
        .as_ref()
        .map(|spec| spec.policy.lease_wait())
        .unwrap_or_default();
    let last = input
        .observed
        .last_grant
        .map_or(input.observed.leader_since, |(_, granted)| {
            granted.max(input.observed.leader_since)
        });
    input.now >= last.after(wait)
}

fn ack_set_changed(
    input: &AuditInput<'_>,
    epoch: Epoch,
    ack_set: &BTreeMap<NodeId, Incarnation>,
    violations: &mut Violations,
) {
    let state = input.state;
    violations.require(
        epoch == state.epoch && matches!(state.phase, Phase::Elected | Phase::Open),
        Invariant::I3,
        || Defect::AckSetChangeOutOfTurn(epoch, state.epoch, state.phase),
    );
    violations.require(state.paused.is_none(), Invariant::I19, || {
        Defect::AckSetChangeWhilePaused
    });
    violations.require(
        !ack_set.is_empty() || state.allows_unprotected() || all_replaced(input),
        Invariant::I3,
        || Defect::AckSetEmptied,
    );
    for (node, incarnation) in ack_set {
        let old = state.ack_set.get(node);
        violations.require(old.is_none_or(|old| old == incarnation), Invariant::I3, || {
            Defect::MemberDirectorySwapped(node.clone())
        });
        violations.require(
            old.is_some() || state.primary.as_ref() != Some(node),
            Invariant::I3,
            || Defect::PrimaryJoinsAckSet(node.clone()),
        );
    }
    if state.ack_set.is_empty() {
        ack_set.keys().for_each(|node| first_member(input, node, violations));
    }
    for node in state.ack_set.keys().filter(|node| !ack_set.contains_key(*node)) {
        removal(input, node, ack_set, violations);
    }
}

/// Checks a change of protection, which sets whether commits wait for an acknowledgement while the ack set is empty.
fn protection(input: &AuditInput<'_>, epoch: Epoch, on: bool, violations: &mut Violations) {
    let state = input.state;
    let phase_matches =
        epoch == state.epoch && state.phase == Phase::Open && state.ack_set.is_empty() && state.paused.is_none();
    violations.require(phase_matches && state.unprotected == on, Invariant::I6, || {
        Defect::ProtectionChangeOutOfTurn
    });
}

/// The first member of an empty ack set must have every write that was committed unprotected.
fn first_member(input: &AuditInput<'_>, node: &NodeId, violations: &mut Violations) {
    let running_facts = |node: &NodeId| match &report(input, node)?.server {
        ServerState::Running { facts, .. } => Some(facts),
        ServerState::Starting | ServerState::Down { .. } => None,
    };
    let primary = input.state.primary.as_ref().filter(|primary| {
        report(input, primary).is_some_and(|report| report.order_index >= input.state.protection_index)
    });
    let primary_facts = primary
        .and_then(running_facts)
        .filter(|facts| facts.semi_sync_primary_on);
    let has_received = primary_facts
        .zip(running_facts(node))
        .is_some_and(|(primary_facts, member_facts)| member_facts.received.covers(&primary_facts.binlog_pos));
    violations.require(!input.state.unprotected && has_received, Invariant::I5, || {
        Defect::FirstMemberLacksWrites(node.clone())
    });
}

/// Whether every member's data directory was replaced since it joined.
pub(super) fn all_replaced(input: &AuditInput<'_>) -> bool {
    let is_replaced = |(node, incarnation): (&NodeId, &Incarnation)| {
        report(input, node).is_some_and(|report| report.incarnation != *incarnation)
    };
    input.state.ack_set.iter().all(is_replaced)
}

fn removal(
    input: &AuditInput<'_>,
    node: &NodeId,
    remaining_members: &BTreeMap<NodeId, Incarnation>,
    violations: &mut Violations,
) {
    // The supervisor proposes a removal only after the primary accepts an order without the member. Without that order
    // it would wait forever.
    let order = input
        .state
        .primary
        .as_ref()
        .and_then(|primary| input.plan.orders.get(primary));
    let admits = |order: &Order| matches!(&order.task, Task::Serve { ack_set, .. } | Task::Promote { ack_set, .. } if ack_set.contains(node));
    violations.require(!order.is_some_and(admits), Invariant::I3, || {
        Defect::LeavesWhileCounted(node.clone())
    });
    // No client has written in an epoch that never opened, and the position that its primary must hold is committed.
    if input.state.phase == Phase::Elected && remaining_members.is_empty() && input.state.allows_unprotected() {
        return;
    }
    let primary = input.state.primary.as_ref().and_then(|primary| report(input, primary));
    let Some(primary) = primary else {
        violations.require(false, Invariant::I3, || {
            Defect::LeavesWithoutPrimaryReport(node.clone())
        });
        return;
    };
    let serving = matches!(primary.progress, Progress::Serving { epoch } if epoch == input.state.epoch);
    violations.require(
        serving && !primary.accepts_acks_from.contains(node),
        Invariant::I3,
        || Defect::LeavesWhileAcknowledging(node.clone()),
    );
    let ServerState::Running {
        facts: primary_facts, ..
    } = &primary.server
    else {
        violations.require(false, Invariant::I5, || {
            Defect::LeavesWithoutPrimaryPosition(node.clone())
        });
        return;
    };
    let is_replicated = remaining_members.iter().any(|(member, incarnation)| {
        report(input, member).is_some_and(|report| {
            report.incarnation == *incarnation
                && matches!(&report.server, ServerState::Running { facts, .. } if facts.received.covers(&primary_facts.binlog_pos))
        })
    });
    let is_unprotected = remaining_members.is_empty() && input.state.allows_unprotected();
    violations.require(
        is_replicated || is_unprotected || all_replaced(input),
        Invariant::I5,
        || Defect::LeavesWithOnlyCopy(node.clone()),
    );
}

fn registered(input: &AuditInput<'_>, node: &NodeId, incarnation: &Incarnation, violations: &mut Violations) {
    let state = input.state;
    let replaced = state
        .nodes
        .get(node)
        .is_some_and(|known| known.incarnation != *incarnation);
    let is_needed_for_proof = state.ack_set.contains_key(node)
        || state.primary.as_ref() == Some(node)
        || state.deposed.as_ref() == Some(node);
    violations.require(!(replaced && is_needed_for_proof), Invariant::I4, || {
        Defect::NeededDirectoryReplaced(node.clone())
    });
}

fn routers_admitted(input: &AuditInput<'_>, routers: &Admission, violations: &mut Violations) {
    let is_enforced = input
        .state
        .primary
        .as_ref()
        .filter(|_| input.state.phase == Phase::Open)
        .and_then(|primary| report(input, primary))
        .is_some_and(|report| report.admitted.is_subset_of(routers));
    violations.require(
        is_enforced || input.state.routers.is_subset_of(routers),
        Invariant::I9,
        || Defect::RoutersNarrowedEarly(routers.clone()),
    );
}
