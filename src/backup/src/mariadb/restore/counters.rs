//! Keeps a restore from lowering an `AUTO_INCREMENT` counter or a sequence. A new row would otherwise get the id of a lost
//! one, and with it the rows that still refer to that id.

use std::collections::BTreeMap;

use quorate_copy::{Key, Result, Session, alter_table};
use quorate_sql::quote::{identifier, literal, qualified};

use super::foreign_keys::ForeignKey;

/// Covers the inserts that reach the old table in the moment before the exchange.
const HEADROOM: u64 = 10_000;

/// The counters of some tables of one schema.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Counters {
    tables: BTreeMap<String, Counter>,
    /// The first value that no session has cached, and the cycle.
    sequences: BTreeMap<String, (i128, u64)>,
}

#[derive(Debug, PartialEq, Eq)]
struct Counter {
    next: u64,
    column: String,
    is_wide: bool,
}

impl Counters {
    pub(super) async fn read(session: &mut Session, schema: &str, names: &[String]) -> Result<Self> {
        let (mut counters, quoted) = (Self::default(), literal(schema));
        let sql = format!(
            "SELECT table_name, column_name, data_type FROM information_schema.columns \
             WHERE table_schema = {quoted} AND extra LIKE '%auto_increment%'"
        );
        let columns = session.texts::<3>(&sql).await?;
        let sql = format!(
            "SELECT table_name, table_type = 'SEQUENCE', IFNULL(auto_increment, 0) FROM information_schema.tables \
             WHERE table_schema = {quoted}"
        );
        let mut tables = session.all::<(String, bool, u64)>(&sql).await?;
        tables.retain(|(name, ..)| names.contains(name));
        for (name, is_sequence, next) in tables {
            if is_sequence {
                let sql = format!(
                    "SELECT next_not_cached_value, cycle_count FROM {}",
                    qualified(schema, &name)
                );
                counters.sequences.insert(name, session.one(&sql).await?);
            } else if let Some([_, column, data_type]) = columns.iter().find(|[table, ..]| *table == name) {
                let (column, is_wide) = (column.clone(), matches!(data_type.as_str(), "int" | "bigint"));
                counters.tables.insert(name, Counter { next, column, is_wide });
            }
        }
        Ok(counters)
    }

    /// Passes the values that other tables refer to. That matters if the live table, and so its counter, was dropped.
    pub(super) async fn pass_references(&mut self, session: &mut Session, inbound: &[ForeignKey]) -> Result<()> {
        for key in inbound {
            let (Key { columns: parent, .. }, child) = (key.parent_key(), key.child_key());
            if let (Some(counter), [parent], [column]) = (self.tables.get_mut(&key.parent), parent, child.columns)
                && counter.column.eq_ignore_ascii_case(parent)
            {
                let table = qualified(child.schema, child.table);
                let sql = format!(
                    "SELECT IFNULL(GREATEST(MAX({}), 0), 0) FROM {table}",
                    identifier(column)
                );
                counter.next = counter.next.max(session.one::<u64>(&sql).await?.saturating_add(1));
            }
        }
        Ok(())
    }

    /// For tables that are being written to. Narrow columns have no values to spare.
    pub(super) fn add_headroom(&mut self) {
        for counter in self.tables.values_mut().filter(|it| it.is_wide) {
            counter.next = counter.next.saturating_add(HEADROOM);
        }
    }

    /// Raises the counters of the tables with the same names in `schema` to at least these.
    pub(super) async fn raise(&self, session: &mut Session, schema: &str) -> Result<()> {
        let names = Vec::from_iter(self.tables.keys().chain(self.sequences.keys()).cloned());
        if names.is_empty() {
            return Ok(());
        }
        let present = Self::read(session, schema, &names).await?;
        for (name, Counter { next, .. }) in &self.tables {
            if present.tables.get(name).is_some_and(|it| it.next < *next) {
                alter_table(session, schema, name, &format!("AUTO_INCREMENT = {next}")).await?;
            }
        }
        for (name, position @ (next, cycle)) in &self.sequences {
            if present.sequences.get(name).is_some_and(|it| it != position) {
                // SETVAL ignores a value that the sequence has passed, in either direction.
                let sequence = qualified(schema, name);
                session
                    .run(format!("DO SETVAL({sequence}, {next}, 0, {cycle})"))
                    .await?;
            }
        }
        Ok(())
    }
}
