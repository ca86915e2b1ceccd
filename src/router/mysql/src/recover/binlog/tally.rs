//! Reconstructs a statement's affected-row count and last insert id from its rows in the binlog.
//!
//! Inputs: the statement's text, its row events, and the table's keys and auto-increment column. Rule: only rows of the
//! table named in the text count, weighted as the server does for that kind of statement. If the result cannot be
//! derived with certainty, the reason is returned instead of a guess.

use quorate_binlog::rows::Change;
use quorate_binlog::table_map::TableId;

use super::event::{Rows, Table};
use super::rows::{Integers, Layout};
use crate::recover::one_row::{KeyColumn, matches_one_row};
use crate::recover::shape::{ParsedDml, RETURNING, UNCLEAR, Verb, may_span_transactions};

/// The longest statement text that is kept for parsing.
const TEXT_MAX: usize = 1024 * 1024;
/// The most tables tracked for one statement.
const TABLES_MAX: usize = 64;

const UNREADABLE_ROWS: &str = "its rows cannot be read";
const OTHER_TABLE: &str = "none of its rows belong to the table that it names";
const MIXED: &str = "its rows are not of the kind that it names";
const FOUND_ROWS: &str = "the client counts rows that match, and only changed ones are logged";
const UNCERTAIN_INSERT_ID: &str = "its last insert id is not certain";

/// One statement's text and its row counts per table.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct StatementRows {
    text: Vec<u8>,
    /// Whether `text` is complete.
    is_text_complete: bool,
    tables: Vec<Counts>,
    unknown_reason: Option<&'static str>,
}

#[derive(Debug, PartialEq, Eq)]
struct Counts {
    id: TableId,
    schema: Box<[u8]>,
    name: Box<[u8]>,
    columns: usize,
    layout: Option<Layout>,
    writes: u64,
    updates: u64,
    deletes: u64,
    first: Option<Integers>,
    first_write: Option<Integers>,
}

/// A table's auto-increment column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AutoIncrementColumn {
    /// The column's zero-based position.
    pub(crate) column: usize,
    /// The column's name.
    pub(crate) name: Vec<u8>,
    /// The width in bits if the column is unsigned; the binlog does not record signedness.
    pub(crate) unsigned: Option<u32>,
}

/// A table's columns, as reported by the primary.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct TableInfo {
    /// The auto-increment column.
    pub(crate) auto_increment: Option<AutoIncrementColumn>,
    /// The columns of the primary key and of each single-column unique key.
    pub(crate) keys: Vec<Vec<KeyColumn>>,
}

/// The id that a server reports for an insert.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct InsertId {
    pub(crate) number: u64,
    /// Whether the server is known to have generated it.
    pub(crate) is_generated: bool,
}

impl StatementRows {
    /// Starts a tally for the statement with this text.
    pub(super) fn of(text: &[u8]) -> Self {
        Self {
            text: text.get(..TEXT_MAX).unwrap_or(text).to_vec(),
            is_text_complete: text.len() <= TEXT_MAX,
            tables: Vec::new(),
            unknown_reason: (text.len() > TEXT_MAX).then_some("its text is too long to be read again"),
        }
    }

    pub(super) fn add_table(&mut self, table: &Table<'_>) {
        if self.tables.iter().any(|table_info| table_info.id == table.id) {
            return;
        }
        if self.tables.len() >= TABLES_MAX {
            self.unknown_reason.get_or_insert(UNCLEAR);
            return;
        }
        self.tables.push(Counts {
            id: table.id,
            schema: table.schema.into(),
            name: table.name.into(),
            columns: table.types.len(),
            layout: Layout::of(table),
            writes: 0,
            updates: 0,
            deletes: 0,
            first: None,
            first_write: None,
        });
    }

    /// Counts an event's rows. `truncated` means that the event is truncated.
    pub(super) fn count(&mut self, rows: &Rows<'_>, truncated: bool) {
        let images = rows.images.filter(|_| !truncated);
        let table = self.tables.iter_mut().find(|table| table.id == rows.table);
        let summary = table.zip(images).and_then(|(table, images)| {
            let summary = table.layout.as_ref()?.scan(images, rows.change)?;
            table.add(rows.change, summary.rows, summary.first)
        });
        if summary.is_none() {
            self.unknown_reason.get_or_insert(UNREADABLE_ROWS);
        }
    }

    /// Whether the statement may have run as several transactions, some of which may be missing.
    pub(crate) fn may_span_transactions(&self) -> bool {
        may_span_transactions(&self.text, self.is_text_complete)
    }

    /// The schema, name and column count of the table whose definition `result` needs, if any.
    pub(crate) fn table_to_look_up(&self, found_rows: bool) -> Option<(&[u8], &[u8], usize)> {
        let dml = ParsedDml::of(&self.text).ok()?;
        let matters = match dml.verb {
            Verb::Insert | Verb::Upsert | Verb::Replace => true,
            Verb::Update => found_rows,
            Verb::Delete => false,
        };
        let table = self.target(dml.table).ok().filter(|_| matters)?;
        Some((&table.schema, &table.name, table.columns))
    }

    /// The affected-row count and the last insert id.
    ///
    /// # Errors
    /// The reason why they cannot be derived.
    pub(crate) fn result(&self, found_rows: bool, table_info: &TableInfo) -> Result<(u64, InsertId), &'static str> {
        if let Some(why) = self.unknown_reason {
            return Err(why);
        }
        let dml = ParsedDml::of(&self.text)?;
        let table = self.target(dml.table)?;
        let has_all_matches = !found_rows
            || table.logs_all_matches(&dml, || {
                table_info.keys.iter().any(|key| matches_one_row(&self.text, key))
            });
        if !has_all_matches {
            return Err(FOUND_ROWS);
        }
        let affected = table.affected(&dml)?;
        let last_insert_id = match (dml.verb, &table_info.auto_increment) {
            (Verb::Update | Verb::Delete, _) | (_, None) => InsertId::default(),
            (Verb::Insert | Verb::Upsert | Verb::Replace, Some(auto_increment)) => {
                table.last_insert_id(&dml, auto_increment)?
            }
        };
        // A `RETURNING` result can be rebuilt only if it is the generated id of a single row.
        let is_generated_column = |column: &[u8]| {
            let auto_increment = table_info.auto_increment.as_ref();
            last_insert_id.is_generated && auto_increment.is_some_and(|it| it.name.eq_ignore_ascii_case(column))
        };
        match dml.returning {
            Some(column) if affected != 1 || !is_generated_column(column) => Err(RETURNING),
            _ => Ok((affected, last_insert_id)),
        }
    }

    fn target(&self, name: &[u8]) -> Result<&Counts, &'static str> {
        let mut named = self.tables.iter().filter(|table| table.name.eq_ignore_ascii_case(name));
        match (named.next(), named.next()) {
            (Some(table), None) => Ok(table),
            _ => Err(OTHER_TABLE),
        }
    }
}

/// A mask of the lowest `bits` bits.
const fn low_bits_mask(bits: u32) -> u64 {
    u64::MAX >> (u64::BITS.saturating_sub(bits))
}

impl Counts {
    fn add(&mut self, change: Change, rows: u64, first: Option<Integers>) -> Option<()> {
        let count = match change {
            Change::Write => &mut self.writes,
            Change::Update => &mut self.updates,
            Change::Delete => &mut self.deletes,
        };
        *count = count.checked_add(rows)?;
        if change == Change::Write && self.first_write.is_none() {
            self.first_write.clone_from(&first);
        }
        if change != Change::Delete && self.first.is_none() {
            self.first = first;
        }
        Some(())
    }

    /// Whether every matched row is in the binlog. Rows that matched but did not change are not logged.
    fn logs_all_matches(&self, dml: &ParsedDml<'_>, is_single_row: impl FnOnce() -> bool) -> bool {
        match dml.verb {
            Verb::Update => is_single_row(),
            Verb::Upsert => dml.rows == self.writes.checked_add(self.updates),
            Verb::Insert | Verb::Replace | Verb::Delete => true,
        }
    }

    fn affected(&self, dml: &ParsedDml<'_>) -> Result<u64, &'static str> {
        let Self {
            writes,
            updates,
            deletes,
            ..
        } = *self;
        match dml.verb {
            Verb::Update if writes == 0 && deletes == 0 => Ok(updates),
            Verb::Delete if writes == 0 && updates == 0 => Ok(deletes),
            Verb::Insert if updates == 0 && deletes == 0 => Ok(writes),
            // The server counts 1 for an inserted row, 2 for an updated row and 0 for an unchanged row.
            Verb::Upsert if deletes == 0 => Ok(updates.saturating_mul(2).saturating_add(writes)),
            // The server counts 1 per listed row, plus 1 per row replaced by a delete or an update. A row replaced by
            // an identical one is not logged, but it is listed.
            Verb::Replace => {
                let rows = dml
                    .rows
                    .filter(|rows| writes.saturating_add(updates) <= *rows)
                    .ok_or(UNCLEAR)?;
                Ok(rows.saturating_add(deletes).saturating_add(updates))
            }
            Verb::Update | Verb::Delete | Verb::Insert | Verb::Upsert => Err(MIXED),
        }
    }

    /// The server reports the first id that it generated, or else the last explicit one.
    fn last_insert_id(
        &self,
        dml: &ParsedDml<'_>,
        auto_increment: &AutoIncrementColumn,
    ) -> Result<InsertId, &'static str> {
        let touched = self.writes.saturating_add(self.updates);
        let is_listed = |columns: &Vec<&[u8]>| {
            columns
                .iter()
                .any(|name| name.eq_ignore_ascii_case(&auto_increment.name))
        };
        let is_omitted = dml.columns.as_ref().is_some_and(|columns| !is_listed(columns));
        let row = if touched == 1 && dml.rows.is_none_or(|rows| rows == 1) {
            &self.first
        } else if is_omitted {
            &self.first_write
        } else {
            &None
        };
        let value = row
            .as_ref()
            .and_then(|row| row.get(auto_increment.column).copied().flatten());
        let number = value.ok_or(UNCERTAIN_INSERT_ID)?.cast_unsigned();
        Ok(InsertId {
            number: auto_increment
                .unsigned
                .map_or(number, |bits| number & low_bits_mask(bits)),
            // When an upsert updates a row, the reported id is that existing row's.
            is_generated: is_omitted && (self.updates == 0 || dml.verb == Verb::Replace),
        })
    }
}
