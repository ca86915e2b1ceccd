//! Checks the preconditions of Quorate's guarantees on one server. Each finding states which guarantee is lost.

mod accounts;
mod binlog_filter;
mod config_drift;
mod connections;
mod data;
pub(crate) mod definers;
mod definitions;
mod events;
mod generated;
mod privileges;
mod sequences;
mod tables;
mod traps;
mod variables;

pub use binlog_filter::binlog_filter;
pub use connections::Connections;
pub use traps::restore_system_objects;
pub use variables::restore;

pub(crate) use tables::{MemoryTable, abbreviated_list, in_memory};

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::{Finding, FindingCode};

use crate::error::SqlError;
use crate::secrets::Secrets;
use crate::session::{Deadline, Session};

/// The role that the server is checked against.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Behind the boot gate, or replicating.
    Replica,
    /// Semi-sync is on, writes are not open yet.
    SemiSyncEnabled,
    /// Open for writes.
    Primary,
    /// Open for writes without semi-sync, by the supervisors' decision.
    Unprotected,
}

impl Role {
    /// Whether clients can write in this role.
    #[must_use]
    pub const fn is_open(self) -> bool {
        matches!(self, Self::Primary | Self::Unprotected)
    }
}

/// Checks the variables, the agent's privileges, all accounts, the tables' storage engines, and divergence from the
/// primary. An empty result means that the guarantees hold.
///
/// # Errors
/// If a query fails or `limit` expires.
pub async fn run_checks(
    session: &mut Session,
    role: Role,
    secrets: &Secrets,
    limit: Duration,
) -> Result<Vec<Finding>, SqlError> {
    let deadline = Deadline::after(limit);
    let mut findings = variables::check(session, role, deadline).await?;
    findings.extend(privileges::check(session, deadline).await?);
    // Without the agent's account, the other checks cannot run.
    if findings.iter().any(|finding| finding.code == FindingCode::AccountAgent) {
        return Ok(findings);
    }
    findings.extend(accounts::check(session, secrets, deadline).await?);
    findings.extend(tables::check(session, deadline).await?);
    findings.extend(events::check(session, role, deadline).await?);
    // Definitions are replicated, so one report is enough.
    if role.is_open() {
        findings.extend(definers::check(session, deadline).await?);
    }
    // Settings and leftover state that block applications although the servers are healthy.
    findings.extend(traps::check(session, role, deadline).await?);
    findings.extend(data::check(session, deadline).await?);
    Ok(findings)
}

/// Reads the settings that must be equal on every node, by name. The supervisors compare them.
///
/// # Errors
/// If the query fails or exceeds `limit`.
pub async fn settings(session: &mut Session, limit: Duration) -> Result<BTreeMap<String, String>, SqlError> {
    config_drift::read(session, Deadline::after(limit)).await
}
