//! Audits an election by deriving its safety proof again from the committed state and the reports.
//!
//! Invariant: the elected node has every acknowledged write, unless an operator accepted the loss (I4, I5 and I14 in
//! docs/protocol.md). `required` is the GTID position that a primary must hold, as committed at its election.

use quorate_model::mariadb::{AgentReport, GtidSet, Progress, ProxyState, ServerFacts, ServerState};
use quorate_model::{Cause, Change, NodeId};

use super::defect::Defect;
use super::findings::{AuditInput, Violations, report};
use super::invariant::Invariant;
use super::seed;

pub(super) fn elect(input: &AuditInput<'_>, change: &Change, violations: &mut Violations) {
    let Change::Elect {
        candidate,
        required,
        ack_set,
        ..
    } = change
    else {
        return;
    };
    violations.require(!ack_set.contains_key(candidate), Invariant::I3, || {
        Defect::CandidateInOwnAckSet(candidate.clone())
    });
    let in_pause = input.state.paused.is_some() && input.state.operation.as_ref().is_some_and(|it| it.in_pause);
    let last = input.state.timeline.terms().last().map(|term| &term.node);
    violations.require(!in_pause || last == Some(candidate), Invariant::I19, || {
        Defect::TakeoverWhilePaused(candidate.clone())
    });
    let Some((report, facts)) = report(input, candidate).and_then(|report| Some((report, running_facts(report)?)))
    else {
        violations.require(false, Invariant::I4, || Defect::CandidateNotRunning(candidate.clone()));
        return;
    };
    let registered = input.state.nodes.get(candidate).map(|node| &node.incarnation);
    violations.require(registered == Some(&report.incarnation), Invariant::I4, || {
        Defect::CandidateNotRegistered(candidate.clone())
    });
    if let Some(acknowledged) = aborted_switchover_bound(input, candidate, report, facts) {
        let keeps_ack_set = input
            .state
            .ack_set
            .iter()
            .all(|(node, incarnation)| ack_set.get(node) == Some(incarnation));
        violations.require(keeps_ack_set, Invariant::I3, || {
            Defect::KeptPrimaryDropsAckSet(candidate.clone())
        });
        violations.require(
            required.covers(&input.state.required) && required.covers(acknowledged),
            Invariant::I14,
            || Defect::KeptPrimaryRequiresTooLittle(candidate.clone(), required.clone()),
        );
        return;
    }
    let loss_accepted = others_declared_lost(input, candidate, facts);
    violations.require(
        (loss_accepted || facts.received.covers(&input.state.required)) && facts.received.covers(required),
        Invariant::I14,
        || Defect::CandidateLacksRequired(candidate.clone()),
    );
    violations.require(required.covers(&facts.received), Invariant::I12, || {
        Defect::CandidateAheadOfTerm(candidate.clone())
    });
    violations.require(
        input.state.timeline.errant(&facts.binlog_state).is_empty(),
        Invariant::I5,
        || Defect::CandidateDiverged(candidate.clone()),
    );
    let safe = ack_set_revoked(input, candidate, report, facts)
        || old_primary_dead(input, report, facts)
        || old_primary_frozen(input, candidate, facts)
        || cluster_is_pristine(input, report)
        || seed::justifies_election(input, candidate)
        || loss_accepted;
    violations.require(safe, Invariant::I4, || Defect::ElectionWithoutProof(candidate.clone()));
}

/// An operator declared lost every node without a final position, and no other node has more than the candidate.
fn others_declared_lost(input: &AuditInput<'_>, candidate: &NodeId, facts: &ServerFacts) -> bool {
    let state = input.state;
    let consent = |node: &NodeId| state.rebuilds.get(node).is_some_and(|rebuild| rebuild.accept_loss);
    let has_no_more = |node: &NodeId| {
        let report = report(input, node).filter(|report| is_revoked(input, report));
        report.and_then(running_facts).is_some_and(|other_facts| {
            let is_errant = !state.timeline.errant(&other_facts.received).is_empty();
            is_errant || facts.received.covers(&other_facts.received)
        })
    };
    let mut nodes = state.spec.iter().flat_map(|spec| spec.nodes.keys());
    state.accepts_loss() && nodes.all(|node| node == candidate || consent(node) || has_no_more(node))
}

fn running_facts(report: &AgentReport) -> Option<&ServerFacts> {
    match &report.server {
        ServerState::Running { facts, .. } => Some(facts),
        ServerState::Down { .. } | ServerState::Starting => None,
    }
}

/// Whether `position` has the last transaction that the node's committed data directory is known to have stored.
fn reaches_watermark(input: &AuditInput<'_>, node: &NodeId, position: &GtidSet) -> bool {
    let state = input.state;
    let registered = || state.nodes.get(node).map(|record| &record.incarnation);
    let incarnation = state.ack_set.get(node).or_else(registered);
    incarnation
        .and_then(|incarnation| state.watermark(&input.observed.watermarks, node, incarnation))
        .is_none_or(|watermark| watermark.is_reached_by(position))
}

fn is_revoked(input: &AuditInput<'_>, report: &AgentReport) -> bool {
    report.promised == input.state.epoch
        && report.progress
            == (Progress::Revoked {
                epoch: input.state.epoch,
            })
}

/// Every member of the old ack set is revoked, vouches for its relay log, and has received no more than the candidate.
fn ack_set_revoked(
    input: &AuditInput<'_>,
    candidate: &NodeId,
    candidate_report: &AgentReport,
    facts: &ServerFacts,
) -> bool {
    let members = &input.state.ack_set;
    let all_members_covered = members.iter().all(|(node, incarnation)| {
        report(input, node).is_some_and(|report| {
            is_revoked(input, report)
                && report.incarnation == *incarnation
                && report.vouch
                && running_facts(report).is_some_and(|other_facts| {
                    let is_errant = !input.state.timeline.errant(&other_facts.received).is_empty();
                    reaches_watermark(input, node, &other_facts.received)
                        && (is_errant || facts.received.covers(&other_facts.received))
                })
        })
    });
    // Only a frozen switchover may elect a node that still replicates. Here the candidate itself must be revoked.
    !members.is_empty()
        && all_members_covered
        && (is_revoked(input, candidate_report) || members.contains_key(candidate))
}

fn old_primary_dead(input: &AuditInput<'_>, candidate_report: &AgentReport, facts: &ServerFacts) -> bool {
    let Some(old) = input.state.deposed.as_ref().and_then(|old| report(input, old)) else {
        return false;
    };
    let is_fenced = match &old.server {
        ServerState::Down { .. } => old.promised == input.state.epoch,
        ServerState::Starting | ServerState::Running { .. } => is_revoked(input, old),
    };
    let is_same_directory = input
        .state
        .nodes
        .get(&old.node)
        .is_some_and(|record| record.incarnation == old.incarnation);
    let recovered = running_facts(old).filter(|_| input.state.ack_set.is_empty());
    let covers_binlog_end = old
        .final_binlog
        .iter()
        .chain(recovered.map(|other_facts| &other_facts.received))
        .filter(|end| {
            let mut nodes = input.state.ack_set.keys().chain([&old.node]);
            nodes.all(|node| reaches_watermark(input, node, end))
        })
        .any(|end| facts.received.covers(end) && end.covers(&input.state.required));
    is_fenced && is_same_directory && covers_binlog_end && is_revoked(input, candidate_report)
}

fn old_primary_frozen(input: &AuditInput<'_>, candidate: &NodeId, facts: &ServerFacts) -> bool {
    let is_switchover = input
        .state
        .operation
        .as_ref()
        .is_some_and(|operation| matches!(operation.cause, Cause::Switchover { .. }));
    let position: Option<&GtidSet> = input
        .state
        .deposed
        .as_ref()
        .filter(|old| *old != candidate)
        .and_then(|old| {
            let report = report(input, old)?;
            match &report.progress {
                Progress::Frozen { epoch, position } if *epoch == input.state.epoch && report.promised == *epoch => {
                    Some(position).filter(|position| reaches_watermark(input, old, position))
                }
                _ => None,
            }
        });
    is_switchover && position.is_some_and(|position| facts.received.covers(position))
}

fn cluster_is_pristine(input: &AuditInput<'_>, candidate_report: &AgentReport) -> bool {
    let is_first_election = input.state.timeline.terms().is_empty() && input.state.ack_set.is_empty();
    let any_node_has_data = input
        .state
        .spec
        .iter()
        .flat_map(|spec| spec.nodes.keys())
        .filter_map(|node| report(input, node))
        .any(|report| running_facts(report).is_some() && !report.pristine);
    is_first_election && candidate_report.pristine && !any_node_has_data && !input.state.seeded
}

/// For the old primary of an aborted switchover that never left its role: a position that covers all its acknowledged
/// writes.
fn aborted_switchover_bound<'a>(
    input: &AuditInput<'_>,
    candidate: &NodeId,
    report: &'a AgentReport,
    facts: &'a ServerFacts,
) -> Option<&'a GtidSet> {
    let is_switchover = input
        .state
        .operation
        .as_ref()
        .is_some_and(|operation| matches!(operation.cause, Cause::Switchover { .. }));
    if !is_switchover || input.state.deposed.as_ref() != Some(candidate) || report.promised != input.state.epoch {
        return None;
    }
    match &report.progress {
        Progress::Frozen { epoch, position } if *epoch == input.state.epoch => Some(position),
        Progress::Stuck { epoch, .. } if *epoch == input.state.epoch => {
            let is_closed_to_clients = !matches!(report.proxy_state, ProxyState::Open { .. });
            let is_replicated = input.state.ack_set.keys().any(|member| {
                self::report(input, member)
                    .and_then(running_facts)
                    .is_some_and(|other_facts| other_facts.received.covers(&facts.binlog_pos))
            });
            (facts.semi_sync_primary_on && is_closed_to_clients && is_replicated).then_some(&facts.binlog_pos)
        }
        _ => None,
    }
}
