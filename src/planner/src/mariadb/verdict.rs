//! Derives each node's role and condition, for status output and dashboards.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::mariadb::{
    AgentReport, FaultKind, GtidSet, IoThread, NodeAssessment, NodeRole, NodeState, Phase, Progress, RebuildProgress,
    RebuildStep, ReplicationError, ReplicationErrorKind, ServerFacts, ServerState, StuckCode,
};
use quorate_model::{CodeGroup, Finding, FindingCode, NodeId};

use super::diverged::diverged;
use super::explain::NodeNote;
use super::rewound::rewound;
use super::stream::is_streaming;
use super::versions::outdated;
use super::view::{ClusterView, server_facts};

/// A replica with more lag is reported as lagging.
const LAG_MAX_MS: u64 = 5_000;
/// Replication that stops for this long is stuck. A shorter stop is part of every change of primary.
const STUCK_AFTER: Duration = Duration::from_secs(2);
/// An older lag reading is stale.
const LAG_READING_AGE_MAX: Duration = Duration::from_secs(2);

/// The role and condition of every declared node.
pub(crate) fn assess_nodes(view: &ClusterView<'_>) -> BTreeMap<NodeId, NodeAssessment> {
    view.spec
        .nodes
        .keys()
        .map(|node| (node.clone(), assess_node(view, node)))
        .collect()
}

/// The role and condition of one node.
pub(crate) fn assess_node(view: &ClusterView<'_>, node: &NodeId) -> NodeAssessment {
    let Some(report) = view.report(node) else {
        let is_primary = view.state.primary.as_ref() == Some(node);
        return NodeAssessment {
            role: if is_primary { NodeRole::Primary } else { NodeRole::None },
            state: NodeState::Unknown,
            stuck: None,
            gtid: GtidSet::new(),
            lag_ms: None,
            age: None,
            note: NodeNote::NeverReported.into(),
        };
    };
    let facts = server_facts(report);
    let (state, note) = condition(view, node, report);
    let age = view.response_age(node);
    NodeAssessment {
        role: role(view, node, report),
        state,
        stuck: stuck_code(view, node, report).filter(|_| state == NodeState::Stuck),
        gtid: facts.map(|facts| facts.applied.clone()).unwrap_or_default(),
        lag_ms: facts
            .filter(|_| age.is_some_and(|age| age < LAG_READING_AGE_MAX))
            .and_then(|facts| facts.lag_ms),
        age,
        note: note.into(),
    }
}

/// The detail of a node's condition, as in its assessment.
pub(crate) fn note<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> NodeNote<'a> {
    view.report(node)
        .map_or(NodeNote::NeverReported, |report| condition(view, node, report).1)
}

/// The code for the note of a stuck node. Disk faults, hangs and replaced directories take precedence, and have none.
fn stuck_code(view: &ClusterView<'_>, node: &NodeId, report: &AgentReport) -> Option<StuckCode> {
    if view.stall(node).is_some() || blocks_election(view, report) {
        return None;
    }
    if matches!(condition(view, node, report).1, NodeNote::Rewound(_)) {
        return Some(StuckCode::Rewound);
    }
    if unreachable_source(view, report).is_some() {
        return Some(StuckCode::SourceUnreachable);
    }
    let reported = match &report.progress {
        Progress::Stuck { why, .. } => Some(why.code),
        _ => None,
    };
    let error = server_facts(report).and_then(|facts| facts.replication_error.as_ref());
    let error = error.or_else(|| persistent_replication_error(view, node));
    match (reported, error.map(ReplicationError::kind)) {
        (None | Some(StuckCode::Other), Some(ReplicationErrorKind::AccessDenied)) => Some(StuckCode::AccessDenied),
        _ => reported,
    }
}

/// The primary and the connection error, if a replica has no stream and cannot connect to it.
fn unreachable_source<'a>(view: &ClusterView<'_>, report: &'a AgentReport) -> Option<(&'a NodeId, &'a String)> {
    let primary = view.state.primary.as_ref()?;
    let failure = report.unreachable.get_key_value(primary)?;
    (*primary != report.node && !is_streaming(view, &report.node)).then_some(failure)
}

fn role(view: &ClusterView<'_>, node: &NodeId, report: &AgentReport) -> NodeRole {
    if view.state.primary.as_ref() == Some(node) {
        return NodeRole::Primary;
    }
    let is_following = matches!(report.progress, Progress::Following { .. });
    if is_following || view.state.ack_set.contains_key(node) {
        NodeRole::Replica
    } else {
        NodeRole::None
    }
}

fn condition<'a>(view: &ClusterView<'a>, node: &'a NodeId, report: &'a AgentReport) -> (NodeState, NodeNote<'a>) {
    if view.fresh_report(node).is_none() {
        return (NodeState::Silent, NodeNote::Silent(view.silence(node)));
    }
    if let Some(progress) = view.rebuild_progress(node) {
        return (NodeState::Rebuilding, rebuilding(view, progress));
    }
    let facts = match (&report.server, server_facts(report)) {
        (ServerState::Down { exit }, _) => {
            let note = exit
                .as_deref()
                .map_or(NodeNote::ServerNotRunning, NodeNote::ServerExited);
            return (NodeState::Down, note);
        }
        (_, None) if report.wants_handover => return (NodeState::Down, NodeNote::AgentStopping),
        (_, None) => {
            return match view.disk_stall(node) {
                Some(why) => (NodeState::Stuck, NodeNote::StartStalled(why)),
                None => (NodeState::Joining, NodeNote::ServerStarting),
            };
        }
        (_, Some(facts)) => facts,
    };
    if let Some(why) = view.stall(node) {
        return (NodeState::Stuck, NodeNote::Stalled(why));
    }
    if view.state.primary.as_ref() == Some(node) {
        return primary_condition(view, report);
    }
    if blocks_election(view, report) {
        return (NodeState::Stuck, NodeNote::DirectoryReplaced);
    }
    if let Some(why) = diverged(view, node) {
        return (NodeState::Diverged, NodeNote::Diverged(why));
    }
    if let Some(why) = outdated(view, node) {
        return (NodeState::Joining, NodeNote::Outdated(why));
    }
    // A fault that keeps the node from catching up is more useful to know.
    match (replica_condition(view, node, report, facts), rewound(view, report)) {
        ((state, _), Some(rewind)) if state != NodeState::Stuck => (NodeState::Stuck, NodeNote::Rewound(rewind)),
        (condition, _) => condition,
    }
}

/// Whether an ack set member's directory was replaced, while the election needs the old directory's position.
fn blocks_election(view: &ClusterView<'_>, report: &AgentReport) -> bool {
    let acknowledged = view.state.ack_set.get(&report.node);
    view.state.phase == Phase::Revoking && acknowledged.is_some_and(|directory| *directory != report.incarnation)
}

/// The condition of a replica whose server and data are sound.
fn replica_condition<'a>(
    view: &ClusterView<'a>,
    node: &'a NodeId,
    report: &'a AgentReport,
    facts: &'a ServerFacts,
) -> (NodeState, NodeNote<'a>) {
    let streams = is_streaming(view, node);
    if !streams && facts.applier_running && facts.apply_failure.is_none() && has_no_working_primary(view) {
        return (NodeState::Joining, NodeNote::AwaitsPrimary);
    }
    // The server's own error names the local relay's port, which misleads.
    if let Some((primary, why)) = unreachable_source(view, report) {
        return (NodeState::Stuck, NodeNote::PrimaryUnreachable(primary, why));
    }
    if let Progress::Stuck { why, .. } = &report.progress {
        return (NodeState::Stuck, NodeNote::OrderFails(why));
    }
    if let Some(error) = persistent_replication_error(view, node).filter(|_| !streams || !facts.applier_running) {
        return (NodeState::Stuck, NodeNote::ReplicationStopped(error));
    }
    if !streams {
        return (NodeState::Joining, joining(view, report, facts.io_thread));
    }
    if !facts.applier_running {
        let error = facts.replication_error.as_ref();
        return (
            NodeState::Lagging,
            error.map_or(NodeNote::ApplierStopped, NodeNote::ReplicationStopped),
        );
    }
    match facts.lag_ms {
        Some(lag) if lag > LAG_MAX_MS && has_backlog(view, facts) => (NodeState::Lagging, lag_note(report, lag)),
        Some(lag) if lag > LAG_MAX_MS => (NodeState::Healthy, NodeNote::PrimaryIdle(Duration::from_millis(lag))),
        _ => (NodeState::Healthy, NodeNote::Replicating),
    }
}

/// Whether there is no working primary, so that a missing stream is not the replica's fault.
fn has_no_working_primary(view: &ClusterView<'_>) -> bool {
    let primary = view.state.primary.as_ref();
    primary.is_none_or(|primary| {
        view.fresh_report(primary).and_then(server_facts).is_none() || view.server_hang(primary).is_some()
    })
}

/// Whether the replica has a backlog. Its lag alone does not show that: it is the age of the newest heartbeat, and also
/// grows while the primary writes none.
fn has_backlog(view: &ClusterView<'_>, replica_facts: &ServerFacts) -> bool {
    let primary = view.state.primary.as_ref().and_then(|primary| view.report(primary));
    let written = primary
        .and_then(server_facts)
        .map(|primary_facts| &primary_facts.binlog_pos);
    // Tolerate one transaction, which may be in the binlog while its commit is blocked.
    !replica_facts.applied.covers(&replica_facts.received)
        || written.is_some_and(|written| replica_facts.applied.missing_count(written) > 1)
}

/// The lag, with its cause if the agent reports one.
fn lag_note(report: &AgentReport, lag_ms: u64) -> NodeNote<'_> {
    let lag = Duration::from_millis(lag_ms);
    let reason = report
        .findings
        .iter()
        .find(|finding| finding.code.is_in(CodeGroup::Applier));
    match reason {
        Some(finding) => NodeNote::LaggingBecause(lag, finding),
        None => NodeNote::Lagging(lag),
    }
}

/// The replication error that has stopped the replica for at least `STUCK_AFTER`.
pub(crate) fn persistent_replication_error<'a>(view: &ClusterView<'a>, node: &NodeId) -> Option<&'a ReplicationError> {
    let fault = view.observed.faults.get(node)?;
    match &fault.kind {
        FaultKind::Replication { error } if view.now.since(fault.since) >= STUCK_AFTER => Some(error),
        FaultKind::Replication { .. } | FaultKind::Starting { .. } | FaultKind::Stuck { .. } => None,
    }
}

fn rebuilding<'a>(view: &ClusterView<'a>, progress: &'a RebuildProgress) -> NodeNote<'a> {
    let (step, source) = (progress.step, &progress.source);
    // The rate is the mean of the whole copy, so it would predict an end while no data arrives.
    if step == RebuildStep::Copying && (view.server_hang(source).is_some() || view.fresh_report(source).is_none()) {
        return NodeNote::CopyStalled(progress);
    }
    NodeNote::Rebuilding(progress)
}

/// The agent's `commits.asleep` finding: commits are waiting for MariaDB's own retry after a full disk.
pub(crate) fn disk_full_wait(report: &AgentReport) -> Option<&Finding> {
    report.finding(FindingCode::CommitsAsleep)
}

fn primary_condition<'a>(view: &ClusterView<'a>, report: &'a AgentReport) -> (NodeState, NodeNote<'a>) {
    match &report.progress {
        Progress::Serving { epoch } if *epoch == view.epoch() => {
            if let Some(finding) = disk_full_wait(report) {
                return (NodeState::Stuck, NodeNote::CommitsWait(finding));
            }
            let locked = report.finding(FindingCode::CommitsLocked);
            let locked = locked.or_else(|| report.finding(FindingCode::StatementsLocked));
            (
                NodeState::Healthy,
                locked.map_or(NodeNote::Serving(*epoch), NodeNote::CommitsWait),
            )
        }
        Progress::Ready { epoch, .. } if *epoch == view.epoch() => (NodeState::Joining, NodeNote::ReadyToOpen),
        Progress::Busy { activity, .. } => (NodeState::Joining, NodeNote::Busy(activity)),
        Progress::Stuck { why, .. } => (NodeState::Stuck, NodeNote::OrderFails(why)),
        _ => (NodeState::Joining, NodeNote::Elected),
    }
}

fn joining<'a>(view: &ClusterView<'a>, report: &'a AgentReport, io: IoThread) -> NodeNote<'a> {
    match &report.progress {
        Progress::Revoked { epoch } if *epoch == view.epoch() && view.state.phase == Phase::Revoking => {
            NodeNote::AwaitsElection
        }
        Progress::Revoked { .. } | Progress::Idle => NodeNote::ReadOnly,
        Progress::Busy { activity, .. } => NodeNote::Busy(activity),
        Progress::Following { source, .. } if io == IoThread::Yes => NodeNote::Receiving(source),
        Progress::Following { source, .. } => NodeNote::Connecting(source),
        _ => NodeNote::ChangingRole,
    }
}
