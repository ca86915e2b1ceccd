//! SQL connections with timeouts, and with the same settings on every server.

use std::time::Duration;

use mysql_async::prelude::{FromRow, Queryable as _};
use mysql_async::{Conn, OptsBuilder, Row, Value};
use quorate_sql::quote::{identifier, literal};
use tokio::time::timeout;

use crate::error::{Error, ErrorKind, Result, tolerate};

/// For a login. A router holds it during a failover.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// For statements whose duration does not depend on the amount of data.
pub const SHORT: Duration = Duration::from_secs(600);
/// For statements that may read or rebuild a whole table. TCP keepalive detects a lost server sooner.
pub const LONG: Duration = Duration::from_secs(48 * 3600);
/// The protocol's limit.
pub const PACKET_MAX_BYTES: usize = 1 << 30;
const ER_NO_SUCH_THREAD: u16 = 1094;

/// Accepts every value that a table can hold, and returns it without conversion.
///
/// The previous `sql_mode` applies to this statement, and under `EMPTY_STRING_IS_NULL` it can have no empty literal.
const SETTINGS: &str = "SET NAMES utf8mb4 COLLATE utf8mb4_general_ci, character_set_results=binary, time_zone='+00:00', \
    sql_mode='NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,NO_ENGINE_SUBSTITUTION', timestamp=DEFAULT, autocommit=1, completion_type=0, \
    foreign_key_checks=0, check_constraint_checks=0, innodb_strict_mode=0, lc_time_names=0, sql_quote_show_create=1, \
    sql_safe_updates=0, sql_big_selects=1, sql_select_limit=18446744073709551615, binlog_annotate_row_events=0, \
    wait_timeout=604800, net_write_timeout=3600 \
    /*M!100500 , sql_if_exists=0, max_statement_time=0, idle_transaction_timeout=0, idle_readonly_transaction_timeout=0, \
    system_versioning_alter_history=KEEP */ \
    /*M!101100 , system_versioning_insert_history=1, explicit_defaults_for_timestamp=1 */ \
    /*M!110200 , character_set_collations=SPACE(0) */";

/// A connection.
#[derive(Debug)]
pub struct Session {
    pub(crate) conn: Conn,
    /// Names the server in messages.
    pub label: String,
    /// The server's version, without a suffix.
    pub version: [u32; 3],
    /// The server's `max_allowed_packet`.
    packet_max: usize,
}

impl Session {
    /// Whether the server computes generated columns again when it applies a binlog.
    #[must_use]
    pub fn recomputes_columns(&self) -> bool {
        self.version >= [11, 2, 0]
    }

    /// Connects to MariaDB 10.5 or later.
    pub async fn open(options: OptsBuilder, label: String) -> Result<Self> {
        let options = options
            .prefer_socket(false)
            .tcp_keepalive(Some(Duration::from_secs(30)))
            .max_allowed_packet(Some(PACKET_MAX_BYTES));
        let conn = bounded(&label, CONNECT_TIMEOUT, Conn::new(options)).await?;
        let mut session = Self {
            conn,
            label,
            version: [0; 3],
            packet_max: PACKET_MAX_BYTES,
        };
        let (version, packet_max): (String, usize) = session.one("SELECT VERSION(), @@max_allowed_packet").await?;
        let mut numbers = version.split(['.', '-']).map_while(|number| number.parse().ok());
        session.version = [(); 3].map(|()| numbers.next().unwrap_or(0));
        session.packet_max = packet_max;
        if !version.contains("MariaDB") || session.version < [10, 5, 0] {
            let problem = format!(
                "{} runs version {version}, but MariaDB 10.5 or later is required; see \"Dump and load\" in docs/migrate.md",
                session.label
            );
            return Err(Error::new(ErrorKind::Unexpected, problem));
        }
        session.reset().await?;
        session
            .run("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ WRITE")
            .await?;
        Ok(session)
    }

    /// Restores the settings after a statement that needed others.
    pub async fn reset(&mut self) -> Result<()> {
        self.run(SETTINGS).await
    }

    /// Sets the default schema.
    pub async fn enter(&mut self, schema: &str) -> Result<()> {
        self.run(format!("USE {}", identifier(schema))).await
    }

    /// Runs a statement. Errors do not repeat it, since it may contain user data.
    pub async fn run(&mut self, sql: impl AsRef<[u8]>) -> Result<()> {
        self.run_within(SHORT, sql).await
    }

    /// Like [`Self::run`], with another timeout.
    pub async fn run_within(&mut self, limit: Duration, sql: impl AsRef<[u8]>) -> Result<()> {
        let (sql, label, packet_max) = (sql.as_ref(), &self.label, self.packet_max);
        // The server would close the connection, which looks like a failover.
        if sql.len() + 1 >= packet_max {
            let problem = format!(
                "{label}: a statement of {} bytes exceeds max_allowed_packet ({packet_max})",
                sql.len()
            );
            return Err(Error::new(ErrorKind::TooLarge, problem));
        }
        bounded(label, limit, self.conn.query_drop(sql)).await
    }

    /// The rows of a query.
    pub async fn all<T: FromRow>(&mut self, sql: &str) -> Result<Vec<T>> {
        self.all_within(SHORT, sql).await
    }

    /// Like [`Self::all`], with another timeout.
    pub async fn all_within<T: FromRow>(&mut self, limit: Duration, sql: impl AsRef<[u8]>) -> Result<Vec<T>> {
        let sql = sql.as_ref();
        let rows: Vec<Row> = bounded(&self.label, limit, self.conn.query(sql)).await?;
        let convert = |row| T::from_row_opt(row).map_err(|_| self.unexpected(&String::from_utf8_lossy(sql)));
        rows.into_iter().map(convert).collect()
    }

    /// The only row of a query.
    pub async fn one<T: FromRow>(&mut self, sql: &str) -> Result<T> {
        self.one_within(SHORT, sql).await
    }

    /// Like [`Self::one`], with another timeout.
    pub async fn one_within<T: FromRow>(&mut self, limit: Duration, sql: &str) -> Result<T> {
        self.all_within(limit, sql)
            .await?
            .pop()
            .ok_or_else(|| self.unexpected(sql))
    }

    /// The first `N` columns of each row. NULL is an empty string.
    pub async fn texts<const N: usize>(&mut self, sql: &str) -> Result<Vec<[String; N]>> {
        let rows: Vec<Row> = self.all(sql).await?;
        Ok(rows
            .iter()
            .map(|row| std::array::from_fn(|index| text(row, index)))
            .collect())
    }

    /// The name, type and engine of each table and view of a schema. Sequences come first, since defaults can use them.
    pub async fn tables(&mut self, schema: &str) -> Result<Vec<[String; 3]>> {
        let sql = format!(
            "SELECT table_name, table_type, engine FROM information_schema.tables WHERE table_schema = {} \
             AND table_type NOT LIKE 'TEMPORARY%' ORDER BY table_type <> 'SEQUENCE', BINARY table_name",
            literal(schema)
        );
        self.texts(&sql).await
    }

    /// Takes a named lock, which is held until the session ends. Returns false after `seconds`.
    pub async fn lock(&mut self, name: &str, seconds: u32) -> Result<bool> {
        self.one(&format!("SELECT GET_LOCK({}, {seconds}) <=> 1", literal(name)))
            .await
    }

    /// The id of the connection that holds a named lock.
    pub async fn lock_owner(&mut self, name: &str) -> Result<Option<u64>> {
        self.one(&format!("SELECT IS_USED_LOCK({})", literal(name))).await
    }

    /// Takes a named lock from an abandoned session, whose last statement can then no longer take effect.
    pub async fn seize(&mut self, name: &str) -> Result<()> {
        if self.lock(name, 0).await? {
            return Ok(());
        }
        if let Some(id) = self.lock_owner(name).await? {
            self.kill(id).await?;
        }
        if self.lock(name, 60).await? {
            return Ok(());
        }
        let problem = format!(
            "{}: the session that holds the lock {name} did not end within 60 s",
            self.label
        );
        Err(Error::new(ErrorKind::Unexpected, problem))
    }

    /// Ends another connection, if it still exists.
    pub async fn kill(&mut self, id: u64) -> Result<()> {
        tolerate(ER_NO_SUCH_THREAD, self.run(format!("KILL SOFT CONNECTION {id}")).await)
    }

    pub(crate) fn unexpected(&self, sql: &str) -> Error {
        Error::new(
            ErrorKind::Unexpected,
            format!("{} returned an unexpected result for `{sql:.200}`", self.label),
        )
    }
}

/// Applies a timeout to a driver call and classifies its error.
pub(crate) async fn bounded<T>(
    label: &str,
    limit: Duration,
    call: impl Future<Output = mysql_async::Result<T>>,
) -> Result<T> {
    let (kind, cause) = match timeout(limit, call).await {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(mysql_async::Error::Server(error))) => (
            ErrorKind::Server(error.code),
            format!("{} (error {})", error.message, error.code),
        ),
        Ok(Err(error)) => (ErrorKind::Connection, error.to_string()),
        Err(_) => (
            ErrorKind::Connection,
            format!("no response within {} s", limit.as_secs()),
        ),
    };
    Err(Error::new(kind, format!("{label}: {cause}")))
}

/// A column's value, or `None` for NULL.
#[must_use]
pub fn bytes(row: &Row, index: usize) -> Option<&[u8]> {
    match row.as_ref(index) {
        Some(Value::Bytes(bytes)) => Some(bytes),
        _ => None,
    }
}

/// A column's value, or an empty string for NULL.
#[must_use]
pub fn text(row: &Row, index: usize) -> String {
    String::from_utf8_lossy(bytes(row, index).unwrap_or_default()).into_owned()
}

/// The value of the column with this name, if there is one.
#[must_use]
pub fn field(row: &Row, name: &str) -> Option<String> {
    let index = row.columns_ref().iter().position(|column| column.name_str() == name)?;
    Some(text(row, index))
}
