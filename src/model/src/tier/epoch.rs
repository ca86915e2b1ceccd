//! The number of a primary term.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The number of a primary's term. It only increases. Every order, lease and connection through an agent's proxy
/// carries one, and the receiver refuses an epoch below the highest that it has promised (I2 in docs/protocol.md).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Epoch(pub u64);

/// The size of each epoch's block of GTID sequence numbers. The digits before the last twelve are the epoch.
pub(crate) const SEQ_STRIDE: u64 = 1_000_000_000_000;

impl Epoch {
    /// Before the first primary was elected.
    pub const ZERO: Self = Self(0);

    /// The epoch that follows; saturates, since 2^64 terms cannot be reached.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// The lowest sequence number of this epoch. Separate blocks keep a re-elected server from reusing the GTIDs of its
    /// truncated tail, which another node may still hold.
    #[must_use]
    pub const fn first_seq(self) -> u64 {
        self.0.saturating_mul(SEQ_STRIDE).saturating_add(1)
    }

    /// The sequence number for this epoch's first transaction, given the newest one, `last`; none if `last` is already
    /// in this epoch's block.
    ///
    /// Importing another cluster's binlog also imports its sequence numbers. The next free block is then used, so that
    /// terms never overlap.
    #[must_use]
    pub const fn first_seq_after(self, last: u64) -> Option<u64> {
        if last < self.first_seq() {
            Some(self.first_seq())
        } else if last < self.next().first_seq() {
            None
        } else {
            Some(next_block(last))
        }
    }

    /// The epoch whose block contains `seq`.
    #[must_use]
    pub const fn of_seq(seq: u64) -> Self {
        Self(seq / SEQ_STRIDE)
    }
}

/// The first sequence number of the first block after `last`.
pub(crate) const fn next_block(last: u64) -> u64 {
    last.div_ceil(SEQ_STRIDE).saturating_mul(SEQ_STRIDE).saturating_add(1)
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
