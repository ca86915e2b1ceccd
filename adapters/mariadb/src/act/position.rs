//! A server's replicated position is its own, whatever clients did to the table that keeps it.

use std::time::Duration;

use quorate_model::mariadb::GtidSet;

use super::ActError;
use crate::observe::observe;
use crate::session::{Deadline, Session};
use crate::sql::literal;

/// Whoever loads a dump of all databases through the primary replaces `mysql.gtid_slave_pos` there with another server's. Replicas
/// ignore that (see [`crate::contract`]); this server reads it when it starts next, and would claim what it does not hold. What it
/// holds stands in its binlog. For a server that has just started and does not replicate yet.
///
/// # Errors
/// The server refuses.
pub async fn own_position(session: &mut Session, limit: Duration) -> Result<(), ActError> {
    let deadline = Deadline::after(limit);
    let facts = observe(session, deadline.left()).await?;
    if facts.binlog_pos.is_empty() || facts.binlog_pos.covers(&facts.slave_pos) {
        return Ok(());
    }
    let held: GtidSet = facts.binlog_pos.iter().chain(facts.source_local.iter()).collect();
    tracing::warn!(noted = %facts.slave_pos, binlog = %facts.binlog_pos, "the recorded position is not this server's; using the binlog position");
    set_position(session, &held, deadline).await
}

/// Strictly, the position must not be behind this server's own binlog, in no domain.
pub(super) async fn set_position(
    session: &mut Session,
    position: &GtidSet,
    deadline: Deadline,
) -> Result<(), ActError> {
    let set = format!(
        "SET GLOBAL gtid_strict_mode=0; SET GLOBAL gtid_slave_pos={}; SET GLOBAL gtid_strict_mode=1",
        literal(&position.to_string())
    );
    session
        .row_sets("set the replicated position", &set, deadline.left())
        .await?;
    Ok(())
}
