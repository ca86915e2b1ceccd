//! The proof that an election is safe, after an operator has declared nodes permanently lost.
//!
//! This proof can lose acknowledged writes, so it always needs an operator's consent. Rule: every declared node must be
//! declared lost or report a final position (its received GTIDs after it was revoked), and the candidate must have
//! reached those positions. A lost node that returns with more transactions has diverged, and its rebuild exports the
//! difference as SQL.

use quorate_model::NodeId;
use quorate_model::mariadb::{Evidence, GtidSet, Rebuild};

use super::explain::{EpochFact, MissingProof, UnknownPosition};
use super::proof::{SafetyProof, SafetyProofs, member_position};
use super::proof_kind::ProofKind;
use super::remediation::loss_consent;
use super::view::{ClusterView, is_revoked_for, server_facts};

/// Adds the proof if an operator accepted data loss and all nodes are accounted for; otherwise records the nodes still
/// missing.
pub(crate) fn prove_with_accepted_loss<'a>(view: &ClusterView<'a>, proofs: &mut SafetyProofs<'a>) {
    if !view.state.accepts_loss() {
        return;
    }
    let (mut min_positions, mut evidence, mut missing) = (Vec::new(), Vec::new(), Vec::new());
    for node in view.spec.nodes.keys() {
        let consent = loss_consent(view, node);
        match position(view, node) {
            // Its reported position is still valid, but that data is lost with the node.
            Ok(_) if consent.is_some() && view.fresh_report(node).is_none() => {
                evidence.extend(consent.map(|it| consent_evidence(node, it)));
            }
            Ok(received) if !view.state.timeline.errant(received).is_empty() => {}
            Ok(received) => {
                evidence.push(Evidence::new(node, EpochFact::Received(received)));
                min_positions.push((node.clone(), received.clone()));
            }
            Err(why) => match consent {
                Some(consent) => evidence.push(consent_evidence(node, consent)),
                None => missing.push(MissingProof::PositionOrConsent(node, why)),
            },
        }
    }
    if missing.is_empty() {
        proofs.valid.push(SafetyProof {
            kind: ProofKind::LossAccepted,
            min_positions,
            evidence,
        });
    } else {
        proofs.missing = missing;
    }
}

fn consent_evidence(node: &NodeId, consent: &Rebuild) -> Evidence {
    let fact = EpochFact::DeclaredLost {
        by: &consent.by,
        why: &consent.why,
    };
    Evidence::new(node, fact)
}

/// The final position of a node in the present epoch, or why it is not known.
fn position<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> Result<&'a GtidSet, UnknownPosition<'a>> {
    if view.state.ack_set.contains_key(node) {
        return member_position(view, node);
    }
    let report = view.report(node).ok_or(UnknownPosition::NeverReported(node))?;
    // Registered: the report comes from the data directory whose incarnation is committed for this node.
    if !view.is_registered(report) {
        return Err(UnknownPosition::DirectoryLost(node));
    }
    let revoked_position = server_facts(report).filter(|_| is_revoked_for(report, view.epoch()));
    let revoked_position = revoked_position.map(|facts| &facts.received);
    revoked_position.ok_or_else(|| UnknownPosition::NotFinal(node, view.silence(node)))
}
