//! The observations that are committed with a decision.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::legacy;
use crate::mariadb::State;

/// One observation that a decision rests on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The node, supervisor or component that the observation comes from.
    pub source: String,
    /// The observation, as text.
    pub fact: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    code: Option<EvidenceCode>,
}

/// Evidence that later decisions look up in the epoch history. A new variant needs a new log format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EvidenceCode {
    /// No router could connect to the primary.
    PrimaryUnreachable,
    /// A replica could not replicate from the elected candidate.
    CandidateUnreachable,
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

    /// Attaches a code, in the encoding that the log format of `state` allows.
    #[must_use]
    pub fn with_code(mut self, code: EvidenceCode, state: &State) -> Self {
        if state.stores_codes() {
            self.code = Some(code);
        } else {
            self.fact = legacy::evidence_text(code, self.fact);
        }
        self
    }

    /// The code, in whichever log format it was written.
    #[must_use]
    pub fn code(&self) -> Option<EvidenceCode> {
        self.code.or_else(|| legacy::evidence_code(&self.fact))
    }
}
