//! `GET /v1/epochs` and `GET /v1/epochs/{epoch}`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The recent epochs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EpochList {
    /// Oldest first.
    pub epochs: Vec<EpochView>,
}

/// One primary's term, with the evidence for its decisions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EpochView {
    /// Its number.
    pub epoch: u64,
    /// Why it began.
    pub cause: String,
    /// Its initiator: `planner` or an operator.
    pub by: String,
    /// The previous primary.
    #[serde(rename = "deposed")]
    pub previous_primary: Option<String>,
    /// The primary of this epoch.
    pub primary: Option<String>,
    /// Log index of the election: the fencing token.
    #[serde(rename = "token")]
    pub fencing_token: Option<u64>,
    /// The GTID position that the primary had to hold when it was elected.
    pub required: String,
    /// The positions that were compared.
    pub positions: BTreeMap<String, String>,
    /// When it began, in milliseconds since 1970.
    pub began_unix_ms: u64,
    /// Milliseconds from its beginning to the election.
    pub elected_after_ms: Option<u64>,
    /// Milliseconds from its beginning until clients were served.
    pub opened_after_ms: Option<u64>,
    /// The observations, in the order of the decisions.
    pub evidence: Vec<EvidenceView>,
}

/// One observation on which a decision is based.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EvidenceView {
    /// The observer.
    pub source: String,
    /// The observation.
    pub fact: String,
}
