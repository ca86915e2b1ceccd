//! What `doctor` found.

use serde::{Deserialize, Serialize};

/// How bad a finding is.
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

/// One deviation from the contract that the promise rests on, in words an operator can act on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// Stable code, for example `variable.sync_binlog`.
    pub code: String,
    /// How bad it is.
    pub severity: Severity,
    /// What was found and what was expected.
    pub problem: String,
    /// The guarantee that is lost, in words.
    pub lost_guarantee: String,
    /// What to do.
    pub remedy: String,
}

/// The codes by which the planner knows an agent's findings.
impl Finding {
    /// A replica's applier waits for a lock of a local session.
    pub const APPLIER_LOCKED: &str = "applier.locked";
    /// A replica's applier waits for somebody's `MASTER_DELAY`.
    pub const APPLIER_DELAYED: &str = "applier.delayed";
    /// A primary was left to wake up by itself after a full disk.
    pub const COMMITS_ASLEEP: &str = "commits.asleep";
    /// A lock holds up every commit of a primary.
    pub const COMMITS_LOCKED: &str = "commits.locked";
    /// Clients of a primary wait for a locked table.
    pub const STATEMENTS_LOCKED: &str = "statements.locked";
}
