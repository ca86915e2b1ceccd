//! Row events: their kinds, and the fields before the rows.
//!
//! ```text
//! table id 6 │ flags 2 │ column count │ column bitmaps │ row images
//! ```

use crate::code;
use crate::fields::{DecodeError, Fields};
use crate::table_map::TableId;

const FLAGS_OFFSET: usize = size_of::<TableId>();
/// `STMT_END_F`
const STATEMENT_END: u8 = 1;

/// What a row event does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Inserted rows.
    Write,
    /// Pairs of before and after images.
    Update,
    /// Deleted rows.
    Delete,
}

/// How a row event stores its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// MariaDB's format.
    Plain,
    /// MariaDB's format with compressed row images.
    Compressed,
    /// MySQL's format, compressed or not, which has further fields before the column count.
    Version2,
}

/// A row event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowsEvent<'a> {
    /// The id from the table map.
    pub table: TableId,
    /// Whether it is the last event of its statement.
    pub ends_statement: bool,
    /// Everything after the flags, still encoded.
    pub rest: &'a [u8],
}

impl<'a> RowsEvent<'a> {
    /// Decodes a body.
    pub fn parse(body: &'a [u8]) -> Result<Self, DecodeError> {
        let mut fields = Fields(body);
        let (table, _flags) = (fields.array()?, fields.u16()?);
        Ok(Self {
            table,
            ends_statement: ends_statement(body),
            rest: fields.rest(),
        })
    }
}

/// The meaning of a type code; `None` if it is not that of a row event.
pub const fn kind(code: u8) -> Option<(Change, Encoding)> {
    Some(match code {
        code::WRITE_ROWS_V1 => (Change::Write, Encoding::Plain),
        code::UPDATE_ROWS_V1 => (Change::Update, Encoding::Plain),
        code::DELETE_ROWS_V1 => (Change::Delete, Encoding::Plain),
        code::WRITE_ROWS_COMPRESSED_V1 => (Change::Write, Encoding::Compressed),
        code::UPDATE_ROWS_COMPRESSED_V1 => (Change::Update, Encoding::Compressed),
        code::DELETE_ROWS_COMPRESSED_V1 => (Change::Delete, Encoding::Compressed),
        code::WRITE_ROWS_V2 | code::WRITE_ROWS_COMPRESSED_V2 => (Change::Write, Encoding::Version2),
        code::UPDATE_ROWS_V2 | code::UPDATE_ROWS_COMPRESSED_V2 => (Change::Update, Encoding::Version2),
        code::DELETE_ROWS_V2 | code::DELETE_ROWS_COMPRESSED_V2 => (Change::Delete, Encoding::Version2),
        _ => return None,
    })
}

/// Whether a body has the flag of a statement's last event.
pub fn ends_statement(body: &[u8]) -> bool {
    body.get(FLAGS_OFFSET).is_some_and(|flags| flags & STATEMENT_END != 0)
}

/// Sets that flag, which invalidates the event's checksum. `None` if the body has no flags.
pub fn set_statement_end(body: &mut [u8]) -> Option<()> {
    body.get_mut(FLAGS_OFFSET).map(|flags| *flags |= STATEMENT_END)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn twelve_codes_are_row_events() {
        let mut expected = Vec::new();
        for (first, encoding) in [
            (23, Encoding::Plain),
            (30, Encoding::Version2),
            (166, Encoding::Compressed),
            (169, Encoding::Version2),
        ] {
            expected.extend((first..).zip([Change::Write, Change::Update, Change::Delete].map(|it| (it, encoding))));
        }
        assert_eq!(
            Vec::from_iter((0..=255).filter_map(|code| Some((code, kind(code)?)))),
            expected
        );
    }

    #[test]
    fn the_statement_end_is_the_lowest_flag() {
        let mut body = [7, 0, 0, 0, 0, 0, 2, 0, 9];
        assert!(!RowsEvent::parse(&body).unwrap().ends_statement);
        set_statement_end(&mut body).unwrap();
        assert_eq!(body[6], 3);
        let expected = RowsEvent {
            table: [7, 0, 0, 0, 0, 0],
            ends_statement: true,
            rest: &[9],
        };
        assert_eq!(RowsEvent::parse(&body), Ok(expected));
        assert_eq!(RowsEvent::parse(&body[..7]), Err(DecodeError::ShortField));
        assert_eq!(set_statement_end(&mut body[..6]), None);
    }
}
