//! Writes the first transaction of an epoch. Its acknowledgement proves that the new ack set works before any client
//! writes (I15 in docs/protocol.md).

use std::time::Duration;

use quorate_model::mariadb::{Gtid, HISTORY_DOMAIN};
use quorate_model::{Epoch, NodeId, OperationId};

use super::ActError;
use super::arm::require_semi_sync;
use crate::error::SqlError;
use crate::observe::observe;
use crate::own_tables::{self, WITHOUT_STRICT_MODE};
use crate::session::{Deadline, Session, cell};
use crate::sql::literal;

const OPERATION: &str = "write the epoch row";

/// The content of the epoch row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EpochRow {
    /// The new epoch.
    pub epoch: Epoch,
    /// The operation that began the epoch.
    pub operation: OperationId,
    /// The epoch's primary.
    pub node: NodeId,
    /// Whether another node must acknowledge the row. False if the supervisors agreed to run without an ack set.
    pub protected: bool,
}

/// Writes the row, waits until another node acknowledges it, and returns its GTID. Works while the server is read-only.
/// A retry is a new transaction with its own acknowledgement, so it is an equally valid proof.
///
/// # Errors
/// [`SqlError::Timeout`] if no replica acknowledges. The commit keeps waiting, and this session is abandoned.
pub async fn write_epoch_row(session: &mut Session, row: &EpochRow, limit: Duration) -> Result<Gtid, ActError> {
    let deadline = Deadline::after(limit);
    let before = observe(session, deadline.left()).await?;
    require_semi_sync(&before, row.protected)?;
    // The end of the previous epoch.
    let previous = before.binlog_pos;
    session.enable_binlog(OPERATION, deadline.left()).await?;
    // Never reuse a GTID: this server's unacknowledged tail may have been truncated here and still exist on another
    // node. Each epoch therefore has its own range of sequence numbers in the replicated domain (`HISTORY_DOMAIN`).
    let last = previous.seq(HISTORY_DOMAIN).unwrap_or_default();
    if let Some(first) = row.epoch.first_seq_after(last) {
        let set_sequence = format!("SET SESSION gtid_seq_no={first}");
        session.execute(OPERATION, &set_sequence, deadline.left()).await?;
    }
    let sql = format!(
        "{WITHOUT_STRICT_MODE} INSERT INTO quorate.epoch (epoch, operation, node, previous_gtid) VALUES ({}, {}, {}, {}) \
         ON DUPLICATE KEY UPDATE attempts = attempts + 1",
        row.epoch,
        literal(row.operation.as_str()),
        literal(row.node.as_str()),
        literal(&previous.to_string()),
    );
    match session.execute(OPERATION, &sql, deadline.left()).await {
        // The table was dropped. It is recreated on the replicas too, by the first transactions of the epoch.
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
    // If the commit had returned without an acknowledgement, `Rpl_semi_sync_master_status` would be OFF.
    require_semi_sync(
        &observe(session, deadline.left().max(Duration::from_millis(100))).await?,
        row.protected,
    )?;
    Ok(gtid)
}
