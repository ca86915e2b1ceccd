//! Decides for each binlog event whether a router receives it unchanged, redacted or not at all. It does no I/O.
//!
//! Rule: a statement with one of the requested markers passes whole. Of any other, only the parts that the router's
//! search reads are kept: GTIDs, the presence of a marker, table names and statement boundaries. Its text and rows are
//! never sent.

use std::collections::BTreeSet;

use quorate_binlog::checksum::{self, CHECKSUM_BYTES};
use quorate_binlog::{GtidEvent, HEADER_BYTES, Header, QueryEvent, code, format, rows, table_map};

use super::marker::leading_marker;

/// The placeholder for a marker that was not requested.
const OTHER_MARKER: &[u8] = b"/*q:0000000000000000*/";

/// The form in which a router receives an event.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Redaction {
    Unchanged,
    /// A redacted replacement.
    Redacted(Vec<u8>),
    Omitted,
}

/// Tracks whether the current statement is a requested one.
#[derive(Debug)]
pub(super) struct Redactor {
    wanted: BTreeSet<u64>,
    checksums: bool,
    /// Whether the current statement has a requested marker.
    is_wanted: bool,
}

impl Redactor {
    pub(super) const fn new(wanted: BTreeSet<u64>) -> Self {
        Self {
            wanted,
            checksums: false,
            is_wanted: false,
        }
    }

    /// Redacts the next event. If `is_whole` is false, `event` is only the start of a long row or statement event.
    pub(super) fn redaction(&mut self, event: &[u8], is_whole: bool) -> Redaction {
        let Some((header, body)) = event.split_first_chunk::<HEADER_BYTES>() else {
            return Redaction::Omitted;
        };
        let inner = if self.checksums && is_whole {
            checksum::strip(body)
        } else {
            body
        };
        let with_body = |body: &[u8]| {
            let checksum: &[u8] = if self.checksums { &[0; CHECKSUM_BYTES] } else { &[] };
            Redaction::Redacted([header.as_slice(), body, checksum].concat())
        };
        match Header::parse(header).code {
            code::FORMAT_DESCRIPTION => {
                self.checksums = format::exceeds_fixed_part(event) && format::declares_checksums(event);
                Redaction::Unchanged
            }
            code::GTID => {
                let redaction = with_body(inner.get(..GtidEvent::FIXED_BYTES).unwrap_or(inner));
                self.is_wanted = false;
                redaction
            }
            code::ANNOTATE_ROWS => {
                let marker = leading_marker(inner);
                let redaction = with_body(if marker.is_some() { OTHER_MARKER } else { b"" });
                self.is_wanted = marker.is_some_and(|marker| self.wanted.contains(&marker));
                if self.is_wanted {
                    Redaction::Unchanged
                } else {
                    redaction
                }
            }
            code::TABLE_MAP if self.is_wanted => Redaction::Unchanged,
            code::TABLE_MAP => with_body(&table(inner)),
            kind if rows::kind(kind).is_some() => {
                let fixed = inner.get(..table_map::FIXED_BYTES).unwrap_or(inner);
                let redaction = if self.is_wanted {
                    Redaction::Unchanged
                } else {
                    with_body(fixed)
                };
                self.is_wanted &= !rows::ends_statement(inner);
                redaction
            }
            code::QUERY => match QueryEvent::parse(inner).ok().map(|query| query.text) {
                Some(text) if leading_marker(text).is_some_and(|marker| self.wanted.contains(&marker)) => {
                    Redaction::Unchanged
                }
                Some(text @ (b"COMMIT" | b"ROLLBACK")) if is_whole => with_body(&query(text)),
                _ => with_body(&query(b"")),
            },
            code::XID | code::INCIDENT | code::QUERY_COMPRESSED => with_body(b""),
            _ => Redaction::Omitted,
        }
    }
}

/// A table map event with only the table's name, without its schema and columns.
fn table(body: &[u8]) -> Vec<u8> {
    let fixed = body.get(..table_map::FIXED_BYTES).unwrap_or(body);
    let name = table_map::table(body).unwrap_or_default();
    // The name was read with a length of one byte.
    [fixed, &[0, 0, name.len() as u8], name, &[0, 0, 0]].concat()
}

/// A query event without variables and schema.
fn query(text: &[u8]) -> Vec<u8> {
    [&[0; QueryEvent::FIXED_BYTES + 1], text].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(kind: u8, body: &[u8]) -> Vec<u8> {
        let mut event = vec![0; HEADER_BYTES];
        event[4] = kind;
        event.extend_from_slice(body);
        event
    }

    fn marked(marker: u64) -> Vec<u8> {
        event(160, format!("/*q:{marker:016x}*/UPDATE t SET v = 'mine'").as_bytes())
    }

    /// Two tables and their rows, the last of which end the statement.
    fn rows() -> [Vec<u8>; 4] {
        let table = |name: &[u8]| {
            let fixed = [1, 0, 0, 0, 0, 0, 1, 0, 3, b'a', b'p', b'p', 0, 5];
            event(19, &[&fixed[..], name, b"\0\x02\x03\x0f\x02\xff\xff\0"].concat())
        };
        let rows = |flags: u8| event(23, &[&[1, 0, 0, 0, 0, 0, flags, 0][..], b"rows of a person"].concat());
        [table(b"first"), table(b"other"), rows(0), rows(1)]
    }

    #[test]
    fn the_target_statement_is_shown_in_full_and_its_neighbours_are_not() {
        let mut redactor = Redactor::new([7].into());
        assert_eq!(redactor.redaction(&marked(7), true), Redaction::Unchanged);
        for event in rows() {
            assert_eq!(redactor.redaction(&event, true), Redaction::Unchanged);
        }
        for event in rows() {
            assert_ne!(
                redactor.redaction(&event, true),
                Redaction::Unchanged,
                "rows without a text follow"
            );
        }
        redactor.redaction(&marked(7), true);
        redactor.redaction(&event(162, &[0; 13]), true);
        assert_ne!(
            redactor.redaction(&rows()[3], true),
            Redaction::Unchanged,
            "another transaction"
        );
    }

    #[test]
    fn of_others_neither_text_nor_rows_nor_marker_are_shown() {
        let mut redactor = Redactor::new([7].into());
        let mut seen = Vec::new();
        let query = |text: &[u8]| event(2, &[&[0; 8][..], &[3, 0, 0, 2, 0], b"xxapp\0", text].concat());
        let mut events = vec![event(162, &[9; 40]), marked(8), event(160, b"UPDATE t SET v = 'mine'")];
        events.extend(rows());
        events.extend([
            query(b"GRANT ALL ON *.* TO me"),
            query(b"COMMIT"),
            event(16, b"12345678"),
        ]);
        for event in events {
            if let Redaction::Redacted(shown) = redactor.redaction(&event, true) {
                seen.extend(shown);
            }
        }
        let seen = String::from_utf8_lossy(&seen);
        for hidden in ["mine", "person", "GRANT", "0008", "app", "12345678"] {
            assert!(!seen.contains(hidden), "{hidden}: {seen}");
        }
        for revealed in ["/*q:0000000000000000*/", "first", "other", "COMMIT"] {
            assert!(seen.contains(revealed), "{revealed}: {seen}");
        }
        assert_eq!(
            redactor.redaction(&event(163, b"a list of GTIDs"), true),
            Redaction::Omitted
        );
    }

    #[test]
    fn events_keep_the_size_of_a_checksum_if_they_have_one() {
        let mut redactor = Redactor::new(BTreeSet::new());
        let mut format = vec![0; 70];
        format[65] = 1;
        assert_eq!(redactor.redaction(&event(15, &format), true), Redaction::Unchanged);
        let Redaction::Redacted(shown) = redactor.redaction(&event(160, b"textCRC4"), true) else {
            panic!("shown or hidden whole")
        };
        assert_eq!(shown.len(), HEADER_BYTES + CHECKSUM_BYTES);
    }
}
