//! The initial copy.

use std::sync::atomic::{AtomicU64, Ordering};

use quorate_copy::{Catalog, Kind, LONG, Loading, Program, Refusal, Session, Table, sample};
use quorate_sql::quote::identifier;

use crate::backup::{BackupServer, backup_position};
use crate::binlog::position;
use crate::error::{Error, Result};
use crate::migration::Migration;
use crate::scope::databases;
use crate::state::{Phase, Progress, State};
use crate::{account_copy, compare};

/// Replaces any earlier copy with a consistent one, and records its position.
pub(crate) async fn copy(
    migration: &Migration,
    source: &mut Session,
    tier: &mut Session,
    state: &mut State,
    copied_bytes: &AtomicU64,
) -> Result<()> {
    let backup = match &migration.backup {
        Some(directory) => {
            migration.progress("starting a server on a copy of the backup".to_owned());
            Some(BackupServer::start(directory, source.one("SELECT @@lower_case_table_names").await?).await?)
        }
        None => None,
    };
    let origin = backup.as_ref().map_or(&migration.source, |backup| &backup.endpoint);
    // Definitions are read outside the snapshot's transaction, which would keep every table locked against DDL.
    let (mut reader, mut outside) = (origin.open("source").await?, origin.open("source").await?);
    let names = databases(&mut outside).await?;
    migration.step(format!(
        "copying {} databases of {}",
        names.len(),
        migration.source.address
    ));
    State::create_tables(tier).await?;
    state.databases.extend(names.iter().cloned());
    state.databases.extend(databases(source).await?);
    state.enter(Phase::Copying, tier).await?;
    for name in &state.databases {
        tier.run_within(LONG, format!("DROP DATABASE IF EXISTS {}", identifier(name)))
            .await?;
    }
    // A view cannot be created on another view whose definer is missing.
    account_copy::copy(source, tier, state).await?;

    let before = Catalog::read(&mut outside, &names).await?;
    let applied = match &migration.backup {
        Some(directory) => backup_position(directory)?,
        None => position::snapshot(&mut reader).await?,
    };
    let names = databases(&mut outside).await?;
    let catalog = Catalog::read(&mut outside, &names).await?;
    if !before.differences(&catalog).is_empty() {
        return Err(Error::transient(
            "DDL ran on the source while its definitions were read",
        ));
    }
    let triggers = Box::pin(create(&catalog, &outside, tier)).await?;
    let mut rows = 0;
    for (index, table) in catalog.tables.iter().enumerate() {
        let step = format!(
            "copying {} (table {} of {})",
            table.quoted(),
            index + 1,
            catalog.tables.len()
        );
        let progress = reporter(migration, step, copied_bytes);
        let copied = Box::pin(copy_rows(table, &mut reader, tier, &progress)).await;
        rows += copied.map_err(|error| error.context(&format!("cannot copy {}", table.quoted())))?;
        if backup.is_none() {
            position::release_tables(&mut reader).await?;
        }
    }
    position::end_snapshot(&mut reader).await?;
    Program::create_all(tier, &triggers).await?;
    let summary = format!(
        "copied {rows} rows in {} tables at GTID '{applied}'",
        catalog.tables.len()
    );
    Progress {
        applied,
        ddl_after: None,
    }
    .save(tier)
    .await?;
    state.enter(Phase::Following, tier).await?;
    migration.step(summary);
    Ok(())
}

/// Creates and compares all definitions before any row is copied. Returns the triggers, which it has dropped again for the load.
async fn create(catalog: &Catalog, source: &Session, tier: &mut Session) -> Result<Vec<Program>> {
    for (name, options) in &catalog.databases {
        tier.run(format!("CREATE DATABASE {} {options}", identifier(name)))
            .await?;
    }
    for table in &catalog.tables {
        tier.enter(&table.schema).await?;
        table
            .create(tier, &table.schema)
            .await
            .map_err(|error| error.context(identifier(&table.schema)))?;
    }
    if let Some(error) = Program::create_all(tier, &catalog.programs).await?.pop() {
        return Err(refused(&Refusal::Definition {
            part: format!("a view: {error}"),
        }));
    }
    let created = Catalog::read(tier, &catalog.databases.keys().cloned().collect()).await?;
    let different = compare::definitions(catalog.clone(), created, source, tier).await?;
    if !different.is_empty() {
        return Err(refused(&Refusal::Definition {
            part: sample(&different),
        }));
    }
    let triggers = Vec::from_iter(
        catalog
            .programs
            .iter()
            .filter(|it| matches!(it.kind, Kind::Trigger { .. }))
            .cloned(),
    );
    for trigger in &triggers {
        trigger.remove(tier).await?;
    }
    Ok(triggers)
}

/// Shows `step`, and returns a counter that shows it again after each GiB.
fn reporter(migration: &Migration, step: String, copied_bytes: &AtomicU64) -> impl Fn(u64) + Sync {
    migration.progress(step.clone());
    move |bytes| {
        let before = copied_bytes.fetch_add(bytes, Ordering::Relaxed);
        if (before + bytes) >> 30 > before >> 30 {
            migration.progress(format!("{step}, {} GiB in all", (before + bytes) >> 30));
        }
    }
}

async fn copy_rows(
    table: &Table,
    reader: &mut Session,
    tier: &mut Session,
    progress: &(dyn Fn(u64) + Sync),
) -> Result<u64> {
    let loading = Loading::plan(table, reader, tier).await?;
    if let Some(refusal) = loading.refusals.first() {
        return Err(refused(refusal));
    }
    Ok(table.copy_rows(&loading, reader, tier, progress).await?)
}

pub(crate) fn refused(refusal: &Refusal) -> Error {
    Error::refused(
        refusal.to_string(),
        format!("on the source, {}; or use `quorate adopt --datadir`", refusal.remedy()),
    )
}
