//! Audits rebuilds: a directory is replaced only after a commit, and only if no safety proof depends on it. The planner
//! never selects a healthy one.

use std::time::Duration;

use quorate_model::mariadb::{AgentReport, IoThread, PLANNER, Phase, Progress, RebuildPolicy, ServerState};
use quorate_model::{Incarnation, NodeId, OperationId};

use super::findings::{AuditInput, Violations, report};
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
    findings.require(registered == Some(incarnation), "I4", || {
        format!("the directory of {node} that would be given up is not the registered one")
    });
    if state.primary.as_ref() != Some(node) && primary_has_local_change(case) {
        // Once this primary opens, its data is authoritative, so every other node differs, however healthy it appears.
        return;
    }
    findings.require(state.paused.is_none(), "I19", || {
        format!("the rebuild of {node} would begin while paused")
    });
    if state.phase == Phase::Forming {
        seed::copy(case, node, findings);
        return;
    }
    findings.require(!state.maintenance.contains_key(node), "I19", || {
        format!("the rebuild of {node} would begin in maintenance")
    });
    findings.require(
        state.phase == Phase::Open && state.primary.as_ref() != Some(node),
        "I8",
        || format!("{node} would be rebuilt while it is the primary, or during an election"),
    );
    let manual = state
        .spec
        .as_ref()
        .is_none_or(|spec| spec.policy.rebuild == RebuildPolicy::Manual);
    findings.require(!manual && !why.is_empty(), "I20", || {
        format!("the rebuild of {node} needs an operator's request, or has no reason")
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
    findings.require(other.is_none(), "I12", || {
        format!("{node} would be rebuilt at the same time as another node")
    });
    let sound = report(case, node).is_some_and(|report| sound(case, report));
    findings.require(!sound, "I12", || {
        format!("{node} replicates without an error, and its directory would be discarded")
    });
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
    findings.require(case.state.primary.as_ref() == Some(node) || !declared, "I20", || {
        format!("the rebuild of {node} would be cancelled without an operator's request")
    });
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
    findings.require(state.primary.as_ref() != Some(node) && source != node, "I8", || {
        format!("{node} is the primary, or its own source, and is ordered to rebuild")
    });
    findings.require(
        !state.ack_set.contains_key(node) && state.deposed.as_ref() != Some(node),
        "I3",
        || format!("{node} may hold the only copy of acknowledged writes and is ordered to rebuild"),
    );
    let agreed = state.rebuilds.get(node);
    let directory = agreed.map(|rebuild| &rebuild.incarnation);
    findings.require(
        agreed.is_some_and(|rebuild| rebuild.operation == *operation)
            && directory == state.nodes.get(node).map(|record| &record.incarnation),
        "I20",
        || format!("{node} is ordered to rebuild, which was not agreed"),
    );
    let own = report(case, node);
    findings.require(
        own.is_some_and(|own| Some(&own.incarnation) == directory),
        "I12",
        || format!("{node} has another directory than the one that was given up, and is ordered to rebuild"),
    );
    let is_continuing = own
        .and_then(|own| own.rebuild.as_ref())
        .is_some_and(|progress| progress.operation == *operation);
    let copies_seed = state.phase == Phase::Forming && seed::held_by(case, source).is_some();
    findings.require(
        is_continuing || (state.paused.is_none() && (state.phase == Phase::Open || copies_seed)),
        "I19",
        || format!("a copy for {node} would begin while paused, or during an election"),
    );
    findings.require(
        is_continuing || copies_seed || !is_automatic_in_maintenance(case, node),
        "I19",
        || format!("an automatic copy for {node} would begin in maintenance"),
    );
    let series = |node: &NodeId| Some(report(case, node)?.version?.series());
    let versions_differ = series(node)
        .zip(series(source))
        .is_some_and(|(own, theirs)| own != theirs);
    findings.require(is_continuing || !versions_differ, "I12", || {
        format!("{node} would get a copy of {source}, whose server has another major version")
    });
    let source_is_errant = report(case, source).is_some_and(|source| match &source.server {
        ServerState::Running { facts, .. } => !state.timeline.errant(&facts.binlog_state).is_empty(),
        ServerState::Down { .. } | ServerState::Starting => false,
    });
    findings.require(!source_is_errant, "I12", || {
        format!("{node} would be rebuilt from {source}, which has diverged")
    });
}
