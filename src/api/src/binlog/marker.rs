//! The comment that marks a statement in the binlog, and the key that it is derived from.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// Bytes that a marker adds to a statement.
pub const MARKER_BYTES: usize = 22;

/// The secret that proves ownership of a marker. Only the session's router knows it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key(u128);

impl Key {
    /// From a random number.
    #[must_use]
    pub const fn new(random: u128) -> Self {
        Self(random)
    }

    /// The number in the marker.
    #[must_use]
    pub fn marker(self) -> u64 {
        let hash = Sha256::digest(self.0.to_be_bytes());
        hash.iter()
            .take(8)
            .fold(0, |number, byte| number << 8 | u64::from(*byte))
    }
}

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Key(of {:016x})", self.marker())
    }
}

/// Parses the marker at the start of a statement.
#[must_use]
pub fn leading_marker(text: &[u8]) -> Option<u64> {
    let digits = text.get(..MARKER_BYTES)?.strip_prefix(b"/*q:")?.strip_suffix(b"*/")?;
    let is_ours = digits.iter().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    let digits = is_ours.then(|| std::str::from_utf8(digits).ok()).flatten()?;
    u64::from_str_radix(digits, 16).ok()
}
