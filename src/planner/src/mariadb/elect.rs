//! Chooses the node to promote, and its ack set.
//!
//! Inputs: the safety proofs from [`super::safe`] and the reports of the nodes. Rule: among the nodes that satisfy a
//! proof, the best by `rank` is elected, once it can open soon and another node can acknowledge its writes (unless
//! unprotected commits are allowed). Invariant: ranking only orders candidates that are already safe (I4 in
//! docs/protocol.md).

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::mariadb::{AgentReport, Evidence, GtidSet, Progress, ServerFacts};
use quorate_model::{Cause, Change, Incarnation, NodeId};

use super::draft::Draft;
use super::explain::{Action, Election, Reason, Unelectable, Wait};
use super::maintenance::delays_election;
use super::proof::SafetyProof;
use super::proof_kind::ProofKind;
use super::rank::rank;
use super::readiness::{has_intact_data, is_delayed, obstacle, readiness};
use super::recovered::sole_candidate_in_pause;
use super::safe::{check_safe, safety_proofs};
use super::versions::older;
use super::view::{ClusterView, is_revoked_for, server_facts};

/// A node with a local change is elected only as a last resort, after waiting this long for nodes that have not
/// reported.
const LAST_RESORT_AFTER: Duration = Duration::from_secs(30);

/// The first election waits this long for all declared nodes, so that the preferred one can win.
const FIRST_ELECTION_WAIT: Duration = Duration::from_secs(2);

struct Candidate<'a> {
    node: &'a NodeId,
    facts: &'a ServerFacts,
    proof: &'a SafetyProof,
}

/// Proposes an election if one is safe; otherwise records the missing conditions.
pub(crate) fn elect(view: &ClusterView<'_>, draft: &mut Draft) {
    let proofs = safety_proofs(view);
    let mut rejections = Vec::new();
    let mut candidates = Vec::new();
    for node in view.spec.nodes.keys().filter(|node| is_allowed(view, node)) {
        let mut why = None;
        let found = proofs
            .valid
            .iter()
            .find_map(|proof| match check_safe(view, node, proof) {
                Ok(facts) => Some(Candidate { node, facts, proof }),
                Err(reason) => {
                    why.get_or_insert(reason);
                    None
                }
            });
        match (found, why) {
            (Some(candidate), _) => candidates.push(candidate),
            (None, Some(reason)) => rejections.push(reason),
            (None, None) => {}
        }
    }
    exclude_locally_changed(view, &mut candidates, &mut rejections);
    candidates.sort_by_key(|candidate| rank(view, candidate.node, candidate.facts));
    if waits_for_ready_candidate(view, &candidates, draft) {
        return;
    }
    let Some(best) = candidates.first() else {
        let mut waiting = if proofs.valid.is_empty() {
            Wait::SafetyProof(proofs.missing)
        } else {
            Wait::EligibleCandidate(rejections)
        };
        if sole_candidate_in_pause(view).is_some() {
            waiting = Wait::OrResume(Box::new(waiting));
        }
        draft.wait_for(Action::Election(view.epoch()), waiting, None);
        return;
    };
    if waits_for_all_nodes(view, best, &candidates, draft) || delays_election(view, best.node, draft) {
        return;
    }
    let ack_set = next_ack_set(view, best);
    if ack_set.is_empty() && !view.allows_unprotected() {
        draft.wait_for(Action::ElectionOf(best.node, view.epoch()), Wait::Acknowledger, None);
        return;
    }
    propose(view, best, ack_set, draft);
}

/// Removes candidates with a local change, unless no other is left. In that case the other nodes are rebuilt from the
/// winner ([`super::open`]).
fn exclude_locally_changed<'a>(
    view: &ClusterView<'_>,
    candidates: &mut Vec<Candidate<'a>>,
    rejections: &mut Vec<Unelectable<'a>>,
) {
    let has_intact_candidate = candidates.iter().any(|candidate| has_intact_data(candidate.facts));
    let all_revoked = view.spec.nodes.keys().all(|node| {
        view.fresh_report(node)
            .is_some_and(|report| is_revoked_for(report, view.epoch()) && server_facts(report).is_some())
    });
    if !has_intact_candidate && (all_revoked || view.time_in_phase() >= LAST_RESORT_AFTER) {
        return;
    }
    candidates.retain(|candidate| match &candidate.facts.local_change {
        Some(local_change) => {
            rejections.push(Unelectable::LocalChange(candidate.node, local_change));
            false
        }
        None => true,
    });
}

/// Whether the node may stand in this election. During a pause only the recovered primary may. While the old primary is
/// frozen, a switchover with a named target allows only that target.
fn is_allowed(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let frozen = || {
        view.state
            .deposed
            .as_ref()
            .and_then(|old| view.fresh_report(old))
            .is_some_and(|report| matches!(report.progress, Progress::Frozen { .. }))
    };
    if let Some(only) = sole_candidate_in_pause(view) {
        return node == only;
    }
    match view.state.operation.as_ref().map(|operation| &operation.cause) {
        Some(Cause::Switchover {
            target: Some(target), ..
        }) if frozen() => node == target,
        // Aborting the switchover is always an alternative.
        Some(Cause::Switchover { .. }) if frozen() => !view.in_maintenance(node),
        _ => true,
    }
}

/// Defers the election if the best candidate cannot open soon. Candidates keep applying meanwhile and the first to
/// finish is elected. A more advanced node may also return, and no epoch is spent on a slow one.
fn waits_for_ready_candidate(view: &ClusterView<'_>, candidates: &[Candidate<'_>], draft: &mut Draft) -> bool {
    let best = candidates.first();
    if best.is_none_or(|best| readiness(view, best.node, best.facts).is_electable() || is_delayed(view, best.node)) {
        return false;
    }
    let waiting = candidates
        .iter()
        .filter_map(|candidate| obstacle(view, candidate.node, candidate.facts));

    draft.wait_for(
        Action::ElectionOfFirstReady(view.epoch()),
        Wait::ReadyCandidate(waiting.collect()),
        None,
    );
    true
}

/// Whether the first election still waits for a declared node.
fn waits_for_all_nodes(
    view: &ClusterView<'_>,
    best: &Candidate<'_>,
    candidates: &[Candidate<'_>],
    draft: &mut Draft,
) -> bool {
    let should_wait = matches!(best.proof.kind, ProofKind::Pristine | ProofKind::Seeded)
        && candidates.len() < view.spec.nodes.values().filter(|spec| spec.priority > 0).count()
        && view.time_in_phase() < FIRST_ELECTION_WAIT;
    if should_wait {
        draft.wait_for(
            Action::FirstElection(best.node),
            Wait::AllDeclaredNodes,
            Some(view.observed.phase_since.after(FIRST_ELECTION_WAIT)),
        );
    }
    should_wait
}

/// The new ack set: the revoked nodes (in a switchover, also the replicating ones) that are on the candidate's history.
/// A node without a final position is excluded, because it may prove to have more transactions, which the new term
/// would make errant.
fn next_ack_set(view: &ClusterView<'_>, best: &Candidate<'_>) -> BTreeMap<NodeId, Incarnation> {
    let is_on_candidate_history =
        |facts: &ServerFacts| view.errant_gtids(facts).is_empty() && best.facts.received.covers(&facts.received);
    let frozen = best.proof.kind == ProofKind::Frozen;
    let can_be_member = |report: &AgentReport| {
        let has_final_position = is_revoked_for(report, view.epoch())
            || (frozen && matches!(report.progress, Progress::Following { .. }) && report.vouch);
        // The seed is in no binlog, so an empty node could not replicate.
        let lacks_seed = view.state.seeded && report.pristine;
        has_final_position && !lacks_seed && server_facts(report).is_some_and(is_on_candidate_history)
    };
    let others = || {
        view.spec
            .nodes
            .keys()
            .filter(|node| *node != best.node)
            .filter_map(|node| view.fresh_report(node))
            .filter(|report| view.is_registered(report))
    };
    let members = |reports: Vec<&AgentReport>| {
        let member = |report: &AgentReport| (report.node.clone(), report.incarnation.clone());
        reports.into_iter().map(member).collect::<BTreeMap<_, _>>()
    };
    let local_change = |report: &AgentReport| server_facts(report).is_some_and(|facts| facts.local_change.is_some());
    let older = |report: &AgentReport| older(view, &report.node, best.node).is_some();
    let members_matching = |predicate: &dyn Fn(&AgentReport) -> bool| {
        members(
            others()
                .filter(|report| can_be_member(report) && predicate(report))
                .collect(),
        )
    };
    let mut found = members_matching(&|report| !local_change(report) && !older(report));
    // A node with an older version or a local change still stores received transactions safely, so it serves until a
    // better one joins.
    if found.is_empty() {
        found = members_matching(&|report| !local_change(report));
    }
    if found.is_empty() {
        found = members_matching(&|_| true);
    }
    if found.is_empty() && frozen {
        // With two nodes, the frozen old primary acknowledges. It has nothing that its successor lacks.
        return members(
            others()
                .filter(|report| Some(&report.node) == view.state.deposed.as_ref())
                .collect(),
        );
    }
    found
}

fn propose(view: &ClusterView<'_>, best: &Candidate<'_>, ack_set: BTreeMap<NodeId, Incarnation>, draft: &mut Draft) {
    let required = best.facts.received.clone();
    let backlog = best.facts.applied.missing_count(&required);
    let election = Election {
        required: &required,
        backlog,
        proof: best.proof.kind,
        ack_set: ack_set.keys().collect(),
    };
    let mut evidence = best.proof.evidence.clone();
    evidence.push(Evidence::new(best.node, election.clone()));
    let mut positions: BTreeMap<NodeId, GtidSet> = best.proof.min_positions.iter().cloned().collect();
    positions.insert(best.node.clone(), required.clone());
    draft.because(best.node, Reason::Elected(election));
    draft.change(Change::Elect {
        epoch: view.epoch(),
        candidate: best.node.clone(),
        required,
        ack_set,
        positions,
        evidence,
    });
}
