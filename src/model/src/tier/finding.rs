//! Findings: the problems that `quorate doctor` reports.

use serde::{Deserialize, Serialize};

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
    pub code: String,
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
    pub fn new(code: &str, severity: Severity, problem: String, remedy: String) -> Self {
        Self {
            code: code.to_owned(),
            severity,
            problem,
            lost_guarantee: String::new(),
            remedy,
        }
    }
}

/// The codes of agent findings that the planner uses.
impl Finding {
    /// A replica's applier waits for a lock of a local session.
    pub const APPLIER_LOCKED: &str = "applier.locked";
    /// A replica's applier is delayed by `MASTER_DELAY`.
    pub const APPLIER_DELAYED: &str = "applier.delayed";
    /// A primary's commits are waiting for MariaDB's own retry after a full disk.
    pub const COMMITS_ASLEEP: &str = "commits.asleep";
    /// A lock holds up every commit of a primary.
    pub const COMMITS_LOCKED: &str = "commits.locked";
    /// Clients of a primary wait for a locked table.
    pub const STATEMENTS_LOCKED: &str = "statements.locked";
}
