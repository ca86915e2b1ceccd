//! Diagnoses a slow applier for the operator: a lock, a table without a key, or one long statement.
//!
//! It reads only the process list, the lock lists and the keys of one table.

use std::time::Duration;

use crate::error::SqlError;
use crate::locks::{BlockingSession, blocking_session};
use crate::metadata_locks::{self, Lock, holder};
use crate::row_locks;
use crate::session::{Session, cell};
use crate::sql::{literal, masked};

const OPERATION: &str = "read the applier's state";

/// The longest statement text that is reported.
const STATEMENT_MAX: usize = 120;

/// The oldest transaction that the applier has not finished.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApplierWork {
    /// The applier's thread ID.
    pub thread: u64,
    /// The statement being applied. `None` if the source did not log its text.
    pub statement: Option<String>,
    /// How long it has been running.
    pub running_for: Duration,
    /// The cause of the delay, if known.
    pub delay_cause: Option<DelayCause>,
}

/// The cause of an applier's delay.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DelayCause {
    /// A lock held by another session.
    Lock(BlockingSession),
    /// A row lock held by at least one of these sessions, oldest first. The server does not report which.
    PossibleLockHolders(Vec<BlockingSession>),
    /// This `schema.table` has no unique key, so each changed row requires a scan.
    NoKey(String),
    /// `MASTER_DELAY` is set.
    Delay,
}

/// The applier's current work, or `None` if it is idle. `own` is the agent's user, whose short-lived probe locks are
/// ignored.
///
/// # Errors
/// If a query exceeds `limit`, or the server cannot list metadata locks.
pub async fn current_work(session: &mut Session, own: &str, limit: Duration) -> Result<Option<ApplierWork>, SqlError> {
    let locks = metadata_locks::list(session, limit).await?;
    if let Some(delayed) = locks
        .iter()
        .find(|lock| lock.state.starts_with("Waiting until MASTER_DELAY"))
    {
        return Ok(Some(ApplierWork {
            thread: delayed.thread,
            statement: None,
            running_for: delayed.held_for,
            delay_cause: Some(DelayCause::Delay),
        }));
    }
    let Some(first) = oldest(&locks) else {
        // An applier that waits for a global lock holds no lock itself.
        let found = blocking_session(session, own, limit).await?;
        return Ok(found.map(|culprit| ApplierWork {
            thread: 0,
            statement: None,
            running_for: culprit.held_for,
            delay_cause: Some(DelayCause::Lock(culprit)),
        }));
    };
    let table = table(&locks, first);
    let delay_cause = if first.state.starts_with("Waiting for") && first.state.ends_with("lock") {
        match holder(&locks, first, own) {
            Some(found) => Some(found),
            None => blocking_session(session, own, limit).await?,
        }
        .map(DelayCause::Lock)
    } else if let Some(found) = row_lock(session, own, limit).await? {
        Some(found)
    } else if first.state.contains("find_row")
        && let Some((schema, name)) = table
        && !has_unique_key(session, schema, name, limit).await?
    {
        Some(DelayCause::NoKey(format!("{schema}.{name}")))
    } else {
        None
    };
    Ok(Some(ApplierWork {
        thread: first.thread,
        statement: first.statement.as_deref().map(display_statement),
        running_for: first.held_for,
        delay_cause,
    }))
}

/// The oldest lock of an applier thread that is not waiting for a prior transaction.
fn oldest(locks: &[Lock]) -> Option<&Lock> {
    let applying = locks
        .iter()
        .filter(|lock| lock.is_applier && !lock.state.starts_with("Waiting for prior"));
    applying.max_by_key(|lock| lock.held_for)
}

/// The table that a thread works on.
fn table<'a>(locks: &'a [Lock], of: &Lock) -> Option<&'a (String, String)> {
    let own = locks.iter().filter(|lock| lock.thread == of.thread);
    own.filter_map(Lock::user_table).next()
}

/// The row lock that the applier waits for, if it does.
async fn row_lock(session: &mut Session, own: &str, limit: Duration) -> Result<Option<DelayCause>, SqlError> {
    let mut holders = row_locks::holders(session, own, limit).await?;
    Ok(if holders.len() > 1 {
        Some(DelayCause::PossibleLockHolders(holders))
    } else {
        holders.pop().map(DelayCause::Lock)
    })
}

async fn has_unique_key(session: &mut Session, schema: &str, table: &str, limit: Duration) -> Result<bool, SqlError> {
    let query = format!(
        "SELECT COUNT(*) FROM information_schema.STATISTICS WHERE NON_UNIQUE = 0 AND TABLE_SCHEMA = {} AND TABLE_NAME = {}",
        literal(schema),
        literal(table)
    );
    let row = session.row(OPERATION, &query, limit).await?;
    Ok(cell::<u64>(&row, 0) != Some(0))
}

/// The statement on one line, masked, and without the router's marker.
fn display_statement(statement: &str) -> String {
    let plain = match statement.strip_prefix("/*q:").and_then(|rest| rest.split_once("*/")) {
        Some((_, plain)) => plain,
        None => statement,
    };
    let words: Vec<&str> = plain.split_whitespace().collect();
    masked(&words.join(" "), STATEMENT_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata_locks::tests::{applier, waits};

    #[test]
    fn the_oldest_transaction_is_one_that_waits_for_no_other() {
        let mut later = applier(waits(17, 8, "SHARED_WRITE app.u", "insert into u values (1)"));
        later.state = "Waiting for prior transaction to commit".to_owned();
        let first = applier(waits(24, 3, "SHARED_UPGRADABLE app.t", "alter table t add x int"));
        assert_eq!(oldest(&[later, first]).unwrap().thread, 24);
    }

    #[test]
    fn a_statement_is_shown_in_one_line_and_without_markers_and_passwords() {
        assert_eq!(
            display_statement("/*q:0123456789abcdef*/alter table t\n  add x int"),
            "alter table t add x int"
        );
        assert_eq!(
            display_statement("CREATE USER u IDENTIFIED BY 'x'"),
            "CREATE USER u IDENTIFIED…"
        );
    }
}
