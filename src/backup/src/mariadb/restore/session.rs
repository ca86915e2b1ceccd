//! SQL sessions with equal settings on the scratch server and on the cluster. Results are not converted between character sets.

use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, OptsBuilder, Row, Value};
use tokio::time::timeout;

use super::Tier;
use crate::{Context as _, Error, Result};

const CONNECT_MAX: Duration = Duration::from_secs(30);
/// For a statement whose duration does not depend on the size of a table.
pub(super) const STATEMENT_MAX: Duration = Duration::from_secs(600);
/// For a statement that reads or rebuilds a whole table.
pub(super) const SCAN_MAX: Duration = Duration::from_secs(12 * 3600);
/// The protocol's limit. The servers enforce their own.
const PACKET_BYTES_MAX: usize = 1 << 30;
/// How much of a failed statement an error shows.
const EXCERPT_CHARS: usize = 120;

/// Accepts every value that a table can hold. The lock timeout is short because applications queue behind a waiting `DROP TABLE`.
pub(super) const SETTINGS: &str = "SET NAMES utf8mb4, character_set_results=binary, time_zone='+00:00', autocommit=1, \
    sql_mode='NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,NO_ENGINE_SUBSTITUTION', foreign_key_checks=0, check_constraint_checks=0, \
    system_versioning_insert_history=1, system_versioning_alter_history=KEEP, explicit_defaults_for_timestamp=1, \
    sql_quote_show_create=1, sql_select_limit=18446744073709551615, max_statement_time=0, lock_wait_timeout=10, \
    wait_timeout=86400, net_write_timeout=3600";

pub(super) struct Session {
    pub(super) connection: Conn,
    /// Names the server in errors.
    server: String,
}

impl Session {
    pub(super) async fn open(options: OptsBuilder, server: String) -> Result<Self> {
        let options = options.prefer_socket(false).max_allowed_packet(Some(PACKET_BYTES_MAX));
        let connection = within(CONNECT_MAX, Conn::new(options))
            .await
            .with_context(|| format!("cannot connect to {server}"))?;
        let mut session = Self { connection, server };
        session.execute(SETTINGS).await?;
        Ok(session)
    }

    pub(super) async fn to_tier(tier: &Tier) -> Result<Self> {
        let address = &tier.address;
        let parts = address
            .rsplit_once(':')
            .and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
        let (host, port) =
            parts.ok_or_else(|| Error::invalid(format!("MariaDB router address {address:?} is not HOST:PORT")))?;
        let options = OptsBuilder::default()
            .ip_or_hostname(host.trim_matches(['[', ']']))
            .tcp_port(port)
            .user(Some(&tier.user))
            .pass(Some(&tier.password));
        Self::open(options, format!("MariaDB at {address}")).await
    }

    pub(super) async fn execute(&mut self, sql: &str) -> Result<()> {
        self.query(sql, STATEMENT_MAX).await.map(drop)
    }

    /// Runs a statement that contains user data, which the error does not repeat.
    pub(super) async fn execute_bytes(&mut self, sql: Vec<u8>) -> Result<()> {
        within(STATEMENT_MAX, self.connection.query_drop(sql))
            .await
            .context(&self.server)
    }

    pub(super) async fn query(&mut self, sql: &str, limit: Duration) -> Result<Vec<Row>> {
        let rows = within(limit, self.connection.query(sql)).await;
        rows.with_context(|| format!("{sql:.EXCERPT_CHARS$} failed on {}", self.server))
    }

    pub(super) async fn row(&mut self, sql: &str, limit: Duration) -> Result<Row> {
        let row = self.query(sql, limit).await?.pop();
        row.ok_or_else(|| Error::failed(format!("{sql:.EXCERPT_CHARS$} returned no row on {}", self.server)))
    }

    /// The first `N` columns of each row. NULL is an empty string.
    pub(super) async fn texts<const N: usize>(&mut self, sql: &str) -> Result<Vec<[String; N]>> {
        let rows = self.query(sql, STATEMENT_MAX).await?;
        Ok(rows
            .iter()
            .map(|row| std::array::from_fn(|index| text(row, index)))
            .collect())
    }

    /// The name, type and engine of each table and view of a schema.
    pub(super) async fn tables(&mut self, schema: &str) -> Result<Vec<[String; 3]>> {
        let schema = literal(schema);
        self.texts(&format!("SELECT TABLE_NAME, TABLE_TYPE, ENGINE FROM information_schema.TABLES WHERE TABLE_SCHEMA = {schema} ORDER BY 1")).await
    }

    /// The schemas that hold a SeaweedFS filer store, whatever their names.
    pub(super) async fn filer_schemas(&mut self) -> Result<Vec<String>> {
        let sql = "SELECT TABLE_SCHEMA FROM information_schema.COLUMNS WHERE TABLE_NAME = 'filemeta' AND COLUMN_NAME = 'dirhash'";
        Ok(self.texts::<1>(sql).await?.into_flattened())
    }

    /// The options of `CREATE DATABASE`, if the schema exists.
    pub(super) async fn schema_options(&mut self, schema: &str) -> Result<Option<String>> {
        let schema = literal(schema);
        let sql = format!(
            "SELECT DEFAULT_COLLATION_NAME, SCHEMA_COMMENT FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = {schema}"
        );
        let found = self.texts(&sql).await?.pop();
        Ok(found.map(|[collation, comment]| format!("COLLATE {} COMMENT {}", literal(&collation), literal(&comment))))
    }
}

pub(super) async fn within<T>(limit: Duration, request: impl Future<Output = mysql_async::Result<T>>) -> Result<T> {
    match timeout(limit, request).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(mysql_async::Error::Server(error))) => Err(Error::failed(error.to_string())),
        Ok(Err(error)) => Err(Error::failed(error.to_string())),
        Err(_) => Err(Error::failed(format!("no response within {} s", limit.as_secs()))),
    }
}

/// A column's value, or `None` for NULL.
pub(super) fn bytes(row: &Row, index: usize) -> Option<&[u8]> {
    match row.as_ref(index) {
        Some(Value::Bytes(bytes)) => Some(bytes),
        _ => None,
    }
}

pub(super) fn text(row: &Row, index: usize) -> String {
    String::from_utf8_lossy(bytes(row, index).unwrap_or_default()).into_owned()
}

pub(super) fn field(row: &Row, name: &str) -> Option<String> {
    let index = row.columns_ref().iter().position(|column| column.name_str() == name)?;
    Some(text(row, index))
}

pub(super) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

pub(super) fn qualified(schema: &str, name: &str) -> String {
    format!("{}.{}", identifier(schema), identifier(name))
}

pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}
