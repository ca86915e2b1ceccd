//! Runs a swap on the scratch server, with empty copies of the live tables. What fails there is refused before the cluster changes.

use std::collections::BTreeSet;

use quorate_copy::{Kind, Program, Refusal, Session, Table};
use quorate_sql::quote::{identifier, qualified};

use super::export::Export;
use super::foreign_keys::ForeignKey;
use super::journal;
use super::swap::Swap;
use crate::{Error, Result};

const STAGING: &str = "quorate_restore_rehearsal";
/// The worker can share its host with a database server, whose directories must stay untouched.
const WITHOUT_DIRECTORIES: &str = "SET sql_mode = CONCAT(@@sql_mode, ',NO_DIR_IN_CREATE')";

/// What a swap will do besides restoring.
pub(super) struct Rehearsed {
    /// What would read differently from the backup.
    pub(super) changes: Vec<String>,
    /// See [`Swap::finish`].
    pub(super) omitted: Vec<String>,
}

pub(super) async fn rehearse(
    scratch: &mut Session,
    live: &mut Session,
    export: &mut Export,
    swap: &Swap,
) -> Result<Rehearsed> {
    journal::discard(scratch, STAGING).await?;
    scratch.run(WITHOUT_DIRECTORIES).await?;
    imitate(scratch, live, swap).await?;
    scratch
        .run(format!("CREATE DATABASE {STAGING} {}", export.options))
        .await?;
    let mut changes = Vec::new();
    for exported in &mut export.tables {
        let (table, refusals) = (&exported.table, &mut exported.loading.refusals);
        refusals.retain(|refusal| !matches!(refusal, Refusal::Definition { .. }));
        let parts = table
            .read_again(scratch)
            .await?
            .differences(&table.create(scratch, STAGING).await?);
        refusals.extend(parts.into_iter().map(|part| Refusal::Definition { part }));
        changes.extend(
            refusals
                .iter()
                .map(|refusal| format!("{}: {refusal}", qualified(&swap.schema, &table.name))),
        );
    }
    scratch.reset().await?;
    let steps = async {
        // Creating the live triggers also proves that an undo can.
        swap.undo(scratch).await?;
        swap.commit(scratch, STAGING, None, &mut None).await?;
        swap.finish(scratch, STAGING).await
    };
    let omitted = Box::pin(steps).await.map_err(|error| {
        Error::exists(format!(
            "the backup does not fit the live definitions, and nothing was changed: {error}. Drop what has been added since and stands \
             in the way, or restore with --as"
        ))
    })?;
    let created = [
        Program::routines_and_views(scratch, &swap.schema).await?,
        Program::triggers(scratch, &swap.schema).await?,
    ]
    .concat();
    for program in &swap.programs {
        let result = created
            .iter()
            .find(|it| it.kind == program.kind && it.name == program.name);
        if result.map_or_else(
            || program.kind == Kind::View && export.valid_views.contains(&program.name),
            |it| it != program,
        ) {
            changes.push(
                Refusal::Definition {
                    part: program.to_string(),
                }
                .to_string(),
            );
        }
    }
    Ok(Rehearsed { changes, omitted })
}

/// Recreates the live tables of the destination schema, and those in other schemas that share a foreign key with a restored one.
async fn imitate(scratch: &mut Session, live: &mut Session, swap: &Swap) -> Result<()> {
    // Foreign keys of the backup's other tables to missing parents would bind to the copies.
    for key in ForeignKey::around(scratch, &swap.schema).await? {
        if key.schema != swap.schema {
            key.remove(scratch).await?;
        }
    }
    scratch
        .run(format!(
            "CREATE OR REPLACE DATABASE {} {}",
            identifier(&swap.schema),
            swap.options
        ))
        .await?;
    scratch.enter(&swap.schema).await?;
    let mut related = BTreeSet::from_iter(swap.inbound.iter().map(|key| (&key.schema, &key.table)));
    related.extend(swap.outbound.iter().map(|key| (&key.parent_schema, &key.parent)));
    let mut schemas = BTreeSet::from([&swap.schema]);
    for (schema, name) in &related {
        scratch
            .run(format!("CREATE DATABASE IF NOT EXISTS {}", identifier(schema)))
            .await?;
        scratch
            .run(format!("DROP TABLE IF EXISTS {}", qualified(schema, name)))
            .await?;
        schemas.insert(schema);
    }
    for schema in schemas {
        for entry in live.tables(schema).await? {
            if entry[1] != "VIEW" && (*schema == swap.schema || related.contains(&(schema, &entry[0]))) {
                imitate_table(scratch, live, schema, entry).await?;
            }
        }
    }
    Ok(())
}

/// A table that is corrupt, or whose engine reaches outside the server, is represented by its name alone.
async fn imitate_table(scratch: &mut Session, live: &mut Session, schema: &str, entry: [String; 3]) -> Result<()> {
    let name = qualified(schema, &entry[0]);
    if matches!(entry[2].as_str(), "InnoDB" | "Aria" | "MyISAM" | "MEMORY" | "CSV")
        && let Ok(table) = Table::read(live, schema, entry).await
        && table.create(scratch, schema).await.is_ok()
    {
        return Ok(());
    }
    live.run("DO 1").await?;
    Ok(scratch.run(format!("CREATE OR REPLACE TABLE {name} (id INT)")).await?)
}
