//! The observations that are committed with a decision.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::legacy;
use crate::mariadb::EvidenceCode;

/// One observation that a decision rests on. It is committed with the decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The node, supervisor or component that the observation comes from.
    pub source: String,
    /// The observation, as text.
    pub fact: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) code: Option<EvidenceCode>,
}

impl Evidence {
    /// An observation of `source`.
    #[must_use]
    pub fn new(source: impl fmt::Display, fact: impl Into<String>) -> Self {
        Self {
            source: source.to_string(),
            fact: fact.into(),
            code: None,
        }
    }

    /// The code, in whichever format version of the Raft log it was written.
    #[must_use]
    pub fn code(&self) -> Option<EvidenceCode> {
        self.code.or_else(|| legacy::evidence_code(&self.fact))
    }
}
