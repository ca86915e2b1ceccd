//! The question that the monitor asks, and how its answer is read. Pure.

use bytes::Bytes;
use quorate_model::{Epoch, Moment};

use super::lag::{Beat, Reading};

/// One row: applied from a primary, logged, newest heartbeat, and what new sessions begin with.
pub(crate) const QUESTION: &str = "SELECT @@GLOBAL.gtid_slave_pos, @@GLOBAL.gtid_binlog_pos, \
    (SELECT CONCAT(epoch, ':', beat) FROM quorate.heartbeat WHERE id = 1), \
    FIND_IN_SET('ANSI_QUOTES', @@GLOBAL.sql_mode) > 0, @@GLOBAL.sql_auto_is_null, @@GLOBAL.tx_isolation";
/// The query for the [read index](super::read_index).
pub(crate) const INDEX_QUERY: &str = "SELECT @@GLOBAL.gtid_binlog_pos";

/// What a node is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Primary,
    Replica,
}

/// What sessions that begin now have, of what their texts may mean.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Globals {
    /// Whether `"x"` is a name.
    pub(crate) ansi_quotes: bool,
    /// Whether `IS NULL` may mean the last id.
    pub(crate) auto_is_null: bool,
    /// See [`is_read_committed`].
    pub(crate) read_committed: bool,
}

/// What the answer says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(crate) reading: Reading,
    pub(crate) globals: Globals,
}

/// The answer; none if it is not one.
pub(crate) fn parse(rows: &[Vec<Option<Bytes>>], role: Role, asked: Moment) -> Option<Answer> {
    let [row] = rows else {
        return None;
    };
    let [applied, logged, beat, ansi_quotes, auto_is_null, isolation] = row.as_slice() else {
        return None;
    };
    let position = match role {
        Role::Primary => logged,
        Role::Replica => applied,
    };
    let reading = Reading {
        asked,
        sequence: sequence(text(position.as_ref())?),
        beat: beat.as_ref().and_then(|beat| parse_beat(text(Some(beat))?)),
    };
    Some(Answer {
        reading,
        globals: Globals {
            ansi_quotes: text(ansi_quotes.as_ref())? == "1",
            auto_is_null: text(auto_is_null.as_ref())? == "1",
            read_committed: is_read_committed(isolation.as_ref()?),
        },
    })
}

/// The reply to [`INDEX_QUERY`].
pub(crate) fn parse_index(rows: &[Vec<Option<Bytes>>]) -> Option<u64> {
    text(rows.first()?.first()?.as_ref()).map(sequence)
}

/// Whether a transaction at this isolation level sees commits made after its first read.
pub(crate) fn is_read_committed(isolation: &[u8]) -> bool {
    matches!(isolation, b"READ-COMMITTED" | b"READ-UNCOMMITTED")
}

/// The sequence number of domain 0 in a list such as `0-1-1000000000042,7-3-9`; 0 if it has none.
pub(crate) fn sequence(position: &str) -> u64 {
    position
        .split(',')
        .find_map(|gtid| gtid.trim().strip_prefix("0-")?.rsplit_once('-')?.1.parse().ok())
        .unwrap_or_default()
}

fn parse_beat(text: &str) -> Option<Beat> {
    let (epoch, beat) = text.split_once(':')?;
    Some(Beat {
        epoch: Epoch(epoch.parse().ok()?),
        written_ms: beat.parse().ok()?,
    })
}

fn text(cell: Option<&Bytes>) -> Option<&str> {
    std::str::from_utf8(cell?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(cells: [Option<&'static str>; 5]) -> Vec<Vec<Option<Bytes>>> {
        let cells = cells.into_iter().chain([Some("READ-COMMITTED")]);
        vec![cells.map(|cell| cell.map(Bytes::from)).collect()]
    }

    #[test]
    fn each_role_has_its_own_position() {
        let rows = row([
            Some("0-1-7"),
            Some("3-1-99,0-2-8"),
            Some("2:1234"),
            Some("1"),
            Some("0"),
        ]);
        let of = |role| parse(&rows, role, Moment::ZERO).unwrap().reading;
        assert_eq!((of(Role::Replica).sequence, of(Role::Primary).sequence), (7, 8));
        let beat = of(Role::Replica).beat.unwrap();
        assert_eq!((beat.epoch, beat.written_ms), (Epoch(2), 1234));
        let globals = parse(&rows, Role::Primary, Moment::ZERO).unwrap().globals;
        assert!(globals.ansi_quotes && !globals.auto_is_null && globals.read_committed);
    }

    #[test]
    fn a_new_server_has_no_position_and_no_heartbeat() {
        let answer = parse(
            &row([Some(""), Some(""), None, Some("0"), Some("1")]),
            Role::Replica,
            Moment::ZERO,
        )
        .unwrap();
        assert_eq!((answer.reading.sequence, answer.reading.beat), (0, None));
        assert!(!answer.globals.ansi_quotes && answer.globals.auto_is_null);
        assert_eq!(
            parse(
                &row([None, Some(""), None, Some("0"), Some("0")]),
                Role::Replica,
                Moment::ZERO
            ),
            None
        );
        assert_eq!(parse(&[], Role::Replica, Moment::ZERO), None);
    }

    #[test]
    fn only_the_first_domain_counts() {
        assert_eq!(sequence("10-1-5, 0-3-6"), 6);
        assert_eq!(sequence("10-1-5"), 0);
        assert_eq!(sequence("0-1-rubbish"), 0);
    }
}
