//! Finds the session whose metadata lock blocks a thread. The server lists only granted locks, so the awaited one is
//! inferred from the locks that the thread already holds and from its statement.
//!
//! The session found may be killed for a failover, so only a lock with a conflicting mode counts. The modes are those
//! seen on 10.11.

use std::time::Duration;

use mysql_async::Row;

use crate::error::SqlError;
use crate::locks::{BlockingSession, millis};
use crate::session::{Session, cell};

/// Lists every granted lock with its connection, and every waiting thread that holds no lock. Needs the plugin that
/// [`crate::config`] loads.
const LOCKS: &str = "SELECT p.ID, COALESCE(l.LOCK_TIME_MS, p.TIME_MS), l.TABLE_SCHEMA, l.TABLE_NAME, p.USER, p.HOST, p.COMMAND, p.STATE, p.INFO, \
    l.LOCK_MODE FROM information_schema.PROCESSLIST p LEFT JOIN information_schema.METADATA_LOCK_INFO l ON l.THREAD_ID = p.ID \
    WHERE l.THREAD_ID IS NOT NULL OR p.STATE LIKE 'Waiting for % lock' OR p.STATE LIKE 'Waiting until MASTER_DELAY%'";

/// The modes that block writers: those of `LOCK TABLES … READ`, `FLUSH TABLES … FOR EXPORT`, `LOCK TABLES … WRITE`, and
/// DDL.
const WRITE_BLOCKING_MODES: [&str; 4] = [
    "MDL_SHARED_READ_ONLY",
    "MDL_SHARED_NO_WRITE",
    "MDL_SHARED_NO_READ_WRITE",
    "MDL_EXCLUSIVE",
];
/// The modes held by writers.
const WRITER_MODES: [&str; 3] = ["MDL_SHARED_WRITE", "MDL_SHARED_NO_READ_WRITE", "MDL_EXCLUSIVE"];

/// A row of [`LOCKS`].
#[derive(Debug, Clone)]
pub(crate) struct Lock {
    pub(crate) thread: u64,
    pub(crate) held_for: Duration,
    pub(crate) is_applier: bool,
    pub(crate) state: String,
    pub(crate) statement: Option<String>,
    /// The schema and name. `None` if the lock is not on a table.
    table: Option<(String, String)>,
    /// Set for a lock on a whole schema.
    schema: Option<String>,
    /// Empty for a thread that has no lock.
    mode: String,
    account: String,
}

impl Lock {
    fn from(row: &Row) -> Option<Self> {
        let text = |at| cell::<String>(row, at).filter(|text| !text.is_empty());
        Some(Self {
            thread: cell(row, 0)?,
            held_for: millis(cell(row, 1)),
            is_applier: text(6).is_some_and(|command| command.starts_with("Slave_")),
            state: text(7).unwrap_or_default(),
            statement: text(8),
            table: text(2).zip(text(3)),
            schema: text(2).filter(|_| text(3).is_none()),
            mode: text(9).unwrap_or_default(),
            account: format!("{}@{}", text(4).unwrap_or_default(), text(5).unwrap_or_default()),
        })
    }

    /// The locked table, unless it is in `mysql`.
    pub(crate) fn user_table(&self) -> Option<&(String, String)> {
        self.table.as_ref().filter(|(schema, _)| schema != "mysql")
    }

    fn waits_for_table(&self) -> bool {
        self.state.starts_with("Waiting for table")
    }

    /// Whether this thread's statement contains the name of `other`'s table as a whole word.
    fn mentions_table_of(&self, other: &Self) -> bool {
        let (Some(text), Some((_, name))) = (&self.statement, other.user_table()) else {
            return false;
        };
        let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == '$';
        let starts = text.match_indices(name.as_str()).map(|(at, _)| at);
        let mut around = starts.filter_map(|at| text.get(..at).zip(text.get(at + name.len()..)));
        around.any(|(before, after)| !before.ends_with(is_word) && !after.starts_with(is_word))
    }
}

/// Every granted lock, and every waiting thread that holds none.
pub(crate) async fn list(session: &mut Session, limit: Duration) -> Result<Vec<Lock>, SqlError> {
    let rows = session.rows("list the metadata locks", LOCKS, limit).await?;
    Ok(rows.iter().filter_map(Lock::from).collect())
}

/// The session that has blocked a client on a table for at least `min_wait`, if it can be determined. `own` is the
/// agent's user.
///
/// # Errors
/// If the query exceeds `limit`, or the server cannot list metadata locks.
pub async fn blocker(
    session: &mut Session,
    own: &str,
    min_wait: Duration,
    limit: Duration,
) -> Result<Option<BlockingSession>, SqlError> {
    Ok(find_blocker(&list(session, limit).await?, own, min_wait))
}

fn find_blocker(locks: &[Lock], own: &str, min_wait: Duration) -> Option<BlockingSession> {
    let waiters = locks
        .iter()
        .filter(|lock| !lock.is_applier && lock.held_for >= min_wait && lock.waits_for_table());
    holder(locks, waiters.max_by_key(|lock| lock.held_for)?, own)
}

/// The session that blocks `waiter` on a table. `None` if it waits for something else. `own` is the agent's user.
pub(crate) fn holder(locks: &[Lock], waiter: &Lock, own: &str) -> Option<BlockingSession> {
    if !waiter.waits_for_table() {
        return None;
    }
    let agent = format!("{own}@");
    let is_client_lock =
        |lock: &&Lock| !lock.is_applier && !lock.account.starts_with(&agent) && lock.thread != waiter.thread;
    // A pending request for an exclusive lock blocks all later requests, so its blockers count too.
    let queued: Vec<&Lock> = locks
        .iter()
        .filter(|lock| lock.thread != waiter.thread && lock.waits_for_table() && lock.schema.is_some())
        .collect();
    let is_blocking =
        |lock: &&Lock| conflicts(locks, waiter, lock) || queued.iter().any(|ahead| conflicts(locks, ahead, lock));
    let others = locks.iter().filter(is_client_lock).filter(is_blocking);
    // Prefer a table that the statement names. Any other may belong to a trigger or a view.
    let first = others.max_by_key(|lock| (waiter.mentions_table_of(lock), !lock.waits_for_table(), lock.held_for))?;
    let (schema, name) = first.user_table()?;
    Some(BlockingSession {
        connection: first.thread,
        account: first.account.clone(),
        description: format!("has locked {schema}.{name}"),
        held_for: first.held_for,
    })
}

/// Whether `lock` can be the one that `waiter` is waiting for.
fn conflicts(locks: &[Lock], waiter: &Lock, lock: &Lock) -> bool {
    let Some((schema, _)) = lock.user_table().filter(|_| lock.thread != waiter.thread) else {
        return false;
    };
    let waiter_locks = || locks.iter().filter(|own| own.thread == waiter.thread);
    let has_table = waiter_locks().any(|own| own.table == lock.table);
    let is_target = waiter.statement.is_none() || waiter.mentions_table_of(lock);
    // MyISAM and Aria lock tables themselves, after the metadata lock was granted.
    if waiter.state != "Waiting for table metadata lock" {
        return has_table && is_target;
    }
    // DDL and `LOCK TABLES … WRITE` lock the schema first, then need their tables exclusively. `DROP DATABASE` needs
    // all tables.
    if waiter_locks().any(|own| own.schema.is_some()) {
        let mut schema_locks = waiter_locks().filter(|own| own.schema.as_ref() == Some(schema));
        return schema_locks.any(|own| is_target || has_table || own.mode == "MDL_EXCLUSIVE");
    }
    let mode = lock.mode.as_str();
    let first_word = waiter
        .statement
        .as_ref()
        .and_then(|text| text.split_whitespace().next());
    if first_word.is_some_and(|word| ["lock", "flush"].contains(&word.to_ascii_lowercase().as_str())) {
        return is_target && WRITER_MODES.contains(&mode);
    }
    WRITE_BLOCKING_MODES.contains(&mode)
}

#[cfg(test)]
pub(crate) mod tests;
