//! The severity of findings, shared by all endpoints.

use quorate_model::Severity;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SeverityView {
    /// Worth knowing.
    Notice,
    /// A guarantee is weaker than declared, or will be after a further fault.
    Warning,
    /// An acknowledged write could be lost, or failover would not work.
    Critical,
}

impl From<Severity> for SeverityView {
    fn from(severity: Severity) -> Self {
        match severity {
            Severity::Notice => Self::Notice,
            Severity::Warning => Self::Warning,
            Severity::Critical => Self::Critical,
        }
    }
}
