//! Copies a table's rows exactly, and verifies the copy. `mariadb-dump` is not used because it rounds FLOAT to six digits.

use mysql_async::Row;
use mysql_async::prelude::Queryable as _;

use super::session::{SCAN_MAX, STATEMENT_MAX, Session, bytes, identifier, literal, qualified, text, within};
use crate::{Context as _, Error, Progress, Result};

/// The size of one `INSERT`, unless a single row is larger. Small transactions keep replicas from lagging.
const BATCH_BYTES: usize = 512 * 1024;

/// The stored columns of a table that has the same name on both servers.
pub(super) struct Rows {
    table: String,
    /// Selects the history of a system-versioned table too.
    period: &'static str,
    columns: Vec<Column>,
}

struct Column {
    name: String,
    /// Reads the value without loss.
    expression: String,
    /// The value is inserted without quotes.
    numeric: bool,
}

/// Unlike `CHECKSUM TABLE`, this does not depend on the row format or on virtual columns.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Checksum {
    pub(super) rows: u64,
    sum: String,
}

impl Column {
    fn new(name: &str, data_type: &str) -> Self {
        let name = identifier(name);
        let (expression, numeric) = match data_type {
            "float" => (format!("CAST(CAST({name} AS DOUBLE) AS BINARY)"), false),
            "enum" | "set" => (format!("CAST({name} AS UNSIGNED)"), true),
            _ => (format!("CAST({name} AS BINARY)"), false),
        };
        Self {
            name,
            expression,
            numeric,
        }
    }
}

impl Rows {
    pub(super) async fn describe(session: &mut Session, schema: &str, table: &str, versioned: bool) -> Result<Self> {
        let sql = format!(
            "SELECT COLUMN_NAME, DATA_TYPE, GENERATION_EXPRESSION FROM information_schema.COLUMNS \
            WHERE TABLE_SCHEMA = {} AND TABLE_NAME = {} ORDER BY ORDINAL_POSITION",
            literal(schema),
            literal(table)
        );
        let found: Vec<[String; 3]> = session.texts(&sql).await?;
        let row_start = found.iter().find(|[_, _, generated]| generated == "ROW START");
        // History by transaction ID is meaningful only on the server that wrote it.
        let history = versioned && row_start.is_none_or(|[_, data_type, _]| data_type == "timestamp");
        let mut columns: Vec<Column> = found
            .iter()
            .filter(|[_, _, generated]| {
                generated.is_empty() || (history && matches!(generated.as_str(), "ROW START" | "ROW END"))
            })
            .map(|[name, data_type, _]| Column::new(name, data_type))
            .collect();
        if history && row_start.is_none() {
            columns.extend(["row_start", "row_end"].map(|name| Column::new(name, "timestamp")));
        }
        Ok(Self {
            table: qualified(schema, table),
            period: if history { "FOR SYSTEM_TIME ALL" } else { "" },
            columns,
        })
    }

    pub(super) fn has_history(&self) -> bool {
        !self.period.is_empty()
    }

    pub(super) async fn checksum(&self, session: &mut Session) -> Result<Checksum> {
        let values = self.list(|column| format!("IFNULL(CRC32({}), -1)", column.expression));
        let sql = format!(
            "SELECT COUNT(*), SUM(CRC32(CONCAT_WS(',', {values}))) FROM {} {}",
            self.table, self.period
        );
        let row = session.row(&sql, SCAN_MAX).await?;
        Ok(Checksum {
            rows: text(&row, 0).parse().context("cannot read a row count")?,
            sum: text(&row, 1),
        })
    }

    /// Fills the empty table on `target`, and returns the number of rows.
    pub(super) async fn copy(&self, source: &mut Session, target: &mut Session, progress: &Progress) -> Result<u64> {
        self.transfer(source, target, progress).await?;
        // An abandoned query would break the scratch session, which a retry needs.
        let (expected, found) = tokio::join!(self.checksum(source), self.checksum(target));
        let (expected, found) = (expected?, found?);
        if expected != found {
            return Err(Error::failed(format!(
                "the copy has {} rows with checksum {}, but the backup has {} with checksum {}",
                found.rows, found.sum, expected.rows, expected.sum
            )));
        }
        Ok(found.rows)
    }

    async fn transfer(&self, source: &mut Session, target: &mut Session, progress: &Progress) -> Result<()> {
        const READ: &str = "cannot read from the scratch server";
        let select = format!(
            "SELECT {} FROM {} {}",
            self.list(|column| column.expression.clone()),
            self.table,
            self.period
        );
        let insert = format!(
            "INSERT INTO {} ({}) VALUES ",
            self.table,
            self.list(|column| column.name.clone())
        );
        let mut result = within(STATEMENT_MAX, source.connection.query_iter(select))
            .await
            .context(READ)?;
        let mut batch = Vec::new();
        loop {
            let tuple = within(STATEMENT_MAX, result.next())
                .await
                .context(READ)?
                .map(|row| self.tuple(&row));
            if !batch.is_empty()
                && tuple
                    .as_ref()
                    .is_none_or(|tuple| batch.len() + tuple.len() > BATCH_BYTES)
            {
                let size = batch.len();
                let inserted = target.execute_bytes(std::mem::take(&mut batch)).await;
                inserted.with_context(|| format!("an INSERT of {size} bytes failed"))?;
                progress.add(size as u64);
            }
            let Some(tuple) = tuple else { return Ok(()) };
            let separator = if batch.is_empty() { insert.as_str() } else { "," };
            batch.extend_from_slice(separator.as_bytes());
            batch.extend(tuple);
        }
    }

    fn tuple(&self, row: &Row) -> Vec<u8> {
        let mut sql = Vec::new();
        for (index, column) in self.columns.iter().enumerate() {
            sql.push(if index == 0 { b'(' } else { b',' });
            match bytes(row, index) {
                None => sql.extend_from_slice(b"NULL"),
                Some(value) if column.numeric => sql.extend_from_slice(value),
                Some(value) => push_literal(&mut sql, value),
            }
        }
        sql.push(b')');
        sql
    }

    fn list(&self, item: impl Fn(&Column) -> String) -> String {
        self.columns.iter().map(item).collect::<Vec<_>>().join(", ")
    }
}

fn push_literal(sql: &mut Vec<u8>, value: &[u8]) {
    sql.extend_from_slice(b"_binary'");
    for &byte in value {
        if matches!(byte, b'\'' | b'\\') {
            sql.push(byte);
        }
        sql.push(byte);
    }
    sql.push(b'\'');
}
