//! The monitor's queries, and the parsing of their results. No I/O.

use std::sync::LazyLock;

use bytes::Bytes;
use quorate_model::{Epoch, Moment};

use super::lag::{Heartbeat, PollSample};
use crate::session::defaults::SessionDefaults;

/// Returns one row: the applied position, the binlog position, the latest heartbeat, and the defaults for new sessions.
pub(crate) static POLL_QUERY: LazyLock<String> = LazyLock::new(|| {
    format!(
        "SELECT @@GLOBAL.gtid_slave_pos, @@GLOBAL.gtid_binlog_pos, \
         (SELECT CONCAT(epoch, ':', beat) FROM quorate.heartbeat WHERE id = 1), {}",
        SessionDefaults::of_server()
    )
});
/// The query for the [read index](super::read_index).
pub(crate) const INDEX_QUERY: &str = "SELECT @@GLOBAL.gtid_binlog_pos";

/// A node's replication role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Primary,
    Replica,
}

/// The parsed result of `POLL_QUERY`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PollResult {
    pub(crate) reading: PollSample,
    pub(crate) defaults: SessionDefaults,
}

/// Parses the result of `POLL_QUERY`; `None` if it is malformed.
pub(crate) fn parse(rows: &[Vec<Option<Bytes>>], role: Role, sent_at: Moment) -> Option<PollResult> {
    let [row] = rows else {
        return None;
    };
    let [applied, logged, heartbeat, defaults] = row.as_slice() else {
        return None;
    };
    let position = match role {
        Role::Primary => logged,
        Role::Replica => applied,
    };
    let reading = PollSample {
        sent_at,
        sequence: sequence(text(position.as_ref())?),
        heartbeat: heartbeat
            .as_ref()
            .and_then(|heartbeat| parse_heartbeat(text(Some(heartbeat))?)),
    };
    Some(PollResult {
        reading,
        defaults: defaults.as_deref().and_then(SessionDefaults::parse).unwrap_or_default(),
    })
}

/// Parses the result of [`INDEX_QUERY`].
pub(crate) fn parse_index(rows: &[Vec<Option<Bytes>>]) -> Option<u64> {
    text(rows.first()?.first()?.as_ref()).map(sequence)
}

/// The sequence number of domain 0 in a list such as `0-1-1000000000042,7-3-9`; 0 if it has none.
pub(crate) fn sequence(position: &str) -> u64 {
    position
        .split(',')
        .find_map(|gtid| gtid.trim().strip_prefix("0-")?.rsplit_once('-')?.1.parse().ok())
        .unwrap_or_default()
}

fn parse_heartbeat(text: &str) -> Option<Heartbeat> {
    let (epoch, heartbeat) = text.split_once(':')?;
    Some(Heartbeat {
        epoch: Epoch(epoch.parse().ok()?),
        written_ms: heartbeat.parse().ok()?,
    })
}

fn text(cell: Option<&Bytes>) -> Option<&str> {
    std::str::from_utf8(cell?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::variables::SESSION_DEFAULTS;

    fn row(cells: [Option<&'static str>; 3]) -> Vec<Vec<Option<Bytes>>> {
        let defaults = Bytes::from(SESSION_DEFAULTS.map(|_| "0").join("|"));
        let cells = cells.into_iter().map(|cell| cell.map(Bytes::from));
        vec![cells.chain([Some(defaults)]).collect()]
    }

    #[test]
    fn each_role_has_its_own_position() {
        let rows = row([Some("0-1-7"), Some("3-1-99,0-2-8"), Some("2:1234")]);
        let of = |role| parse(&rows, role, Moment::ZERO).unwrap().reading;
        assert_eq!((of(Role::Replica).sequence, of(Role::Primary).sequence), (7, 8));
        let heartbeat = of(Role::Replica).heartbeat.unwrap();
        assert_eq!((heartbeat.epoch, heartbeat.written_ms), (Epoch(2), 1234));
        let answer = parse(&rows, Role::Primary, Moment::ZERO).unwrap();
        assert_eq!(answer.defaults, SessionDefaults::with(&[]));
    }

    #[test]
    fn a_new_server_has_no_position_and_no_heartbeat() {
        let answer = parse(&row([Some(""), Some(""), None]), Role::Replica, Moment::ZERO).unwrap();
        assert_eq!((answer.reading.sequence, answer.reading.heartbeat), (0, None));
        assert_eq!(parse(&row([None, Some(""), None]), Role::Replica, Moment::ZERO), None);
        assert_eq!(parse(&[], Role::Replica, Moment::ZERO), None);
    }

    #[test]
    fn only_the_first_domain_counts() {
        assert_eq!(sequence("10-1-5, 0-3-6"), 6);
        assert_eq!(sequence("10-1-5"), 0);
        assert_eq!(sequence("0-1-rubbish"), 0);
    }
}
