//! The number of a primary term.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A primary term. Only grows; every order, permit, lease and tunnel carries one, and every target refuses an
/// epoch lower than the highest that it has promised (invariant I2).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Epoch(pub u64);

/// Sequence numbers kept for each epoch: the digits before the last twelve name it.
pub(crate) const SEQ_STRIDE: u64 = 1_000_000_000_000;

impl Epoch {
    /// Before the first primary was elected.
    pub const ZERO: Self = Self(0);

    /// The epoch that follows; saturates, since 2^64 terms cannot be reached.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// The lowest sequence number of a transaction of this epoch. A server that is elected again after its unacknowledged tail was
    /// cut off would otherwise give the same GTIDs to other transactions, while another node may still hold the first ones.
    #[must_use]
    pub const fn first_seq(self) -> u64 {
        self.0.saturating_mul(SEQ_STRIDE).saturating_add(1)
    }

    /// The number that this epoch's first transaction is to have where `last` is the newest one; none if the epoch has begun to number.
    ///
    /// Somebody who brings in another cluster's binlog brings its numbers as well. After those the next free block is taken, so that still
    /// no two terms have a number in common.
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

    /// The epoch whose numbers a sequence number is among.
    #[must_use]
    pub const fn of_seq(seq: u64) -> Self {
        Self(seq / SEQ_STRIDE)
    }
}

/// The first number of a block that nobody has begun who knows the numbers up to `last`.
pub(crate) const fn next_block(last: u64) -> u64 {
    last.div_ceil(SEQ_STRIDE).saturating_mul(SEQ_STRIDE).saturating_add(1)
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
