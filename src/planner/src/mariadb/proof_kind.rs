//! The ways to prove that a candidate has every acknowledged write.

/// The kinds of proof, as described in the `safe` module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProofKind {
    /// Every ack set member is revoked and has reported its position.
    Revoked,
    /// The old primary is dead, and the end of its binlog is known.
    Dead,
    /// The old primary has frozen its commits for a switchover.
    Frozen,
    /// An operator has declared the missing nodes lost.
    LossAccepted,
    /// No node has been written to.
    Pristine,
    /// No node has more than the seed.
    Seeded,
}
