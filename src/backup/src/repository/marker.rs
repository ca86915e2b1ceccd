//! The file at the root of a repository, with its format and public key.

use serde::{Deserialize, Serialize};

/// The file that makes a location a repository.
pub(super) const MARKER: &str = "quorate-repository.json";
pub(super) const FORMAT: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Marker {
    pub(super) format: u32,
    /// The public key, which reveals a wrong key before any data is read.
    pub(super) recipient: Option<String>,
}
