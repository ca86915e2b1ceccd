//! The types of the safety proofs that [`super::safe`] builds.

use quorate_model::NodeId;
use quorate_model::mariadb::{Evidence, GtidSet, Progress, ServerState};

use super::view::{View, facts, ms, revoked};

/// A proof that a node that covers all `floors` may be elected.
#[derive(Debug, Clone)]
pub(crate) struct SafetyProof {
    pub(crate) kind: ProofKind,
    /// The positions that the candidate must cover, each with the node that reported it.
    pub(crate) floors: Vec<(NodeId, GtidSet)>,
    pub(crate) evidence: Vec<Evidence>,
}

/// The kinds of proof, as described in the `safe` module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProofKind {
    Revoked,
    Dead,
    Frozen,
    LossAccepted,
    Pristine,
    Seeded,
}

/// The proofs that hold now, and the conditions that the others still lack.
#[derive(Debug, Default)]
pub(crate) struct SafetyProofs {
    pub(crate) holding: Vec<SafetyProof>,
    pub(crate) missing: Vec<String>,
}

/// The final position of an ack-set member, or why it is not known.
pub(crate) fn member_position<'a>(view: &View<'a>, member: &NodeId) -> Result<&'a GtidSet, String> {
    let epoch = view.epoch();
    let Some(report) = view.report(member) else {
        return Err(format!(
            "{member}, which may hold acknowledged writes and has not reported yet"
        ));
    };
    let report_age = format!("last report {} ago", ms(view.silence(member)));
    if view.state.ack_set.get(member) != Some(&report.incarnation) {
        return Err(format!(
            "an operator: {member} may have held acknowledged writes, but its data directory was replaced"
        ));
    }
    if !revoked(report, epoch) {
        let state = match (&report.server, &report.progress) {
            (_, Progress::Stuck { why, .. }) => format!("is stuck: {why}"),
            (ServerState::Down { .. } | ServerState::Starting, _) => "is starting read-only".to_owned(),
            (ServerState::Running { .. }, _) => "has not confirmed yet".to_owned(),
        };
        return Err(format!(
            "{member}, which must be revoked for epoch {epoch} and {state} ({report_age})"
        ));
    }
    if !report.vouch {
        return Err(format!(
            "{member}, which cannot confirm its received position ({report_age})"
        ));
    }
    facts(report).map(|facts| &facts.received).ok_or_else(|| {
        format!("{member} is revoked, but its server does not run, so its position is not known ({report_age})")
    })
}
