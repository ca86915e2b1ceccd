//! Decides whether to abandon an elected candidate that has not opened yet.
//!
//! Rule: a candidate is abandoned if it has failed, or if it is slow and another node is ready. [`super::elect`]
//! likewise waits for a ready node. The role therefore never alternates between slow nodes, and a fault that all nodes
//! share is retried in place.

use std::time::Duration;

use quorate_model::mariadb::{AgentReport, Evidence, EvidenceCode, Progress, ServerFacts, ServerState};
use quorate_model::{Cause, NodeId};

use super::draft::Draft;
use super::explain::{Action, Fact, Wait};
use super::forecast::alternatives;
use super::reachability::failed_elections;
use super::readiness::{Readiness, missing_privilege, obstacle, readiness};
use super::suspect::{Suspicion, exit_fact, link_reset_evidence, local_silence_evidence, peer_silence_evidence};
use super::view::{View, facts};

/// A candidate whose promotion fails for this long is abandoned if there is an alternative.
const STUCK_MAX: Duration = Duration::from_secs(5);
/// A candidate that is still applying its relay log after this long is abandoned for a ready one.
const APPLYING_MAX: Duration = Duration::from_secs(2);
/// A replica without a stream for this long has failed two connection attempts.
const NO_STREAM_MAX: Duration = Duration::from_secs(4);
/// A node that replicas could not reach is tried again after this long, if the current candidate is unreachable too.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// Returns a reason to abandon the elected candidate, if there is one.
pub(crate) fn candidate(view: &View<'_>, draft: &mut Draft) -> Option<Suspicion> {
    let candidate = view.state.primary.as_ref()?;
    let Some(report) = view.fresh(candidate) else {
        let threshold = view.threshold(candidate);
        let evidence = link_reset_evidence(view, candidate).or_else(|| {
            let (voter, silence) = view.second_witness(candidate, threshold)?;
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
    let gone = match &report.server {
        ServerState::Down { exit } => Some(exit_fact(exit.as_deref())),
        ServerState::Starting => Some(Fact::ServerRestarted),
        ServerState::Running { .. } if !view.known_directory(report) => Some(Fact::DirectoryReplaced),
        ServerState::Running { .. } => None,
    };
    if let Some(fact) = gone {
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
    view: &View<'_>,
    candidate: &NodeId,
    report: &AgentReport,
    draft: &mut Draft,
) -> Option<Suspicion> {
    let waits = matches!(report.progress, Progress::Busy { .. }) && facts(report)?.waiting_commits > 0;
    if !waits || view.time_in_phase() <= STUCK_MAX || view.state.ack_set.is_empty() {
        return None;
    }
    let address = &view.spec.nodes.get(candidate)?.door;
    let lacks_stream = |member: &NodeId| {
        let without = view.now.since(*view.seen.reconnecting_since.get(member)?);
        (without >= NO_STREAM_MAX).then(|| {
            let fact = Fact::NoStreamFromCandidate {
                candidate,
                address,
                duration: without,
            };
            Evidence::new(member, fact).with_code(EvidenceCode::CandidateUnreachable, view.state)
        })
    };
    let evidence = view
        .state
        .ack_set
        .keys()
        .map(lacks_stream)
        .collect::<Option<Vec<_>>>()?;
    let worth_a_try = |(node, facts): &(&NodeId, &ServerFacts)| {
        readiness(view, node, facts) == Readiness::Soon
            && (failed_elections(view, node) == 0 || view.time_in_phase() >= RETRY_AFTER)
    };
    if alternatives(view).iter().any(worth_a_try) {
        return Some(Suspicion::new(Cause::CandidateLost, evidence, view.seen.phase_since));
    }
    draft.hold(
        Action::Opening(view.epoch(), candidate),
        Wait::ReplicaConnection(address),
        None,
    );
    None
}

/// The candidate's disk accepts no writes, or its server hangs. Its agent reports no error, because it is waiting for
/// the epoch row.
fn stalled(view: &View<'_>, candidate: &NodeId, draft: &mut Draft) -> Option<Suspicion> {
    let (stall, waiting) = if let Some(stall) = view.bad_disk(candidate) {
        (view.time_in_phase() >= APPLYING_MAX).then_some((stall, Wait::CandidateDisk(stall)))?
    } else {
        let stall = view.hangs(candidate)?;
        (view.answer_age(candidate)? > STUCK_MAX).then_some((stall, Wait::CandidateServer(stall)))?
    };
    let is_ready = |(node, facts): &(&NodeId, &ServerFacts)| readiness(view, node, facts) == Readiness::Soon;
    if alternatives(view).iter().any(is_ready) {
        let evidence = vec![Evidence::new(candidate, stall)];
        return Some(Suspicion::new(Cause::CandidateLost, evidence, view.seen.phase_since));
    }
    draft.hold(Action::Opening(view.epoch(), candidate), waiting, None);
    None
}

/// The candidate needs long to apply its relay log, and an equally advanced node is ready.
fn slow_to_apply(view: &View<'_>, candidate: &NodeId, report: &AgentReport, draft: &mut Draft) -> Option<Suspicion> {
    let held = facts(report).filter(|facts| !facts.applied.covers(&view.state.required))?;
    let slow = matches!(
        readiness(view, candidate, held),
        Readiness::Applying(_) | Readiness::ApplierStopped | Readiness::ApplierFailed
    );
    if !slow || view.time_in_phase() < APPLYING_MAX {
        return None;
    }
    let waits = obstacle(view, candidate, held)?;
    let ready = alternatives(view)
        .into_iter()
        .find(|(node, facts)| readiness(view, node, facts) == Readiness::Soon);
    let Some((other, theirs)) = ready else {
        draft.hold(
            Action::OpeningElsewhere(view.epoch(), candidate),
            Wait::ReadyAlternative(waits),
            None,
        );
        return None;
    };
    let evidence = vec![
        Evidence::new(candidate, Fact::SlowToApply(view.time_in_phase(), waits)),
        Evidence::new(other, Fact::ReadyAlternative(&theirs.received)),
    ];
    Some(Suspicion::new(Cause::CandidateLost, evidence, view.seen.phase_since))
}

/// The candidate's promotion keeps failing. Another node is tried unless it already failed for the same reason. If
/// there is no other node, the candidate is retried once, because a new epoch clears some errors.
fn promotion_failing(
    view: &View<'_>,
    candidate: &NodeId,
    report: &AgentReport,
    draft: &mut Draft,
) -> Option<Suspicion> {
    let Progress::Stuck { epoch, why } = &report.progress else {
        return None;
    };
    let applies = facts(report).is_some_and(|facts| !facts.applied.covers(&view.state.required) && facts.applier);
    if *epoch != view.epoch() || view.time_in_phase() <= STUCK_MAX || applies {
        return None;
    }
    let failed = |node: &NodeId| {
        let failure = view.seen.failures.get(node);
        failure.is_some_and(|failure| failure.has_same_cause(why) && failure.epoch < view.epoch())
    };
    let others = alternatives(view);
    let soon = |node: &NodeId, facts| matches!(readiness(view, node, facts), Readiness::Soon | Readiness::FailedBefore);
    let another = others.iter().any(|(node, facts)| soon(node, facts) && !failed(node));
    let should_retry = others.is_empty() && !failed(candidate) && missing_privilege(report).is_none();
    if another || should_retry {
        let fact = Fact::PromotionFailing(view.time_in_phase(), why);
        let evidence = vec![Evidence::new(candidate, fact)];
        return Some(Suspicion::new(Cause::CandidateLost, evidence, view.seen.phase_since));
    }
    draft.hold(
        Action::Opening(view.epoch(), candidate),
        match missing_privilege(report) {
            Some(finding) => Wait::PromotionPrivilege(why, finding),
            None => Wait::PromotionError(why),
        },
        None,
    );
    None
}
