//! Tables with `ENGINE=MEMORY`, which a restart empties on one server alone.
//!
//! Reads there would find nothing, and the next change of a row that it lacks would stop its applier. So a server that has started passes over
//! such errors ([`tolerate`]), and takes the rows from the primary as they were at one position:
//!
//! ```text
//! primary   LOCK TABLES … READ ─ position ─ rows ──────────────► still locked? ─ unlock
//! replica         applied up to the position ─ DELETE ─ INSERT ─┘      └─ strict again
//! ```
//!
//! Nobody writes to them between the position and the end of the lock, so what is applied meanwhile is of other tables. See
//! docs/decisions/mariadb-local-state.md.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use quorate_model::mariadb::{GtidSet, HISTORY_DOMAIN};

use crate::connect::Connector;
use crate::doctor::{InMemory, in_memory, named};
use crate::error::SqlError;
use crate::layout::Layout;
use crate::session::{Deadline, Session, cell};
use crate::sql::literal;

const OPERATION: &str = "copy the MEMORY tables";
/// All of them together; what is larger takes too long while it is locked.
const BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Of the rows in one statement, and far below what a message between agents can hold.
const STATEMENT_MAX: usize = 256 * 1024;
/// What the rows are read and written under: a time is the same everywhere, and what is there is not judged again.
const MODES: &str = "SET SESSION time_zone='+00:00', sql_mode='NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', \
                     check_constraint_checks=0, lock_wait_timeout=1";

/// The first of them in a data directory, for people; none if there is none. Asks no server.
///
/// # Errors
/// The directory cannot be read.
pub async fn listed(layout: &Layout) -> io::Result<Option<String>> {
    let found = found(layout.datadir()).await?;
    let names: Vec<String> = found.iter().map(ToString::to_string).collect();
    Ok((!names.is_empty()).then(|| named(&names)))
}

async fn found(datadir: PathBuf) -> io::Result<Vec<InMemory>> {
    tokio::task::spawn_blocking(move || in_memory(&datadir))
        .await
        .map_err(io::Error::other)?
}

/// Whether the applier passes over rows that are missing, or there already.
///
/// # Errors
/// No answer within the limit, or the server refuses.
pub async fn tolerate(session: &mut Session, on: bool, limit: Duration) -> Result<(), SqlError> {
    let mode = if on { "IDEMPOTENT" } else { "STRICT" };
    let sql = format!("SET GLOBAL slave_exec_mode={mode}");
    session.execute("set slave_exec_mode", &sql, limit).await
}

/// Whether it does.
///
/// # Errors
/// No answer within the limit.
pub async fn tolerates(session: &mut Session, limit: Duration) -> Result<bool, SqlError> {
    let sql = "SELECT @@GLOBAL.slave_exec_mode <> 'STRICT'";
    let row = session.row("read slave_exec_mode", sql, limit).await?;
    Ok(cell::<u8>(&row, 0) == Some(1))
}

/// Empties them on all servers, as MariaDB does itself when a primary has started: for a new primary that never got the rows. Waits for an
/// acknowledgement.
///
/// # Errors
/// No answer within the limit, or the server refuses.
pub async fn empty_everywhere(session: &mut Session, layout: &Layout, limit: Duration) -> Result<(), SqlError> {
    let deadline = Deadline::after(limit);
    session.write_history(OPERATION, deadline.left()).await?;
    // As rows, nothing would be logged: there are none here.
    session
        .execute(OPERATION, "SET SESSION binlog_format=STATEMENT", deadline.left())
        .await?;
    for table in found(layout.datadir()).await.map_err(|error| unreadable(&error))? {
        let [schema, table] = name(session, &table, deadline).await?;
        let sql = format!("DELETE FROM {}.{}", quoted(&schema), quoted(&table));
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

/// Gives a replica the rows that the primary has.
///
/// # Errors
/// The server refuses a statement, or does not answer within the limit.
pub async fn fill(session: &mut Session, statement: &str, limit: Duration) -> Result<(), SqlError> {
    session.execute(OPERATION, statement, limit).await
}

/// Prepares a session for [`fill`].
///
/// # Errors
/// No answer within the limit.
pub async fn begin_to_fill(session: &mut Session, limit: Duration) -> Result<(), SqlError> {
    session.execute(OPERATION, MODES, limit).await
}

/// A table that is locked on the primary.
#[derive(Debug)]
struct Table {
    /// With its schema, quoted.
    name: String,
    columns: String,
    /// Gives each row as it stands behind `VALUES`.
    query: String,
}

/// All of them, locked on the primary until this is dropped.
#[derive(Debug)]
pub struct Locked {
    session: Session,
    tables: Vec<Table>,
    /// Everything that was ever written to them is in the binlog up to here.
    pub position: GtidSet,
    /// Those that cannot be copied, with the reason.
    pub left_out: Vec<String>,
}

impl Locked {
    /// Locks them against writes.
    ///
    /// # Errors
    /// No answer within the limit, or somebody writes to one of them for longer than a second.
    pub async fn on(connector: &Connector, layout: &Layout, limit: Duration) -> Result<Self, SqlError> {
        let deadline = Deadline::after(limit);
        let mut session = connector.connect(deadline.left()).await?;
        session.execute(OPERATION, MODES, deadline.left()).await?;
        let (mut tables, mut left_out, mut bytes) = (Vec::new(), Vec::new(), 0);
        for file in found(layout.datadir()).await.map_err(|error| unreadable(&error))? {
            let names = name(&mut session, &file, deadline).await?;
            let (table, size) = describe(&mut session, &names, deadline).await?;
            if file.has_triggers {
                left_out.push(format!("{}: it has triggers", table.name));
            } else if bytes + size > BYTES_MAX {
                left_out.push(format!("{}: it is too large", table.name));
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
            left_out,
        })
    }

    /// Statements that give the next table the same rows elsewhere; none after the last.
    ///
    /// # Errors
    /// No answer within the limit.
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

    /// Lets writes go on. An error says that they may have gone on before.
    ///
    /// # Errors
    /// The server is gone, or ended the session.
    pub async fn release(mut self, limit: Duration) -> Result<(), SqlError> {
        self.session.execute(OPERATION, "UNLOCK TABLES", limit).await
    }
}

/// Its name with its schema, quoted.
async fn name(session: &mut Session, file: &InMemory, deadline: Deadline) -> Result<[String; 2], SqlError> {
    let decoded = |file: &str| format!("CONVERT(_filename{} USING utf8mb4)", literal(file));
    let sql = format!("SELECT {}, {}", decoded(&file.schema), decoded(&file.name));
    let row = session.row(OPERATION, &sql, deadline.left()).await?;
    Ok([cell(&row, 0).unwrap_or_default(), cell(&row, 1).unwrap_or_default()])
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// What must be asked for its rows, and how many bytes it has.
async fn describe(session: &mut Session, names: &[String; 2], deadline: Deadline) -> Result<(Table, u64), SqlError> {
    let [schema, table] = names;
    let of = format!("TABLE_SCHEMA={} AND TABLE_NAME={}", literal(schema), literal(table));
    let sql = format!("SELECT DATA_LENGTH FROM information_schema.TABLES WHERE {of}");
    let size = session.row(OPERATION, &sql, deadline.left()).await?;
    let sql =
        format!("SELECT COLUMN_NAME, DATA_TYPE FROM information_schema.COLUMNS WHERE {of} ORDER BY ORDINAL_POSITION");
    let rows = session.rows(OPERATION, &sql, deadline.left()).await?;
    let columns = rows
        .iter()
        .filter_map(|row| Some((quoted(&cell::<String>(row, 0)?), cell::<String>(row, 1)?)));
    let (columns, values): (Vec<_>, Vec<_>) = columns.map(|(name, kind)| (name.clone(), value(&name, &kind))).unzip();
    let name = format!("{}.{}", quoted(schema), quoted(table));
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
        // By number: an invalid one has no name.
        "bit" | "enum" | "set" => format!("{column}+0"),
        // It is shown with fewer digits than it has.
        "float" => format!("CAST({column} AS DOUBLE)"),
        "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" | "double" | "year" => column.to_owned(),
        _ => format!("QUOTE({column})"),
    };
    format!("IFNULL({literal}, 'NULL')")
}
