//! The failure detector for the primary of an open epoch.
//!
//! Inputs: agent reports, link state, other supervisors' views and router reports. Rule: a death reported by the agent
//! counts at once. A reset link needs confirmation by the replicas or another supervisor. Silence needs a second
//! supervisor, and also the replicas, stuck commits or all routers. Lost replication and a failed disk count too.
//! Overload does not: the primary stays while replicas receive and a router may write.

use std::time::Duration;

use quorate_model::mariadb::{AgentReport, Evidence, Progress, ServerState};
use quorate_model::{Cause, Moment, NodeId};

use super::draft::Draft;
use super::explain::{Action, Fact, Wait};
use super::reachability::{UNREACHABLE_GRACE, is_reachable_alternative, unreachable_since};
use super::view::{ClusterView, server_facts};

/// After this multiple of the policy's `stuck_commit` timeout, commits that every member has received are waiting for a
/// lost acknowledgement. Replicas never resend one.
const LOST_ACK_FACTOR: u32 = 5;

/// A stream counts as silent after this fraction of the threshold, which already includes the heartbeat interval of 250
/// ms.
const STREAM_SILENT_FRACTION: (u32, u32) = (2, 3);

/// A replica that hung or had a full disk gets this long to resume receiving before the primary is suspected. It may
/// need a restart.
const REPLICA_RECOVERY_GRACE: Duration = Duration::from_secs(5);

/// A suspected failure of the primary or the elected candidate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Suspicion {
    pub(crate) cause: Cause,
    pub(crate) evidence: Vec<Evidence>,
    /// The server is known to have exited, so the flap budget and the successor check do not apply.
    pub(crate) proven: bool,
    /// When the failure began, as observed by this supervisor.
    pub(crate) since: Moment,
}

impl Suspicion {
    pub(super) const fn new(cause: Cause, evidence: Vec<Evidence>, since: Moment) -> Self {
        Self {
            cause,
            evidence,
            proven: false,
            since,
        }
    }

    /// A suspicion for a server that is known to have exited.
    pub(super) fn proven(cause: Cause, node: &NodeId, fact: Fact<'_>, since: Moment) -> Self {
        Self {
            cause,
            evidence: vec![Evidence::new(node, fact)],
            proven: true,
            since,
        }
    }
}

/// Checks the primary of an open epoch for a failure.
pub(crate) fn primary(view: &ClusterView<'_>, draft: &mut Draft) -> Option<Suspicion> {
    let primary = view.state.primary.as_ref()?;
    if let Some(report) = view.fresh_report(primary)
        && let Some(fact) = proof_of_death(view, report)
    {
        return Some(Suspicion::proven(Cause::PrimaryDown, primary, fact, view.now));
    }
    link_reset_evidence(view, primary)
        .or_else(|| silent(view, primary, draft))
        .map(|evidence| Suspicion::new(Cause::PrimarySilent, evidence, view.last_report_at(primary)))
        .or_else(|| replication_cut(view, primary))
        .or_else(|| disk_stalled(view, primary))
}

/// Why the primary's own report proves that its term has ended, if it does.
fn proof_of_death<'a>(view: &ClusterView<'a>, report: &'a AgentReport) -> Option<Fact<'a>> {
    match &report.server {
        ServerState::Down { exit } => return Some(exit_fact(exit.as_deref())),
        ServerState::Starting => return Some(Fact::ServerRestarted),
        ServerState::Running { .. } => {}
    }
    if !view.is_registered(report) {
        return Some(Fact::DirectoryReplacedBy(&report.incarnation));
    }
    match &report.progress {
        Progress::Idle => Some(Fact::AgentRestarted),
        Progress::Revoked { epoch } => Some(Fact::RestartedAndRevoked(*epoch)),
        Progress::Following { source, .. } => Some(Fact::Replicates(source)),
        Progress::Busy { .. } | Progress::Stuck { .. }
            if server_facts(report).is_some_and(|facts| !facts.semi_sync_primary_on) =>
        {
            Some(Fact::RestartedReadOnly)
        }
        Progress::Busy { .. }
        | Progress::Stuck { .. }
        | Progress::Frozen { .. }
        | Progress::Ready { .. }
        | Progress::Serving { .. } => None,
    }
}

pub(super) fn exit_fact(exit: Option<&str>) -> Fact<'_> {
    exit.map_or(Fact::ServerNotRunning, Fact::ServerExited)
}

/// Evidence that the agent died, and its server with it: its link was reset, and the replicas or another supervisor
/// confirm the loss.
pub(super) fn link_reset_evidence(view: &ClusterView<'_>, node: &NodeId) -> Option<Vec<Evidence>> {
    let link = view
        .observed
        .links
        .get(node)
        .filter(|link| !link.connected && link.reset)?;
    let mut evidence = vec![Evidence::new(
        &view.observed.observer,
        Fact::LinkReset(node, view.now.since(link.since)),
    )];
    let since = |replica: &&NodeId| {
        view.observed
            .agents
            .get(*replica)
            .is_some_and(|observed| observed.at >= link.since)
    };
    let reporting: Vec<&NodeId> = view.non_primaries().filter(since).collect();
    let without: Vec<&NodeId> = reporting
        .iter()
        .filter(|replica| view.stream_silence(replica).is_none())
        .copied()
        .collect();
    if !reporting.is_empty() && without.len() * 2 > reporting.len() {
        let fact = Fact::StreamEnded(node);
        evidence.extend(without.into_iter().map(|replica| Evidence::new(replica, fact)));
        return Some(evidence);
    }
    if without.len() < reporting.len() {
        // A replica reported an open stream after the reset, so the agent is alive.
        return None;
    }
    let voter = view.voters().find(|voter| voter.disconnected.contains(node))?;
    evidence.push(Evidence::new(&voter.voter, Fact::LinkDown(node)));
    Some(evidence)
}

/// Evidence that the primary is silent here and at another supervisor, confirmed by the replicas, stuck commits or all
/// routers.
fn silent(view: &ClusterView<'_>, primary: &NodeId, draft: &mut Draft) -> Option<Vec<Evidence>> {
    let threshold = view.silence_threshold(primary);
    if view.silence(primary) <= threshold {
        return None;
    }
    let what = Action::Failover(primary, view.silence(primary));
    let Some((voter, silence)) = view.voter_confirming_silence(primary, threshold) else {
        draft.wait_for(what, Wait::SecondSupervisor, None);
        return None;
    };
    let mut evidence = vec![
        local_silence_evidence(view, primary, threshold),
        peer_silence_evidence(&voter.voter, primary, silence),
    ];
    let replicas: Vec<&NodeId> = view
        .non_primaries()
        .filter(|node| view.fresh_report(node).is_some())
        .collect();
    let stream_threshold = threshold * STREAM_SILENT_FRACTION.0 / STREAM_SILENT_FRACTION.1;
    let silent_streams: Vec<&NodeId> = replicas
        .iter()
        .filter(|node| {
            view.stream_silence(node)
                .is_none_or(|silence| silence > stream_threshold)
        })
        .copied()
        .collect();
    if silent_streams.len() * 2 > replicas.len() {
        evidence.extend(silent_streams.into_iter().map(|node| {
            let fact = view.stream_silence(node).map_or(Fact::NoStream(primary), |silence| {
                Fact::NothingReceived(primary, silence)
            });
            Evidence::new(node, fact)
        }));
        return Some(evidence);
    }
    let stuck = view
        .report(primary)
        .map(|report| report.probes.commit_stuck)
        .unwrap_or_default();
    if stuck >= view.policy().stuck_commit {
        evidence.push(Evidence::new(primary, Fact::CommitsStuckAtLastReport(stuck)));
        return Some(evidence);
    }
    // Replication may use a separate network. A silent primary cannot switch over, so this needs a failover.
    let has_reachable_alternative = replicas.iter().any(|node| is_reachable_alternative(view, node));
    if let Some(since) = unreachable_since(view, primary).filter(|_| has_reachable_alternative) {
        let due = since.after(UNREACHABLE_GRACE);
        if view.now < due {
            draft.wait_for(what, Wait::RouterPartitionGrace, Some(due));
            return None;
        }
        evidence.push(Evidence::new(primary, Fact::UnreachableForRouters));
        return Some(evidence);
    }
    let waiting = if replicas.is_empty() {
        Wait::ReplicaReport
    } else if replicas
        .iter()
        .any(|node| view.server_hang(node).is_some() && !silent_streams.contains(node))
    {
        Wait::ConfirmationByHungReplicas
    } else {
        Wait::ConfirmationByConnectedReplicas
    };
    draft.wait_for(what, waiting, None);
    None
}

pub(super) fn local_silence_evidence(view: &ClusterView<'_>, node: &NodeId, threshold: Duration) -> Evidence {
    Evidence::new(
        &view.observed.observer,
        Fact::SilentBeyondThreshold {
            node,
            silence: view.silence(node),
            threshold,
        },
    )
}

pub(super) fn peer_silence_evidence(
    voter: &quorate_model::SupervisorId,
    node: &NodeId,
    silence: Option<Duration>,
) -> Evidence {
    let fact = silence.map_or(Fact::NeverReported(node), |silence| {
        Fact::NothingReceived(node, silence)
    });
    Evidence::new(voter, fact)
}

/// The primary reports, but its commits hang and no ack set member has received anything for as long, or an
/// acknowledgement was lost. While a member still receives, for example a large transaction, the primary is only slow.
fn replication_cut(view: &ClusterView<'_>, primary: &NodeId) -> Option<Suspicion> {
    let report = view.fresh_report(primary)?;
    let stuck = report.probes.commit_stuck;
    if stuck < view.policy().stuck_commit || view.state.ack_set.is_empty() {
        return None;
    }
    // A damaged replica's silence is no evidence against the primary.
    let damaged = |node: &&NodeId| {
        let facts = view.fresh_report(node).and_then(server_facts);
        facts.is_some_and(|facts| facts.apply_failure.is_some() || facts.local_change.is_some())
    };
    let members = || view.state.ack_set.keys().filter(|node| !damaged(node));
    members().next()?;
    let disconnected: Option<Vec<Evidence>> = members()
        .map(|node| Some(Evidence::new(node, no_stream_evidence(view, primary, node)?)))
        .collect();
    let members = disconnected.or_else(|| {
        if stuck < view.policy().stuck_commit.saturating_mul(LOST_ACK_FACTOR) {
            return None;
        }
        let primary_facts = server_facts(report).filter(|facts| facts.waiting_commits > 0)?;
        members()
            .map(|node| {
                let member_facts = view.fresh_report(node).and_then(server_facts)?;
                let has_whole_binlog = member_facts.received.covers(&primary_facts.binlog_pos);
                has_whole_binlog.then(|| Evidence::new(node, Fact::AcknowledgementLost))
            })
            .collect()
    })?;
    let mut evidence = vec![Evidence::new(primary, Fact::CommitsStuck(stuck))];
    evidence.extend(members);
    Some(Suspicion::new(Cause::ReplicationCut, evidence, view.now.before(stuck)))
}

/// Evidence that a member has received nothing from the primary for `stuck_commit`.
fn no_stream_evidence<'a>(view: &ClusterView<'a>, primary: &'a NodeId, node: &'a NodeId) -> Option<Fact<'a>> {
    let limit = view.policy().stuck_commit;
    let Some(report) = view.fresh_report(node) else {
        let silence = view.silence(node);
        return (silence >= limit).then_some(Fact::Silent(silence));
    };
    if !report.is_stuck()
        && view
            .observed
            .last_stuck_at
            .get(node)
            .is_some_and(|at| view.now.since(*at) < REPLICA_RECOVERY_GRACE)
    {
        return None;
    }
    match report.source_silence {
        Some(silence) => {
            (silence >= limit && view.is_stream_idle(node)).then_some(Fact::NothingReceived(primary, silence))
        }
        None => {
            // The timer restarts when its server runs again.
            let since = match report.server {
                ServerState::Running { .. } => &view.observed.reconnecting_since,
                ServerState::Down { .. } | ServerState::Starting => &view.observed.no_stream_since,
            };
            let without = view.now.since(*since.get(node)?);
            (without >= limit).then_some(Fact::NoStreamFor(primary, without))
        }
    }
}

fn disk_stalled(view: &ClusterView<'_>, primary: &NodeId) -> Option<Suspicion> {
    let why = view.disk_stall(primary)?;
    let stalled = view.fresh_report(primary)?.probes.disk_stalled;
    Some(Suspicion::new(
        Cause::DiskStalled,
        vec![Evidence::new(primary, why)],
        view.now.before(stalled),
    ))
}
