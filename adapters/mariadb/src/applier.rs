//! What keeps a replica's applier busy, for people: a lock, a table without a key, or one long statement.
//!
//! Only the lists of connections and of locks are read, and of one table whether it has a key.

use std::time::Duration;

use crate::error::SqlError;
use crate::locks::{Culprit, culprit};
use crate::metadata_locks::{self, Lock, holder};
use crate::row_locks;
use crate::session::{Session, cell};
use crate::sql::{literal, masked};

const OPERATION: &str = "read the applier's state";

/// Of a statement's text.
const STATEMENT_MAX: usize = 120;

/// The oldest transaction that the applier has not finished.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Work {
    /// The server's number for the applying thread.
    pub thread: u64,
    /// What it carries out; none if the source did not write it down.
    pub statement: Option<String>,
    /// For how long.
    pub busy: Duration,
    /// Why it takes so long, if that can be told.
    pub obstacle: Option<Obstacle>,
}

/// What an applier suffers from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// Somebody's lock.
    Lock(Culprit),
    /// A row lock of at least one of these sessions, oldest first. The server does not tell which.
    Suspects(Vec<Culprit>),
    /// Each changed row is looked for among many of this table, `schema.table`: no key tells it from others.
    NoKey(String),
    /// Somebody told it to wait with everything (`MASTER_DELAY`).
    Delay,
}

/// What the applier is busy with; none if it has nothing under way. `own` is the agent's user, whose probes hold locks for a moment.
///
/// # Errors
/// No answer within the limit, or the server has no list of locks.
pub async fn work(session: &mut Session, own: &str, limit: Duration) -> Result<Option<Work>, SqlError> {
    let locks = metadata_locks::list(session, limit).await?;
    if let Some(waits) = locks
        .iter()
        .find(|lock| lock.state.starts_with("Waiting until MASTER_DELAY"))
    {
        return Ok(Some(Work {
            thread: waits.thread,
            statement: None,
            busy: waits.held,
            obstacle: Some(Obstacle::Delay),
        }));
    }
    let Some(first) = oldest(&locks) else {
        // One that waits for a lock of everything has none itself.
        let found = culprit(session, own, limit).await?;
        return Ok(found.map(|culprit| Work {
            thread: 0,
            statement: None,
            busy: culprit.held,
            obstacle: Some(Obstacle::Lock(culprit)),
        }));
    };
    let table = table(&locks, first);
    let obstacle = if first.state.starts_with("Waiting for") && first.state.ends_with("lock") {
        match holder(&locks, first, own) {
            Some(found) => Some(found),
            None => culprit(session, own, limit).await?,
        }
        .map(Obstacle::Lock)
    } else if let Some(found) = row_lock(session, own, limit).await? {
        Some(found)
    } else if first.state.contains("find_row")
        && let Some((schema, name)) = table
        && !has_unique_key(session, schema, name, limit).await?
    {
        Some(Obstacle::NoKey(format!("{schema}.{name}")))
    } else {
        None
    };
    Ok(Some(Work {
        thread: first.thread,
        statement: first.statement.as_deref().map(shown),
        busy: first.held,
        obstacle,
    }))
}

/// The lock of an applying thread that waits for none of the other threads.
fn oldest(locks: &[Lock]) -> Option<&Lock> {
    let applying = locks
        .iter()
        .filter(|lock| lock.applies && !lock.state.starts_with("Waiting for prior"));
    applying.max_by_key(|lock| lock.held)
}

/// The table that a thread works on.
fn table<'a>(locks: &'a [Lock], of: &Lock) -> Option<&'a (String, String)> {
    let own = locks.iter().filter(|lock| lock.thread == of.thread);
    own.filter_map(Lock::users_table).next()
}

/// The row lock that the applier waits for, if it does.
async fn row_lock(session: &mut Session, own: &str, limit: Duration) -> Result<Option<Obstacle>, SqlError> {
    let mut holders = row_locks::holders(session, own, limit).await?;
    Ok(if holders.len() > 1 {
        Some(Obstacle::Suspects(holders))
    } else {
        holders.pop().map(Obstacle::Lock)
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

/// In one line, without the mark that routers put in front.
fn shown(statement: &str) -> String {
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
    fn a_statement_is_shown_in_one_line_and_without_marks_and_passwords() {
        assert_eq!(
            shown("/*q:0123456789abcdef*/alter table t\n  add x int"),
            "alter table t add x int"
        );
        assert_eq!(shown("CREATE USER u IDENTIFIED BY 'x'"), "CREATE USER u IDENTIFIED…");
    }
}
