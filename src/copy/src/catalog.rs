//! All definitions of some databases, apart from the events, and their comparison.

use std::collections::{BTreeMap, BTreeSet};

use quorate_sql::quote::{identifier, literal};

use crate::error::Result;
use crate::program::{Kind, Program};
use crate::session::{LONG, Session};
use crate::table::Table;

/// Definitions, in an order in which they can be created.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    /// The options of each database.
    pub databases: BTreeMap<String, String>,
    /// Sequences and tables.
    pub tables: Vec<Table>,
    /// Routines, views and triggers.
    pub programs: Vec<Program>,
}

/// The options of `CREATE DATABASE`, if the database exists.
pub async fn database_options(session: &mut Session, name: &str) -> Result<Option<String>> {
    let sql = format!(
        "SELECT REPLACE(default_collation_name, 'utf8_', 'utf8mb3_'), schema_comment FROM information_schema.schemata WHERE schema_name = {}",
        literal(name)
    );
    let found = session.texts(&sql).await?.pop();
    Ok(found.map(|[collation, comment]| format!("COLLATE {} COMMENT {}", literal(&collation), literal(&comment))))
}

impl Catalog {
    /// Reads those of `databases` that exist.
    pub async fn read(session: &mut Session, databases: &BTreeSet<String>) -> Result<Self> {
        let mut catalog = Self::default();
        for database in databases {
            let Some(options) = database_options(session, database).await? else {
                continue;
            };
            catalog.databases.insert(database.clone(), options);
            catalog
                .programs
                .extend(Program::routines_and_views(session, database).await?);
            catalog.programs.extend(Program::triggers(session, database).await?);
            for entry in session.tables(database).await? {
                if entry[1] != "VIEW" {
                    catalog.tables.push(Table::read(session, database, entry).await?);
                }
            }
        }
        catalog.tables.sort_by_key(|table| !table.is_sequence());
        Ok(catalog)
    }

    /// Removes what server versions print differently in programs: the queries of views, and the return types of functions.
    pub fn forget_spelling(&mut self) {
        for Program { kind, text, .. } in &mut self.programs {
            let find = |part: &[u8], from: usize| {
                text[from..]
                    .windows(part.len())
                    .position(|it| it == part)
                    .map(|at| from + at)
            };
            let printed = match kind {
                Kind::View => find(b"` AS ", 0).zip(Some(text.len())),
                Kind::Routine(_) => find(b") RETURNS ", 0).and_then(|start| Some((start, find(b"\n", start)?))),
                Kind::Trigger { .. } | Kind::Event => None,
            };
            if let Some((start, end)) = printed {
                text.drain(start..end);
            }
        }
    }

    /// Names what differs, or exists on one side only.
    #[must_use]
    pub fn differences(&self, other: &Self) -> Vec<String> {
        let (both, mut found) = ([self, other], Vec::new());
        for (name, [a, b]) in pair(both.map(|it| &it.databases), |(name, _)| identifier(name)) {
            found.extend((a != b).then(|| format!("database {name}")));
        }
        for (name, tables) in pair(both.map(|it| &it.tables), |table| table.quoted()) {
            match tables {
                [Some(a), Some(b)] => found.extend(a.differences(b).iter().map(|part| format!("{part} of {name}"))),
                _ => found.push(format!("table {name}")),
            }
        }
        for (name, [a, b]) in pair(both.map(|it| &it.programs), ToString::to_string) {
            found.extend((a != b).then_some(name));
        }
        found
    }
}

/// Matches the items of two sides by name.
fn pair<T>(sides: [impl IntoIterator<Item = T>; 2], name: fn(&T) -> String) -> BTreeMap<String, [Option<T>; 2]> {
    let mut pairs = BTreeMap::<String, [Option<T>; 2]>::new();
    for (side, items) in sides.into_iter().enumerate() {
        for item in items {
            let pair = pairs.entry(name(&item)).or_default();
            pair[side] = Some(item);
        }
    }
    pairs
}

/// The schemas that hold a SeaweedFS filer store, whatever their names.
pub async fn filer_schemas(session: &mut Session) -> Result<Vec<String>> {
    let sql =
        "SELECT table_schema FROM information_schema.columns WHERE table_name = 'filemeta' AND column_name = 'dirhash'";
    session.all(sql).await
}

/// The definers of all views, routines, triggers and events.
pub async fn definers(session: &mut Session) -> Result<Vec<String>> {
    let queries = ["views", "routines", "triggers", "events"]
        .map(|table| format!("SELECT definer FROM information_schema.{table}"));
    session.all_within(LONG, queries.join(" UNION ")).await
}
