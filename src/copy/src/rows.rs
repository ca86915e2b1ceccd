//! Copies a table's rows.

use mysql_async::Row;
use mysql_async::prelude::Queryable as _;
use quorate_sql::quote::{literal, qualified};

use crate::column::{Column, Storage};
use crate::error::Result;
use crate::generated::Loading;
use crate::lists::list;
use crate::session::{SHORT, Session, bounded, bytes};
use crate::table::Table;

/// The size of one `INSERT`, unless a single row is larger. Small transactions keep replicas from lagging.
const BATCH_BYTES: usize = 512 << 10;

/// The statements around the batches of a table.
#[derive(Default)]
struct Statements {
    first: Option<String>,
    insert: String,
    after_each: Vec<String>,
    last: Option<String>,
}

impl Statements {
    fn new(table: &Table, columns: &[&Column], loading: &Loading) -> Self {
        let (name, names) = (table.quoted(), list(columns.iter().map(|column| column.name.clone())));
        let Some(zone) = &loading.zone else {
            return Self {
                insert: format!("INSERT INTO {name} ({names}) VALUES "),
                ..Self::default()
            };
        };
        // In local time, a TIMESTAMP is ambiguous when the clocks go back. Between two columns it is copied without conversion.
        let batch = qualified(&table.schema, "quorate_batch");
        Self {
            first: Some(format!(
                "CREATE OR REPLACE TEMPORARY TABLE {batch} ENGINE=InnoDB SELECT {names} FROM {name} LIMIT 0"
            )),
            insert: format!("INSERT INTO {batch} ({names}) VALUES "),
            after_each: vec![
                format!("SET time_zone={}", literal(zone)),
                format!("INSERT INTO {name} ({names}) SELECT {names} FROM {batch}"),
                "SET time_zone='+00:00'".to_owned(),
                format!("TRUNCATE {batch}"),
            ],
            last: Some(format!("DROP TEMPORARY TABLE {batch}")),
        }
    }
}

impl Table {
    /// Fills the empty table of the same name on `target`, and returns the number of rows. `sent` receives the size of each batch.
    pub async fn copy_rows(
        &self,
        loading: &Loading,
        origin: &mut Session,
        target: &mut Session,
        sent: &(dyn Fn(u64) + Sync),
    ) -> Result<u64> {
        let is_inserted = |column: &&Column| {
            column.storage == Storage::Plain || (column.storage == Storage::Version && self.has_history())
        };
        let columns = Vec::from_iter(self.columns.iter().filter(is_inserted));
        let statements = Statements::new(self, &columns, loading);
        run_all(target, statements.first.as_slice()).await?;
        // The constant serves a table that has only generated columns.
        let values = list(columns.iter().map(|column| column.exact()).chain(["0".to_owned()]));
        let select = format!("SELECT {values} {}", self.all_rows());
        let mut result = bounded(&origin.label, SHORT, origin.conn.query_iter(select)).await?;
        let (mut batch, mut count) = (Vec::new(), 0);
        loop {
            let tuple = bounded(&origin.label, SHORT, result.next())
                .await?
                .map(|row| tuple(&columns, &row));
            if !batch.is_empty()
                && tuple
                    .as_ref()
                    .is_none_or(|tuple| batch.len() + tuple.len() > BATCH_BYTES)
            {
                target.run(&batch).await?;
                run_all(target, &statements.after_each).await?;
                sent(batch.len() as u64);
                batch.clear();
            }
            let Some(tuple) = tuple else { break };
            let separator = if batch.is_empty() {
                statements.insert.as_str()
            } else {
                ","
            };
            batch.extend_from_slice(separator.as_bytes());
            batch.extend(tuple);
            count += 1;
        }
        run_all(target, statements.last.as_slice()).await?;
        Ok(count)
    }
}

async fn run_all(session: &mut Session, statements: &[String]) -> Result<()> {
    for sql in statements {
        session.run(sql).await?;
    }
    Ok(())
}

fn tuple(columns: &[&Column], row: &Row) -> Vec<u8> {
    let mut sql = vec![b'('];
    for (index, column) in columns.iter().enumerate() {
        sql.extend((index > 0).then_some(b','));
        let Some(value) = bytes(row, index) else {
            sql.extend(b"NULL");
            continue;
        };
        let (open, close) = match column.data_type.as_str() {
            "enum" | "set" | "bit" => ("", ""),
            // These would take a binary string for their storage format.
            "uuid" | "inet4" | "inet6" => ("'", "'"),
            _ => ("_binary'", "'"),
        };
        sql.extend(open.bytes());
        for &byte in value {
            if matches!(byte, b'\'' | b'\\') {
                sql.push(byte);
            }
            sql.push(byte);
        }
        sql.extend(close.bytes());
    }
    sql.push(b')');
    sql
}
