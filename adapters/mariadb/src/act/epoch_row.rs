//! The first transaction of an epoch. Its acknowledgement proves that the new ack set works, before any client writes.

use std::time::Duration;

use quorate_model::mariadb::{Gtid, HISTORY_DOMAIN};
use quorate_model::{Epoch, NodeId, OperationId};

use super::ActError;
use super::arm::require_armed;
use crate::error::SqlError;
use crate::observe::observe;
use crate::own_tables::{self, LENIENTLY};
use crate::session::{Deadline, Session, cell};
use crate::sql::literal;

const OPERATION: &str = "write the epoch row";

/// What the row says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EpochRow {
    /// The new epoch.
    pub epoch: Epoch,
    /// The operation that began it.
    pub operation: OperationId,
    /// Its primary.
    pub node: NodeId,
    /// Another node must acknowledge it; else it was agreed that nobody can.
    pub protected: bool,
}

/// Writes the row and waits until another node acknowledged it; returns its GTID. Works while the server is read-only.
/// Writing it again is a new transaction with a new acknowledgement, so a retry proves as much as the first try.
///
/// # Errors
/// [`SqlError::Timeout`] while no replica acknowledges: the commit goes on waiting, this session is given up.
pub async fn write_epoch_row(session: &mut Session, row: &EpochRow, limit: Duration) -> Result<Gtid, ActError> {
    let deadline = Deadline::after(limit);
    let before = observe(session, deadline.left()).await?;
    require_armed(&before, row.protected)?;
    // Where the epoch before it ended.
    let previous = before.binlog_pos;
    session.write_history(OPERATION, deadline.left()).await?;
    // Never a GTID that this server gave before: its unacknowledged tail may have been cut off, and live on elsewhere.
    let last = previous.seq(HISTORY_DOMAIN).unwrap_or_default();
    if let Some(first) = row.epoch.first_seq_after(last) {
        let number = format!("SET SESSION gtid_seq_no={first}");
        session.execute(OPERATION, &number, deadline.left()).await?;
    }
    let sql = format!(
        "{LENIENTLY} INSERT INTO quorate.epoch (epoch, operation, node, previous_gtid) VALUES ({}, {}, {}, {}) \
         ON DUPLICATE KEY UPDATE attempts = attempts + 1",
        row.epoch,
        literal(row.operation.as_str()),
        literal(row.node.as_str()),
        literal(&previous.to_string()),
    );
    match session.execute(OPERATION, &sql, deadline.left()).await {
        // Somebody dropped it; the replicas get it back with the first transactions of the epoch.
        Err(error) if own_tables::are_missing(&error) => {
            own_tables::create(session, deadline).await?;
            session.execute(OPERATION, &sql, deadline.left()).await?;
        }
        written => written?,
    }
    let answer = session
        .row("read the epoch row's GTID", "SELECT @@last_gtid", deadline.left())
        .await?;
    let text: String = cell(&answer, 0).unwrap_or_default();
    let unexpected = || SqlError::Unexpected {
        operation: OPERATION,
        detail: format!("GTID `{text}`"),
    };
    let gtid: Gtid = text.parse().map_err(|_| unexpected())?;
    if gtid.domain != HISTORY_DOMAIN {
        return Err(unexpected().into());
    }
    // Acknowledged by nobody would have counted here and switched the status off.
    require_armed(
        &observe(session, deadline.left().max(Duration::from_millis(100))).await?,
        row.protected,
    )?;
    Ok(gtid)
}
