//! Decides for each binlog event whether a router receives it unchanged, redacted or not at all. It does no I/O.
//!
//! Rule: a statement with one of the requested markers passes whole. Of any other, only the parts that the router's
//! search reads are kept: GTIDs, the presence of a marker, table names and statement boundaries. Its text and rows are
//! never sent.

use std::collections::BTreeSet;

use super::marker::leading_marker;

/// The event header: timestamp, type, server ID, size, end position and flags.
const HEADER_BYTES: usize = 19;
/// The CRC32 at the end of each event, if the format description declares one.
const CHECKSUM_BYTES: usize = 4;
/// The part of a format description before its table of post-header lengths.
const FORMAT_FIXED_BYTES: usize = 57;
/// The table ID and flags.
const TABLE_FIXED_BYTES: usize = 8;
/// The thread ID, execution time, schema length, error code and status variable length.
const QUERY_FIXED_BYTES: usize = 13;
/// Sequence number, domain, flags.
const GTID_FIXED_BYTES: usize = 13;
/// The placeholder for a marker that was not requested.
const OTHER_MARKER: &[u8] = b"/*q:0000000000000000*/";

/// The form in which a router receives an event.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum View {
    Whole,
    /// A redacted replacement.
    Redacted(Vec<u8>),
    Nothing,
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
    pub(super) fn view(&mut self, event: &[u8], is_whole: bool) -> View {
        let (Some(header), Some(body)) = (event.get(..HEADER_BYTES), event.get(HEADER_BYTES..)) else {
            return View::Nothing;
        };
        let end = if self.checksums && is_whole { CHECKSUM_BYTES } else { 0 };
        let inner = body.get(..body.len().saturating_sub(end)).unwrap_or_default();
        let only = |body: &[u8]| {
            let checksum: &[u8] = if self.checksums { &[0; CHECKSUM_BYTES] } else { &[] };
            View::Redacted([header, body, checksum].concat())
        };
        match header.get(4).copied().unwrap_or_default() {
            // FORMAT_DESCRIPTION_EVENT.
            15 => {
                let algorithm = body.len().checked_sub(CHECKSUM_BYTES + 1).and_then(|at| body.get(at));
                self.checksums = body.len() > FORMAT_FIXED_BYTES && algorithm == Some(&1);
                View::Whole
            }
            // GTID_EVENT.
            162 => {
                let view = only(inner.get(..GTID_FIXED_BYTES).unwrap_or(inner));
                self.is_wanted = false;
                view
            }
            // ANNOTATE_ROWS_EVENT.
            160 => {
                let marker = leading_marker(inner);
                let view = only(if marker.is_some() { OTHER_MARKER } else { b"" });
                self.is_wanted = marker.is_some_and(|marker| self.wanted.contains(&marker));
                if self.is_wanted { View::Whole } else { view }
            }
            // TABLE_MAP_EVENT.
            19 if !self.is_wanted => only(&table(inner)),
            // Row events of all versions, including compressed ones. A flag marks the last one of a statement.
            23..=25 | 30..=32 | 166..=171 => {
                let fixed = inner.get(..TABLE_FIXED_BYTES).unwrap_or(inner);
                let view = if self.is_wanted { View::Whole } else { only(fixed) };
                self.is_wanted &= fixed.get(6).is_none_or(|flags| flags & 1 == 0);
                view
            }
            // QUERY_EVENT.
            2 => match text(inner) {
                Some(text) if leading_marker(text).is_some_and(|marker| self.wanted.contains(&marker)) => View::Whole,
                Some(text @ (b"COMMIT" | b"ROLLBACK")) if is_whole => only(&query(text)),
                _ => only(&query(b"")),
            },
            19 => View::Whole,
            // XID_EVENT, INCIDENT_EVENT and QUERY_COMPRESSED_EVENT.
            16 | 26 | 165 => only(b""),
            _ => View::Nothing,
        }
    }
}

/// A table map event with only the table's name, without its schema and columns.
fn table(body: &[u8]) -> Vec<u8> {
    let fixed = body.get(..TABLE_FIXED_BYTES).unwrap_or(body);
    let name = || {
        let schema = usize::from(*body.get(TABLE_FIXED_BYTES)?);
        let at = TABLE_FIXED_BYTES + 1 + schema + 1;
        let len = usize::from(*body.get(at)?);
        // Includes the length prefix.
        body.get(at..=at + len)
    };
    [fixed, &[0, 0], name().unwrap_or(&[0]), &[0, 0, 0]].concat()
}

/// The text of a query event.
fn text(body: &[u8]) -> Option<&[u8]> {
    let schema = usize::from(*body.get(8)?);
    let variables = usize::from(u16::from_le_bytes([*body.get(11)?, *body.get(12)?]));
    body.get(QUERY_FIXED_BYTES + variables + schema + 1..)
}

/// A query event without variables and schema.
fn query(text: &[u8]) -> Vec<u8> {
    [&[0; QUERY_FIXED_BYTES + 1], text].concat()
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
    fn ones_own_statement_is_shown_whole_and_its_neighbours_are_not() {
        let mut redactor = Redactor::new([7].into());
        assert_eq!(redactor.view(&marked(7), true), View::Whole);
        for event in rows() {
            assert_eq!(redactor.view(&event, true), View::Whole);
        }
        for event in rows() {
            assert_ne!(redactor.view(&event, true), View::Whole, "rows without a text follow");
        }
        redactor.view(&marked(7), true);
        redactor.view(&event(162, &[0; 13]), true);
        assert_ne!(redactor.view(&rows()[3], true), View::Whole, "another transaction");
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
            if let View::Redacted(shown) = redactor.view(&event, true) {
                seen.extend(shown);
            }
        }
        let seen = String::from_utf8_lossy(&seen);
        for hidden in ["mine", "person", "GRANT", "0008", "app", "12345678"] {
            assert!(!seen.contains(hidden), "{hidden}: {seen}");
        }
        for told in ["/*q:0000000000000000*/", "first", "other", "COMMIT"] {
            assert!(seen.contains(told), "{told}: {seen}");
        }
        assert_eq!(redactor.view(&event(163, b"a list of GTIDs"), true), View::Nothing);
    }

    #[test]
    fn events_keep_the_size_of_a_checksum_if_they_have_one() {
        let mut redactor = Redactor::new(BTreeSet::new());
        let mut format = vec![0; 70];
        format[65] = 1;
        assert_eq!(redactor.view(&event(15, &format), true), View::Whole);
        let View::Redacted(shown) = redactor.view(&event(160, b"textCRC4"), true) else {
            panic!("shown or hidden whole")
        };
        assert_eq!(shown.len(), HEADER_BYTES + CHECKSUM_BYTES);
    }
}
