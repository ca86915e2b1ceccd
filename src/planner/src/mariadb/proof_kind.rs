//! The kinds of safety proof.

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
