//! Exchanges live tables for restored ones.
//!
//! ```text
//! lock ─► detach triggers and foreign keys ─► unlock ─► RENAME TABLE ─► attach the restored ones
//!              └───── a failure attaches them again ───────┘   └─ a failure is repeated ─┘
//! ```
//!
//! The lock lets open transactions end before anything is detached. MariaDB refuses `RENAME TABLE` under it.
//!
//! The one atomic `RENAME TABLE` is the commit point: applications can write to the restored tables right after it, so it is never
//! reversed. It moves the old tables into a second schema, which is dropped only after the last step.

use std::collections::BTreeSet;

use quorate_copy::{Kind, Program, Result, Session, alter_table, database_options, list};
use quorate_model::UnixMillis;
use quorate_sql::quote::{identifier, qualified};
use serde::{Deserialize, Serialize};

use super::counters::Counters;
use super::export::Export;
use super::foreign_keys::ForeignKey;
use super::selection::{STAGING_PREFIX, retained};
use crate::{Error, now, rfc3339};

/// Whether a statement waits for a locked table.
const HAS_QUEUE: &str =
    "SELECT COUNT(*) > 0 FROM information_schema.processlist WHERE state = 'Waiting for table metadata lock'";

/// The steps of a swap. Each can be repeated, apart from the rename.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Swap {
    pub(super) schema: String,
    /// The live database's options, or else the backup's.
    pub(super) options: String,
    /// The live tables that are replaced.
    pub(super) replaced: Vec<String>,
    restored: Vec<String>,
    /// The triggers of the replaced tables.
    pub(super) old_triggers: Vec<Program>,
    /// From other tables to the restored ones.
    pub(super) inbound: Vec<ForeignKey>,
    /// From the restored tables to others.
    pub(super) outbound: Vec<ForeignKey>,
    defaults: Vec<[String; 2]>,
    pub(super) programs: Vec<Program>,
}

impl Swap {
    /// Reads the live definitions, and refuses names that are taken.
    pub(super) async fn plan(live: &mut Session, schema: &str, export: &Export) -> crate::Result<Self> {
        let mut replaced = Vec::new();
        for [name, kind, _] in live.tables(schema).await? {
            if export.has_table(&name) && kind == "VIEW" {
                return Err(Error::exists(format!(
                    "{} is now a view; drop it first",
                    qualified(schema, &name)
                )));
            }
            replaced.extend(export.has_table(&name).then_some(name));
        }
        let mut old_triggers = Vec::new();
        for trigger in Program::triggers(live, schema).await? {
            let Kind::Trigger { table, .. } = &trigger.kind else {
                continue;
            };
            if export.has_table(table) {
                old_triggers.push(trigger);
            } else if export
                .programs
                .iter()
                .any(|it| matches!(it.kind, Kind::Trigger { .. }) && it.name == trigger.name)
            {
                return Err(Error::exists(format!(
                    "table {} now has a trigger named {}; drop that trigger, or restore with --as",
                    identifier(table),
                    identifier(&trigger.name)
                )));
            }
        }
        let is_restored = |in_schema: &str, table: &str| in_schema == schema && export.has_table(table);
        let mut inbound = ForeignKey::around(live, schema).await?;
        inbound.retain(|key| !is_restored(&key.schema, &key.table) && !key.schema.starts_with(STAGING_PREFIX));
        let is_taken = |key: &&ForeignKey| {
            key.schema == schema
                && export
                    .foreign_keys
                    .iter()
                    .any(|it| it.name.eq_ignore_ascii_case(&key.name))
        };
        if let Some(key) = inbound.iter().find(is_taken) {
            return Err(Error::exists(format!(
                "table {} now has a foreign key named {}; drop it, or restore with --as",
                identifier(&key.table),
                identifier(&key.name)
            )));
        }
        inbound.retain(|key| is_restored(&key.parent_schema, &key.parent));
        Ok(Self {
            schema: schema.to_owned(),
            options: database_options(live, schema)
                .await?
                .unwrap_or_else(|| export.options.clone()),
            replaced,
            restored: export.tables.iter().map(|it| it.table.name.clone()).collect(),
            old_triggers,
            inbound,
            outbound: export.foreign_keys.clone(),
            defaults: export.defaults.clone(),
            programs: export.programs.clone(),
        })
    }

    /// Leaves only the steps that create the objects other than tables.
    pub(super) fn keep_tables(&mut self) {
        (
            self.replaced,
            self.restored,
            self.old_triggers,
            self.inbound,
            self.outbound,
        ) = Default::default();
    }

    /// Runs the steps up to the commit point. `mark` is a further rename in the same statement.
    ///
    /// `detached` is set to the time from which writes may miss a trigger or foreign key.
    pub(super) async fn commit(
        &self,
        session: &mut Session,
        staging: &str,
        mark: Option<String>,
        detached: &mut Option<UnixMillis>,
    ) -> Result<()> {
        let (schema, retained) = (self.schema.as_str(), retained(staging));
        session
            .run(format!(
                "CREATE DATABASE IF NOT EXISTS {} {}",
                identifier(schema),
                self.options
            ))
            .await?;
        session.run(format!("CREATE DATABASE IF NOT EXISTS {retained}")).await?;
        for mut key in self.outbound.iter().cloned() {
            staging.clone_into(&mut key.schema);
            key.add(session).await?;
        }
        let mut referenced = Counters::read(session, staging, &self.restored).await?;
        referenced.pass_references(session, &self.inbound).await?;
        referenced.raise(session, staging).await?;
        // Before the lock too, because that can copy a table.
        let earlier = Counters::read(session, schema, &self.replaced).await?;
        earlier.raise(session, staging).await?;
        let is_locked = self.lock(session, staging).await?;
        *detached = Some(now());
        let mut result = Box::pin(self.detach(session, staging, &earlier)).await;
        if is_locked {
            // On a broken connection this fails too, and only the first error has the cause.
            result = result.and(session.run("UNLOCK TABLES").await);
        }
        result?;
        let rename = |name: &str, from: &str, to: &str| format!("{} TO {}", qualified(from, name), qualified(to, name));
        let mut renames = Vec::from_iter(self.replaced.iter().map(|name| rename(name, schema, &retained)));
        renames.extend(
            self.restored
                .iter()
                .map(|name| rename(name, staging, schema))
                .chain(mark),
        );
        if renames.is_empty() {
            return Ok(());
        }
        session.run(format!("RENAME TABLE {}", renames.join(", "))).await
    }

    /// Returns whether there was a table to lock.
    async fn lock(&self, session: &mut Session, staging: &str) -> Result<bool> {
        let mut tables = BTreeSet::from_iter(self.inbound.iter().map(|key| qualified(&key.schema, &key.table)));
        for name in &self.replaced {
            tables.extend([qualified(&self.schema, name), qualified(staging, name)]);
        }
        if !tables.is_empty() {
            let locks = list(tables.iter().map(|table| format!("{table} WRITE")));
            session.run(format!("LOCK TABLES {locks}")).await?;
        }
        Ok(!tables.is_empty())
    }

    /// `earlier` are the live counters before the lock.
    async fn detach(&self, session: &mut Session, staging: &str, earlier: &Counters) -> Result<()> {
        for key in &self.inbound {
            key.remove(session).await?;
        }
        for trigger in &self.old_triggers {
            trigger.remove(session).await?;
        }
        let mut counters = Counters::read(session, &self.schema, &self.replaced).await?;
        if counters != *earlier || session.one(HAS_QUEUE).await? {
            counters.add_headroom();
        }
        counters.raise(session, staging).await
    }

    /// Says that writes since `detached` may have missed a trigger or foreign key, if the tables have any.
    pub(super) fn unguarded(&self, detached: Option<UnixMillis>) -> Option<String> {
        let has_triggers = self.programs.iter().any(|it| matches!(it.kind, Kind::Trigger { .. }));
        let from = detached.filter(|_| has_triggers || !self.old_triggers.is_empty() || !self.inbound.is_empty())?;
        Some(format!(
            "writes from {} to {} may have run without the tables' triggers and the foreign keys that lead to them",
            rfc3339(from),
            rfc3339(now())
        ))
    }

    /// Reverses the steps before the commit point.
    pub(super) async fn undo(&self, session: &mut Session) -> Result<()> {
        self.attach(session, &self.old_triggers).await
    }

    /// Runs the steps after the commit point. Returns the views and defaults that need an object outside the selection, which is gone.
    pub(super) async fn finish(&self, session: &mut Session, staging: &str) -> Result<Vec<String>> {
        let last = Counters::read(session, &retained(staging), &self.replaced).await?;
        last.raise(session, &self.schema).await?;
        let (triggers, others): (Vec<_>, Vec<_>) = self
            .programs
            .iter()
            .cloned()
            .partition(|it| matches!(it.kind, Kind::Trigger { .. }));
        let mut omitted = Vec::new();
        for [table, clause] in &self.defaults {
            match alter_table(session, &self.schema, table, clause).await {
                Err(error) if error.is_missing_object() => {
                    omitted.push(error.context("cannot restore a column's default"));
                }
                done => done?,
            }
        }
        self.attach(session, &triggers).await?;
        omitted.extend(Program::create_all(session, &others).await?);
        Ok(omitted.iter().map(ToString::to_string).collect())
    }

    /// Creates triggers and the inbound foreign keys. A failure of one does not leave the tables without the others.
    async fn attach(&self, session: &mut Session, triggers: &[Program]) -> Result<()> {
        // An interruption can leave the collation that an old trigger needed.
        if database_options(session, &self.schema)
            .await?
            .is_some_and(|options| options != self.options)
        {
            session
                .run(format!("ALTER DATABASE {} {}", identifier(&self.schema), self.options))
                .await?;
        }
        let present = Program::triggers(session, &self.schema).await?;
        let mut result = Ok(());
        // Replacing a trigger moves it behind the others, so all that follow are replaced too.
        for trigger in &triggers[triggers.iter().take_while(|it| present.contains(it)).count()..] {
            result = result.and(trigger.create(session).await);
        }
        for key in &self.inbound {
            result = result.and(key.add(session).await);
        }
        result
    }
}
