//! Parses the MariaDB binlog events (format version 4) that recovery needs.

use quorate_binlog::rows::{self, Change, Encoding, RowsEvent};
use quorate_binlog::table_map::{TableId, TableMap};
use quorate_binlog::{DecodeError, Fields, GtidEvent, Header, QueryEvent, checksum, code, format};

use crate::wire::packet::Malformed;

/// A parsed event.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Event<'a> {
    /// The start of an event group.
    Gtid(GtidEvent),
    /// The text of the statement whose rows follow.
    Annotation(&'a [u8]),
    /// A table map, to which row events refer.
    Table(Table<'a>),
    /// Rows of one table.
    Rows(Rows<'a>),
    /// A statement logged as text, by the user or the server; also COMMIT and ROLLBACK.
    Query {
        /// The text.
        text: &'a [u8],
        /// The error code with which it ended on the primary after taking partial effect, or 0.
        error: u16,
    },
    /// A statement that cannot be read, because it is compressed.
    CompressedQuery,
    /// A transaction is committed.
    Commit,
    /// The binlog has a gap.
    Incident,
    /// Any other event.
    Other,
}

/// Definition of a table for the rows that follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Table<'a> {
    pub(crate) id: TableId,
    pub(crate) schema: &'a [u8],
    pub(crate) name: &'a [u8],
    /// One type code per column.
    pub(crate) types: &'a [u8],
    /// Per-column metadata, whose length depends on the type.
    pub(crate) metadata: &'a [u8],
}

/// Rows of one table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rows<'a> {
    pub(crate) table: TableId,
    pub(crate) change: Change,
    /// Whether the statement ends here.
    pub(crate) ends_statement: bool,
    /// The column count, bitmaps and row images; `None` if they are compressed or in MySQL's version 2 format.
    pub(crate) images: Option<&'a [u8]>,
}

/// Parses consecutive events, and tracks whether they end with a checksum.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    checksums: bool,
}

impl Reader {
    /// Parses one event.
    pub(crate) fn read<'a>(&mut self, bytes: &'a [u8]) -> Result<Event<'a>, Malformed> {
        let (header, rest) = Header::split(bytes).ok_or(Malformed("an event's header"))?;
        if header.code == code::FORMAT_DESCRIPTION {
            self.checksums = format::exceeds_fixed_part(bytes) && format::declares_checksums(bytes);
            return Ok(Event::Other);
        }
        let body = if self.checksums { checksum::strip(rest) } else { rest };
        parse(header, body).map_err(|error| {
            Malformed(match error {
                DecodeError::ShortField if header.code == code::QUERY => "a query event",
                DecodeError::ShortField => "a packet ends inside a field",
                DecodeError::ShortString => "a string is longer than its packet",
                DecodeError::InvalidLength => "no length where one must be",
            })
        })
    }
}

fn parse(header: Header, body: &[u8]) -> Result<Event<'_>, DecodeError> {
    if let Some((change, encoding)) = rows::kind(header.code) {
        let event = RowsEvent::parse(body)?;
        return Ok(Event::Rows(Rows {
            table: event.table,
            change,
            ends_statement: event.ends_statement,
            images: (encoding == Encoding::Plain).then_some(event.rest),
        }));
    }
    Ok(match header.code {
        code::QUERY => {
            let QueryEvent { text, error, .. } = QueryEvent::parse(body)?;
            Event::Query { text, error }
        }
        code::XID => Event::Commit,
        code::TABLE_MAP => Event::Table(table(body)?),
        code::INCIDENT => Event::Incident,
        code::ANNOTATE_ROWS => Event::Annotation(body),
        code::GTID => Event::Gtid(GtidEvent::parse(header.server, body)?),
        code::QUERY_COMPRESSED => Event::CompressedQuery,
        _ => Event::Other,
    })
}

fn table(body: &[u8]) -> Result<Table<'_>, DecodeError> {
    let map = TableMap::parse(body)?;
    let mut columns = Fields(map.columns);
    Ok(Table {
        id: map.id,
        schema: map.schema,
        name: map.table,
        types: columns.string()?,
        metadata: columns.string()?,
    })
}
