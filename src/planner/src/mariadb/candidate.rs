//! Decides whether to abandon an elected candidate that has not opened yet.
//!
//! Rule: a candidate is abandoned if it has failed, or if it is slow and another node is ready. [`super::elect`]
//! likewise waits for a ready node. The role therefore never alternates between slow nodes, and a fault that all nodes
//! share is retried in place.

use std::time::Duration;

use quorate_model::mariadb::{AgentReport, Evidence, EvidenceCode, Progress, ServerFacts, ServerState, StuckCode};
use quorate_model::{Cause, NodeId};

use super::draft::Draft;
use super::explain::{Action, Fact, Wait};
use super::forecast::alternatives;
use super::reachability::failed_elections;
use super::readiness::{Readiness, missing_privilege, obstacle, readiness};
use super::suspect::{Suspicion, exit_fact, link_reset_evidence, local_silence_evidence, peer_silence_evidence};
use super::view::{ClusterView, server_facts};

/// A candidate whose promotion fails for this long is abandoned if there is an alternative.
const PROMOTION_STUCK_MAX: Duration = Duration::from_secs(5);
/// A candidate that is still applying its relay log after this long is abandoned for a ready one.
const APPLYING_MAX: Duration = Duration::from_secs(2);
/// A replica without a stream for this long has failed two connection attempts.
const NO_STREAM_MAX: Duration = Duration::from_secs(4);
/// A node that replicas could not reach is tried again after this long, if the current candidate is unreachable too.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// Returns a reason to abandon the elected candidate, if there is one.
pub(crate) fn candidate(view: &ClusterView<'_>, draft: &mut Draft) -> Option<Suspicion> {
    let candidate = view.state.primary.as_ref()?;
    let Some(report) = view.fresh_report(candidate) else {
        let threshold = view.silence_threshold(candidate);
        let evidence = link_reset_evidence(view, candidate).or_else(|| {
            let (voter, silence) = view.voter_confirming_silence(candidate, threshold)?;
            Some(vec![
                local_silence_evidence(view, candidate, threshold),
                peer_silence_evidence(&voter.voter, candidate, silence),
            ])
        })?;
        return Some(Suspicion::new(
            Cause::CandidateLost,
            evidence,
            view.last_report_at(candidate),
        ));
    };
    let proof_of_death = match &report.server {
        ServerState::Down { exit } => Some(exit_fact(exit.as_deref())),
        ServerState::Starting => Some(Fact::ServerRestarted),
        ServerState::Running { .. } if !view.is_registered(report) => Some(Fact::DirectoryReplaced),
        // The restart itself was missed, as during a partition. Only a new epoch helps, whatever failed before.
        ServerState::Running { .. } => matches!(
            &report.progress,
            Progress::Stuck { epoch, why } if *epoch == view.epoch() && why.code == StuckCode::NotPromoted
        )
        .then_some(Fact::ServerRestarted),
    };
    if let Some(fact) = proof_of_death {
        return Some(Suspicion::proven(Cause::CandidateLost, candidate, fact, view.now));
    }
    link_reset_evidence(view, candidate)
        .map(|evidence| Suspicion::new(Cause::CandidateLost, evidence, view.last_report_at(candidate)))
        .or_else(|| stalled(view, candidate, draft))
        .or_else(|| slow_to_apply(view, candidate, report, draft))
        .or_else(|| promotion_failing(view, candidate, report, draft))
        .or_else(|| unreachable_by_replicas(view, candidate, report, draft))
}

/// The candidate waits for an acknowledgement, but no ack set member can replicate from it. Each other node is tried
/// once, then every `RETRY_AFTER`.
fn unreachable_by_replicas(
    view: &ClusterView<'_>,
    candidate: &NodeId,
    report: &AgentReport,
    draft: &mut Draft,
) -> Option<Suspicion> {
    let waits_for_ack = matches!(report.progress, Progress::Busy { .. }) && server_facts(report)?.waiting_commits > 0;
    if !waits_for_ack || view.time_in_phase() <= PROMOTION_STUCK_MAX || view.state.ack_set.is_empty() {
        return None;
    }
    let address = &view.spec.nodes.get(candidate)?.door;
    let no_stream_evidence = |member: &NodeId| {
        let disconnected_for = view.now.since(*view.observed.reconnecting_since.get(member)?);
        (disconnected_for >= NO_STREAM_MAX).then(|| {
            let fact = Fact::NoStreamFromCandidate {
                candidate,
                address,
                duration: disconnected_for,
            };
            Evidence::new(member, fact).with_code(EvidenceCode::CandidateUnreachable, view.state)
        })
    };
    let evidence = view
        .state
        .ack_set
        .keys()
        .map(no_stream_evidence)
        .collect::<Option<Vec<_>>>()?;
    let is_untried_or_retry_due = |(node, facts): &(&NodeId, &ServerFacts)| {
        readiness(view, node, facts) == Readiness::Ready
            && (failed_elections(view, node) == 0 || view.time_in_phase() >= RETRY_AFTER)
    };
    if alternatives(view).iter().any(is_untried_or_retry_due) {
        return Some(Suspicion::new(
            Cause::CandidateLost,
            evidence,
            view.observed.phase_since,
        ));
    }
    draft.wait_for(
        Action::Opening(view.epoch(), candidate),
        Wait::ReplicaConnection(address),
        None,
    );
    None
}

/// The candidate's disk accepts no writes, or its server hangs. Its agent reports no error, because it is waiting for
/// the epoch row.
fn stalled(view: &ClusterView<'_>, candidate: &NodeId, draft: &mut Draft) -> Option<Suspicion> {
    let (stall, wait_condition) = if let Some(stall) = view.disk_stall(candidate) {
        (view.time_in_phase() >= APPLYING_MAX).then_some((stall, Wait::CandidateDisk(stall)))?
    } else {
        let stall = view.server_hang(candidate)?;
        (view.response_age(candidate)? > PROMOTION_STUCK_MAX).then_some((stall, Wait::CandidateServer(stall)))?
    };
    let is_ready = |(node, facts): &(&NodeId, &ServerFacts)| readiness(view, node, facts) == Readiness::Ready;
    if alternatives(view).iter().any(is_ready) {
        let evidence = vec![Evidence::new(candidate, stall)];
        return Some(Suspicion::new(
            Cause::CandidateLost,
            evidence,
            view.observed.phase_since,
        ));
    }
    draft.wait_for(Action::Opening(view.epoch(), candidate), wait_condition, None);
    None
}

/// The candidate needs long to apply its relay log, and an equally advanced node is ready.
fn slow_to_apply(
    view: &ClusterView<'_>,
    candidate: &NodeId,
    report: &AgentReport,
    draft: &mut Draft,
) -> Option<Suspicion> {
    let candidate_facts = server_facts(report).filter(|facts| !facts.applied.covers(&view.state.required))?;
    let is_slow = matches!(
        readiness(view, candidate, candidate_facts),
        Readiness::Applying(_) | Readiness::ApplierStopped | Readiness::ApplierFailed
    );
    if !is_slow || view.time_in_phase() < APPLYING_MAX {
        return None;
    }
    let delay_cause = obstacle(view, candidate, candidate_facts)?;
    let ready_alternative = alternatives(view)
        .into_iter()
        .find(|(node, facts)| readiness(view, node, facts) == Readiness::Ready);
    let Some((alternative, alternative_facts)) = ready_alternative else {
        draft.wait_for(
            Action::OpeningElsewhere(view.epoch(), candidate),
            Wait::ReadyAlternative(delay_cause),
            None,
        );
        return None;
    };
    let evidence = vec![
        Evidence::new(candidate, Fact::SlowToApply(view.time_in_phase(), delay_cause)),
        Evidence::new(alternative, Fact::ReadyAlternative(&alternative_facts.received)),
    ];
    Some(Suspicion::new(
        Cause::CandidateLost,
        evidence,
        view.observed.phase_since,
    ))
}

/// The candidate's promotion keeps failing. Another node is tried unless it already failed for the same reason. If
/// there is no other node, the candidate is retried once, because a new epoch clears some errors.
fn promotion_failing(
    view: &ClusterView<'_>,
    candidate: &NodeId,
    report: &AgentReport,
    draft: &mut Draft,
) -> Option<Suspicion> {
    let Progress::Stuck { epoch, why } = &report.progress else {
        return None;
    };
    let is_applying =
        server_facts(report).is_some_and(|facts| !facts.applied.covers(&view.state.required) && facts.applier_running);
    if *epoch != view.epoch() || view.time_in_phase() <= PROMOTION_STUCK_MAX || is_applying {
        return None;
    }
    let failed_with_same_cause = |node: &NodeId| {
        let failure = view.observed.promotion_failures.get(node);
        failure.is_some_and(|failure| failure.has_same_cause(why) && failure.epoch < view.epoch())
    };
    let alternative_nodes = alternatives(view);
    let is_ready =
        |node: &NodeId, facts| matches!(readiness(view, node, facts), Readiness::Ready | Readiness::FailedBefore);
    let has_untried_alternative = alternative_nodes
        .iter()
        .any(|(node, facts)| is_ready(node, facts) && !failed_with_same_cause(node));
    let should_retry =
        alternative_nodes.is_empty() && !failed_with_same_cause(candidate) && missing_privilege(report).is_none();
    if has_untried_alternative || should_retry {
        let fact = Fact::PromotionFailing(view.time_in_phase(), why);
        let evidence = vec![Evidence::new(candidate, fact)];
        return Some(Suspicion::new(
            Cause::CandidateLost,
            evidence,
            view.observed.phase_since,
        ));
    }
    draft.wait_for(
        Action::Opening(view.epoch(), candidate),
        match missing_privilege(report) {
            Some(finding) => Wait::PromotionPrivilege(why, finding),
            None => Wait::PromotionError(why),
        },
        None,
    );
    None
}
