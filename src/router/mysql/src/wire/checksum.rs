//! A 128-bit checksum of a reply, with which a replayed transaction is compared to the original.

use twox_hash::xxhash3_128::{RawHasher, SecretBuffer};

/// A running checksum of a reply, excluding sequence ids, status flags and session tracking.
///
/// The caller lends it to each [`super::reply::Reply`] in turn, so that it is allocated once per session.
pub(crate) struct Checksum(RawHasher<&'static [u8; 192]>);

impl Checksum {
    /// An empty checksum.
    pub(crate) fn new() -> Self {
        Self(RawHasher::new(SecretBuffer::default()))
    }

    /// The checksum of `bytes`.
    pub(crate) fn of(bytes: &[u8]) -> u128 {
        let mut all = Self::new();
        all.write(bytes);
        all.digest()
    }

    /// Resets it for the next reply.
    pub(crate) fn restart(&mut self) {
        *self = Self::new();
    }

    /// The checksum of all input since the last reset.
    pub(crate) fn digest(&self) -> u128 {
        self.0.finish_128()
    }

    /// Adds bytes.
    #[inline]
    pub(super) fn write(&mut self, bytes: &[u8]) {
        self.0.write(bytes);
    }

    /// Adds a number.
    pub(super) fn number(&mut self, number: u64) {
        self.0.write(&number.to_le_bytes());
    }
}

impl std::fmt::Debug for Checksum {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Checksum({:032x})", self.digest())
    }
}
