//! The unfinished rotations of secrets, as each process finds them in a file beside its secrets.
//!
//! The file is installed together with the secrets, so a process that reports it has their values too.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The file's name. It is in the directory of the process's CA certificate.
pub const FILE: &str = "rotations.json";
const BYTES_MAX: u64 = 64 << 10;

/// How far a rotation has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RotationStage {
    /// The servers learn the new value. Clients still use the old one.
    Preparing,
    /// Both values work, and clients move to the new one.
    Switching,
    /// The servers drop the old value.
    Revoking,
}

/// One unfinished rotation. It contains no secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Rotation {
    /// The secret's name.
    pub name: String,
    /// How far it has got.
    pub stage: RotationStage,
    /// The number of the value that clients should use; the first is 1.
    pub generation: u32,
    /// Whether routers log in with this secret.
    pub used_by_routers: bool,
}

impl Rotation {
    /// Whether a router that has `installed` these rotations still logs in with the old value.
    #[must_use]
    pub fn is_awaiting_router(&self, installed: &[Self]) -> bool {
        let has_value = |it: &Self| (&it.name, it.generation) == (&self.name, self.generation);
        self.used_by_routers && self.stage != RotationStage::Preparing && !installed.iter().any(has_value)
    }
}

/// The rotations in a file. There are none if it is missing or unreadable.
#[must_use]
pub fn read(path: &Path) -> Vec<Rotation> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BYTES_MAX).read_to_end(&mut bytes));
    read.ok()
        .and_then(|_| serde_json::from_slice(&bytes).ok())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::RotationStage::{Preparing, Revoking, Switching};
    use super::*;

    #[test]
    fn a_router_is_awaited_only_until_it_has_the_value_that_it_needs() {
        let rotation = |stage, generation, used_by_routers| Rotation {
            name: "redis".to_owned(),
            stage,
            generation,
            used_by_routers,
        };
        assert!(!rotation(Preparing, 1, true).is_awaiting_router(&[]));
        assert!(!rotation(Switching, 2, false).is_awaiting_router(&[]));
        assert!(rotation(Switching, 2, true).is_awaiting_router(&[]));
        assert!(rotation(Switching, 2, true).is_awaiting_router(&[rotation(Preparing, 1, true)]));
        assert!(!rotation(Revoking, 2, true).is_awaiting_router(&[rotation(Switching, 2, true)]));
    }
}
