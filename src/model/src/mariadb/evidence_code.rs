//! The kinds of evidence that the planner reads back.

use serde::{Deserialize, Serialize};

/// Evidence that later decisions look up in the epoch history. A new variant needs a new Raft log format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EvidenceCode {
    /// No router could connect to the primary.
    PrimaryUnreachable,
    /// A replica could not replicate from the elected candidate.
    CandidateUnreachable,
}
