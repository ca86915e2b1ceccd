//! Restores of a whole server: the drill, and the data directory for a new tier.

use std::path::Path;

use mysql_async::Row;
use quorate_copy::{LONG, Refusal, Session, Table, database_options, filer_schemas, text};
use quorate_seaweedfs::store;
use quorate_sql::quote::{identifier, literal, qualified};

use super::scratch::Scratch;
use super::selection::STAGING_PREFIX;
use super::{Outcome, Source};
use crate::repository::Kind;
use crate::{Context as _, Error, Progress, Result};

/// Restores into a scratch server, and runs `CHECK TABLE` on its InnoDB, Aria and MyISAM tables.
pub async fn drill(source: &Source<'_>, progress: &Progress) -> Result<Outcome> {
    if let Some(error) = source.plan.skipped.first() {
        return Err(error.clone());
    }
    progress.run(check(source, progress)).await
}

/// Restores into `directory`, which must be absent or empty, and appears only when it is complete. Its parent is the scratch space.
///
/// The result is a cleanly stopped server's data directory without binlogs and without SeaweedFS metadata.
pub async fn into_directory(source: &Source<'_>, directory: &Path, progress: &Progress) -> Result<Outcome> {
    progress.run(create_directory(source, directory, progress)).await
}

async fn check(source: &Source<'_>, progress: &Progress) -> Result<Outcome> {
    let mut outcome = Outcome::new(source.plan);
    let mut scratch = Scratch::recover(source, &source.workspace.directory, &mut outcome, progress).await?;
    let session = &mut scratch.session;
    for [schema, name] in stored_tables(session).await? {
        let table = qualified(&schema, &name);
        progress.step(format!("checking {table}"));
        let messages = session.all_within::<Row>(LONG, &format!("CHECK TABLE {table}")).await?;
        if let Some(error) = messages.iter().find(|row| text(row, 2).eq_ignore_ascii_case("error")) {
            return Err(Error::damaged(format!(
                "table {table} is corrupt after restoring base backup {}: {}; check it in the cluster and take a new backup",
                source.plan.base.id,
                text(error, 3)
            )));
        }
        let count = session
            .one_within::<Row>(LONG, &format!("SELECT COUNT(*) FROM {table}"))
            .await?;
        outcome.rows += text(&count, 0).parse::<u64>().context("cannot read a row count")?;
        outcome.tables += 1;
    }
    Ok(outcome)
}

async fn create_directory(source: &Source<'_>, directory: &Path, progress: &Progress) -> Result<Outcome> {
    let directory = std::path::absolute(directory).context("invalid restore directory")?;
    if directory.exists() && !directory.read_dir().is_ok_and(|mut entries| entries.next().is_none()) {
        return Err(Error::exists(format!(
            "{} is not an empty directory; move it away or choose another",
            directory.display()
        )));
    }
    let mut outcome = Outcome::new(source.plan);
    let mut scratch =
        Scratch::recover(source, directory.parent().unwrap_or(&directory), &mut outcome, progress).await?;
    let session = &mut scratch.session;
    empty_filer_stores(session, source, &mut outcome).await?;
    for [schema] in session.texts("SHOW DATABASES").await? {
        if schema.starts_with(STAGING_PREFIX) {
            session.run(format!("DROP DATABASE {}", identifier(&schema))).await?;
        }
    }
    note_recomputed_columns(session, &mut outcome).await?;
    outcome.tables = stored_tables(session).await?.len() as u64;
    progress.step("stopping the scratch server");
    scratch.persist(&directory).await?;
    Ok(outcome)
}

async fn note_recomputed_columns(session: &mut Session, outcome: &mut Outcome) -> Result<()> {
    if !session.recomputes_columns() {
        return Ok(());
    }
    let sql = "SELECT DISTINCT BINARY table_schema, BINARY table_name FROM information_schema.columns \
        WHERE extra LIKE 'STORED%' AND generation_expression NOT LIKE 'ROW %'";
    for (schema, name) in session.all_within::<(String, String)>(LONG, sql).await? {
        let table = Table::read(session, &schema, [name, String::new(), String::new()]).await?;
        for column in table.recomputed_columns(session) {
            outcome.note(format!("{}: {}", table.quoted(), Refusal::Recomputed { column }));
        }
    }
    Ok(())
}

/// Old metadata would list objects whose chunks are gone. The objects are restored by PUT instead.
async fn empty_filer_stores(session: &mut Session, source: &Source<'_>, outcome: &mut Outcome) -> Result<()> {
    let has_objects = !source.lineage.clusters(Kind::Seaweedfs).await?.is_empty();
    let mut schemas = filer_schemas(session).await?;
    // If the tier has no SeaweedFS, a store with a custom name belongs to an external one.
    schemas.retain(|schema| schema != store::SCHEMA && (has_objects || schema.starts_with(store::SCHEMA)));
    schemas.push(store::SCHEMA.to_owned());
    for schema in schemas {
        let Some(options) = database_options(session, &schema).await? else {
            continue;
        };
        if schema.starts_with(store::SCHEMA) {
            session
                .run(format!("CREATE OR REPLACE DATABASE {} {options}", identifier(&schema)))
                .await?;
        } else {
            // The schema may be shared with an application.
            let sql = format!(
                "SELECT TABLE_NAME FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = {} \
                GROUP BY 1 HAVING SUM(COLUMN_NAME IN ('dirhash', 'name', 'directory', 'meta')) = 4",
                literal(&schema)
            );
            for [table] in session.texts(&sql).await? {
                session
                    .run(format!("TRUNCATE TABLE {}", qualified(&schema, &table)))
                    .await?;
            }
        }
        outcome.note(format!(
            "the SeaweedFS metadata in {} starts empty",
            identifier(&schema)
        ));
    }
    Ok(())
}

/// Includes tables that cannot be opened, which have no engine.
async fn stored_tables(session: &mut Session) -> Result<Vec<[String; 2]>> {
    let sql = "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES \
        WHERE TABLE_SCHEMA NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys', 'quorate') \
        AND TABLE_TYPE <> 'VIEW' AND (ENGINE IS NULL OR ENGINE IN ('InnoDB', 'Aria', 'MyISAM'))";
    Ok(session.texts(sql).await?)
}
