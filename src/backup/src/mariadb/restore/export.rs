//! Moves the selected tables into the staging schema of the scratch server, which then prints their definitions with the right names.

use super::definitions::{self, Definition};
use super::rows::Rows;
use super::session::{SCAN_MAX, STATEMENT_MAX, Session, bytes, identifier, literal, qualified};
use super::{Outcome, Selection};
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
    pub(super) tables: Vec<Table>,
    pub(super) definitions: Vec<Definition>,
}

pub(super) struct Table {
    /// Its name in the staging and destination schemas.
    pub(super) name: String,
    pub(super) create: Vec<u8>,
    pub(super) rows: Option<Rows>,
}

impl Export {
    pub(super) async fn prepare(session: &mut Session, selection: &Selection, outcome: &mut Outcome) -> Result<Self> {
        let from = &selection.from;
        let mut found = session.tables(&from.schema).await?;
        found.retain(|[name, kind, _]| kind != "VIEW" && from.includes(name));
        let options = session.schema_options(&from.schema).await?;
        let Some(options) = options.filter(|_| from.table.is_none() || !found.is_empty()) else {
            return Err(Error::missing(format!(
                "{from} does not exist at GTID {}; check the name, or run `quorate backup find` for a point before it was dropped",
                outcome.gtid
            )));
        };
        session.execute(&format!("USE {}", identifier(&from.schema))).await?;
        let mut definitions = definitions::detach_triggers(session, selection, outcome).await?;
        definitions.extend(detach_sequences(session, selection, &found).await?);
        if from.table.is_none() {
            definitions.extend(definitions::of_database(session, selection, outcome).await?);
            if selection.is_copy() && !definitions.is_empty() {
                definitions::omit_references(&mut definitions, &from.schema, outcome);
                outcome.note(format!("views that name {from} explicitly may still refer to it"));
            }
        }
        if selection.is_copy() {
            drop_foreign_keys(session, selection, outcome).await?;
        }

        let staging = selection.staging();
        session
            .execute(&format!("CREATE OR REPLACE DATABASE {staging} {options}"))
            .await?;
        for [name, ..] in &found {
            session
                .execute(&format!(
                    "RENAME TABLE {} TO {}",
                    identifier(name),
                    qualified(&staging, selection.new_name(name))
                ))
                .await?;
        }
        session.execute(&format!("USE {staging}")).await?;
        let mut tables = Vec::new();
        for [name, kind, engine] in &found {
            if kind == "SEQUENCE" && !selection.is_copy() {
                outcome.note(format!(
                    "sequence {} is rewound and can repeat values that other tables hold",
                    identifier(name)
                ));
            }
            tables.push(Table::describe(session, &staging, selection.new_name(name), kind, engine, outcome).await?);
        }
        Ok(Self {
            options,
            tables,
            definitions,
        })
    }
}

impl Table {
    async fn describe(
        session: &mut Session,
        schema: &str,
        name: &str,
        kind: &str,
        engine: &str,
        outcome: &mut Outcome,
    ) -> Result<Self> {
        let quoted = identifier(name);
        let object = if kind == "SEQUENCE" { kind } else { "TABLE" };
        let shown = session
            .row(&format!("SHOW CREATE {object} {quoted}"), STATEMENT_MAX)
            .await?;
        let versioned = kind == "SYSTEM VERSIONED";
        let rows = Rows::describe(session, schema, name, versioned).await?;
        let has_rows = !WITHOUT_ROWS.contains(&engine);
        if !has_rows {
            outcome.note(format!(
                "{quoted} uses the {engine} engine, so only its definition is restored"
            ));
        } else if versioned && !rows.has_history() {
            outcome.note(format!(
                "{quoted} is versioned by transaction ID, so its history is omitted"
            ));
        }
        Ok(Self {
            name: name.to_owned(),
            create: bytes(&shown, 1).unwrap_or_default().to_vec(),
            rows: has_rows.then_some(rows),
        })
    }
}

/// Defers column defaults that use a sequence: they name its schema, where it may not exist during the load.
async fn detach_sequences(
    session: &mut Session,
    selection: &Selection,
    tables: &[[String; 3]],
) -> Result<Vec<Definition>> {
    let sql = format!(
        "SELECT TABLE_NAME, COLUMN_NAME, COLUMN_DEFAULT FROM information_schema.COLUMNS \
        WHERE TABLE_SCHEMA = {} AND COLUMN_DEFAULT LIKE '%val(`%`.`%' AND COLUMN_DEFAULT NOT LIKE '''%'''",
        literal(&selection.from.schema)
    );
    let call = |schema: &str| format!("val({}.", identifier(schema));
    let mut defaults = Vec::new();
    for [table, column, mut default] in session.texts(&sql).await? {
        if !tables.iter().any(|[name, ..]| *name == table) {
            continue;
        }
        let column = identifier(&column);
        session
            .query(
                &format!("ALTER TABLE {} ALTER {column} DROP DEFAULT", identifier(&table)),
                SCAN_MAX,
            )
            .await?;
        if selection.from.table.is_none() {
            default = default.replace(&call(&selection.from.schema), &call(&selection.to.schema));
        }
        let table = identifier(selection.new_name(&table));
        defaults.push(Definition::optional(
            format!("the default of {table}.{column}"),
            format!("ALTER TABLE {table} ALTER {column} SET DEFAULT ({default})"),
        ));
    }
    Ok(defaults)
}

/// A copy must not block deletes in live tables or follow their cascades. Foreign keys within a copied database stay.
async fn drop_foreign_keys(session: &mut Session, selection: &Selection, outcome: &mut Outcome) -> Result<()> {
    let from = &selection.from;
    let sql = format!(
        "SELECT TABLE_NAME, CONSTRAINT_NAME, UNIQUE_CONSTRAINT_SCHEMA FROM information_schema.REFERENTIAL_CONSTRAINTS \
        WHERE CONSTRAINT_SCHEMA = {}",
        literal(&from.schema)
    );
    for [table, name, parent_schema] in session.texts(&sql).await? {
        if from.includes(&table) && (from.table.is_some() || parent_schema != from.schema) {
            let name = identifier(&name);
            session
                .query(
                    &format!("ALTER TABLE {} DROP FOREIGN KEY {name}", identifier(&table)),
                    SCAN_MAX,
                )
                .await?;
            outcome.note(format!("foreign key {name} is omitted from the copy"));
        }
    }
    Ok(())
}
