//! Finds the sessions that hold a row lock for which the applier is waiting. The process list does not show such a
//! wait.
//!
//! InnoDB identifies the holder by its transaction ID, which is 0 for every transaction that has written nothing. Among
//! those, the candidates are the ones that have locked rows and have the table open. The server does not show which
//! rows they locked.

use std::time::Duration;

use crate::error::SqlError;
use crate::locks::{BlockingSession, millis};
use crate::session::{Session, cell};

/// Every session that may hold a row lock that an applying thread waits for: those with a transaction id first, then the oldest.
const HOLDERS: &str = "SELECT h.ID, h.USER, h.HOST, CONCAT(m.TABLE_SCHEMA, '.', m.TABLE_NAME), MAX(m.LOCK_TIME_MS) AS held, b.trx_id \
    FROM information_schema.INNODB_LOCK_WAITS w \
    JOIN information_schema.INNODB_LOCKS l ON l.lock_id = w.requested_lock_id \
    JOIN information_schema.INNODB_TRX r ON r.trx_id = w.requesting_trx_id \
    JOIN information_schema.INNODB_TRX b ON b.trx_id = w.blocking_trx_id AND b.trx_rows_locked > 0 \
    JOIN information_schema.METADATA_LOCK_INFO m ON m.THREAD_ID = b.trx_mysql_thread_id \
    AND LOCATE(CONCAT('`', m.TABLE_SCHEMA, '`.`', m.TABLE_NAME, '`'), l.lock_table) = 1 \
    JOIN information_schema.PROCESSLIST a ON a.ID = r.trx_mysql_thread_id AND a.COMMAND LIKE 'Slave%' \
    JOIN information_schema.PROCESSLIST h ON h.ID = b.trx_mysql_thread_id AND h.COMMAND NOT LIKE 'Slave%' \
    GROUP BY 1, 2, 3, 4, 6 ORDER BY b.trx_id = 0, held DESC";

/// The holder if it is certain, otherwise all candidates, oldest first. Empty if the applier waits for no row lock.
/// `agent_user` is the agent's user.
pub(crate) async fn holders(
    session: &mut Session,
    agent_user: &str,
    limit: Duration,
) -> Result<Vec<BlockingSession>, SqlError> {
    let rows = session.rows("list the row locks", HOLDERS, limit).await?;
    let mut found: Vec<BlockingSession> = Vec::new();
    for row in &rows {
        let text = |at| cell::<String>(row, at).unwrap_or_default();
        let Some(connection) = cell(row, 0).filter(|_| text(1) != agent_user) else {
            continue;
        };
        let holder = BlockingSession {
            connection,
            account: format!("{}@{}", text(1), text(2)),
            description: format!("has locked rows of {}", text(3)),
            held_for: millis(cell(row, 4)),
        };
        if cell::<u64>(row, 5).is_some_and(|transaction| transaction != 0) {
            return Ok(vec![holder]);
        }
        if found.iter().all(|known| known.connection != connection) {
            found.push(holder);
        }
    }
    Ok(found)
}
