//! What keeps a replica's applier busy, for people: a lock, a table without a key, or one long statement.
//!
//! Only the lists of connections and of locks are read, and of one table whether it has a key.

use std::time::Duration;

use mysql_async::Row;

use crate::error::SqlError;
use crate::locks::{Culprit, culprit, millis};
use crate::session::{Session, cell};
use crate::sql::{literal, masked};

const OPERATION: &str = "look what the applier is busy with";

/// Every lock with the connection that has it, and what that does; and every thread that waits for its first one. Needs the plugin that
/// [`crate::config`] loads.
const LOCKS: &str = "SELECT p.ID, COALESCE(l.LOCK_TIME_MS, p.TIME_MS), l.TABLE_SCHEMA, l.TABLE_NAME, p.USER, p.HOST, p.COMMAND, p.STATE, p.INFO \
    FROM information_schema.PROCESSLIST p LEFT JOIN information_schema.METADATA_LOCK_INFO l ON l.THREAD_ID = p.ID \
    WHERE l.THREAD_ID IS NOT NULL OR p.STATE LIKE 'Waiting for % lock' OR p.STATE LIKE 'Waiting until MASTER_DELAY%'";

/// Who has locked a row that an applying thread waits for. The list of connections does not show such a wait. Transactions that have written
/// nothing all have the number 0: of these only those count that have locked rows, and have that table open.
const ROW_LOCKS: &str = "SELECT h.ID, h.USER, h.HOST, CONCAT(m.TABLE_SCHEMA, '.', m.TABLE_NAME), m.LOCK_TIME_MS \
    FROM information_schema.INNODB_LOCK_WAITS w \
    JOIN information_schema.INNODB_LOCKS l ON l.lock_id = w.requested_lock_id \
    JOIN information_schema.INNODB_TRX r ON r.trx_id = w.requesting_trx_id \
    JOIN information_schema.INNODB_TRX b ON b.trx_id = w.blocking_trx_id AND b.trx_rows_locked > 0 \
    JOIN information_schema.METADATA_LOCK_INFO m ON m.THREAD_ID = b.trx_mysql_thread_id \
    AND LOCATE(CONCAT('`', m.TABLE_SCHEMA, '`.`', m.TABLE_NAME, '`'), l.lock_table) = 1 \
    JOIN information_schema.PROCESSLIST a ON a.ID = r.trx_mysql_thread_id AND a.COMMAND LIKE 'Slave%' \
    JOIN information_schema.PROCESSLIST h ON h.ID = b.trx_mysql_thread_id AND h.COMMAND NOT LIKE 'Slave%' \
    ORDER BY m.LOCK_TIME_MS DESC";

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
    /// Each changed row is looked for among many of this table, `schema.table`: no key tells it from others.
    NoKey(String),
    /// Somebody told it to wait with everything (`MASTER_DELAY`).
    Delay,
}

/// A row of [`LOCKS`].
#[derive(Debug, Clone)]
struct Lock {
    thread: u64,
    held: Duration,
    /// Schema and name; none for locks of other things.
    table: Option<(String, String)>,
    who: String,
    applies: bool,
    state: String,
    statement: Option<String>,
}

impl Lock {
    fn from(row: &Row) -> Option<Self> {
        let text = |at| cell::<String>(row, at).filter(|text| !text.is_empty());
        Some(Self {
            thread: cell(row, 0)?,
            held: millis(cell(row, 1)),
            table: text(2).zip(text(3)),
            who: format!("{}@{}", text(4).unwrap_or_default(), text(5).unwrap_or_default()),
            applies: text(6).is_some_and(|command| command.starts_with("Slave_")),
            state: text(7).unwrap_or_default(),
            statement: text(8),
        })
    }

    /// Its table, unless it is one of the server's own.
    fn users_table(&self) -> Option<&(String, String)> {
        self.table.as_ref().filter(|(schema, _)| schema != "mysql")
    }
}

/// What the applier is busy with; none if it has nothing under way. `own` is the agent's user, whose probes hold locks for a moment.
///
/// # Errors
/// No answer within the limit, or the server has no list of locks.
pub async fn work(session: &mut Session, own: &str, limit: Duration) -> Result<Option<Work>, SqlError> {
    let rows = session.rows(OPERATION, LOCKS, limit).await?;
    let locks: Vec<Lock> = rows.iter().filter_map(Lock::from).collect();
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
    } else if let Some(found) = row_holder(session, own, limit).await? {
        Some(Obstacle::Lock(found))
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

/// Who has locked a table that clients have waited for at least as long as `patience`, if that can be told. `own` is the agent's user.
///
/// # Errors
/// No answer within the limit, or the server has no list of locks.
pub async fn blocker(
    session: &mut Session,
    own: &str,
    patience: Duration,
    limit: Duration,
) -> Result<Option<Culprit>, SqlError> {
    let rows = session.rows(OPERATION, LOCKS, limit).await?;
    let locks: Vec<Lock> = rows.iter().filter_map(Lock::from).collect();
    Ok(blocks(&locks, own, patience))
}

fn blocks(locks: &[Lock], own: &str, patience: Duration) -> Option<Culprit> {
    let waits = |lock: &&Lock| lock.state.starts_with("Waiting for table");
    let waiters = locks
        .iter()
        .filter(|lock| !lock.applies && lock.held >= patience)
        .filter(waits);
    let first = waiters.max_by_key(|lock| lock.held)?;
    let others: Vec<Lock> = locks.iter().filter(|lock| !waits(lock)).cloned().collect();
    // What it has locked itself says which table it waits for.
    let own_locks = locks.iter().filter(|lock| lock.thread == first.thread).cloned();
    holder(&others.into_iter().chain(own_locks).collect::<Vec<_>>(), first, own)
        .filter(|culprit| culprit.connection != first.thread)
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

/// Who has locked the table of an applying thread for the longest time. One that has no lock yet needs a table that its statement names; without
/// a text it may be any.
fn holder(locks: &[Lock], waiter: &Lock, own: &str) -> Option<Culprit> {
    let agent = format!("{own}@");
    let table = table(locks, waiter);
    let named = |(_, name): &(String, String)| waiter.statement.as_ref().is_none_or(|text| text.contains(name));
    let others = locks
        .iter()
        .filter(|lock| !lock.applies && !lock.who.starts_with(&agent));
    let others = others.filter(|lock| lock.thread != waiter.thread);
    let there = others.filter(|lock| match table {
        Some(_) => lock.users_table() == table,
        None => lock.users_table().is_some_and(named),
    });
    let first = there.max_by_key(|lock| lock.held)?;
    let (schema, name) = first.users_table()?;
    Some(Culprit {
        connection: first.thread,
        who: first.who.clone(),
        what: format!("has locked {schema}.{name}"),
        held: first.held,
    })
}

/// The oldest transaction of somebody else's that has a row which the applier waits for.
async fn row_holder(session: &mut Session, own: &str, limit: Duration) -> Result<Option<Culprit>, SqlError> {
    let rows = session.rows(OPERATION, ROW_LOCKS, limit).await?;
    Ok(rows.iter().find_map(|row| {
        let text = |at| cell::<String>(row, at).unwrap_or_default();
        (text(1) != own).then_some(Culprit {
            connection: cell(row, 0)?,
            who: format!("{}@{}", text(1), text(2)),
            what: format!("has locked rows of {}", text(3)),
            held: millis(cell(row, 4)),
        })
    }))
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

    fn lock(thread: u64, held: u64, table: Option<(&str, &str)>, applies: bool, state: &str) -> Lock {
        Lock {
            thread,
            held: Duration::from_secs(held),
            table: table.map(|(schema, name)| (schema.to_owned(), name.to_owned())),
            who: format!("user{thread}@host"),
            applies,
            state: state.to_owned(),
            statement: None,
        }
    }

    /// As a server showed them: an `ALTER TABLE` behind a reader, and later transactions behind the `ALTER TABLE`.
    fn real() -> Vec<Lock> {
        vec![
            lock(24, 3, None, true, "Waiting for table metadata lock"),
            lock(36, 4, Some(("app", "t")), false, ""),
            lock(37, 9, Some(("app", "other")), false, ""),
            lock(24, 3, Some(("app", "t")), true, "Waiting for table metadata lock"),
            lock(
                17,
                8,
                Some(("app", "u")),
                true,
                "Waiting for prior transaction to commit",
            ),
        ]
    }

    #[test]
    fn the_oldest_transaction_and_who_has_its_table_are_found() {
        let locks = real();
        let first = oldest(&locks).unwrap();
        assert_eq!(first.thread, 24);
        let found = holder(&locks, first, "quorate_agent").unwrap();
        assert_eq!((found.connection, found.what.as_str()), (36, "has locked app.t"));
        assert!(holder(&locks, first, "user36").is_none());
    }

    /// As a server showed them: writers behind an `ALTER TABLE` that waits for a transaction, and writers behind `LOCK TABLES`.
    #[test]
    fn who_keeps_clients_from_a_table_is_named() {
        let waits = "Waiting for table metadata lock";
        let mut writer = lock(52, 9, None, false, waits);
        writer.statement = Some("insert into t values (1)".to_owned());
        let altered = vec![
            lock(50, 60, Some(("app", "t")), false, ""),
            lock(51, 10, Some(("app", "t")), false, waits),
            writer.clone(),
        ];
        let found = |locks: &[Lock], patience| blocks(locks, "quorate_agent", Duration::from_secs(patience));
        assert_eq!(found(&altered, 5).unwrap().connection, 50);
        assert_eq!(found(&altered, 11), None);
        let locked = vec![lock(60, 12, Some(("app", "t")), false, ""), writer];
        assert_eq!(found(&locked, 5).unwrap().connection, 60);
    }

    /// Behind `LOCK TABLES` it had none itself, and no reason was found.
    #[test]
    fn of_a_thread_without_any_lock_the_statement_tells_the_table() {
        let mut waiter = lock(22, 10, None, true, "Waiting for table metadata lock");
        waiter.statement = Some("insert into `app`.`t` values (9)".to_owned());
        let locks = vec![
            lock(31, 90, Some(("app", "other")), false, ""),
            lock(32, 11, Some(("app", "t")), false, ""),
            waiter,
        ];
        let first = oldest(&locks).unwrap();
        assert_eq!(first.thread, 22);
        assert_eq!(holder(&locks, first, "quorate_agent").unwrap().connection, 32);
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
