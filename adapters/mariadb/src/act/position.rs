//! Repairs `gtid_slave_pos` after a client has overwritten the table that stores it.

use std::time::Duration;

use quorate_model::mariadb::GtidSet;

use super::ActError;
use crate::observe::observe;
use crate::session::{Deadline, Session};
use crate::sql::literal;

/// Resets `gtid_slave_pos` to the binlog position if it claims more than the binlog has. Call it after the server
/// starts and before it replicates.
///
/// Loading a dump of all databases through the primary replaces its `mysql.gtid_slave_pos` with another server's.
/// Replicas ignore that change (see [`crate::contract`]), but the primary reads the table at its next start and would
/// claim transactions that it lacks.
///
/// # Errors
/// If a statement fails.
pub async fn repair_slave_position(session: &mut Session, limit: Duration) -> Result<(), ActError> {
    let deadline = Deadline::after(limit);
    let observation = observe(session, deadline.left()).await?;
    if observation.binlog_pos.is_empty() || observation.binlog_pos.covers(&observation.slave_pos) {
        return Ok(());
    }
    // `source_local` is the part of `gtid_slave_pos` in the local GTID domain. It is kept.
    let binlog_position: GtidSet = observation
        .binlog_pos
        .iter()
        .chain(observation.source_local.iter())
        .collect();
    tracing::warn!(
        noted = %observation.slave_pos,
        binlog = %observation.binlog_pos,
        "the recorded position is not this server's; using the binlog position"
    );
    set_position(session, &binlog_position, deadline).await
}

/// Sets `gtid_slave_pos`. Strict mode is disabled meanwhile, because it rejects a position that is behind the server's
/// own binlog in any domain.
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
