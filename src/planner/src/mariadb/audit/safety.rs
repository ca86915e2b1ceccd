//! Audits an election by deriving its safety proof again from the committed state and the reports.
//!
//! Invariant: the elected node has every acknowledged write, unless an operator accepted the loss (I4, I5 and I14 in
//! docs/protocol.md).

use quorate_model::mariadb::{AgentReport, GtidSet, Progress, ProxyState, ServerFacts, ServerState};
use quorate_model::{Cause, Change, NodeId};

use super::defect::Defect;
use super::findings::{AuditInput, Violations, report};
use super::invariant::Invariant;
use super::seed;

pub(super) fn elect(case: &AuditInput<'_>, change: &Change, findings: &mut Violations) {
    let Change::Elect {
        candidate,
        required,
        ack_set,
        ..
    } = change
    else {
        return;
    };
    findings.require(!ack_set.contains_key(candidate), Invariant::I3, || {
        Defect::CandidateInOwnAckSet(candidate.clone())
    });
    let in_pause = case.state.paused.is_some() && case.state.operation.as_ref().is_some_and(|it| it.in_pause);
    let last = case.state.timeline.terms().last().map(|term| &term.node);
    findings.require(!in_pause || last == Some(candidate), Invariant::I19, || {
        Defect::TakeoverWhilePaused(candidate.clone())
    });
    let Some((report, facts)) = report(case, candidate).and_then(|report| Some((report, running(report)?))) else {
        findings.require(false, Invariant::I4, || Defect::CandidateNotRunning(candidate.clone()));
        return;
    };
    let registered = case.state.nodes.get(candidate).map(|node| &node.incarnation);
    findings.require(registered == Some(&report.incarnation), Invariant::I4, || {
        Defect::CandidateNotRegistered(candidate.clone())
    });
    if let Some(acknowledged) = aborted_switchover_bound(case, candidate, report, facts) {
        let kept = case
            .state
            .ack_set
            .iter()
            .all(|(node, incarnation)| ack_set.get(node) == Some(incarnation));
        findings.require(kept, Invariant::I3, || {
            Defect::KeptPrimaryDropsAckSet(candidate.clone())
        });
        findings.require(
            required.covers(&case.state.required) && required.covers(acknowledged),
            Invariant::I14,
            || Defect::KeptPrimaryRequiresTooLittle(candidate.clone(), required.clone()),
        );
        return;
    }
    let loss_accepted = others_declared_lost(case, candidate, facts);
    findings.require(
        (loss_accepted || facts.received.covers(&case.state.required)) && facts.received.covers(required),
        Invariant::I14,
        || Defect::CandidateLacksRequired(candidate.clone()),
    );
    findings.require(required.covers(&facts.received), Invariant::I12, || {
        Defect::CandidateAheadOfTerm(candidate.clone())
    });
    findings.require(
        case.state.timeline.errant(&facts.binlog_state).is_empty(),
        Invariant::I5,
        || Defect::CandidateDiverged(candidate.clone()),
    );
    let safe = ack_set_revoked(case, candidate, report, facts)
        || old_primary_dead(case, report, facts)
        || old_primary_frozen(case, candidate, facts)
        || cluster_is_pristine(case, report)
        || seed::justifies_election(case, candidate)
        || loss_accepted;
    findings.require(safe, Invariant::I4, || Defect::ElectionWithoutProof(candidate.clone()));
}

/// An operator declared lost every node without a final position, and no other node has more than the candidate.
fn others_declared_lost(case: &AuditInput<'_>, candidate: &NodeId, facts: &ServerFacts) -> bool {
    let state = case.state;
    let consent = |node: &NodeId| state.rebuilds.get(node).is_some_and(|rebuild| rebuild.accept_loss);
    let has_no_more = |node: &NodeId| {
        let report = report(case, node).filter(|report| is_revoked(case, report));
        report.and_then(running).is_some_and(|theirs| {
            let is_errant = !state.timeline.errant(&theirs.received).is_empty();
            is_errant || facts.received.covers(&theirs.received)
        })
    };
    let mut nodes = state.spec.iter().flat_map(|spec| spec.nodes.keys());
    state.accepts_loss() && nodes.all(|node| node == candidate || consent(node) || has_no_more(node))
}

fn running(report: &AgentReport) -> Option<&ServerFacts> {
    match &report.server {
        ServerState::Running { facts, .. } => Some(facts),
        ServerState::Down { .. } | ServerState::Starting => None,
    }
}

fn is_revoked(case: &AuditInput<'_>, report: &AgentReport) -> bool {
    report.promised == case.state.epoch
        && report.progress
            == (Progress::Revoked {
                epoch: case.state.epoch,
            })
}

/// Every member of the old ack set is revoked, vouches for its relay log, and has received no more than the candidate.
fn ack_set_revoked(case: &AuditInput<'_>, candidate: &NodeId, own: &AgentReport, facts: &ServerFacts) -> bool {
    let members = &case.state.ack_set;
    let every = members.iter().all(|(node, incarnation)| {
        report(case, node).is_some_and(|report| {
            is_revoked(case, report)
                && report.incarnation == *incarnation
                && report.vouch
                && running(report).is_some_and(|theirs| {
                    let is_errant = !case.state.timeline.errant(&theirs.received).is_empty();
                    is_errant || facts.received.covers(&theirs.received)
                })
        })
    });
    // Only a frozen switchover may elect a node that still replicates. Here the candidate itself must be revoked.
    !members.is_empty() && every && (is_revoked(case, own) || members.contains_key(candidate))
}

fn old_primary_dead(case: &AuditInput<'_>, own: &AgentReport, facts: &ServerFacts) -> bool {
    let Some(old) = case.state.deposed.as_ref().and_then(|old| report(case, old)) else {
        return false;
    };
    let gone = match &old.server {
        ServerState::Down { .. } => old.promised == case.state.epoch,
        ServerState::Starting | ServerState::Running { .. } => is_revoked(case, old),
    };
    let same = case
        .state
        .nodes
        .get(&old.node)
        .is_some_and(|record| record.incarnation == old.incarnation);
    let recovered = running(old).filter(|_| case.state.ack_set.is_empty());
    let whole = old
        .final_binlog
        .iter()
        .chain(recovered.map(|theirs| &theirs.received))
        .any(|end| facts.received.covers(end) && end.covers(&case.state.required));
    gone && same && whole && is_revoked(case, own)
}

fn old_primary_frozen(case: &AuditInput<'_>, candidate: &NodeId, facts: &ServerFacts) -> bool {
    let planned = case
        .state
        .operation
        .as_ref()
        .is_some_and(|operation| matches!(operation.cause, Cause::Switchover { .. }));
    let position: Option<&GtidSet> = case
        .state
        .deposed
        .as_ref()
        .filter(|old| *old != candidate)
        .and_then(|old| {
            let report = report(case, old)?;
            match &report.progress {
                Progress::Frozen { epoch, position } if *epoch == case.state.epoch && report.promised == *epoch => {
                    Some(position)
                }
                _ => None,
            }
        });
    planned && position.is_some_and(|position| facts.received.covers(position))
}

fn cluster_is_pristine(case: &AuditInput<'_>, own: &AgentReport) -> bool {
    let first = case.state.timeline.terms().is_empty() && case.state.ack_set.is_empty();
    let touched = case
        .state
        .spec
        .iter()
        .flat_map(|spec| spec.nodes.keys())
        .filter_map(|node| report(case, node))
        .any(|report| running(report).is_some() && !report.pristine);
    first && own.pristine && !touched && !case.state.seeded
}

/// For the old primary of an aborted switchover that never left its role: a position that covers all its acknowledged
/// writes.
fn aborted_switchover_bound<'a>(
    case: &AuditInput<'_>,
    candidate: &NodeId,
    report: &'a AgentReport,
    facts: &'a ServerFacts,
) -> Option<&'a GtidSet> {
    let planned = case
        .state
        .operation
        .as_ref()
        .is_some_and(|operation| matches!(operation.cause, Cause::Switchover { .. }));
    if !planned || case.state.deposed.as_ref() != Some(candidate) || report.promised != case.state.epoch {
        return None;
    }
    match &report.progress {
        Progress::Frozen { epoch, position } if *epoch == case.state.epoch => Some(position),
        Progress::Stuck { epoch, .. } if *epoch == case.state.epoch => {
            let is_closed_to_clients = !matches!(report.door, ProxyState::Open { .. });
            let is_replicated = case.state.ack_set.keys().any(|member| {
                self::report(case, member)
                    .and_then(running)
                    .is_some_and(|theirs| theirs.received.covers(&facts.binlog_pos))
            });
            (facts.semi_sync_armed && is_closed_to_clients && is_replicated).then_some(&facts.binlog_pos)
        }
        _ => None,
    }
}
