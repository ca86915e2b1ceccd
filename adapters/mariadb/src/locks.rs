//! Finds out why commits are blocked, other than by a stalled disk: a session's lock, or a thread that is sleeping
//! after the disk was full.
//!
//! It reads only the process list and the metadata locks, neither of which opens a table.

use std::time::Duration;

use mysql_async::Row;

use crate::error::SqlError;
use crate::session::{Session, cell};

const OPERATION: &str = "find the lock that blocks commits";

/// Lists every lock that can block a commit. Needs the plugin that [`crate::config`] loads.
const LOCKS: &str = "SELECT l.THREAD_ID, l.LOCK_MODE, l.LOCK_TIME_MS, l.TABLE_SCHEMA, l.TABLE_NAME, p.USER, p.HOST \
    FROM information_schema.METADATA_LOCK_INFO l JOIN information_schema.PROCESSLIST p ON p.ID = l.THREAD_ID \
    WHERE l.LOCK_TYPE = 'Backup lock' OR l.TABLE_SCHEMA = 'quorate'";

/// Finds the session that has waited longest for such a lock. All later requests queue behind it.
const WAITERS: &str = "SELECT ID, TIME_MS, USER, HOST FROM information_schema.PROCESSLIST \
    WHERE STATE LIKE 'Waiting for % lock' AND (INFO LIKE 'FLUSH%' OR INFO LIKE 'BACKUP%' OR INFO LIKE 'LOCK%' OR INFO LIKE 'SET%') \
    ORDER BY TIME_MS DESC LIMIT 1";

/// Finds a thread that is waiting for disk space. The server retries only after a minute, and cannot be woken earlier.
const DISK_SPACE_WAITERS: &str =
    "SELECT ID FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for someone to free space%' LIMIT 1";

/// The modes of the backup lock that block all other commits.
const BLOCKING: [&str; 3] = ["MDL_BACKUP_WAIT_COMMIT", "MDL_BACKUP_FTWRL1", "MDL_BACKUP_FTWRL2"];

/// Routers read Quorate's tables constantly, so a table lock younger than this is not treated as the cause.
const LOCK_AGE_MIN: Duration = Duration::from_millis(200);

/// A connection that blocks other sessions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockingSession {
    /// Its connection ID.
    pub connection: u64,
    /// `user@host`.
    pub account: String,
    /// A description of the lock that it holds or waits for.
    pub description: String,
    /// How long it has held or waited for the lock.
    pub held_for: Duration,
}

/// A row of [`LOCKS`].
struct Lock {
    connection: u64,
    mode: String,
    held_for: Duration,
    table: Option<String>,
    account: String,
}

impl Lock {
    fn from(row: &Row) -> Option<Self> {
        let schema = cell::<String>(row, 3).filter(|schema| !schema.is_empty());
        Some(Self {
            connection: cell(row, 0)?,
            mode: cell(row, 1)?,
            held_for: millis(cell(row, 2)),
            table: schema.map(|schema| format!("{schema}.{}", cell::<String>(row, 4).unwrap_or_default())),
            account: account(row, 5),
        })
    }
}

pub(crate) fn millis(value: Option<f64>) -> Duration {
    Duration::try_from_secs_f64(value.unwrap_or_default() / 1e3).unwrap_or_default()
}

fn account(row: &Row, at: usize) -> String {
    let text = |at| cell::<String>(row, at).unwrap_or_default();
    format!("{}@{}", text(at), text(at + 1))
}

/// The connection whose lock blocks commits, if any. `agent_user` is the agent's user, whose probe locks are ignored.
///
/// # Errors
/// If a query exceeds `limit`, or the server cannot list metadata locks.
pub async fn blocking_session(
    session: &mut Session,
    agent_user: &str,
    limit: Duration,
) -> Result<Option<BlockingSession>, SqlError> {
    let rows = session.rows(OPERATION, LOCKS, limit).await?;
    let agent_user = format!("{agent_user}@");
    let locks = rows
        .iter()
        .filter_map(Lock::from)
        .filter(|lock| !lock.account.starts_with(&agent_user));
    let locks: Vec<Lock> = locks.collect();
    if let Some(found) = holder(&locks) {
        return Ok(Some(found));
    }
    let waiting = session.rows(OPERATION, WAITERS, limit).await?;
    Ok(waiting.first().and_then(|row| {
        let connection = cell(row, 0)?;
        Some(BlockingSession {
            connection,
            account: account(row, 2),
            description: describe_wait(&locks, connection),
            held_for: millis(cell(row, 1)),
        })
    }))
}

/// Kills a connection, which releases its locks.
///
/// # Errors
/// If `limit` expires, or the connection no longer exists.
pub async fn kill(session: &mut Session, blocking_session: &BlockingSession, limit: Duration) -> Result<(), SqlError> {
    let kill = format!("KILL CONNECTION {}", blocking_session.connection);
    session
        .execute("end the connection that holds up the applier", &kill, limit)
        .await
}

/// Whether a server thread is waiting for disk space.
///
/// # Errors
/// If the query fails or exceeds `limit`.
pub async fn waits_for_disk_space(session: &mut Session, limit: Duration) -> Result<bool, SqlError> {
    let rows = session
        .rows("find threads that wait for disk space", DISK_SPACE_WAITERS, limit)
        .await?;
    Ok(!rows.is_empty())
}

/// The connection that has held a blocking lock longest.
fn holder(locks: &[Lock]) -> Option<BlockingSession> {
    let blocking = locks.iter().filter(|lock| {
        (lock.table.is_some() && lock.held_for >= LOCK_AGE_MIN) || BLOCKING.contains(&lock.mode.as_str())
    });
    blocking.max_by_key(|lock| lock.held_for).map(|lock| BlockingSession {
        connection: lock.connection,
        account: lock.account.clone(),
        description: match &lock.table {
            Some(table) => format!("has locked {table}"),
            None => "has locked every commit (a backup, or FLUSH TABLES WITH READ LOCK)".to_owned(),
        },
        held_for: lock.held_for,
    })
}

fn describe_wait(locks: &[Lock], waiter: u64) -> String {
    let others = locks.iter().filter(|lock| lock.connection != waiter);
    match others.max_by_key(|lock| lock.held_for) {
        Some(first) => format!(
            "waits to lock every commit, behind a statement of connection {} ({})",
            first.connection, first.account
        ),
        None => "waits to lock every commit".to_owned(),
    }
}
