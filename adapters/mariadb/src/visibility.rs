//! Positions that bound what a server's clients can have read.

use std::time::Duration;

use mysql_async::Row;
use quorate_model::mariadb::{GtidSet, HISTORY_DOMAIN};
use tokio::time::sleep;

use crate::active_binlog::{Position, committed};
use crate::error::SqlError;
use crate::session::{Deadline, Session, cell, column};

/// Longest pause between two polls of the commit position.
const POLL_MAX: Duration = Duration::from_millis(20);

/// Waits until every transaction that is in a primary's binlog now is visible to its clients, and returns the last one's sequence
/// number. With `AFTER_SYNC`, a replica can apply a transaction while the primary still waits for the acknowledgement.
///
/// # Errors
/// If the server refuses, or commits are still waiting after `limit`.
pub async fn await_commits(session: &mut Session, limit: Duration) -> Result<u64, SqlError> {
    let operation = "wait for pending commits";
    let deadline = Deadline::after(limit);
    let sql = "SELECT @@GLOBAL.gtid_binlog_pos; SHOW MASTER STATUS";
    let sets = session.row_sets(operation, sql, limit).await?;
    let Ok([position, status]) = <[Vec<Row>; 2]>::try_from(sets) else {
        return Err(no_position(operation));
    };
    let logged = status
        .first()
        .and_then(|row| Position::new(&cell::<String>(row, 0)?, cell(row, 1)?));
    let logged = logged.ok_or_else(|| no_position(operation))?;
    let mut pause = Duration::ZERO;
    while committed(session, deadline.left()).await? < logged {
        if deadline.has_expired() {
            return Err(SqlError::Timeout {
                operation,
                after: limit,
            });
        }
        sleep(pause).await;
        pause = (pause + Duration::from_micros(250)).min(POLL_MAX);
    }
    let position = position.first().and_then(|row| sequence(&cell::<String>(row, 0)?));
    position.ok_or_else(|| no_position(operation))
}

/// The highest sequence number that a replica has received, whether or not it has applied it.
///
/// # Errors
/// If the server refuses, or does not answer within `limit`.
pub async fn received(session: &mut Session, limit: Duration) -> Result<u64, SqlError> {
    let operation = "read the received position";
    let sql = "SELECT @@GLOBAL.gtid_slave_pos AS Gtid_IO_Pos; SHOW ALL SLAVES STATUS";
    let sets = session.row_sets(operation, sql, limit).await?;
    let positions = sets.iter().flatten();
    let highest = positions
        .filter_map(|row| sequence(&column::<String>(row, "Gtid_IO_Pos")?))
        .max();
    highest.ok_or_else(|| no_position(operation))
}

/// The sequence number of a GTID position in the replicated domain.
fn sequence(position: &str) -> Option<u64> {
    Some(
        position
            .parse::<GtidSet>()
            .ok()?
            .seq(HISTORY_DOMAIN)
            .unwrap_or_default(),
    )
}

fn no_position(operation: &'static str) -> SqlError {
    SqlError::Unexpected {
        operation,
        detail: "the reply has no position".to_owned(),
    }
}
