//! Proves that a candidate has every acknowledged write (I4, I5 and I14 in docs/protocol.md).
//!
//! Each proof lists positions, its *floors*, that the candidate must have received. One proof is enough:
//!
//! - *revoked*: every ack set member has promised the new epoch, has stopped receiving, and vouches. One of them received
//!   each acknowledged write before it was disconnected, so their positions cover all of those writes.
//! - *dead*: the old primary's agent has promised the new epoch and read the end of the dead server's binlog. With an
//!   empty ack set, the recovered server's position also counts, because recovery truncates no acknowledged write.
//! - *frozen*: in a switchover, the old primary has promised the new epoch and frozen its commits at a position.
//! - *loss accepted*: an operator declared the missing nodes lost, and all others report final positions
//!   ([`super::loss`]).
//! - *pristine*: no node has been written to (first primary).
//! - *seeded*: no node has more than the adopted data (first primary).
//!
//! A promise and a final position stay valid, so a member's report may be of any age. The candidate must still be alive,
//! so its report must be fresh.

use quorate_model::mariadb::{Evidence, Gtid, Phase, Progress, ServerFacts, ServerState};
use quorate_model::{Cause, NodeId};

use super::accepted_loss::prove_with_accepted_loss;
use super::proof::{ProofKind, SafetyProof, SafetyProofs, member_position};
use super::seed;
use super::view::{View, facts, ms, revoked};

/// The proofs that hold now. There are none outside the revoking phase.
pub(crate) fn safety_proofs(view: &View<'_>) -> SafetyProofs {
    let mut safety_proofs = SafetyProofs::default();
    if view.state.phase != Phase::Revoking {
        return safety_proofs;
    }
    if view.state.timeline.terms().is_empty() {
        match seed::find(view) {
            Ok(None) => pristine(view, &mut safety_proofs),
            Ok(Some((seed, holder))) => seeded(view, seed, holder, &mut safety_proofs),
            Err(why) => safety_proofs.missing.push(why),
        }
        return safety_proofs;
    }
    frozen(view, &mut safety_proofs);
    ack_set_revoked(view, &mut safety_proofs);
    dead(view, &mut safety_proofs);
    prove_with_accepted_loss(view, &mut safety_proofs);
    safety_proofs
}

fn ack_set_revoked(view: &View<'_>, safety_proofs: &mut SafetyProofs) {
    if view.state.ack_set.is_empty() {
        let missing = "the old primary: the ack set was empty, so it may be the only node with its acknowledged writes";
        safety_proofs.missing.push(missing.to_owned());
        return;
    }
    let mut floors = Vec::new();
    let mut evidence = Vec::new();
    let before = safety_proofs.missing.len();
    for member in view.state.ack_set.keys() {
        match member_position(view, member) {
            // Its last received transaction is errant, so it received and acknowledged nothing in any later term. The
            // election since then already covered its earlier acknowledgements.
            Ok(received) if !view.state.timeline.errant(received).is_empty() => evidence.push(Evidence::new(
                member,
                format!(
                    "revoked for epoch {}, diverged at {received} before it could acknowledge",
                    view.epoch()
                ),
            )),
            Ok(received) => {
                evidence.push(Evidence::new(
                    member,
                    format!("revoked for epoch {}, received {received}", view.epoch()),
                ));
                floors.push((member.clone(), received.clone()));
            }
            Err(why) => safety_proofs.missing.push(why),
        }
    }
    if safety_proofs.missing.len() == before {
        safety_proofs.holding.push(SafetyProof {
            kind: ProofKind::Revoked,
            floors,
            evidence,
        });
    }
}

fn dead(view: &View<'_>, safety_proofs: &mut SafetyProofs) {
    let Some(old) = view.state.deposed.as_ref() else {
        return;
    };
    let Some(report) = view.report(old) else {
        safety_proofs
            .missing
            .push(format!("or the end of the binlog of {old}, which has not reported"));
        return;
    };
    let is_fenced = report.promised >= view.epoch()
        && view.known_directory(report)
        && (matches!(report.server, ServerState::Down { .. }) || revoked(report, view.epoch()));
    // A commit is fully flushed before it is acknowledged (docs/decisions/mariadb-durability.md), so recovery truncates
    // no acknowledged write. This is not used with an ack set: a member may have received more, and clients may have
    // read that.
    let is_only_copy = view.state.ack_set.is_empty() && revoked(report, view.epoch());
    let recovered = facts(report).filter(|_| is_only_copy).map(|facts| &facts.received);
    // Both ends are valid proofs. Commits that waited for an acknowledgement are in the dead binlog but are truncated
    // at restart, so no node may ever reach the first end.
    let ends = report.final_binlog.iter().chain(recovered);
    let ends = ends.filter(|end| is_fenced && end.covers(&view.state.required));
    let before = safety_proofs.holding.len();
    safety_proofs.holding.extend(ends.map(|end| SafetyProof {
        kind: ProofKind::Dead,
        floors: vec![(old.clone(), end.clone())],
        evidence: vec![Evidence::new(
            old,
            format!("promised epoch {}, server dead, its binlog ends at {end}", view.epoch()),
        )],
    }));
    if safety_proofs.holding.len() == before {
        let missing = format!("or proof of the end of the binlog of {old}, the old primary");
        safety_proofs.missing.push(missing);
    }
}

fn frozen(view: &View<'_>, safety_proofs: &mut SafetyProofs) {
    if !is_switchover(view) {
        return;
    }
    let Some(old) = view.state.deposed.as_ref() else {
        return;
    };
    let Some(report) = view.fresh(old).filter(|report| view.known_directory(report)) else {
        return;
    };
    match &report.progress {
        Progress::Frozen { epoch, position } if *epoch == view.epoch() && report.promised >= *epoch => {
            safety_proofs.holding.push(SafetyProof {
                kind: ProofKind::Frozen,
                floors: vec![(old.clone(), position.clone())],
                evidence: vec![Evidence::new(old, format!("commits frozen at {position}"))],
            });
        }
        _ => safety_proofs.missing.push(format!("{old} to freeze its commits")),
    }
}

fn pristine(view: &View<'_>, safety_proofs: &mut SafetyProofs) {
    let mut evidence = Vec::new();
    for node in view.spec.nodes.keys() {
        match view.report(node) {
            Some(report) if facts(report).is_some() && !report.pristine => safety_proofs
                .missing
                .push(format!("{node} has been written to: the first primary must be empty")),
            Some(report) if report.pristine => evidence.push(Evidence::new(node, "initialised and never written to")),
            // It was pristine when the epoch began, and no client could write since.
            Some(_) | None => {}
        }
    }
    if safety_proofs.missing.is_empty() {
        safety_proofs.holding.push(SafetyProof {
            kind: ProofKind::Pristine,
            floors: Vec::new(),
            evidence,
        });
    }
}

fn seeded(view: &View<'_>, seed: Gtid, holder: &NodeId, safety_proofs: &mut SafetyProofs) {
    for report in view.spec.nodes.keys().filter_map(|node| view.report(node)) {
        if !report.pristine && facts(report).is_some_and(|facts| facts.binlog_state.only_seed() != Some(seed)) {
            safety_proofs
                .missing
                .push(format!("an operator: {} holds data that was not adopted", report.node));
        }
    }
    if safety_proofs.missing.is_empty() {
        safety_proofs.holding.push(SafetyProof {
            kind: ProofKind::Seeded,
            floors: vec![(holder.clone(), [seed].into_iter().collect())],
            evidence: vec![Evidence::new(holder, format!("holds the adopted data, {seed}"))],
        });
    }
}

/// Whether the present epoch began as a switchover.
pub(crate) fn is_switchover(view: &View<'_>) -> bool {
    view.state
        .operation
        .as_ref()
        .is_some_and(|operation| matches!(operation.cause, Cause::Switchover { .. }))
}

/// Returns the node's facts if this proof allows its election, or the reason why not.
pub(crate) fn check_safe<'a>(view: &View<'a>, node: &NodeId, proof: &SafetyProof) -> Result<&'a ServerFacts, String> {
    let Some(report) = view.fresh(node) else {
        return Err(format!("{node} is silent for {}", ms(view.silence(node))));
    };
    let Some(facts) = facts(report) else {
        return Err(format!("the server of {node} does not run"));
    };
    if view.spec.nodes.get(node).is_none_or(|spec| spec.priority == 0) {
        return Err(format!("{node} has priority 0: it is never promoted"));
    }
    if !view.known_directory(report) {
        return Err(format!("the data directory of {node} is not the registered one"));
    }
    let is_revoked = revoked(report, view.epoch());
    let follows = matches!(report.progress, Progress::Following { .. }) && report.vouch;
    let may_follow = proof.kind == ProofKind::Frozen && Some(node) != view.state.deposed.as_ref();
    let fits = is_revoked || (may_follow && follows);
    if !fits {
        return Err(format!("{node} is not revoked for epoch {} yet", view.epoch()));
    }
    if let Some(gtid) = view.errant(facts).first() {
        return Err(format!("{node} holds {gtid}, an errant transaction"));
    }
    if let Some(error) = facts
        .apply_failure
        .as_ref()
        .filter(|_| !facts.applied.covers(&facts.received))
    {
        return Err(format!("{node} can never apply its relay log: {error}"));
    }
    if proof.kind != ProofKind::LossAccepted && !facts.received.covers(&view.state.required) {
        let agreed = &view.state.required;
        return Err(if facts.received.is_empty() {
            format!("{node} is empty")
        } else {
            format!("{node} has {}, less than the agreed {agreed}", facts.received)
        });
    }
    if proof.kind == ProofKind::Pristine && !report.pristine {
        return Err(format!("{node} has been written to"));
    }
    for (source, floor) in &proof.floors {
        if !facts.received.covers(floor) {
            let has = &facts.received;
            return Err(if source == node {
                format!("{node} has {has} since its restart, and had logged up to {floor}")
            } else {
                format!("{node} has {has}, less than {floor} of {source}")
            });
        }
    }
    Ok(facts)
}
