//! Findings: the problems that `quorate doctor` reports.

use serde::{Deserialize, Serialize};

use crate::FindingCode;

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Worth knowing; no guarantee is lost.
    Notice,
    /// A guarantee is weaker than declared, or will be after a further fault.
    Warning,
    /// An acknowledged write could be lost, or failover would not work.
    Critical,
}

/// A problem found in a cluster of any engine. Programs use `code` and `severity`; the other fields are for display.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// Stable code, for example `variable.sync_binlog`.
    pub code: FindingCode,
    /// Its severity.
    pub severity: Severity,
    /// What was found and what was expected.
    pub problem: String,
    /// The guarantee that is lost; empty if the finding does not name one.
    #[serde(default)]
    pub lost_guarantee: String,
    /// What the operator should do; empty if the repair is automatic.
    #[serde(default)]
    pub remedy: String,
}

impl Finding {
    /// A finding that names no lost guarantee.
    #[must_use]
    pub fn new(code: FindingCode, severity: Severity, problem: String, remedy: String) -> Self {
        Self {
            code,
            severity,
            problem,
            lost_guarantee: String::new(),
            remedy,
        }
    }
}
