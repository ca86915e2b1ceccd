//! Restores a table or database into the running cluster. Applications never see a partly loaded table.

use std::time::Duration;

use super::export::Export;
use super::scratch::Scratch;
use super::session::{Session, identifier, literal, qualified};
use super::{Outcome, Request, Source, Tier, definitions};
use crate::{Context as _, Error, Progress, Result};

/// An empty table in the staging schema. The statement that publishes the tables renames it too, so a repeated run knows that they are its own.
const MARKER: &str = "quorate_restore_marker";
/// Together they outlast a failover.
const RETRY_DELAYS_S: [u64; 5] = [1, 2, 4, 8, 16];

/// Loads the selection into a staging schema, verifies it, and renames it into place. An interrupted run can be repeated.
pub async fn into_tier(source: &Source<'_>, request: &Request, tier: &Tier, progress: &Progress) -> Result<Outcome> {
    progress.run(restore(source, request, tier, progress)).await
}

async fn restore(source: &Source<'_>, request: &Request, tier: &Tier, progress: &Progress) -> Result<Outcome> {
    let selection = &request.selection;
    let mut outcome = Outcome::new(source.plan);
    let published = format!("{MARKER}_{}", outcome.gtid.seq);
    // Fail before the recovery, which can take hours. The primary can change meanwhile, so the connection is not kept.
    Destination::connect(tier, request, &published).await?.check().await?;
    let mut scratch = Box::pin(Scratch::recover(
        source,
        &source.workspace.directory,
        &mut outcome,
        progress,
    ))
    .await?;
    let export = Export::prepare(&mut scratch.session, selection, &mut outcome).await?;
    outcome.tables = export.tables.len() as u64;

    let mut destination = Destination::connect(tier, request, &published).await?;
    let resumed = destination.check().await?;
    destination.check_triggers(&export).await?;
    let existing = destination.tables().await?;
    let complete = resumed && export.tables.iter().all(|table| existing.contains(&table.name));
    for name in &existing {
        if !export.tables.iter().any(|table| table.name == *name) {
            outcome.note(format!("{} is not in the backup and is kept", identifier(name)));
        } else if request.dry_run && !complete {
            outcome.note(format!(
                "{} exists and would be replaced, which needs --overwrite",
                identifier(name)
            ));
        }
    }
    if request.dry_run || complete {
        for table in &export.tables {
            if let Some(rows) = &table.rows {
                outcome.rows += rows.checksum(&mut scratch.session).await?.rows;
            }
        }
    } else {
        let loaded = Box::pin(destination.load_with_retries(tier, &mut scratch.session, &export, progress)).await;
        if loaded.is_err() {
            let _dropped_by_next_run = destination.drop_staging().await;
        }
        outcome.rows =
            loaded.with_context(|| format!("{} is unchanged, and the restore can be repeated", selection.to))?;
        progress.step("renaming the tables into place");
        let renamed = destination.publish(&export).await;
        renamed.with_context(|| {
            format!(
                "cannot move the restored tables out of schema {}; repeat the restore",
                selection.staging()
            )
        })?;
    }
    if !request.dry_run {
        let session = &mut destination.session;
        session
            .execute(&format!("USE {}", identifier(&selection.to.schema)))
            .await?;
        let created = definitions::create(session, export.definitions, &mut outcome).await;
        created.context("the rows are restored, but not all definitions; fix the cause and repeat the restore")?;
        destination.drop_staging().await?;
    }
    Ok(outcome)
}

/// The primary of the running cluster.
struct Destination<'a> {
    session: Session,
    request: &'a Request,
    staging: String,
    /// The name of [`MARKER`] once this restore point is published.
    published: &'a str,
}

impl<'a> Destination<'a> {
    async fn connect(tier: &Tier, request: &'a Request, published: &'a str) -> Result<Self> {
        Ok(Self {
            session: Session::to_tier(tier).await?,
            request,
            staging: request.selection.staging(),
            published,
        })
    }

    /// Refuses an unconfirmed overwrite. Returns whether an interrupted run has already published the tables.
    async fn check(&mut self) -> Result<bool> {
        let to = &self.request.selection.to;
        if self.session.filer_schemas().await?.contains(&to.schema) {
            return Err(to.filer_metadata_error());
        }
        if self.request.overwrite {
            return Ok(false);
        }
        let staged = self.session.tables(&self.staging).await?;
        if staged.iter().any(|[name, ..]| name == self.published) {
            return Ok(true);
        }
        let mut exists = self
            .session
            .tables(&to.schema)
            .await?
            .iter()
            .any(|[name, ..]| to.includes(name));
        if to.table.is_none() {
            let schema = literal(&to.schema);
            let sql = format!(
                "SELECT 1 FROM mysql.proc WHERE db = {schema} UNION SELECT 1 FROM mysql.event WHERE db = {schema}"
            );
            exists |= !self.session.texts::<1>(&sql).await?.is_empty();
        }
        if exists && !self.request.dry_run {
            return Err(Error::exists(format!(
                "{to} already exists; choose another name with --as, or replace it with --overwrite"
            )));
        }
        Ok(false)
    }

    /// The existing tables under the destination name.
    async fn tables(&mut self) -> Result<Vec<String>> {
        let to = &self.request.selection.to;
        let tables = self.session.tables(&to.schema).await?;
        Ok(tables
            .into_iter()
            .filter(|[name, kind, _]| kind != "VIEW" && to.includes(name))
            .map(|[name, ..]| name)
            .collect())
    }

    /// Starts the load again if the connection is lost, as it is at every failover.
    async fn load_with_retries(
        &mut self,
        tier: &Tier,
        scratch: &mut Session,
        export: &Export,
        progress: &Progress,
    ) -> Result<u64> {
        let mut loaded = self.load(scratch, export, progress).await;
        for delay in RETRY_DELAYS_S {
            if loaded.is_ok() || self.session.execute("DO 1").await.is_ok() {
                break;
            }
            progress.step("reconnecting to the primary");
            tokio::time::sleep(Duration::from_secs(delay)).await;
            if let Ok(session) = Session::to_tier(tier).await {
                self.session = session;
                loaded = self.load(scratch, export, progress).await;
            }
        }
        loaded
    }

    async fn load(&mut self, scratch: &mut Session, export: &Export, progress: &Progress) -> Result<u64> {
        let Self { session, staging, .. } = self;
        session
            .execute(&format!("CREATE OR REPLACE DATABASE {staging} {}", export.options))
            .await?;
        session.execute(&format!("USE {staging}")).await?;
        session
            .execute(&format!("CREATE TABLE {MARKER} (id INT PRIMARY KEY) ENGINE=InnoDB"))
            .await?;
        let mut count = 0;
        for table in &export.tables {
            let name = identifier(&table.name);
            progress.step(format!("loading {name}"));
            session
                .execute_bytes(table.create.clone())
                .await
                .with_context(|| format!("cannot create {name}"))?;
            if let Some(rows) = &table.rows {
                count += rows
                    .copy(scratch, session, progress)
                    .await
                    .with_context(|| format!("cannot load {name}"))?;
            }
        }
        self.check_foreign_keys(export).await?;
        Ok(count)
    }

    /// Trigger names are unique in a schema, and a renamed table keeps its triggers.
    async fn check_triggers(&mut self, export: &Export) -> Result<()> {
        let sql = format!(
            "SELECT EVENT_OBJECT_TABLE, TRIGGER_NAME FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = {}",
            literal(&self.request.selection.to.schema)
        );
        for [owner, name] in self.session.texts::<2>(&sql).await? {
            if export.definitions.iter().any(|it| it.is_trigger(&name))
                && !export.tables.iter().any(|table| table.name == owner)
            {
                return Err(Error::exists(format!(
                    "table {} now has a trigger named {}; drop that trigger, or restore with --as",
                    identifier(&owner),
                    identifier(&name)
                )));
            }
        }
        Ok(())
    }

    /// Constraint names are unique in a schema. A collision would fail the rename after the old tables were dropped.
    async fn check_foreign_keys(&mut self, export: &Export) -> Result<()> {
        let query = |schema: &str| {
            format!(
                "SELECT TABLE_NAME, LOWER(CONSTRAINT_NAME) FROM information_schema.REFERENTIAL_CONSTRAINTS WHERE CONSTRAINT_SCHEMA = {}",
                literal(schema)
            )
        };
        let staged = self.session.texts::<2>(&query(&self.staging)).await?;
        for [owner, name] in self.session.texts(&query(&self.request.selection.to.schema)).await? {
            if staged.iter().any(|[_, other]| *other == name) && !export.tables.iter().any(|table| table.name == owner)
            {
                return Err(Error::exists(format!(
                    "table {} now has a foreign key named {}; drop it, or restore with --as",
                    identifier(&owner),
                    identifier(&name)
                )));
            }
        }
        Ok(())
    }

    async fn publish(&mut self, export: &Export) -> Result<()> {
        let to = &self.request.selection.to;
        self.session
            .execute(&format!(
                "CREATE DATABASE IF NOT EXISTS {} {}",
                identifier(&to.schema),
                export.options
            ))
            .await?;
        let existing = self.session.tables(&to.schema).await?;
        let mut replaced = Vec::new();
        let mut renames = vec![format!("{MARKER} TO {}", self.published)];
        for table in &export.tables {
            let target = qualified(&to.schema, &table.name);
            renames.push(format!("{} TO {target}", identifier(&table.name)));
            match existing.iter().find(|[name, ..]| *name == table.name) {
                Some([_, kind, _]) if kind == "VIEW" => {
                    return Err(Error::exists(format!("{target} is now a view; drop it first")));
                }
                Some(_) => replaced.push(target),
                None => {}
            }
        }
        if self.request.overwrite && !replaced.is_empty() {
            // Swapping the tables in one RENAME would leave other tables' foreign keys pointing at the old ones.
            self.session
                .execute(&format!("DROP TABLE {}", replaced.join(", ")))
                .await?;
        }
        self.session
            .execute(&format!("RENAME TABLE {}", renames.join(", ")))
            .await
    }

    async fn drop_staging(&mut self) -> Result<()> {
        self.session
            .execute(&format!("DROP DATABASE IF EXISTS {}", self.staging))
            .await
    }
}
