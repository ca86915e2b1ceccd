//! Audits rebuilds: a directory is replaced only after a commit, and only if no safety proof depends on it. The planner
//! never selects a healthy one.

use std::time::Duration;

use quorate_model::mariadb::{AgentReport, IoThread, PLANNER, Phase, Progress, RebuildPolicy, ServerState};
use quorate_model::{Incarnation, NodeId, OperationId};

use super::defect::Defect;
use super::findings::{AuditInput, Violations, report};
use super::invariant::Invariant;
use super::seed;

/// Another rebuild counts as active if its node has reported within this time.
const ACTIVE_WITHIN: Duration = Duration::from_secs(10);

/// An automatic rebuild must target an unusable directory, and only one may run at a time.
pub(super) fn begun(
    case: &AuditInput<'_>,
    node: &NodeId,
    incarnation: &Incarnation,
    why: &str,
    findings: &mut Violations,
) {
    let state = case.state;
    let registered = state.nodes.get(node).map(|record| &record.incarnation);
    findings.require(registered == Some(incarnation), Invariant::I4, || {
        Defect::RebuildOfUnregisteredDirectory(node.clone())
    });
    if state.primary.as_ref() != Some(node) && primary_has_local_change(case) {
        // Once this primary opens, its data is authoritative, so every other node differs, however healthy it appears.
        return;
    }
    findings.require(state.paused.is_none(), Invariant::I19, || {
        Defect::RebuildWhilePaused(node.clone())
    });
    if state.phase == Phase::Forming {
        seed::copy(case, node, findings);
        return;
    }
    findings.require(!state.maintenance.contains_key(node), Invariant::I19, || {
        Defect::RebuildInMaintenance(node.clone())
    });
    findings.require(
        state.phase == Phase::Open && state.primary.as_ref() != Some(node),
        Invariant::I8,
        || Defect::RebuildOfPrimaryOrInElection(node.clone()),
    );
    let manual = state
        .spec
        .as_ref()
        .is_none_or(|spec| spec.policy.rebuild == RebuildPolicy::Manual);
    findings.require(!manual && !why.is_empty(), Invariant::I20, || {
        Defect::RebuildUnauthorised(node.clone())
    });
    let is_reporting = |other: &NodeId| {
        let seen = case.seen.agents.get(other);
        seen.is_some_and(|seen| case.now.since(seen.at) <= ACTIVE_WITHIN)
    };
    let deferred = |other: &NodeId| is_automatic_in_maintenance(case, other);
    let other = state
        .rebuilds
        .keys()
        .find(|other| *other != node && is_reporting(other) && !deferred(other));
    findings.require(other.is_none(), Invariant::I12, || {
        Defect::ConcurrentRebuild(node.clone())
    });
    let sound = report(case, node).is_some_and(|report| sound(case, report));
    findings.require(!sound, Invariant::I12, || Defect::RebuildOfHealthyReplica(node.clone()));
}

fn is_automatic_in_maintenance(case: &AuditInput<'_>, node: &NodeId) -> bool {
    let rebuild = case.state.rebuilds.get(node);
    case.state.maintenance.contains_key(node) && rebuild.is_some_and(|rebuild| rebuild.by == PLANNER)
}

/// Whether the primary has a change that no other node has. It was then elected as a last resort.
fn primary_has_local_change(case: &AuditInput<'_>) -> bool {
    let primary = case.state.primary.as_ref().and_then(|primary| report(case, primary));
    primary.is_some_and(
        |primary| matches!(&primary.server, ServerState::Running { facts, .. } if facts.local_change.is_some()),
    )
}

fn sound(case: &AuditInput<'_>, report: &AgentReport) -> bool {
    let ServerState::Running { facts, .. } = &report.server else {
        return false;
    };
    let follows = matches!(&report.progress, Progress::Following { epoch, .. } if *epoch == case.state.epoch);
    let errant = case.state.timeline.errant(&facts.binlog_state);
    let received = case.state.timeline.errant(&facts.received);
    let same_data = facts.local_change.is_none() && facts.apply_failure.is_none();
    follows && same_data && facts.io == IoThread::Yes && facts.applier && errant.is_empty() && received.is_empty()
}

/// The planner may cancel a rebuild only if the node has become the primary or is no longer declared.
pub(super) fn cancelled(case: &AuditInput<'_>, node: &NodeId, findings: &mut Violations) {
    let declared = case.state.spec.iter().any(|spec| spec.nodes.contains_key(node));
    findings.require(
        case.state.primary.as_ref() == Some(node) || !declared,
        Invariant::I20,
        || Defect::RebuildCancelledUnasked(node.clone()),
    );
}

/// A rebuild order needs a committed rebuild, a node on which no proof depends, and a source without errant
/// transactions.
pub(super) fn ordered(
    case: &AuditInput<'_>,
    node: &NodeId,
    operation: &OperationId,
    source: &NodeId,
    findings: &mut Violations,
) {
    let state = case.state;
    findings.require(
        state.primary.as_ref() != Some(node) && source != node,
        Invariant::I8,
        || Defect::CopyOntoPrimaryOrSource(node.clone()),
    );
    findings.require(
        !state.ack_set.contains_key(node) && state.deposed.as_ref() != Some(node),
        Invariant::I3,
        || Defect::CopyOntoNeededNode(node.clone()),
    );
    let agreed = state.rebuilds.get(node);
    let directory = agreed.map(|rebuild| &rebuild.incarnation);
    findings.require(
        agreed.is_some_and(|rebuild| rebuild.operation == *operation)
            && directory == state.nodes.get(node).map(|record| &record.incarnation),
        Invariant::I20,
        || Defect::CopyWithoutCommit(node.clone()),
    );
    let own = report(case, node);
    findings.require(
        own.is_some_and(|own| Some(&own.incarnation) == directory),
        Invariant::I12,
        || Defect::CopyOntoOtherDirectory(node.clone()),
    );
    let is_continuing = own
        .and_then(|own| own.rebuild.as_ref())
        .is_some_and(|progress| progress.operation == *operation);
    let copies_seed = state.phase == Phase::Forming && seed::held_by(case, source).is_some();
    findings.require(
        is_continuing || (state.paused.is_none() && (state.phase == Phase::Open || copies_seed)),
        Invariant::I19,
        || Defect::CopyWhilePausedOrInElection(node.clone()),
    );
    findings.require(
        is_continuing || copies_seed || !is_automatic_in_maintenance(case, node),
        Invariant::I19,
        || Defect::AutomaticCopyInMaintenance(node.clone()),
    );
    let series = |node: &NodeId| Some(report(case, node)?.version?.series());
    let versions_differ = series(node)
        .zip(series(source))
        .is_some_and(|(own, theirs)| own != theirs);
    findings.require(is_continuing || !versions_differ, Invariant::I12, || {
        Defect::CopyAcrossVersions(node.clone(), source.clone())
    });
    let source_is_errant = report(case, source).is_some_and(|source| match &source.server {
        ServerState::Running { facts, .. } => !state.timeline.errant(&facts.binlog_state).is_empty(),
        ServerState::Down { .. } | ServerState::Starting => false,
    });
    findings.require(!source_is_errant, Invariant::I12, || {
        Defect::CopyFromDivergedSource(node.clone(), source.clone())
    });
}
