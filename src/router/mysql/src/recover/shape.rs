//! Parses a DML statement's kind and target table, which distinguish its rows in the binlog from those written by
//! triggers.

use std::iter::Peekable;

use super::words::{Word, Words};

/// The kind of statement, which determines how affected rows are counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Insert,
    /// `INSERT … ON DUPLICATE KEY UPDATE`.
    Upsert,
    Replace,
    Update,
    Delete,
}

/// A statement that changes one table.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ParsedDml<'a> {
    pub(super) verb: Verb,
    /// The table's name without its schema.
    pub(super) table: &'a [u8],
    /// How many rows the text lists.
    pub(super) rows: Option<u64>,
    /// The columns that the text lists.
    pub(super) columns: Option<Vec<&'a [u8]>>,
    /// The column of a single-column `RETURNING` clause.
    pub(super) returning: Option<&'a [u8]>,
}

/// A reason why the result cannot be reconstructed from the text and the rows.
pub(super) const UNCLEAR: &str = "the statement's form is not understood";
const SEVERAL_TABLES: &str = "it changes several tables";
const PARAMETER_ARRAY: &str = "it has an array of parameters";
pub(super) const RETURNING: &str = "it returns rows";
const LAST_INSERT_ID: &str = "it uses LAST_INSERT_ID";

type Text<'a> = Peekable<Words<'a>>;

impl<'a> ParsedDml<'a> {
    /// Parses a statement whose result is to be reconstructed.
    ///
    /// # Errors
    /// The reason why it cannot be.
    pub(super) fn of(text: &'a [u8]) -> Result<Self, &'static str> {
        if let Some(why) = Words::of(text).find_map(unsupported_reason) {
            return Err(why);
        }
        let returning = Words::of(text).any(|word| word.is("RETURNING"));
        match Self::of_table(text) {
            Ok(dml) if !returning || dml.returning.is_some() => Ok(dml),
            Err(why) if !returning => Err(why),
            _ => Err(RETURNING),
        }
    }

    /// Like `of`, but accepts constructs that obscure only the result. The table is still reliable.
    ///
    /// # Errors
    /// The reason why the table cannot be determined.
    pub(super) fn of_table(text: &'a [u8]) -> Result<Self, &'static str> {
        let mut words = Words::of(text).peekable();
        let verb = words.next().ok_or(UNCLEAR)?;
        while skip(&mut words, &["LOW_PRIORITY", "HIGH_PRIORITY", "QUICK", "IGNORE"]) {}
        if verb.is("INSERT") || verb.is("REPLACE") {
            skip(&mut words, &["INTO"]);
            let verb = if verb.is("REPLACE") {
                Verb::Replace
            } else {
                Verb::Insert
            };
            return insert(verb, words);
        }
        let (verb, ends): (_, fn(Word<'_>) -> bool) = if verb.is("UPDATE") {
            (Verb::Update, |word| word.is("SET"))
        } else if verb.is("DELETE") && skip(&mut words, &["FROM"]) {
            (Verb::Delete, |word| {
                word.is("WHERE") || word.is("ORDER") || word.is("LIMIT") || word == Word::Symbol(b';')
            })
        } else if verb.is("LOAD") {
            return load(words);
        } else {
            return Err(SEVERAL_TABLES);
        };
        let table = name(&mut words)?;
        let mut end = words.next();
        if end.is_some_and(|word| word.is("AS")) {
            words.next();
            end = words.next();
        } else if end.is_some_and(|word| !ends(word) && matches!(word, Word::Bare(_) | Word::Quoted(_))) {
            end = words.next();
        }
        match end {
            None if verb == Verb::Delete => {}
            Some(word) if ends(word) => {}
            _ => return Err(SEVERAL_TABLES),
        }
        Ok(Self {
            verb,
            table,
            rows: None,
            columns: None,
            returning: None,
        })
    }
}

/// The name of the one table that a statement changes, without its schema.
pub(crate) fn table_of(text: &[u8]) -> Option<&[u8]> {
    ParsedDml::of_table(text).ok().map(|dml| dml.table)
}

/// The only column that an insert returns, if it does.
pub(crate) fn returned_column(text: &[u8]) -> Option<&[u8]> {
    ParsedDml::of(text).ok()?.returning
}

/// Whether a statement may have run as several transactions. With an array of parameters, the server runs only an
/// insert with a row list as one statement, and anything else row by row. `is_complete` is whether `text` is complete.
pub(super) fn may_span_transactions(text: &[u8], is_complete: bool) -> bool {
    let may_be_parameter = |word| match word {
        Word::Unreadable => text.contains(&b'?') || text.contains(&b':'),
        word => word == Word::Symbol(b'?'),
    };
    let is_array = !is_complete || Words::of(text).any(may_be_parameter);
    is_array && ParsedDml::of_table(text).map_or(true, |dml| dml.rows.is_none())
}

fn unsupported_reason(word: Word<'_>) -> Option<&'static str> {
    match word {
        Word::Unreadable => Some(UNCLEAR),
        // Other parameters are logged with their values.
        Word::Symbol(b'?') => Some(PARAMETER_ARRAY),
        word if word.is("LAST_INSERT_ID") => Some(LAST_INSERT_ID),
        word if word.is("PARTITION") => Some(UNCLEAR),
        _ => None,
    }
}

fn skip(words: &mut Text<'_>, keywords: &[&str]) -> bool {
    words
        .next_if(|word| keywords.iter().any(|keyword| word.is(keyword)))
        .is_some()
}

/// A table's name, with or without its schema.
fn name<'a>(words: &mut Text<'a>) -> Result<&'a [u8], &'static str> {
    let mut part = || match words.next() {
        Some(Word::Bare(name)) => Ok(name),
        Some(Word::Quoted(name)) if !name.contains(&b'`') => Ok(name),
        _ => Err(UNCLEAR),
    };
    let first = part()?;
    if words.next_if_eq(&Word::Symbol(b'.')).is_none() {
        return Ok(first);
    }
    match words.next() {
        Some(Word::Bare(name)) => Ok(name),
        Some(Word::Quoted(name)) if !name.contains(&b'`') => Ok(name),
        _ => Err(UNCLEAR),
    }
}

fn insert<'a>(verb: Verb, mut words: Text<'a>) -> Result<ParsedDml<'a>, &'static str> {
    let table = name(&mut words)?;
    let columns = words.next_if_eq(&Word::Symbol(b'(')).and_then(|_| columns(&mut words));
    let rows = match words.next() {
        Some(word) if word.is("VALUES") || word.is("VALUE") => Some(count_row_lists(&mut words)),
        Some(word) if word.is("SET") => Some(1),
        _ => None,
    };
    let returning = returned(words.clone()).filter(|_| verb == Verb::Insert && rows == Some(1));
    let upserts = verb == Verb::Insert && words.any(|word| word.is("DUPLICATE"));
    Ok(ParsedDml {
        verb: if upserts { Verb::Upsert } else { verb },
        table,
        rows,
        columns,
        returning: returning.filter(|_| !upserts),
    })
}

/// The column after `RETURNING`, if it is a single column without an alias.
fn returned<'a>(mut words: Text<'a>) -> Option<&'a [u8]> {
    words.find(|word| word.is("RETURNING"))?;
    let column = name(&mut words).ok()?;
    matches!(words.next(), None | Some(Word::Symbol(b';'))).then_some(column)
}

/// Parses the rest of a column list; `None` if the parentheses hold a query.
fn columns<'a>(words: &mut Text<'a>) -> Option<Vec<&'a [u8]>> {
    let mut columns = Vec::new();
    for word in words {
        match word {
            Word::Bare(name) | Word::Quoted(name) => columns.push(name),
            Word::Symbol(b',') => {}
            Word::Symbol(b')') => return Some(columns),
            _ => return None,
        }
    }
    None
}

/// Counts the row lists after `VALUES`.
fn count_row_lists(words: &mut Text<'_>) -> u64 {
    let (mut count_row_lists, mut depth) = (0_u64, 0_u32);
    while let Some(word) = words.next_if(|word| depth > 0 || matches!(word, Word::Symbol(b'(' | b','))) {
        match word {
            Word::Symbol(b'(') => {
                count_row_lists = count_row_lists.saturating_add(u64::from(depth == 0));
                depth = depth.saturating_add(1);
            }
            Word::Symbol(b')') => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    count_row_lists
}

fn load(mut words: Text<'_>) -> Result<ParsedDml<'_>, &'static str> {
    loop {
        let word = words.next().ok_or(UNCLEAR)?;
        if word.is("REPLACE") {
            return Err(UNCLEAR);
        }
        if word.is("INTO") && skip(&mut words, &["TABLE"]) {
            break;
        }
    }
    Ok(ParsedDml {
        verb: Verb::Insert,
        table: name(&mut words)?,
        rows: None,
        columns: None,
        returning: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the number of columns.
    type Parsed<'a> = (Verb, &'a str, Option<u64>, Option<usize>);

    fn dml(text: &str) -> Result<Parsed<'_>, &'static str> {
        ParsedDml::of(text.as_bytes()).map(|dml| {
            let table = std::str::from_utf8(dml.table).unwrap();
            (dml.verb, table, dml.rows, dml.columns.map(|columns| columns.len()))
        })
    }

    #[test]
    fn statements_on_one_table_are_understood() {
        for (text, verb, rows, columns) in [
            (
                "/*q:0*/INSERT INTO t VALUES (1, f(2)), (3, '(')",
                Verb::Insert,
                Some(2),
                None,
            ),
            (
                "insert ignore a.`t` (x, `y`) value (1, 2)",
                Verb::Insert,
                Some(1),
                Some(2),
            ),
            (
                "INSERT INTO t (x) VALUES (1) ON DUPLICATE KEY UPDATE x = VALUES(x)",
                Verb::Upsert,
                Some(1),
                Some(1),
            ),
            ("INSERT INTO t SET x = 1", Verb::Insert, Some(1), None),
            ("INSERT INTO t (x, y) SELECT 1, 2", Verb::Insert, None, Some(2)),
            ("INSERT INTO t (SELECT a.b FROM u)", Verb::Insert, None, None),
            ("REPLACE LOW_PRIORITY t VALUES (1)", Verb::Replace, Some(1), None),
            (
                "SET STATEMENT max_statement_time=9 FOR UPDATE t SET x = 1",
                Verb::Update,
                None,
                None,
            ),
            ("UPDATE LOW_PRIORITY IGNORE t SET x = 1", Verb::Update, None, None),
            ("UPDATE t AS b SET b.x = (SELECT 1)", Verb::Update, None, None),
            ("UPDATE t b SET x = 1", Verb::Update, None, None),
            ("DELETE FROM t", Verb::Delete, None, None),
            ("DELETE QUICK FROM a.t WHERE x = 1", Verb::Delete, None, None),
            (
                "LOAD DATA LOCAL INFILE 'x' IGNORE INTO TABLE t",
                Verb::Insert,
                None,
                None,
            ),
        ] {
            assert_eq!(dml(text), Ok((verb, "t", rows, columns)), "{text}");
        }
    }

    #[test]
    fn unrecognized_statements_are_reported_as_such() {
        for (text, why) in [
            ("UPDATE t, u SET t.x = 1", SEVERAL_TABLES),
            ("UPDATE t JOIN u SET t.x = 1", SEVERAL_TABLES),
            ("UPDATE t b, u SET t.x = 1", SEVERAL_TABLES),
            ("DELETE t, u FROM t JOIN u", SEVERAL_TABLES),
            ("DELETE FROM t USING t JOIN u", SEVERAL_TABLES),
            ("INSERT INTO t VALUES (1) RETURNING id, v", RETURNING),
            ("INSERT INTO t VALUES (1) RETURNING id AS i", RETURNING),
            ("INSERT INTO t VALUES (1), (2) RETURNING id", RETURNING),
            ("DELETE FROM t RETURNING id", RETURNING),
            ("INSERT INTO t VALUES (?)", PARAMETER_ARRAY),
            ("UPDATE t SET x = LAST_INSERT_ID(x + 1)", LAST_INSERT_ID),
            ("UPDATE t PARTITION (p) SET x = 1", UNCLEAR),
            ("INSERT INTO t VALUES (1) /*!99999 x */", UNCLEAR),
            ("LOAD DATA INFILE 'x' REPLACE INTO TABLE t", UNCLEAR),
            ("INSERT INTO `a``b` VALUES (1)", UNCLEAR),
            // Two rows with NO_BACKSLASH_ESCAPES, and one without.
            (r"REPLACE INTO t VALUES ('\'), (2) -- ')", UNCLEAR),
        ] {
            assert_eq!(dml(text), Err(why), "{text}");
        }
    }

    #[test]
    fn one_returned_column_of_one_new_row_is_recoverable() {
        let returned = |text: &str| returned_column(text.as_bytes()).map(<[u8]>::to_vec);
        let django = "INSERT INTO `app_item` (`name`) VALUES ('x') RETURNING `app_item`.`id`";
        assert_eq!(returned(django).as_deref(), Some(&b"id"[..]));
        assert_eq!(returned("INSERT INTO t (v) VALUES (1)"), None);
    }

    #[test]
    fn an_array_of_parameters_is_one_statement_only_for_lists_of_rows() {
        for text in [
            "UPDATE t SET v = ?",
            "DELETE FROM t WHERE v = ?",
            "INSERT INTO t SELECT ?",
            "UPDATE t, u SET t.v = ?",
            "UPDATE t SET v = :1",
            r"UPDATE t SET v = '\', w = ? -- '",
        ] {
            assert!(may_span_transactions(text.as_bytes(), true), "{text}");
        }
        for text in [
            "REPLACE INTO t VALUES (?)",
            "INSERT INTO t SET v = ?",
            "UPDATE t SET v = '?' /* ? */",
            "UPDATE t SET v = @v := 1",
        ] {
            assert!(!may_span_transactions(text.as_bytes(), true), "{text}");
        }
        assert!(may_span_transactions(b"UPDATE t SET v = 'beginning of", false));
        assert!(!may_span_transactions(b"INSERT INTO t VALUES (1), (2", false));
    }
}
