//! Decodes binlog events, and prepares row events for the `BINLOG` statement.

use std::collections::BTreeMap;

use bytes::Buf as _;
use quorate_model::mariadb::Gtid;

use super::query::Query;
use crate::scope::Scope;

const HEADER_BYTES: usize = 19;
const TABLE_ID_BYTES: usize = 6;
/// Where a format description has the server's start time.
const CREATED: std::ops::Range<usize> = 71..75;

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
    tables: BTreeMap<[u8; TABLE_ID_BYTES], Option<Vec<u8>>>,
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
        let kind = *raw.get(4)?;
        match kind {
            15 => return self.format(raw),
            27 => return Some(Event::Heartbeat),
            // Stop, rotate, annotation, checkpoint, GTID list and start of encryption.
            3 | 4 | 160 | 161 | 163 | 164 => return Some(Event::Ignored),
            _ => {}
        }
        let event = if self.checksums {
            let (event, checksum) = raw.split_last_chunk()?;
            (crc32fast::hash(event) == u32::from_le_bytes(*checksum)).then_some(event)?
        } else {
            raw
        };
        let (header, body) = event.split_at_checked(HEADER_BYTES)?;
        Some(match kind {
            2 => Event::Query(Query::decode(header, body)?),
            16 => Event::Commit,
            19 => {
                let database = body.get(9..9 + usize::from(*body.get(8)?))?;
                let map = self
                    .scope
                    .includes(&String::from_utf8_lossy(database))
                    .then(|| raw.to_vec());
                self.tables.insert(*body.first_chunk()?, map);
                Event::Ignored
            }
            23..=25 => self.rows(event, body)?,
            162 => {
                self.tables.clear();
                begin(header, body)?
            }
            // INSERT_ID, RAND(), user variables and LOAD DATA.
            5 | 9 | 11 | 13 | 14 | 17 | 18 => Event::Unsupported(STATEMENT_FORMAT),
            26 => Event::Unsupported("an incident event: the source could not log a change"),
            165..=171 => Event::Unsupported("a compressed event (set log_bin_compress=OFF)"),
            _ => Event::Unsupported("an event of an unknown type"),
        })
    }

    fn format(&mut self, raw: &[u8]) -> Option<Event> {
        let mut event = raw.split_last_chunk::<4>()?.0.to_vec();
        self.checksums = *event.last()? == 1;
        // Without the in-use flag and the start time, applying it has no side effects.
        *event.get_mut(17)? &= !1;
        event.get_mut(CREATED)?.fill(0);
        event.extend(crc32fast::hash(&event).to_le_bytes());
        Some(Event::Format(event))
    }

    /// Marks each row event as the end of a statement, so that a statement of any size is applied in bounded memory.
    fn rows(&self, event: &[u8], body: &[u8]) -> Option<Event> {
        let Some(map) = self.tables.get(body.first_chunk::<TABLE_ID_BYTES>()?)? else {
            return Some(Event::Ignored);
        };
        let mut events = [map.as_slice(), event].concat();
        *events.get_mut(map.len() + HEADER_BYTES + TABLE_ID_BYTES)? |= 1;
        if self.checksums {
            events.extend(crc32fast::hash(&events[map.len()..]).to_le_bytes());
        }
        Some(Event::Rows(events))
    }
}

fn begin(header: &[u8], mut body: &[u8]) -> Option<Event> {
    const STANDALONE: u8 = 1;
    const HAS_COMMIT_ID: u8 = 2;
    const TRANSACTIONAL: u8 = 4;
    const DDL: u8 = 32;
    const XA: u8 = 64 | 128;
    const TWO_PHASE_ALTER: u8 = 2 | 4 | 8;
    let gtid = Gtid {
        server: header.get(5..)?.try_get_u32_le().ok()?,
        seq: body.try_get_u64_le().ok()?,
        domain: body.try_get_u32_le().ok()?,
    };
    let flags = body.try_get_u8().ok()?;
    if flags & XA != 0 {
        return Some(Event::Unsupported("a two-phase XA transaction"));
    }
    let extra = body.get(if flags & HAS_COMMIT_ID == 0 { 0 } else { 8 });
    if extra.is_some_and(|extra| extra & TWO_PHASE_ALTER != 0) {
        return Some(Event::Unsupported("a two-phase ALTER (set binlog_alter_two_phase=OFF)"));
    }
    Some(Event::Begin(Group {
        gtid,
        standalone: flags & STANDALONE != 0,
        transactional: flags & (TRANSACTIONAL | DDL | STANDALONE) == TRANSACTIONAL,
    }))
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
        event.extend(crc32fast::hash(&event).to_le_bytes());
        assert!(matches!(decoder.decode(&event), Some(Event::Begin(_))));
        for length in 0..event.len() {
            assert!(decoder.decode(&event[..length]).is_none(), "{length}");
        }
        event[20] ^= 1;
        assert!(decoder.decode(&event).is_none());
    }
}
