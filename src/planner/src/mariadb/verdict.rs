//! Derives each node's role and condition, for status output and dashboards.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::mariadb::{
    AgentReport, FaultKind, GtidSet, IoThread, NodeRole, NodeState, NodeVerdict, Phase, Progress, RebuildProgress,
    RebuildStep, ReplicationError, ReplicationErrorKind, ServerFacts, ServerState, StuckCode,
};
use quorate_model::{Bytes, CodeGroup, Finding, FindingCode, NodeId};

use super::diverged::diverged;
use super::stream::streams;
use super::versions::outdated;
use super::view::{View, facts, ms};

/// A replica with more lag is reported as lagging.
const LAG_MAX_MS: u64 = 5_000;
/// Replication that stops for this long is stuck. A shorter stop is part of every change of primary.
const STUCK_AFTER: Duration = Duration::from_secs(2);
/// An older lag reading is stale.
const LAG_KNOWN_FOR: Duration = Duration::from_secs(2);

/// The verdict for every declared node.
pub(crate) fn verdicts(view: &View<'_>) -> BTreeMap<NodeId, NodeVerdict> {
    view.spec
        .nodes
        .keys()
        .map(|node| (node.clone(), verdict(view, node)))
        .collect()
}

/// The verdict for one node.
pub(crate) fn verdict(view: &View<'_>, node: &NodeId) -> NodeVerdict {
    let Some(report) = view.report(node) else {
        let leads = view.state.primary.as_ref() == Some(node);
        return NodeVerdict {
            role: if leads { NodeRole::Primary } else { NodeRole::None },
            state: NodeState::Unknown,
            stuck: None,
            gtid: GtidSet::new(),
            lag_ms: None,
            age: None,
            note: "no report yet".to_owned(),
        };
    };
    let facts = facts(report);
    let (state, note) = condition(view, node, report);
    let age = view.answer_age(node);
    NodeVerdict {
        role: role(view, node, report),
        state,
        stuck: stuck_code(view, node, report).filter(|_| state == NodeState::Stuck),
        gtid: facts.map(|facts| facts.applied.clone()).unwrap_or_default(),
        lag_ms: facts
            .filter(|_| age.is_some_and(|age| age < LAG_KNOWN_FOR))
            .and_then(|facts| facts.lag_ms),
        age,
        note,
    }
}

/// The code for the note of a stuck node. Disk faults, hangs and replaced directories take precedence, and have none.
fn stuck_code(view: &View<'_>, node: &NodeId, report: &AgentReport) -> Option<StuckCode> {
    if view.stuck(node).is_some() || holds_up_the_election(view, report) {
        return None;
    }
    if unreachable_source(view, report).is_some() {
        return Some(StuckCode::SourceUnreachable);
    }
    let reported = match &report.progress {
        Progress::Stuck { why, .. } => Some(why.code),
        _ => None,
    };
    let error = facts(report).and_then(|facts| facts.replication_error.as_ref());
    let error = error.or_else(|| persistent_replication_error(view, node));
    match (reported, error.map(ReplicationError::kind)) {
        (None | Some(StuckCode::Other), Some(ReplicationErrorKind::AccessDenied)) => Some(StuckCode::AccessDenied),
        _ => reported,
    }
}

/// The primary and the connection error, if a replica has no stream and cannot connect to it.
fn unreachable_source<'a>(view: &View<'_>, report: &'a AgentReport) -> Option<(&'a NodeId, &'a String)> {
    let primary = view.state.primary.as_ref()?;
    let failure = report.unreachable.get_key_value(primary)?;
    (*primary != report.node && !streams(view, &report.node)).then_some(failure)
}

fn role(view: &View<'_>, node: &NodeId, report: &AgentReport) -> NodeRole {
    if view.state.primary.as_ref() == Some(node) {
        return NodeRole::Primary;
    }
    let follows = matches!(report.progress, Progress::Following { .. });
    if follows || view.state.ack_set.contains_key(node) {
        NodeRole::Replica
    } else {
        NodeRole::None
    }
}

fn condition(view: &View<'_>, node: &NodeId, report: &AgentReport) -> (NodeState, String) {
    if view.fresh(node).is_none() {
        return (NodeState::Silent, format!("no report for {}", ms(view.silence(node))));
    }
    if let Some(progress) = view.copying(node) {
        return (NodeState::Rebuilding, rebuilding(view, progress));
    }
    let facts = match (&report.server, facts(report)) {
        (ServerState::Down { exit }, _) => {
            let note = exit.as_deref().unwrap_or("server not running").to_owned();
            return (NodeState::Down, note);
        }
        (_, None) if report.wants_handover => return (NodeState::Down, "its agent was signalled to stop".to_owned()),
        (_, None) => {
            return match view.bad_disk(node) {
                Some(why) => (NodeState::Stuck, format!("its server is not up: {why}")),
                None => (NodeState::Joining, "server starting".to_owned()),
            };
        }
        (_, Some(facts)) => facts,
    };
    if let Some(why) = view.stuck(node) {
        return (NodeState::Stuck, why);
    }
    if view.state.primary.as_ref() == Some(node) {
        return primary_condition(view, report);
    }
    if holds_up_the_election(view, report) {
        let note = "its data directory was replaced: it no longer has the writes that it acknowledged";
        return (NodeState::Stuck, note.to_owned());
    }
    if let Some(why) = diverged(view, node) {
        return (NodeState::Diverged, why);
    }
    if let Some(why) = outdated(view, node) {
        return (NodeState::Joining, why);
    }
    replica_condition(view, node, report, facts)
}

/// Whether an ack set member's directory was replaced, while the election needs the old directory's position.
fn holds_up_the_election(view: &View<'_>, report: &AgentReport) -> bool {
    let acknowledged = view.state.ack_set.get(&report.node);
    view.state.phase == Phase::Revoking && acknowledged.is_some_and(|directory| *directory != report.incarnation)
}

/// The condition of a replica whose server and data are sound.
fn replica_condition(view: &View<'_>, node: &NodeId, report: &AgentReport, facts: &ServerFacts) -> (NodeState, String) {
    let streams = streams(view, node);
    if !streams && facts.applier && facts.apply_failure.is_none() && is_leaderless(view) {
        return (NodeState::Joining, "waits for a primary".to_owned());
    }
    // The server's own error names the local relay's port, which misleads.
    if let Some((primary, why)) = unreachable_source(view, report) {
        return (NodeState::Stuck, format!("cannot connect to {primary} at {why}"));
    }
    if let Progress::Stuck { why, .. } = &report.progress {
        return (NodeState::Stuck, why.text.clone());
    }
    if let Some(error) = persistent_replication_error(view, node).filter(|_| !streams || !facts.applier) {
        return (NodeState::Stuck, error.to_string());
    }
    if !streams {
        return (NodeState::Joining, joining(view, report, facts.io));
    }
    if !facts.applier {
        let why = facts
            .replication_error
            .as_ref()
            .map_or_else(|| "applier stopped".to_owned(), ToString::to_string);
        return (NodeState::Lagging, why);
    }
    match facts.lag_ms {
        Some(lag) if lag > LAG_MAX_MS && has_backlog(view, facts) => (NodeState::Lagging, behind(report, lag)),
        Some(lag) if lag > LAG_MAX_MS => {
            let since = ms(Duration::from_millis(lag));
            (
                NodeState::Healthy,
                format!("has applied all that was sent; the primary has committed nothing for {since}"),
            )
        }
        _ => (NodeState::Healthy, "replicating".to_owned()),
    }
}

/// Whether there is no working primary, so that a missing stream is not the replica's fault.
fn is_leaderless(view: &View<'_>) -> bool {
    let primary = view.state.primary.as_ref();
    primary.is_none_or(|primary| view.fresh(primary).and_then(facts).is_none() || view.hangs(primary).is_some())
}

/// Whether the replica has a backlog. Its lag alone does not show that: it is the age of the newest heartbeat, and also
/// grows while the primary writes none.
fn has_backlog(view: &View<'_>, theirs: &ServerFacts) -> bool {
    let primary = view.state.primary.as_ref().and_then(|primary| view.report(primary));
    let written = primary.and_then(facts).map(|ours| &ours.binlog_pos);
    // Tolerate one transaction, which may be in the binlog while its commit is blocked.
    !theirs.applied.covers(&theirs.received) || written.is_some_and(|written| theirs.applied.missing(written) > 1)
}

/// Describes the lag, with its cause if the agent reports one.
fn behind(report: &AgentReport, lag_ms: u64) -> String {
    let lag = ms(Duration::from_millis(lag_ms));
    let reason = report
        .findings
        .iter()
        .find(|finding| finding.code.is_in(CodeGroup::Applier));
    match reason {
        Some(finding) => format!("{lag} behind: {}", finding.problem),
        None => format!("{lag} behind"),
    }
}

/// The replication error that has stopped the replica for at least `STUCK_AFTER`.
pub(crate) fn persistent_replication_error<'a>(view: &View<'a>, node: &NodeId) -> Option<&'a ReplicationError> {
    let fault = view.seen.faults.get(node)?;
    match &fault.kind {
        FaultKind::Replication { error } if view.now.since(fault.since) >= STUCK_AFTER => Some(error),
        FaultKind::Replication { .. } | FaultKind::Starting { .. } | FaultKind::Stuck { .. } => None,
    }
}

fn rebuilding(view: &View<'_>, progress: &RebuildProgress) -> String {
    let (step, source) = (progress.step, &progress.source);
    // The rate is the mean of the whole copy, so it would predict an end while no data arrives.
    if step == RebuildStep::Copying && (view.hangs(source).is_some() || view.fresh(source).is_none()) {
        let copied = Bytes(progress.copied);
        return format!("{step} from {source}: {copied} so far, but {source} does not answer");
    }
    let mut note = match step {
        RebuildStep::Copying if progress.total > 0 => format!(
            "{step} from {source}: {} of {}, {}/s",
            Bytes(progress.copied),
            Bytes(progress.total),
            Bytes(progress.rate())
        ),
        RebuildStep::Copying => format!("{step} from {source}: {}", Bytes(progress.copied)),
        RebuildStep::Waiting => format!("waiting to copy from {source}"),
        RebuildStep::Preparing | RebuildStep::Placing => format!("{step} the copy of {source}"),
    };
    if let Some(left) = progress.remaining() {
        note.push_str(&format!(", about {} s left", left.as_secs()));
    }
    if let Some(error) = &progress.error {
        let is_past = step != RebuildStep::Waiting;
        note.push_str(if is_past { "; previous attempt: " } else { "; " });
        note.push_str(error);
    }
    note
}

/// The agent's finding that commits are waiting for MariaDB's own retry after a full disk.
pub(crate) fn disk_full_wait(report: &AgentReport) -> Option<&Finding> {
    report.finding(FindingCode::CommitsAsleep)
}

fn primary_condition(view: &View<'_>, report: &AgentReport) -> (NodeState, String) {
    match &report.progress {
        Progress::Serving { epoch } if *epoch == view.epoch() => {
            if let Some(finding) = disk_full_wait(report) {
                return (NodeState::Stuck, finding.problem.clone());
            }
            let locked = report.finding(FindingCode::CommitsLocked);
            let locked = locked.or_else(|| report.finding(FindingCode::StatementsLocked));
            let serving = || format!("serving under epoch {epoch}");
            (
                NodeState::Healthy,
                locked.map_or_else(serving, |finding| finding.problem.clone()),
            )
        }
        Progress::Ready { epoch, .. } if *epoch == view.epoch() => (NodeState::Joining, "ready to open".to_owned()),
        Progress::Busy { doing, .. } => (NodeState::Joining, doing.clone()),
        Progress::Stuck { why, .. } => (NodeState::Stuck, why.text.clone()),
        _ => (NodeState::Joining, "elected".to_owned()),
    }
}

fn joining(view: &View<'_>, report: &AgentReport, io: IoThread) -> String {
    match &report.progress {
        Progress::Revoked { epoch } if *epoch == view.epoch() && view.state.phase == Phase::Revoking => {
            "revoked, waiting for the election".to_owned()
        }
        Progress::Revoked { .. } | Progress::Idle => "read-only, waiting".to_owned(),
        Progress::Busy { doing, .. } => doing.clone(),
        Progress::Following { source, .. } if io == IoThread::Yes => format!("receives from {source}"),
        Progress::Following { source, .. } => format!("connecting to {source}"),
        _ => "changing its role".to_owned(),
    }
}
