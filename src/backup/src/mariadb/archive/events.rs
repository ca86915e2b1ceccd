//! Extracts heartbeats and destructive changes from the events of one transaction.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::Read as _;

use flate2::read::ZlibDecoder;
use quorate_binlog::rows::{self, Change, Encoding, RowsEvent};
use quorate_binlog::table_map::TableId;
use quorate_binlog::{QueryEvent, code};
use quorate_mariadb::parse::transactions::{RawEvent, is_heartbeat};
use quorate_model::UnixMillis;
use quorate_sql::quote::qualified;
use serde::{Deserialize, Serialize};

use super::rows::{Width, packed_integer, read_image, widths};
use crate::mariadb::restore::is_retained;

/// The index of `beat` in `quorate.heartbeat`.
const BEAT_COLUMN: usize = 2;
/// A heartbeat that differs more from its event's timestamp was delayed, or loaded from a dump.
const BEAT_SKEW_SECONDS: u64 = 1;
const INFLATED_BYTES_MAX: u64 = 1024 * 1024;
const STATEMENT_CHARS: usize = 200;
/// A transaction in statement format can have any number of statements.
const STATEMENTS_MAX: usize = 16;

/// How a change destroys data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    /// `DROP`, `ALTER TABLE … DROP`, `CREATE OR REPLACE` of a table or database, or a restore that replaced tables.
    Drop,
    /// `TRUNCATE` of a table or partition.
    Truncate,
    /// Deleted rows.
    Delete,
    /// Overwritten rows.
    Update,
}

impl fmt::Display for ChangeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Drop => "drop",
            Self::Truncate => "truncate",
            Self::Delete => "delete",
            Self::Update => "update",
        })
    }
}

/// A destructive statement, or the deletes or updates in one table.
#[derive(Debug)]
pub(super) struct Removal {
    pub(super) kind: ChangeKind,
    pub(super) schema: String,
    pub(super) statement: String,
    pub(super) rows: Option<u64>,
    /// Foreign keys may have removed further rows, which the binlog does not show.
    pub(super) cascades: bool,
}

#[derive(Debug)]
struct Table {
    schema: String,
    name: String,
    is_heartbeat: bool,
    widths: Vec<Width>,
    deleted: u64,
    updated: u64,
    /// The tables that its deletes have locked for writing without logging a row.
    cascades: BTreeSet<String>,
}

/// The tables of one statement in row format.
///
/// The server logs no row that a foreign key's action changes, but it logs a table map for each table that one could reach.
#[derive(Debug, Default)]
struct Statement {
    /// A table occurs twice if it refers to itself.
    mapped: Vec<TableId>,
    changed: BTreeSet<TableId>,
    deleted_from: BTreeSet<TableId>,
}

/// What one transaction did.
#[derive(Debug, Default)]
pub(super) struct Summary {
    /// Otherwise only heartbeats are decoded.
    with_removals: bool,
    tables: BTreeMap<TableId, Table>,
    statements: Vec<Removal>,
    current: Statement,
    beat: Option<u64>,
}

impl Summary {
    pub(super) fn new(with_removals: bool) -> Self {
        Self {
            with_removals,
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, event: RawEvent<'_>) {
        match (event.code, rows::kind(event.code)) {
            (code::QUERY | code::QUERY_COMPRESSED, _)
                if self.with_removals && self.statements.len() < STATEMENTS_MAX =>
            {
                self.add_statement(event.body, event.code == code::QUERY_COMPRESSED)
            }
            (_, Some((change, Encoding::Plain))) => self.add_rows(change, event.body, false),
            (_, Some((change, Encoding::Compressed))) => self.add_rows(change, event.body, true),
            _ => self.add_table(event),
        };
    }

    /// The clock of the primary's agent, if this transaction is a heartbeat. `seconds` is its timestamp.
    pub(super) fn heartbeat(&self, seconds: u32) -> Option<UnixMillis> {
        self.beat
            .filter(|beat| (beat / 1000).abs_diff(seconds.into()) <= BEAT_SKEW_SECONDS)
            .map(UnixMillis)
    }

    pub(super) fn removals(mut self) -> impl Iterator<Item = Removal> {
        self.end_statement();
        let tables = self.tables.into_values().filter(|table| table.schema != "quorate");
        let changes = tables.flat_map(|table| {
            let name = qualified(&table.schema, &table.name);
            [
                (ChangeKind::Delete, "DELETE FROM", table.deleted),
                (ChangeKind::Update, "UPDATE", table.updated),
            ]
            .map(|(kind, verb, rows)| {
                let cascades = kind == ChangeKind::Delete && !table.cascades.is_empty();
                let children = quorate_copy::sample(&Vec::from_iter(table.cascades.iter().cloned()));
                Removal {
                    kind,
                    schema: table.schema.clone(),
                    statement: if cascades {
                        format!("{verb} {name}, which may cascade to {children}")
                    } else {
                        format!("{verb} {name}")
                    },
                    rows: Some(rows),
                    cascades,
                }
            })
        });
        self.statements
            .into_iter()
            .chain(changes.filter(|change| change.rows != Some(0)))
    }

    fn end_statement(&mut self) {
        let Statement {
            mut mapped,
            mut changed,
            deleted_from,
        } = std::mem::take(&mut self.current);
        mapped.retain(|id| !changed.remove(id));
        let silent = mapped.iter().filter_map(|id| self.tables.get(id));
        let names = Vec::from_iter(silent.map(|table| qualified(&table.schema, &table.name)));
        for id in deleted_from {
            if let Some(table) = self.tables.get_mut(&id) {
                table.cascades.extend(names.iter().cloned());
            }
        }
    }

    fn add_table(&mut self, event: RawEvent<'_>) -> Option<()> {
        let map = event
            .table_map()
            .filter(|map| self.with_removals || is_heartbeat(map))?;
        if !self.current.changed.is_empty() {
            self.end_statement();
        }
        self.current.mapped.push(map.id);
        self.tables.entry(map.id).or_insert_with(|| Table {
            schema: printable(map.schema),
            name: printable(map.table),
            is_heartbeat: is_heartbeat(&map),
            widths: widths(map.columns).unwrap_or_default(),
            deleted: 0,
            updated: 0,
            cascades: BTreeSet::new(),
        });
        Some(())
    }

    fn add_statement(&mut self, body: &[u8], compressed: bool) -> Option<()> {
        let QueryEvent { schema, text, .. } = QueryEvent::parse(body).ok()?;
        let text = inflate(text, compressed)?;
        let (kind, start) = classify(&text)?;
        self.statements.push(Removal {
            kind,
            schema: printable(schema),
            statement: printable(start),
            rows: None,
            cascades: false,
        });
        Some(())
    }

    fn add_rows(&mut self, change: Change, body: &[u8], compressed: bool) -> Option<()> {
        let event = RowsEvent::parse(body).ok()?;
        let table = self.tables.get_mut(&event.table)?;
        self.current.changed.insert(event.table);
        if change == Change::Delete {
            self.current.deleted_from.insert(event.table);
        }
        if change
            == if table.is_heartbeat {
                Change::Delete
            } else {
                Change::Write
            }
        {
            return None;
        }
        let mut rest = event.rest;
        let bitmap_bytes = packed_integer(&mut rest)?.div_ceil(8);
        let before = rest.split_off(..bitmap_bytes)?;
        let after = if change == Change::Update {
            rest.split_off(..bitmap_bytes)?
        } else {
            before
        };
        let data = inflate(rest, compressed)?;
        let mut rows: &[u8] = &data;
        if change == Change::Delete {
            while !rows.is_empty() {
                // Counted first, because the reader truncates a huge row.
                table.deleted += 1;
                read_image(&mut rows, &table.widths, before, |_, _| {})?;
            }
            return Some(());
        }
        if !table.is_heartbeat {
            while !rows.is_empty() {
                table.updated += 1;
                read_image(&mut rows, &table.widths, before, |_, _| {})?;
                read_image(&mut rows, &table.widths, after, |_, _| {})?;
            }
            return Some(());
        }
        if change == Change::Update {
            read_image(&mut rows, &table.widths, before, |_, _| {})?;
        }
        read_image(&mut rows, &table.widths, after, |column, value| {
            if column == BEAT_COLUMN {
                self.beat = value.try_into().ok().map(u64::from_le_bytes);
            }
        })
    }
}

fn inflate(data: &[u8], compressed: bool) -> Option<Cow<'_, [u8]>> {
    if !compressed {
        return Some(Cow::Borrowed(data));
    }
    let stream = data.get(1 + usize::from(data.first()? & 7)..)?;
    let mut plain = Vec::new();
    let _truncated_event = ZlibDecoder::new(stream)
        .take(INFLATED_BYTES_MAX)
        .read_to_end(&mut plain);
    Some(Cow::Owned(plain))
}

fn printable(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text);
    text.chars()
        .take(STATEMENT_CHARS)
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect()
}

/// The kind of a destructive statement, and its text from the first keyword on.
fn classify(mut sql: &[u8]) -> Option<(ChangeKind, &[u8])> {
    let mut words = std::iter::from_fn(|| next_word(&mut sql));
    let (mut verb, mut start) = words.next()?;
    if verb == "SET" && words.next()?.0 == "STATEMENT" {
        words.find(|(word, _)| word == "FOR")?;
        (verb, start) = words.next()?;
    }
    let mut words = words.map(|(word, _)| word);
    let kind = match verb.as_str() {
        "TRUNCATE" => ChangeKind::Truncate,
        "DELETE" => ChangeKind::Delete,
        "UPDATE" | "REPLACE" => ChangeKind::Update,
        "RENAME" => String::from_utf8_lossy(start)
            .split('`')
            .any(is_retained)
            .then_some(ChangeKind::Drop)?,
        "DROP" => (words.next().as_deref() != Some("TEMPORARY")).then_some(ChangeKind::Drop)?,
        "CREATE" => (words.next()? == "OR" && matches!(words.nth(1)?.as_str(), "TABLE" | "DATABASE" | "SCHEMA"))
            .then_some(ChangeKind::Drop)?,
        "ALTER" => {
            words.by_ref().take(3).find(|word| word == "TABLE")?;
            words.find_map(|word| match word.as_str() {
                "DROP" => Some(ChangeKind::Drop),
                "TRUNCATE" => Some(ChangeKind::Truncate),
                _ => None,
            })?
        }
        _ => return None,
    };
    Some((kind, start))
}

/// Consumes the next word outside quotes and comments. Returns it in upper case, with the text that starts there.
fn next_word<'a>(sql: &mut &'a [u8]) -> Option<(String, &'a [u8])> {
    let in_word = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..);
    loop {
        let text = *sql;
        *sql = match text {
            [] => return None,
            // The server runs the content of these comments.
            [b'/', b'*', b'!', rest @ ..] | [b'/', b'*', b'M', b'!', rest @ ..] => {
                &rest[rest.iter().position(|byte| !byte.is_ascii_digit())?..]
            }
            [b'/', b'*', rest @ ..] => &rest[rest.windows(2).position(|pair| pair == b"*/")? + 2..],
            [b'#', ..] | [b'-', b'-', 0..=b' ', ..] => &text[text.iter().position(|byte| *byte == b'\n')?..],
            [quote @ (b'\'' | b'"' | b'`'), rest @ ..] => {
                let mut end = 0;
                while rest.get(end)? != quote {
                    end += if rest[end] == b'\\' && *quote != b'`' { 2 } else { 1 };
                }
                &rest[end + 1..]
            }
            [first, ..] if in_word(*first) => {
                let word = sql.split_off(..text.iter().take_while(|byte| in_word(**byte)).count())?;
                return Some((String::from_utf8_lossy(word).to_ascii_uppercase(), text));
            }
            [_, rest @ ..] => rest,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keywords_outside_quotes_and_comments_make_a_statement_destructive() {
        for (sql, kind) in [
            ("/* job */ -- x\n drop database a", Some(ChangeKind::Drop)),
            ("/*!40000 DROP DATABASE a*/", Some(ChangeKind::Drop)),
            (
                "SET STATEMENT lock_wait_timeout=1 FOR TRUNCATE t",
                Some(ChangeKind::Truncate),
            ),
            ("ALTER ONLINE TABLE `t` DROP COLUMN c", Some(ChangeKind::Drop)),
            ("ALTER TABLE t TRUNCATE PARTITION p", Some(ChangeKind::Truncate)),
            ("CREATE OR REPLACE TABLE t (a INT)", Some(ChangeKind::Drop)),
            ("DROP /*!40005 TEMPORARY */ TABLE t", None),
            ("ALTER TABLE t ADD `drop` INT COMMENT 'don\\'t drop'", None),
            ("CREATE OR REPLACE USER u IDENTIFIED BY 'drop'", None),
            ("CREATE PROCEDURE p() DROP TABLE t", None),
            ("/* DROP", None),
        ] {
            assert_eq!(classify(sql.as_bytes()).map(|(kind, _)| kind), kind, "{sql}");
        }
        assert_eq!(printable(b"a\x1b[2J\nb"), "a [2J b");
    }
}
