//! Decodes binlog events, and prepares row events for the `BINLOG` statement.

use std::collections::BTreeMap;

use quorate_binlog::table_map::{self, TableId};
use quorate_binlog::{GtidEvent, HEADER_BYTES, Header, checksum, code, format, rows};
use quorate_model::mariadb::Gtid;

use super::query::Query;
use crate::scope::Scope;

pub(crate) const STATEMENT_FORMAT: &str =
    "a write in statement format (set binlog_format=ROW and reconnect all clients)";

/// A transaction or a stand-alone statement.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Group {
    pub(crate) gtid: Gtid,
    /// It consists of one statement, without a COMMIT.
    pub(crate) standalone: bool,
    /// It involves neither DDL nor a non-transactional table.
    pub(crate) transactional: bool,
}

#[derive(Debug)]
pub(crate) enum Event {
    /// The format description that later row events depend on.
    Format(Vec<u8>),
    Begin(Group),
    /// A table map and a row event, which form a complete statement.
    Rows(Vec<u8>),
    Query(Query),
    Commit,
    Heartbeat,
    Ignored,
    Unsupported(&'static str),
}

#[derive(Debug, Default)]
pub(super) struct Decoder {
    scope: Scope,
    checksums: bool,
    /// The current group's table maps by table id; `None` for a table outside the scope.
    tables: BTreeMap<TableId, Option<Vec<u8>>>,
}

impl Decoder {
    pub(super) fn new(scope: Scope) -> Self {
        Self {
            scope,
            ..Self::default()
        }
    }

    /// Returns `None` if the event is corrupt.
    pub(super) fn decode(&mut self, raw: &[u8]) -> Option<Event> {
        match Header::code_of(raw)? {
            code::FORMAT_DESCRIPTION => {
                self.checksums = format::declares_checksums(raw);
                return format::without_side_effects(raw).map(Event::Format);
            }
            code::HEARTBEAT => return Some(Event::Heartbeat),
            code::STOP
            | code::ROTATE
            | code::ANNOTATE_ROWS
            | code::BINLOG_CHECKPOINT
            | code::GTID_LIST
            | code::START_ENCRYPTION => return Some(Event::Ignored),
            _ => {}
        }
        let event = if self.checksums { checksum::verified(raw)? } else { raw };
        let (header, body) = Header::split(event)?;
        Some(match header.code {
            code::QUERY => Event::Query(Query::decode(header, body)?),
            code::XID => Event::Commit,
            code::TABLE_MAP => {
                let database = String::from_utf8_lossy(table_map::schema(body)?);
                let map = self.scope.includes(&database).then(|| raw.to_vec());
                self.tables.insert(table_map::id(body)?, map);
                Event::Ignored
            }
            code::WRITE_ROWS_V1..=code::DELETE_ROWS_V1 => self.rows(event, body)?,
            code::GTID => {
                self.tables.clear();
                begin(GtidEvent::parse(header.server, body).ok()?)
            }
            code::INTVAR
            | code::RAND
            | code::USER_VAR
            | code::BEGIN_LOAD_QUERY
            | code::APPEND_BLOCK
            | code::EXECUTE_LOAD_QUERY
            | code::DELETE_FILE => Event::Unsupported(STATEMENT_FORMAT),
            code::INCIDENT => Event::Unsupported("an incident event: the source could not log a change"),
            code::QUERY_COMPRESSED..=code::DELETE_ROWS_COMPRESSED_V2 => {
                Event::Unsupported("a compressed event (set log_bin_compress=OFF)")
            }
            _ => Event::Unsupported("an event of an unknown type"),
        })
    }

    /// Marks each row event as the end of a statement, so that a statement of any size is applied in bounded memory.
    fn rows(&self, event: &[u8], body: &[u8]) -> Option<Event> {
        let Some(map) = self.tables.get(&table_map::id(body)?)? else {
            return Some(Event::Ignored);
        };
        let mut events = [map.as_slice(), event].concat();
        rows::set_statement_end(events.get_mut(map.len() + HEADER_BYTES..)?)?;
        if self.checksums {
            events.extend(checksum::of(&events[map.len()..]));
        }
        Some(Event::Rows(events))
    }
}

fn begin(event: GtidEvent) -> Event {
    if event.is_xa() {
        return Event::Unsupported("a two-phase XA transaction");
    }
    if event.is_two_phase_alter() {
        return Event::Unsupported("a two-phase ALTER (set binlog_alter_two_phase=OFF)");
    }
    Event::Begin(Group {
        gtid: event.gtid,
        standalone: event.is_standalone(),
        transactional: event.is_transactional() && !(event.is_ddl() || event.is_standalone()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_or_truncated_event_is_rejected() {
        let mut decoder = Decoder {
            checksums: true,
            ..Decoder::default()
        };
        let mut event = vec![0; 38];
        event[4] = 162;
        event.extend(checksum::of(&event));
        assert!(matches!(decoder.decode(&event), Some(Event::Begin(_))));
        for length in 0..event.len() {
            assert!(decoder.decode(&event[..length]).is_none(), "{length}");
        }
        event[20] ^= 1;
        assert!(decoder.decode(&event).is_none());
    }
}
