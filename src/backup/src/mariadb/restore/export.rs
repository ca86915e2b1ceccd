//! Moves the selected tables into the staging schema of the scratch server, which then prints their definitions with the right names.

use quorate_copy::zone::Offsets;
use quorate_copy::{Loading, Program, Refusal, Session, Table, alter_table, database_options};
use quorate_sql::quote::{identifier, literal, qualified};

use super::foreign_keys::ForeignKey;
use super::{Outcome, Selection, definitions};
use crate::{Error, Result};

/// Engines whose rows are not in a backup. Inserting into some of them would write to other tables or servers.
const WITHOUT_ROWS: [&str; 7] = [
    "MEMORY",
    "BLACKHOLE",
    "MRG_MyISAM",
    "FEDERATED",
    "CONNECT",
    "SPIDER",
    "SPHINX",
];

/// Everything to create in the cluster.
pub(super) struct Export {
    /// The options of `CREATE DATABASE`.
    pub(super) options: String,
    pub(super) tables: Vec<Exported>,
    /// To tables that are not restored. During the load they would block deletes there, or follow their cascades.
    pub(super) foreign_keys: Vec<ForeignKey>,
    /// The column defaults that use a sequence, each as a table and a clause of `ALTER TABLE`.
    pub(super) defaults: Vec<[String; 2]>,
    pub(super) programs: Vec<Program>,
    /// The views that work in the backup. Those of a copy are not listed, because they can need what it omits.
    pub(super) valid_views: Vec<String>,
}

/// A table in the staging schema.
pub(super) struct Exported {
    pub(super) table: Table,
    pub(super) has_rows: bool,
    pub(super) loading: Loading,
}

impl Export {
    /// `live` is only read.
    pub(super) async fn prepare(
        session: &mut Session,
        live: &mut Session,
        selection: &Selection,
        outcome: &mut Outcome,
    ) -> Result<Self> {
        let from = &selection.from;
        let mut found = session.tables(&from.schema).await?;
        found.retain(|[name, kind, _]| kind != "VIEW" && from.includes(name));
        let options = database_options(session, &from.schema).await?;
        let Some(options) = options.filter(|_| from.table.is_none() || !found.is_empty()) else {
            return Err(Error::missing(format!(
                "{from} does not exist at GTID {}; check the name, or run `quorate backup find` for a point before it was dropped",
                outcome.gtid
            )));
        };
        let shifted = replayed_in_another_zone(session, live, &from.schema).await?;
        let views = format!(
            "SELECT table_name FROM information_schema.tables WHERE table_schema = {} AND table_comment = 'VIEW'",
            literal(&from.schema)
        );
        let mut export = Self {
            valid_views: if selection.is_copy() {
                Vec::new()
            } else {
                session.all(&views).await?
            },
            programs: definitions::detach(session, selection, outcome).await?,
            defaults: detach_sequences(session, selection, &found).await?,
            foreign_keys: detach_foreign_keys(session, selection, &found, outcome).await?,
            tables: Vec::new(),
            options,
        };
        let staging = selection.staging();
        session
            .run(format!("CREATE OR REPLACE DATABASE {staging} {}", export.options))
            .await?;
        for [name, ..] in &found {
            let (old, new) = (
                qualified(&from.schema, name),
                qualified(&staging, selection.new_name(name)),
            );
            session.run(format!("RENAME TABLE {old} TO {new}")).await?;
        }
        session.enter(&staging).await?;
        for [name, kind, engine] in found {
            let table = Table::read(session, &staging, [selection.new_name(&name).to_owned(), kind, engine]).await?;
            let (quoted, has_rows) = (identifier(&table.name), !WITHOUT_ROWS.contains(&table.engine.as_str()));
            let mut loading = if has_rows {
                Loading::plan(&table, session, live).await?
            } else {
                outcome.note(format!(
                    "{quoted} uses the {} engine, so only its definition is restored",
                    table.engine
                ));
                Loading::default()
            };
            loading
                .refusals
                .extend((table.is_temporal() && shifted.contains(&name)).then_some(Refusal::SystemTimeZone));
            export.tables.push(Exported {
                table,
                has_rows,
                loading,
            });
        }
        Ok(export)
    }

    pub(super) fn has_table(&self, name: &str) -> bool {
        self.tables.iter().any(|it| it.table.name == name)
    }
}

/// The binlog names the zone `SYSTEM`. If that is another one here than in the cluster, returns the tables whose DDL was replayed.
async fn replayed_in_another_zone(scratch: &mut Session, live: &mut Session, schema: &str) -> Result<Vec<String>> {
    if quorate_copy::zone::default(live).await? != "SYSTEM"
        || Offsets::read(scratch, "SYSTEM").await? == Offsets::read(live, "SYSTEM").await?
    {
        return Ok(Vec::new());
    }
    let (_, uptime): (String, u64) = scratch.one("SHOW GLOBAL STATUS LIKE 'Uptime'").await?;
    let sql = format!(
        "SELECT table_name FROM information_schema.tables WHERE table_schema = {} AND create_time >= NOW() - INTERVAL {uptime} + 1 SECOND",
        literal(schema)
    );
    Ok(scratch.all(&sql).await?)
}

/// Defers column defaults that use a sequence: they name its schema, where it may not exist during the load.
async fn detach_sequences(
    session: &mut Session,
    selection: &Selection,
    tables: &[[String; 3]],
) -> Result<Vec<[String; 2]>> {
    let Selection { from, to } = selection;
    let sql = format!(
        "SELECT TABLE_NAME, COLUMN_NAME, COLUMN_DEFAULT FROM information_schema.COLUMNS \
        WHERE TABLE_SCHEMA = {} AND COLUMN_DEFAULT LIKE '%val(`%`.`%' AND COLUMN_DEFAULT NOT LIKE '''%'''",
        literal(&from.schema)
    );
    let call = |schema: &str| format!("val({}.", identifier(schema));
    let mut defaults = Vec::new();
    for [table, column, mut default] in session.texts(&sql).await? {
        if !tables.iter().any(|[name, ..]| *name == table) {
            continue;
        }
        let column = identifier(&column);
        alter_table(session, &from.schema, &table, &format!("ALTER {column} DROP DEFAULT")).await?;
        if from.table.is_none() {
            default = default.replace(&call(&from.schema), &call(&to.schema));
        }
        defaults.push([
            selection.new_name(&table).to_owned(),
            format!("ALTER {column} SET DEFAULT ({default})"),
        ]);
    }
    Ok(defaults)
}

/// Drops the foreign keys that lead out of the selection, and returns those to restore. A copy must not affect live tables.
async fn detach_foreign_keys(
    session: &mut Session,
    selection: &Selection,
    tables: &[[String; 3]],
    outcome: &mut Outcome,
) -> Result<Vec<ForeignKey>> {
    let from = &selection.from;
    let is_selected =
        |schema: &str, table: &str| schema == from.schema && tables.iter().any(|[name, ..]| name == table);
    // The constraint's name would collide with the original's.
    let is_table_copy = selection.is_copy() && from.table.is_some();
    let mut keys = ForeignKey::around(session, &from.schema).await?;
    keys.retain(|key| {
        is_selected(&key.schema, &key.table) && (is_table_copy || !is_selected(&key.parent_schema, &key.parent))
    });
    for key in &keys {
        key.remove(session).await?;
    }
    for key in keys.extract_if(.., |_| selection.is_copy()) {
        outcome.note(format!("{key} is omitted from the copy"));
    }
    Ok(keys)
}
