//! Checks everything that the promise rests on and says in words what is lost where it does not hold.

mod accounts;
mod alike;
mod binlog_filter;
mod connections;
mod data;
pub(crate) mod definers;
mod events;
mod privileges;
mod sequences;
mod tables;
mod traps;
mod variables;

pub use binlog_filter::binlog_filter;
pub use connections::Connections;
pub use traps::{PREPARED, give_back};
pub use variables::restore;

pub(crate) use tables::{InMemory, in_memory, named};

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::Finding;

use crate::error::SqlError;
use crate::secrets::Secrets;
use crate::session::{Deadline, Session};

/// What the server is supposed to be while it is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Booted behind the gate, or replicating.
    Replica,
    /// Semi-sync is on, writes are not open yet.
    Armed,
    /// Open for writes.
    Primary,
    /// Open for writes that wait for nobody, as was agreed.
    Unprotected,
}

impl Role {
    /// Whether clients write here.
    #[must_use]
    pub const fn is_open(self) -> bool {
        matches!(self, Self::Primary | Self::Unprotected)
    }
}

/// Checks the variables, the agent's privileges, everybody's accounts, the tables' engines and whether the data are the primary's. Nothing
/// found means that the promise holds.
///
/// # Errors
/// No answer within the limit.
pub async fn examine(
    session: &mut Session,
    role: Role,
    secrets: &Secrets,
    limit: Duration,
) -> Result<Vec<Finding>, SqlError> {
    let deadline = Deadline::after(limit);
    let mut findings = variables::check(session, role, deadline).await?;
    findings.extend(privileges::check(session, deadline).await?);
    // Without its account nothing more can be read.
    if findings.iter().any(|finding| finding.code == privileges::GONE) {
        return Ok(findings);
    }
    findings.extend(accounts::check(session, secrets, deadline).await?);
    findings.extend(tables::check(session, deadline).await?);
    findings.extend(events::check(session, role, deadline).await?);
    // Definitions are replicated, so one report is enough.
    if role.is_open() {
        findings.extend(definers::check(session, deadline).await?);
    }
    findings.extend(traps::check(session, role, deadline).await?);
    findings.extend(data::check(session, deadline).await?);
    Ok(findings)
}

/// Reads the settings that must be the same on every node, by name. Whether they are is seen where all nodes are known.
///
/// # Errors
/// No answer within the limit.
pub async fn settings(session: &mut Session, limit: Duration) -> Result<BTreeMap<String, String>, SqlError> {
    alike::read(session, Deadline::after(limit)).await
}
