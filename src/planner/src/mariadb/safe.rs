//! Proves that a candidate has every acknowledged write (I4, I5 and I14 in docs/protocol.md).
//!
//! Each proof lists the minimum positions that the candidate must have received. One proof is enough:
//!
//! - *revoked*: every ack set member has promised the new epoch, has stopped receiving, and vouches. One of them received
//!   each acknowledged write before it was disconnected, so their positions cover all of those writes.
//! - *dead*: the old primary's agent has promised the new epoch and read the end of the dead server's binlog. With an
//!   empty ack set, the recovered server's position also counts, because recovery truncates no acknowledged write.
//! - *frozen*: in a switchover, the old primary has promised the new epoch and frozen its commits at a position.
//! - *loss accepted*: an operator declared the missing nodes lost, and all others report final positions
//!   ([`super::accepted_loss`]).
//! - *pristine*: no node has been written to (first primary).
//! - *seeded*: no node has more than the adopted data (first primary).
//!
//! A promise and a final position stay valid, so a member's report may be of any age. The candidate must still be alive,
//! so its report must be fresh. A position below a watermark proves nothing ([`super::rewound`]).

use quorate_model::mariadb::{Evidence, Gtid, Phase, Progress, ServerFacts, ServerState};
use quorate_model::{Cause, NodeId};

use super::accepted_loss::prove_with_accepted_loss;
use super::explain::{EpochFact, MissingProof, Unelectable};
use super::proof::{SafetyProof, SafetyProofs, member_position};
use super::proof_kind::ProofKind;
use super::rewound::{rewound_binlog, watermark};
use super::seed;
use super::view::{ClusterView, is_revoked_for, server_facts};

/// The proofs that hold now. There are none outside the revoking phase.
pub(crate) fn safety_proofs<'a>(view: &ClusterView<'a>) -> SafetyProofs<'a> {
    let mut safety_proofs = SafetyProofs::default();
    if view.state.phase != Phase::Revoking {
        return safety_proofs;
    }
    if view.state.timeline.terms().is_empty() {
        match seed::find(view) {
            Ok(None) => pristine(view, &mut safety_proofs),
            Ok(Some((seed, holder))) => seeded(view, seed, holder, &mut safety_proofs),
            Err(why) => safety_proofs.missing.push(MissingProof::Seed(why)),
        }
        return safety_proofs;
    }
    frozen(view, &mut safety_proofs);
    ack_set_revoked(view, &mut safety_proofs);
    dead(view, &mut safety_proofs);
    prove_with_accepted_loss(view, &mut safety_proofs);
    safety_proofs
}

fn ack_set_revoked<'a>(view: &ClusterView<'a>, safety_proofs: &mut SafetyProofs<'a>) {
    if view.state.ack_set.is_empty() {
        safety_proofs.missing.push(MissingProof::AckSetWasEmpty);
        return;
    }
    let mut min_positions = Vec::new();
    let mut evidence = Vec::new();
    let before = safety_proofs.missing.len();
    for member in view.state.ack_set.keys() {
        match member_position(view, member) {
            // Its last received transaction is errant, so it received and acknowledged nothing in any later term. The
            // election since then already covered its earlier acknowledgements.
            Ok(received) if !view.state.timeline.errant(received).is_empty() => evidence.push(Evidence::new(
                member,
                EpochFact::RevokedAndDiverged(view.epoch(), received),
            )),
            Ok(received) => {
                evidence.push(Evidence::new(member, EpochFact::Revoked(view.epoch(), received)));
                min_positions.push((member.clone(), received.clone()));
            }
            Err(why) => safety_proofs.missing.push(MissingProof::MemberPosition(why)),
        }
    }
    if safety_proofs.missing.len() == before {
        safety_proofs.valid.push(SafetyProof {
            kind: ProofKind::Revoked,
            min_positions,
            evidence,
        });
    }
}

fn dead<'a>(view: &ClusterView<'a>, safety_proofs: &mut SafetyProofs<'a>) {
    let Some(old) = view.state.deposed.as_ref() else {
        return;
    };
    let Some(report) = view.report(old) else {
        safety_proofs.missing.push(MissingProof::OldPrimaryReport(old));
        return;
    };
    let is_fenced = report.promised >= view.epoch()
        && view.is_registered(report)
        && (matches!(report.server, ServerState::Down { .. }) || is_revoked_for(report, view.epoch()));
    // A commit is fully flushed before it is acknowledged (docs/decisions/mariadb-durability.md), so recovery truncates
    // no acknowledged write. This is not used with an ack set: a member may have received more, and clients may have
    // read that.
    let is_only_copy = view.state.ack_set.is_empty() && is_revoked_for(report, view.epoch());
    let recovered = server_facts(report)
        .filter(|_| is_only_copy)
        .map(|facts| &facts.received);
    // Both ends are valid proofs. Commits that waited for an acknowledgement are in the dead binlog but are truncated
    // at restart, so no node may ever reach the first end.
    let binlog_ends = report.final_binlog.iter().chain(recovered);
    let binlog_ends = binlog_ends.filter(|binlog_end| is_fenced && binlog_end.covers(&view.state.required));
    let rewind = binlog_ends.clone().find_map(|end| rewound_binlog(view, report, end));
    let binlog_ends = binlog_ends.filter(|end| rewound_binlog(view, report, end).is_none());
    let before = safety_proofs.valid.len();
    safety_proofs.valid.extend(binlog_ends.map(|binlog_end| SafetyProof {
        kind: ProofKind::Dead,
        min_positions: vec![(old.clone(), binlog_end.clone())],
        evidence: vec![Evidence::new(old, EpochFact::OldPrimaryDead(view.epoch(), binlog_end))],
    }));
    if safety_proofs.valid.len() == before {
        let missing = rewind.map_or(MissingProof::OldPrimaryBinlogEnd(old), MissingProof::OldPrimaryRewound);
        safety_proofs.missing.push(missing);
    }
}

fn frozen<'a>(view: &ClusterView<'a>, safety_proofs: &mut SafetyProofs<'a>) {
    if !is_switchover(view) {
        return;
    }
    let Some(old) = view.state.deposed.as_ref() else {
        return;
    };
    let Some(report) = view.fresh_report(old).filter(|report| view.is_registered(report)) else {
        return;
    };
    let is_complete = |position| watermark(view, report).is_none_or(|watermark| watermark.is_reached_by(position));
    match &report.progress {
        Progress::Frozen { epoch, position }
            if *epoch == view.epoch() && report.promised >= *epoch && is_complete(position) =>
        {
            safety_proofs.valid.push(SafetyProof {
                kind: ProofKind::Frozen,
                min_positions: vec![(old.clone(), position.clone())],
                evidence: vec![Evidence::new(old, EpochFact::Frozen(position))],
            });
        }
        _ => safety_proofs.missing.push(MissingProof::Freeze(old)),
    }
}

fn pristine<'a>(view: &ClusterView<'a>, safety_proofs: &mut SafetyProofs<'a>) {
    let mut evidence = Vec::new();
    for node in view.spec.nodes.keys() {
        match view.report(node) {
            Some(report) if server_facts(report).is_some() && !report.pristine => {
                safety_proofs.missing.push(MissingProof::NotPristine(node));
            }
            Some(report) if report.pristine => evidence.push(Evidence::new(node, EpochFact::Pristine)),
            // It was pristine when the epoch began, and no client could write since.
            Some(_) | None => {}
        }
    }
    if safety_proofs.missing.is_empty() {
        safety_proofs.valid.push(SafetyProof {
            kind: ProofKind::Pristine,
            min_positions: Vec::new(),
            evidence,
        });
    }
}

fn seeded<'a>(view: &ClusterView<'a>, seed: Gtid, holder: &'a NodeId, safety_proofs: &mut SafetyProofs<'a>) {
    for report in view.spec.nodes.keys().filter_map(|node| view.report(node)) {
        if !report.pristine && server_facts(report).is_some_and(|facts| facts.binlog_state.only_seed() != Some(seed)) {
            safety_proofs.missing.push(MissingProof::DataNotAdopted(&report.node));
        }
    }
    if safety_proofs.missing.is_empty() {
        safety_proofs.valid.push(SafetyProof {
            kind: ProofKind::Seeded,
            min_positions: vec![(holder.clone(), [seed].into_iter().collect())],
            evidence: vec![Evidence::new(holder, EpochFact::HoldsSeed(seed))],
        });
    }
}

/// Whether the present epoch began as a switchover.
pub(crate) fn is_switchover(view: &ClusterView<'_>) -> bool {
    view.state
        .operation
        .as_ref()
        .is_some_and(|operation| matches!(operation.cause, Cause::Switchover { .. }))
}

/// Returns the node's facts if this proof allows its election, or the reason why not.
pub(crate) fn check_safe<'a>(
    view: &ClusterView<'a>,
    node: &'a NodeId,
    proof: &'a SafetyProof,
) -> Result<&'a ServerFacts, Unelectable<'a>> {
    let Some(report) = view.fresh_report(node) else {
        return Err(Unelectable::Silent(node, view.silence(node)));
    };
    let Some(facts) = server_facts(report) else {
        return Err(Unelectable::ServerDown(node));
    };
    if view.spec.nodes.get(node).is_none_or(|spec| spec.priority == 0) {
        return Err(Unelectable::PriorityZero(node));
    }
    if !view.is_registered(report) {
        return Err(Unelectable::UnregisteredDirectory(node));
    }
    let is_revoked = is_revoked_for(report, view.epoch());
    let is_following = matches!(report.progress, Progress::Following { .. }) && report.vouch;
    let may_follow = proof.kind == ProofKind::Frozen && Some(node) != view.state.deposed.as_ref();
    let has_final_position = is_revoked || (may_follow && is_following);
    if !has_final_position {
        return Err(Unelectable::NotRevoked(node, view.epoch()));
    }
    if let Some(gtid) = view.errant_gtids(facts).first() {
        return Err(Unelectable::Errant(node, *gtid));
    }
    if let Some(error) = facts
        .apply_failure
        .as_ref()
        .filter(|_| !facts.applied.covers(&facts.received))
    {
        return Err(Unelectable::ApplierFailed(node, error));
    }
    if proof.kind != ProofKind::LossAccepted && !facts.received.covers(&view.state.required) {
        let required = &view.state.required;
        return Err(if facts.received.is_empty() {
            Unelectable::Empty(node)
        } else {
            Unelectable::BelowRequired {
                node,
                received: &facts.received,
                required,
            }
        });
    }
    if proof.kind == ProofKind::Pristine && !report.pristine {
        return Err(Unelectable::NotPristine(node));
    }
    for (source, min_position) in &proof.min_positions {
        if !facts.received.covers(min_position) {
            let received = &facts.received;
            return Err(if source == node {
                Unelectable::TruncatedAtRestart {
                    node,
                    received,
                    min_position,
                }
            } else {
                Unelectable::BelowMinPosition {
                    node,
                    received,
                    min_position,
                    source,
                }
            });
        }
    }
    Ok(facts)
}
