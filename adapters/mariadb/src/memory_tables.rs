//! Refills `ENGINE=MEMORY` tables, which a restart empties on only the restarted server.
//!
//! Reads there would find nothing, and the next change of a missing row would stop the applier. A restarted server
//! therefore ignores such errors ([`set_idempotent`]) until it has copied the rows from the primary at one position:
//!
//! ```text
//! primary   LOCK TABLES … READ ─ position ─ rows ──────────────► still locked? ─ unlock
//! replica         applied up to the position ─ DELETE ─ INSERT ─┘      └─ strict again
//! ```
//!
//! No client can write to these tables between the position and the unlock, so transactions applied meanwhile affect only other
//! tables. See docs/decisions/mariadb-local-state.md.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use quorate_model::mariadb::{GtidSet, HISTORY_DOMAIN};
use quorate_sql::quote::{identifier, qualified};

use crate::connect::Connector;
use crate::doctor::{MemoryTable, abbreviated_list, in_memory};
use crate::error::SqlError;
use crate::layout::Layout;
use crate::session::{Deadline, Session, cell};
use crate::sql::literal;

const OPERATION: &str = "copy the MEMORY tables";
/// The limit for all tables together. Copying more would hold the lock too long.
const BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The size at which an INSERT is split, far below the message limit between agents.
const STATEMENT_MAX: usize = 256 * 1024;
/// The session settings for reading and writing rows: timestamps use UTC, and existing values are not validated again.
const SESSION_SETTINGS: &str = "SET SESSION time_zone='+00:00', sql_mode='NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', \
                     check_constraint_checks=0, lock_wait_timeout=1";

/// Names the first few MEMORY tables of a data directory for a message. `None` if there are none. Reads only files.
///
/// # Errors
/// If the directory cannot be read.
pub async fn table_names(layout: &Layout) -> io::Result<Option<String>> {
    let found = memory_tables(layout.datadir()).await?;
    let names: Vec<String> = found.iter().map(ToString::to_string).collect();
    Ok((!names.is_empty()).then(|| abbreviated_list(&names)))
}

async fn memory_tables(datadir: PathBuf) -> io::Result<Vec<MemoryTable>> {
    tokio::task::spawn_blocking(move || in_memory(&datadir))
        .await
        .map_err(io::Error::other)?
}

/// Sets whether the applier ignores missing and duplicate rows (`slave_exec_mode=IDEMPOTENT`).
///
/// # Errors
/// If the statement fails or exceeds `limit`.
pub async fn set_idempotent(session: &mut Session, on: bool, limit: Duration) -> Result<(), SqlError> {
    let mode = if on { "IDEMPOTENT" } else { "STRICT" };
    let sql = format!("SET GLOBAL slave_exec_mode={mode}");
    session.execute("set slave_exec_mode", &sql, limit).await
}

/// Whether the applier ignores missing and duplicate rows.
///
/// # Errors
/// If the query fails or exceeds `limit`.
pub async fn is_idempotent(session: &mut Session, limit: Duration) -> Result<bool, SqlError> {
    let sql = "SELECT @@GLOBAL.slave_exec_mode <> 'STRICT'";
    let row = session.row("read slave_exec_mode", sql, limit).await?;
    Ok(cell::<u8>(&row, 0) == Some(1))
}

/// Empties the MEMORY tables on all servers, as MariaDB itself does after a primary restarts. Used by a new primary
/// that never received the rows. Waits for an acknowledgement.
///
/// # Errors
/// If a statement fails or `limit` expires.
pub async fn empty_everywhere(session: &mut Session, layout: &Layout, limit: Duration) -> Result<(), SqlError> {
    let deadline = Deadline::after(limit);
    session.enable_binlog(OPERATION, deadline.left()).await?;
    // In row format nothing would be logged, because the tables are empty here.
    session
        .execute(OPERATION, "SET SESSION binlog_format=STATEMENT", deadline.left())
        .await?;
    for table in memory_tables(layout.datadir())
        .await
        .map_err(|error| unreadable(&error))?
    {
        let [schema, table] = name(session, &table, deadline).await?;
        let sql = format!("DELETE FROM {}", qualified(&schema, &table));
        session.execute(OPERATION, &sql, deadline.left()).await?;
    }
    session
        .execute(OPERATION, "SET SESSION binlog_format=DEFAULT", deadline.left())
        .await
}

fn unreadable(error: &io::Error) -> SqlError {
    SqlError::Unexpected {
        operation: OPERATION,
        detail: error.to_string(),
    }
}

/// Runs one of the primary's copy statements on a replica.
///
/// # Errors
/// If the statement fails or exceeds `limit`.
pub async fn fill(session: &mut Session, statement: &str, limit: Duration) -> Result<(), SqlError> {
    session.execute(OPERATION, statement, limit).await
}

/// Prepares a session for [`fill`].
///
/// # Errors
/// If the statement fails or exceeds `limit`.
pub async fn prepare_fill_session(session: &mut Session, limit: Duration) -> Result<(), SqlError> {
    session.execute(OPERATION, SESSION_SETTINGS, limit).await
}

/// A table that is locked on the primary.
#[derive(Debug)]
struct Table {
    /// The quoted, schema-qualified name.
    name: String,
    columns: String,
    /// The query that returns each row as the text of a `VALUES` tuple.
    query: String,
}

/// The MEMORY tables, locked on the primary until this is dropped.
#[derive(Debug)]
pub struct LockedTables {
    session: Session,
    tables: Vec<Table>,
    /// The binlog position in the replicated domain (`HISTORY_DOMAIN`), which covers every write to these tables.
    pub position: GtidSet,
    /// The tables that cannot be copied, with the reason.
    pub skipped: Vec<String>,
}

impl LockedTables {
    /// Locks the MEMORY tables against writes.
    ///
    /// # Errors
    /// If `limit` expires, or a writer holds one of the tables for more than a second.
    pub async fn on(connector: &Connector, layout: &Layout, limit: Duration) -> Result<Self, SqlError> {
        let deadline = Deadline::after(limit);
        let mut session = connector.connect(deadline.left()).await?;
        session.execute(OPERATION, SESSION_SETTINGS, deadline.left()).await?;
        let (mut tables, mut skipped, mut bytes) = (Vec::new(), Vec::new(), 0);
        for file in memory_tables(layout.datadir())
            .await
            .map_err(|error| unreadable(&error))?
        {
            let names = name(&mut session, &file, deadline).await?;
            let (table, size) = describe(&mut session, &names, deadline).await?;
            if file.has_triggers {
                skipped.push(format!("{}: it has triggers", table.name));
            } else if bytes + size > BYTES_MAX {
                skipped.push(format!("{}: it is too large", table.name));
            } else {
                bytes += size;
                tables.push(table);
            }
        }
        if !tables.is_empty() {
            let locks: Vec<String> = tables.iter().map(|table| format!("{} READ", table.name)).collect();
            let lock = format!("LOCK TABLES {}", locks.join(", "));
            session.execute(OPERATION, &lock, deadline.left()).await?;
        }
        let row = session
            .row(OPERATION, "SELECT @@GLOBAL.gtid_binlog_pos", deadline.left())
            .await?;
        let text: String = cell(&row, 0).unwrap_or_default();
        let position: GtidSet = text.parse().map_err(|_| SqlError::Unexpected {
            operation: OPERATION,
            detail: format!("position `{text}`"),
        })?;
        Ok(Self {
            session,
            tables,
            position: position.iter().filter(|gtid| gtid.domain == HISTORY_DOMAIN).collect(),
            skipped,
        })
    }

    /// The statements that reproduce the next table's rows on another server. `None` after the last table.
    ///
    /// # Errors
    /// If the query fails or exceeds `limit`.
    pub async fn next(&mut self, limit: Duration) -> Result<Option<Vec<String>>, SqlError> {
        let Some(Table { name, columns, query }) = self.tables.pop() else {
            return Ok(None);
        };
        let rows = self.session.rows(OPERATION, &query, limit).await?;
        let insert = format!("INSERT INTO {name} ({columns}) VALUES ");
        let mut statements = vec![format!("DELETE FROM {name}")];
        let mut statement = String::new();
        for row in rows.iter().filter_map(|row| cell::<String>(row, 0)) {
            let between = if statement.is_empty() { &insert } else { "," };
            statement.push_str(between);
            statement.push_str(&format!("({row})"));
            if statement.len() > STATEMENT_MAX {
                statements.push(std::mem::take(&mut statement));
            }
        }
        statements.extend(Some(statement).filter(|rest| !rest.is_empty()));
        Ok(Some(statements))
    }

    /// Unlocks the tables. After an error, the lock may have been lost earlier and the copy may be inconsistent.
    ///
    /// # Errors
    /// If the server is gone or has ended the session.
    pub async fn release(mut self, limit: Duration) -> Result<(), SqlError> {
        self.session.execute(OPERATION, "UNLOCK TABLES", limit).await
    }
}

/// Decodes the table's schema and name from file name encoding.
async fn name(session: &mut Session, file: &MemoryTable, deadline: Deadline) -> Result<[String; 2], SqlError> {
    let decoded = |file: &str| format!("CONVERT(_filename{} USING utf8mb4)", literal(file));
    let sql = format!("SELECT {}, {}", decoded(&file.schema), decoded(&file.name));
    let row = session.row(OPERATION, &sql, deadline.left()).await?;
    Ok([cell(&row, 0).unwrap_or_default(), cell(&row, 1).unwrap_or_default()])
}

/// Builds the query for a table's rows, and returns the table's size in bytes.
async fn describe(session: &mut Session, names: &[String; 2], deadline: Deadline) -> Result<(Table, u64), SqlError> {
    let [schema, table] = names;
    let condition = format!("TABLE_SCHEMA={} AND TABLE_NAME={}", literal(schema), literal(table));
    let sql = format!("SELECT DATA_LENGTH FROM information_schema.TABLES WHERE {condition}");
    let size = session.row(OPERATION, &sql, deadline.left()).await?;
    let sql = format!(
        "SELECT COLUMN_NAME, DATA_TYPE FROM information_schema.COLUMNS WHERE {condition} ORDER BY ORDINAL_POSITION"
    );
    let rows = session.rows(OPERATION, &sql, deadline.left()).await?;
    let columns = rows
        .iter()
        .filter_map(|row| Some((identifier(&cell::<String>(row, 0)?), cell::<String>(row, 1)?)));
    let (columns, values): (Vec<_>, Vec<_>) = columns.map(|(name, kind)| (name.clone(), value(&name, &kind))).unzip();
    let name = qualified(schema, table);
    let table = Table {
        query: format!("SELECT CONCAT_WS(',', {}) FROM {name}", values.join(", ")),
        columns: columns.join(", "),
        name,
    };
    Ok((table, cell(&size, 0).unwrap_or_default()))
}

/// An expression that gives a column's value as a literal that means the same for every character set.
fn value(column: &str, kind: &str) -> String {
    let literal = match kind {
        "char" | "varchar" | "binary" | "varbinary" => format!("CONCAT('x''', HEX({column}), '''')"),
        // Copied as a number, because an invalid value has no name.
        "bit" | "enum" | "set" => format!("{column}+0"),
        // A FLOAT is displayed with less precision than it has.
        "float" => format!("CAST({column} AS DOUBLE)"),
        "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" | "double" | "year" => column.to_owned(),
        _ => format!("QUOTE({column})"),
    };
    format!("IFNULL({literal}, 'NULL')")
}
