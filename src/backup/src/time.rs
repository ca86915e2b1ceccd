//! Wall-clock time, which labels backups and restore points.

use jiff::Timestamp;
use quorate_model::UnixMillis;

/// The current time.
pub fn now() -> UnixMillis {
    UnixMillis(u64::try_from(Timestamp::now().as_millisecond()).unwrap_or_default())
}

/// Formats a time as RFC 3339 in UTC.
pub fn rfc3339(time: UnixMillis) -> String {
    timestamp(time).to_string()
}

pub(crate) fn timestamp(time: UnixMillis) -> Timestamp {
    Timestamp::from_millisecond(i64::try_from(time.0).unwrap_or(i64::MAX)).unwrap_or(Timestamp::MAX)
}
