//! The types of the safety proofs that [`super::safe`] builds. Each shows that a candidate has every acknowledged
//! write.

use quorate_model::NodeId;
use quorate_model::mariadb::{Evidence, GtidSet, Progress, ServerState};

use super::explain::{MissingProof, UnknownPosition};
use super::proof_kind::ProofKind;
use super::rewound::rewound;
use super::view::{ClusterView, is_revoked_for, server_facts};

/// A proof that a node that covers all `min_positions` may be elected.
#[derive(Debug, Clone)]
pub(crate) struct SafetyProof {
    pub(crate) kind: ProofKind,
    /// The positions that the candidate must cover, each with the node that reported it.
    pub(crate) min_positions: Vec<(NodeId, GtidSet)>,
    pub(crate) evidence: Vec<Evidence>,
}

/// The proofs that are valid now, and the conditions that the others still lack.
#[derive(Debug, Default)]
pub(crate) struct SafetyProofs<'a> {
    pub(crate) valid: Vec<SafetyProof>,
    pub(crate) missing: Vec<MissingProof<'a>>,
}

/// The final position of an ack set member, its received GTIDs after it was revoked, or why it is not known.
pub(crate) fn member_position<'a>(
    view: &ClusterView<'a>,
    member: &'a NodeId,
) -> Result<&'a GtidSet, UnknownPosition<'a>> {
    let epoch = view.epoch();
    let Some(report) = view.report(member) else {
        return Err(UnknownPosition::MemberNeverReported(member));
    };
    let silence = view.silence(member);
    if view.state.ack_set.get(member) != Some(&report.incarnation) {
        return Err(UnknownPosition::MemberDirectoryReplaced(member));
    }
    if !is_revoked_for(report, epoch) {
        return Err(match (&report.server, &report.progress) {
            (_, Progress::Stuck { why, .. }) => UnknownPosition::RevocationStuck {
                member,
                epoch,
                error: why,
                silence,
            },
            (ServerState::Down { .. } | ServerState::Starting, _) => {
                UnknownPosition::Restarting { member, epoch, silence }
            }
            (ServerState::Running { .. }, _) => UnknownPosition::RevocationUnconfirmed { member, epoch, silence },
        });
    }
    if !report.vouch {
        return Err(UnknownPosition::CannotVouch(member, silence));
    }
    if let Some(rewind) = rewound(view, report) {
        return Err(UnknownPosition::Rewound(rewind));
    }
    server_facts(report)
        .map(|facts| &facts.received)
        .ok_or(UnknownPosition::ServerDown(member, silence))
}
