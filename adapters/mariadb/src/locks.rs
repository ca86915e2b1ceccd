//! Who holds up the commits: a lock that somebody took, not a disk that stalls; or a thread that sleeps since the disk was full.
//!
//! Only the list of connections and that of metadata locks are read; neither opens a table.

use std::time::Duration;

use mysql_async::Row;

use crate::error::SqlError;
use crate::session::{Session, cell};

const OPERATION: &str = "find the lock that blocks commits";

/// Every lock that can hold up a commit, by connection. Needs the plugin that [`crate::config`] loads.
const LOCKS: &str = "SELECT l.THREAD_ID, l.LOCK_MODE, l.LOCK_TIME_MS, l.TABLE_SCHEMA, l.TABLE_NAME, p.USER, p.HOST \
    FROM information_schema.METADATA_LOCK_INFO l JOIN information_schema.PROCESSLIST p ON p.ID = l.THREAD_ID \
    WHERE l.LOCK_TYPE = 'Backup lock' OR l.TABLE_SCHEMA = 'quorate'";

/// Who waits to take such a lock. Whoever comes after it waits as well.
const WAITERS: &str = "SELECT ID, TIME_MS, USER, HOST FROM information_schema.PROCESSLIST \
    WHERE STATE LIKE 'Waiting for % lock' AND (INFO LIKE 'FLUSH%' OR INFO LIKE 'BACKUP%' OR INFO LIKE 'LOCK%' OR INFO LIKE 'SET%') \
    ORDER BY TIME_MS DESC LIMIT 1";

/// Who found no room on the disk. The server tries again only after a minute, and nothing wakes it before.
const SLEEPERS: &str =
    "SELECT ID FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for someone to free space%' LIMIT 1";

/// Modes of the backup lock with which nobody else commits.
const BLOCKING: [&str; 3] = ["MDL_BACKUP_WAIT_COMMIT", "MDL_BACKUP_FTWRL1", "MDL_BACKUP_FTWRL2"];

/// Routers read these tables all the time. Who has had one for less than this is not why commits hang.
const HELD_MIN: Duration = Duration::from_millis(200);

/// A connection that holds up the commits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Culprit {
    /// The server's number for it.
    pub connection: u64,
    /// `user@host`.
    pub who: String,
    /// What it holds or waits for, for people.
    pub what: String,
    /// For how long.
    pub held: Duration,
}

/// A row of [`LOCKS`].
struct Lock {
    connection: u64,
    mode: String,
    held: Duration,
    table: Option<String>,
    who: String,
}

impl Lock {
    fn from(row: &Row) -> Option<Self> {
        let schema = cell::<String>(row, 3).filter(|schema| !schema.is_empty());
        Some(Self {
            connection: cell(row, 0)?,
            mode: cell(row, 1)?,
            held: millis(cell(row, 2)),
            table: schema.map(|schema| format!("{schema}.{}", cell::<String>(row, 4).unwrap_or_default())),
            who: who(row, 5),
        })
    }
}

pub(crate) fn millis(value: Option<f64>) -> Duration {
    Duration::try_from_secs_f64(value.unwrap_or_default() / 1e3).unwrap_or_default()
}

fn who(row: &Row, at: usize) -> String {
    let text = |at| cell::<String>(row, at).unwrap_or_default();
    format!("{}@{}", text(at), text(at + 1))
}

/// The connection that holds up the commits, if it is a lock that does. `own` is the agent's user, which holds locks while it
/// probes.
///
/// # Errors
/// No answer within the limit, or the server has no list of locks.
pub async fn culprit(session: &mut Session, own: &str, limit: Duration) -> Result<Option<Culprit>, SqlError> {
    let rows = session.rows(OPERATION, LOCKS, limit).await?;
    let own = format!("{own}@");
    let locks = rows
        .iter()
        .filter_map(Lock::from)
        .filter(|lock| !lock.who.starts_with(&own));
    let locks: Vec<Lock> = locks.collect();
    if let Some(found) = holder(&locks) {
        return Ok(Some(found));
    }
    let waiting = session.rows(OPERATION, WAITERS, limit).await?;
    Ok(waiting.first().and_then(|row| {
        let connection = cell(row, 0)?;
        Some(Culprit {
            connection,
            who: who(row, 2),
            what: waits(&locks, connection),
            held: millis(cell(row, 1)),
        })
    }))
}

/// Ends a connection, and with it the locks that it holds.
///
/// # Errors
/// No answer within the limit, or it is gone already.
pub async fn end(session: &mut Session, culprit: &Culprit, limit: Duration) -> Result<(), SqlError> {
    let kill = format!("KILL CONNECTION {}", culprit.connection);
    session
        .execute("end the connection that holds up the applier", &kill, limit)
        .await
}

/// Whether a thread of the server waits for room on the disk.
///
/// # Errors
/// No answer within the limit.
pub async fn waits_for_room(session: &mut Session, limit: Duration) -> Result<bool, SqlError> {
    let rows = session
        .rows("find threads that wait for disk space", SLEEPERS, limit)
        .await?;
    Ok(!rows.is_empty())
}

/// The one that has held its lock for the longest time.
fn holder(locks: &[Lock]) -> Option<Culprit> {
    let blocking = locks
        .iter()
        .filter(|lock| (lock.table.is_some() && lock.held >= HELD_MIN) || BLOCKING.contains(&lock.mode.as_str()));
    blocking.max_by_key(|lock| lock.held).map(|lock| Culprit {
        connection: lock.connection,
        who: lock.who.clone(),
        what: match &lock.table {
            Some(table) => format!("has locked {table}"),
            None => "has locked every commit (a backup, or FLUSH TABLES WITH READ LOCK)".to_owned(),
        },
        held: lock.held,
    })
}

fn waits(locks: &[Lock], waiter: u64) -> String {
    let others = locks.iter().filter(|lock| lock.connection != waiter);
    match others.max_by_key(|lock| lock.held) {
        Some(first) => format!(
            "waits to lock every commit, behind a statement of connection {} ({})",
            first.connection, first.who
        ),
        None => "waits to lock every commit".to_owned(),
    }
}
