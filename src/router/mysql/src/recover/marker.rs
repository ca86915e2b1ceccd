//! The marker comment that identifies a session's writes in the binlog, and which statements can carry it.

use std::fmt;

use quorate_api::binlog::{Key, MARKER_BYTES, leading_marker};

use super::shape::ParsedDml;
use super::words::{Word, Words};

/// The longest statement that still fits in one packet with a marker. Longer ones get none.
pub(crate) const MARKED_BYTES_MAX: usize = 0xff_ffff - 1 - MARKER_BYTES;

/// Identifies one session. It is derived from the session's key, which is random and never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Marker(u64);

/// The table that a statement writes, as a hash of its name. Different tables may compare equal, but a table never
/// differs from itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TargetTable(Option<u32>);

impl TargetTable {
    /// Matches every table. Used for several tables, a view, or an unknown table.
    pub(crate) const ANY: Self = Self(None);

    /// A table's name without its schema.
    pub(crate) fn named(name: &[u8]) -> Self {
        Self(Some(crc32fast::hash(&name.to_ascii_lowercase())))
    }

    /// The table that a statement changes.
    pub(crate) fn of(sql: &[u8]) -> Self {
        ParsedDml::of_table(sql).map_or(Self::ANY, |dml| Self::named(dml.table))
    }

    /// Whether the two may be the same table.
    pub(crate) fn may_be(self, other: Self) -> bool {
        self.0.is_none() || other.0.is_none() || self == other
    }
}

/// How a marked statement appears in the binlog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BinlogForm {
    /// As rows, annotated with the text and its marker.
    Rows,
    /// As text, including the marker.
    Text,
    /// Without its marker: the server rewrites the statement, or does not log its text.
    None,
}

impl Marker {
    /// The public value derived from a session's secret key.
    pub(crate) fn of(key: Key) -> Self {
        Self(key.marker())
    }

    #[cfg(test)]
    pub(crate) const fn new(id: u64) -> Self {
        Self(id)
    }

    /// The comment to prepend to a statement.
    pub(crate) fn prefix(self) -> [u8; MARKER_BYTES] {
        let mut bytes = *b"/*q:0000000000000000*/";
        let digits = bytes.iter_mut().skip(4).take(16);
        for (digit, shift) in digits.zip((0..16_u32).rev()) {
            let nibble = self.0.wrapping_shr(shift.saturating_mul(4)) & 0xf;
            *digit = HEX.get(nibble as usize).copied().unwrap_or(b'0');
        }
        bytes
    }

    /// The marker that a logged text begins with.
    pub(crate) fn leading(text: &[u8]) -> Option<Self> {
        leading_marker(text).map(Self)
    }
}

const HEX: [u8; 16] = *b"0123456789abcdef";

impl fmt::Display for Marker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for Marker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Marker({self})")
    }
}

/// How a single statement appears in the binlog; not valid for a multi-statement. Each kind was measured (see
/// docs/decisions/statement-outcome.md); all others are [`BinlogForm::None`].
pub(crate) fn binlog_form_of(sql: &[u8]) -> BinlogForm {
    let mut words = Words::of(sql);
    let (Some(verb), Some(object)) = (words.next(), words.next()) else {
        return BinlogForm::None;
    };
    let is_one_of = |word: Word<'_>, list: &[&str]| list.iter().any(|keyword| word.is(keyword));
    if is_one_of(verb, &["INSERT", "REPLACE", "UPDATE", "DELETE"]) {
        // Delayed rows are written by another thread, with its own text.
        return if object.is("DELAYED") {
            BinlogForm::None
        } else {
            BinlogForm::Rows
        };
    }
    if verb.is("LOAD") && is_one_of(object, &["DATA", "XML"]) {
        return BinlogForm::Rows;
    }
    let may_be_rewritten = |word| match word {
        Word::Unreadable => REWRITTEN.iter().any(|keyword| {
            sql.windows(keyword.len())
                .any(|bytes| bytes.eq_ignore_ascii_case(keyword.as_bytes()))
        }),
        word => is_one_of(word, &REWRITTEN),
    };
    let keeps_marker = is_one_of(verb, &["GRANT", "REVOKE", "TRUNCATE"])
        || verb.is("ALTER") && object.is("TABLE")
        || verb.is("RENAME") && object.is("TABLE")
        || verb.is("DROP") && is_one_of(object, &["DATABASE", "SCHEMA", "VIEW", "USER"])
        || verb.is("CREATE") && is_one_of(object, &["DATABASE", "SCHEMA", "USER", "INDEX", "SEQUENCE"])
        // `CREATE TABLE … SELECT` is logged as rows, and the server may rewrite `CREATE TABLE … LIKE`.
        || verb.is("CREATE") && object.is("TABLE") && !words.any(may_be_rewritten);
    if keeps_marker {
        BinlogForm::Text
    } else {
        BinlogForm::None
    }
}

/// Keywords that may make the server rewrite a `CREATE TABLE` for the binlog.
const REWRITTEN: [&str; 4] = ["SELECT", "LIKE", "VALUES", "WITH"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_is_found_where_it_was_put() {
        let marker = Marker::new(0x0123_4567_89ab_cdef);
        let text = [&marker.prefix()[..], b"UPDATE t SET v = 1"].concat();
        assert_eq!(text.get(..MARKER_BYTES), Some(&b"/*q:0123456789abcdef*/"[..]));
        assert_eq!(Marker::leading(&text), Some(marker));
        for other in [
            &b"/*q:0123456789abcde*/ UPDATE"[..],
            b"/*q:0123456789ABCDEF*/",
            b"/*q:+123456789abcdef*/",
            b" /*q:0123456789abcdef*/",
            b"",
        ] {
            assert_eq!(Marker::leading(other), None, "{other:?}");
        }
    }

    #[test]
    fn only_verified_statement_kinds_are_marked() {
        for (sql, mark) in [
            ("insert into t values (1)", BinlogForm::Rows),
            ("/* hint */ UPDATE t SET v = 1", BinlogForm::Rows),
            ("LOAD DATA LOCAL INFILE 'x' INTO TABLE t", BinlogForm::Rows),
            ("INSERT DELAYED INTO t VALUES (1)", BinlogForm::None),
            ("CREATE TABLE t (id INT)", BinlogForm::Text),
            ("CREATE TABLE t LIKE u", BinlogForm::None),
            ("CREATE TABLE t AS SELECT 1", BinlogForm::None),
            (r"CREATE TABLE t COMMENT '\' SELECT 1 -- '", BinlogForm::None),
            (
                "CREATE TABLE t (id INT) /*!50100 PARTITION BY KEY () */",
                BinlogForm::Text,
            ),
            ("CREATE TEMPORARY TABLE t (id INT)", BinlogForm::None),
            ("ALTER TABLE t ADD v INT", BinlogForm::Text),
            ("DROP TABLE t", BinlogForm::None),
            ("CREATE VIEW v AS SELECT 1", BinlogForm::None),
            ("CALL p()", BinlogForm::None),
            ("EXECUTE s", BinlogForm::None),
            ("BEGIN NOT ATOMIC UPDATE t SET v = 1; END", BinlogForm::None),
            ("SELECT NEXTVAL(s)", BinlogForm::None),
            ("/*!50000 INSERT */ INTO t VALUES (1)", BinlogForm::None),
            ("SET PASSWORD = PASSWORD('x')", BinlogForm::None),
            ("", BinlogForm::None),
        ] {
            assert_eq!(binlog_form_of(sql.as_bytes()), mark, "{sql}");
        }
    }
}
