//! The initial copy. Definitions come from `mariadb-dump`; rows do not, because it rounds FLOAT values.

use mysql_async::prelude::Queryable as _;
use mysql_async::{Row, Value};

use crate::accounts;
use crate::binlog::position;
use crate::catalog::{Catalog, Column, Table, databases};
use crate::error::{Error, Result};
use crate::migration::Migration;
use crate::session::{LONG, SETTINGS, Session, bounded, identifier, list};
use crate::state::{Phase, Progress, State};
use crate::tools::{self, BackupServer};

/// Rows are inserted in statements of about this size.
const INSERT_BYTES: usize = 512 << 10;

/// Replaces any earlier copy with a consistent one, and records its position.
pub(crate) async fn copy(
    migration: &Migration,
    source: &mut Session,
    tier: &mut Session,
    state: &mut State,
) -> Result<()> {
    let backup = match &migration.backup {
        Some(directory) => {
            migration.progress("starting a server on a copy of the backup".to_owned());
            Some(BackupServer::start(directory).await?)
        }
        None => None,
    };
    let origin = backup.as_ref().map_or(&migration.source, |backup| &backup.endpoint);
    let mut reader = Session::open("source", origin).await?;
    let names = databases(&mut reader).await?;
    migration.step(format!(
        "copying {} databases of {}",
        names.len(),
        migration.source.address
    ));
    State::create_tables(tier).await?;
    state.databases.extend(names.iter().cloned());
    state.databases.extend(databases(source).await?);
    state.enter(Phase::Copying, tier).await?;
    tier.run("SET foreign_key_checks=0, check_constraint_checks=0, binlog_annotate_row_events=0")
        .await?;
    for name in &state.databases {
        tier.run_within(LONG, format!("DROP DATABASE IF EXISTS {}", identifier(name)).as_bytes())
            .await?;
    }
    // A view cannot be created on another view whose definer is missing.
    accounts::copy(source, tier, state).await?;

    let catalog = Catalog::read(&mut reader, &names).await?;
    let applied = match &migration.backup {
        Some(directory) => tools::backup_position(directory)?,
        None => position::snapshot(&mut reader).await?,
    };
    let schema = tools::dump(origin, &names, tools::SCHEMA).await?;
    let triggers = tools::dump(origin, &names, tools::TRIGGERS).await?;
    if names != databases(&mut reader).await? || catalog != Catalog::read(&mut reader, &names).await? {
        return Err(Error::transient(
            "DDL ran on the source while its definitions were dumped",
        ));
    }
    tools::load(&migration.tier, tier, schema).await?;
    reader.run("SET character_set_results=binary").await?;
    let mut rows = 0;
    for (index, (name, table)) in catalog.tables.iter().enumerate() {
        migration.progress(format!(
            "copying {name} (table {} of {})",
            index + 1,
            catalog.tables.len()
        ));
        let copied = copy_rows(&mut reader, tier, name, table).await;
        rows += copied.map_err(|error| error.context(&format!("cannot copy {name}")))?;
        if backup.is_none() {
            position::release_tables(&mut reader).await?;
        }
    }
    position::end_snapshot(&mut reader).await?;
    tools::load(&migration.tier, tier, triggers).await?;
    tier.run(SETTINGS).await?;
    let progress = Progress {
        applied,
        ddl_after: None,
    };
    progress.save(tier).await?;
    state.enter(Phase::Following, tier).await?;
    migration.step(format!(
        "copied {rows} rows in {} tables at GTID '{}'",
        catalog.tables.len(),
        progress.applied
    ));
    Ok(())
}

async fn copy_rows(reader: &mut Session, tier: &mut Session, name: &str, table: &Table) -> Result<u64> {
    let select = format!("SELECT {} FROM {name}", list(table.columns.iter().map(Column::exact)));
    let insert = format!(
        "INSERT INTO {name} ({}) VALUES ",
        list(table.columns.iter().map(|column| column.name.clone()))
    );
    let mut result = bounded(&reader.label, LONG, reader.conn.query_iter(select)).await?;
    let mut sql = Vec::new();
    let mut count = 0;
    while let Some(row) = bounded(&reader.label, LONG, result.next()).await? {
        let prefix = if sql.is_empty() { insert.as_str() } else { "," };
        sql.extend(prefix.bytes());
        append_row(&mut sql, &table.columns, &row);
        count += 1;
        if sql.len() >= INSERT_BYTES {
            tier.run(&sql).await?;
            sql.clear();
        }
    }
    if !sql.is_empty() {
        tier.run(&sql).await?;
    }
    Ok(count)
}

fn append_row(sql: &mut Vec<u8>, columns: &[Column], row: &Row) {
    for (index, column) in columns.iter().enumerate() {
        sql.push(if index == 0 { b'(' } else { b',' });
        // The text protocol has only strings and NULL.
        let Some(Value::Bytes(bytes)) = row.as_ref(index) else {
            sql.extend(b"NULL");
            continue;
        };
        let (open, close) = column.delimiters();
        sql.extend(open.bytes());
        for &byte in bytes {
            if matches!(byte, b'\'' | b'\\') {
                sql.push(b'\\');
            }
            sql.push(byte);
        }
        sql.extend(close.bytes());
    }
    sql.push(b')');
}
