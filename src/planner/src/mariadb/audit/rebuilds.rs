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
pub(super) fn check_begin(
    input: &AuditInput<'_>,
    node: &NodeId,
    incarnation: &Incarnation,
    why: &str,
    violations: &mut Violations,
) {
    let state = input.state;
    let registered = state.nodes.get(node).map(|record| &record.incarnation);
    violations.require(registered == Some(incarnation), Invariant::I4, || {
        Defect::RebuildOfUnregisteredDirectory(node.clone())
    });
    if state.primary.as_ref() != Some(node) && primary_has_local_change(input) {
        // Once this primary opens, its data is authoritative, so every other node differs, however healthy it appears.
        return;
    }
    violations.require(state.paused.is_none(), Invariant::I19, || {
        Defect::RebuildWhilePaused(node.clone())
    });
    if state.phase == Phase::Forming {
        seed::copy(input, node, violations);
        return;
    }
    violations.require(!state.maintenance.contains_key(node), Invariant::I19, || {
        Defect::RebuildInMaintenance(node.clone())
    });
    violations.require(
        state.phase == Phase::Open && state.primary.as_ref() != Some(node),
        Invariant::I8,
        || Defect::RebuildOfPrimaryOrInElection(node.clone()),
    );
    let manual = state
        .spec
        .as_ref()
        .is_none_or(|spec| spec.policy.rebuild == RebuildPolicy::Manual);
    violations.require(!manual && !why.is_empty(), Invariant::I20, || {
        Defect::RebuildUnauthorised(node.clone())
    });
    let is_reporting = |other: &NodeId| {
        let observed = input.observed.agents.get(other);
        observed.is_some_and(|observed| input.now.since(observed.at) <= ACTIVE_WITHIN)
    };
    let deferred = |other: &NodeId| is_automatic_in_maintenance(input, other);
    let other = state
        .rebuilds
        .keys()
        .find(|other| *other != node && is_reporting(other) && !deferred(other));
    violations.require(other.is_none(), Invariant::I12, || {
        Defect::ConcurrentRebuild(node.clone())
    });
    let is_healthy = report(input, node).is_some_and(|report| is_healthy_replica(input, report));
    violations.require(!is_healthy, Invariant::I12, || {
        Defect::RebuildOfHealthyReplica(node.clone())
    });
}

fn is_automatic_in_maintenance(input: &AuditInput<'_>, node: &NodeId) -> bool {
    let rebuild = input.state.rebuilds.get(node);
    input.state.maintenance.contains_key(node) && rebuild.is_some_and(|rebuild| rebuild.by == PLANNER)
}

/// Whether the primary has a change that no other node has. It was then elected as a last resort.
fn primary_has_local_change(input: &AuditInput<'_>) -> bool {
    let primary = input.state.primary.as_ref().and_then(|primary| report(input, primary));
    primary.is_some_and(
        |primary| matches!(&primary.server, ServerState::Running { facts, .. } if facts.local_change.is_some()),
    )
}

fn is_healthy_replica(input: &AuditInput<'_>, report: &AgentReport) -> bool {
    let ServerState::Running { facts, .. } = &report.server else {
        return false;
    };
    let is_following = matches!(&report.progress, Progress::Following { epoch, .. } if *epoch == input.state.epoch);
    let errant = input.state.timeline.errant(&facts.binlog_state);
    let received = input.state.timeline.errant(&facts.received);
    let same_data = facts.local_change.is_none() && facts.apply_failure.is_none();
    is_following
        && same_data
        && facts.io_thread == IoThread::Yes
        && facts.applier_running
        && errant.is_empty()
        && received.is_empty()
}

/// The planner may cancel a rebuild only if the node has become the primary or is no longer declared.
pub(super) fn check_cancel(input: &AuditInput<'_>, node: &NodeId, violations: &mut Violations) {
    let declared = input.state.spec.iter().any(|spec| spec.nodes.contains_key(node));
    violations.require(
        input.state.primary.as_ref() == Some(node) || !declared,
        Invariant::I20,
        || Defect::RebuildCancelledWithoutRequest(node.clone()),
    );
}

/// A rebuild order needs a committed rebuild, a node on which no proof depends, and a source without errant
/// transactions.
pub(super) fn check_order(
    input: &AuditInput<'_>,
    node: &NodeId,
    operation: &OperationId,
    source: &NodeId,
    violations: &mut Violations,
) {
    let state = input.state;
    violations.require(
        state.primary.as_ref() != Some(node) && source != node,
        Invariant::I8,
        || Defect::CopyOntoPrimaryOrSource(node.clone()),
    );
    violations.require(
        !state.ack_set.contains_key(node) && state.deposed.as_ref() != Some(node),
        Invariant::I3,
        || Defect::CopyOntoNeededNode(node.clone()),
    );
    let committed = state.rebuilds.get(node);
    let directory = committed.map(|rebuild| &rebuild.incarnation);
    violations.require(
        committed.is_some_and(|rebuild| rebuild.operation == *operation)
            && directory == state.nodes.get(node).map(|record| &record.incarnation),
        Invariant::I20,
        || Defect::CopyWithoutCommit(node.clone()),
    );
    let own = report(input, node);
    violations.require(
        own.is_some_and(|own| Some(&own.incarnation) == directory),
        Invariant::I12,
        || Defect::CopyOntoOtherDirectory(node.clone()),
    );
    let is_continuing = own
        .and_then(|own| own.rebuild.as_ref())
        .is_some_and(|progress| progress.operation == *operation);
    let copies_seed = state.phase == Phase::Forming && seed::seed_of(input, source).is_some();
    violations.require(
        is_continuing || (state.paused.is_none() && (state.phase == Phase::Open || copies_seed)),
        Invariant::I19,
        || Defect::CopyWhilePausedOrInElection(node.clone()),
    );
    violations.require(
        is_continuing || copies_seed || !is_automatic_in_maintenance(input, node),
        Invariant::I19,
        || Defect::AutomaticCopyInMaintenance(node.clone()),
    );
    let series = |node: &NodeId| Some(report(input, node)?.version?.series());
    let versions_differ = series(node)
        .zip(series(source))
        .is_some_and(|(own, source_series)| own != source_series);
    violations.require(is_continuing || !versions_differ, Invariant::I12, || {
        Defect::CopyAcrossVersions(node.clone(), source.clone())
    });
    let source_is_errant = report(input, source).is_some_and(|source| match &source.server {
        ServerState::Running { facts, .. } => !state.timeline.errant(&facts.binlog_state).is_empty(),
        ServerState::Down { .. } | ServerState::Starting => false,
    });
    violations.require(!source_is_errant, Invariant::I12, || {
        Defect::CopyFromDivergedSource(node.clone(), source.clone())
    });
}
