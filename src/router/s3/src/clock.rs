//! Estimates the offset between a gateway's clock and the router's.
//!
//! An object's modification time comes from the gateway that wrote it. A condition on that time ([`super::race`]) is
//! safe only if the offsets of all gateways are known.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http::HeaderMap;
use http::header::DATE;
use quorate_model::UnixMillis;

/// SeaweedFS begins its request ids with the time, as 16 hexadecimal digits of nanoseconds.
const REQUEST_ID: &str = "x-amz-request-id";
const NANOS_DIGITS: usize = 16;
/// A request id whose time differs from the response's `Date` by more milliseconds than this is not from SeaweedFS.
const ID_OFF_MAX: u64 = 2000;
/// `Date` has whole seconds.
const DATE_STEP: i64 = 1000;

/// The bounds of a gateway's clock minus the router's, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Offset {
    least: i64,
    most: i64,
}

impl Offset {
    /// Estimates the offset from a response's headers, the time its request was sent, and the time it arrived.
    pub(super) fn of(headers: &HeaderMap, sent: UnixMillis, received: UnixMillis) -> Option<Self> {
        let date = headers.get(DATE)?.to_str().ok()?;
        let date = httpdate::parse_http_date(date).ok()?.duration_since(UNIX_EPOCH).ok()?;
        let date = u64::try_from(date.as_millis()).ok()?;
        let (reported, step) = match precise(headers).filter(|it| it.abs_diff(date) <= ID_OFF_MAX) {
            Some(precise) => (precise, 1),
            None => (date, DATE_STEP),
        };
        let reported = i64::try_from(reported).ok()?;
        Some(Self {
            least: reported - i64::try_from(received.0).ok()?,
            most: reported + step - i64::try_from(sent.0).ok()?,
        })
    }

    /// The bounds that cover both gateways.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            least: self.least.min(other.least),
            most: self.most.max(other.most),
        }
    }

    /// How far the clocks may be apart.
    pub(super) fn spread(self) -> Duration {
        Duration::from_millis(self.most.abs_diff(self.least))
    }

    /// The latest second that any gateway's clock may show.
    pub(super) fn latest(self, now: UnixMillis) -> u64 {
        now.0.saturating_add_signed(self.most) / 1000
    }

    /// The last second that has ended on every gateway's clock.
    pub(super) fn passed(self, now: UnixMillis) -> u64 {
        (now.0.saturating_add_signed(self.least) / 1000).saturating_sub(1)
    }

    /// The time until `second` has ended on every gateway's clock.
    pub(super) fn until_after(self, second: u64, now: UnixMillis) -> Duration {
        let slowest = now.0.saturating_add_signed(self.least);
        Duration::from_millis((second + 1).saturating_mul(1000).saturating_sub(slowest))
    }
}

/// The time in the request id, in milliseconds since the Unix epoch.
fn precise(headers: &HeaderMap) -> Option<u64> {
    let digits = headers.get(REQUEST_ID)?.to_str().ok()?.get(..NANOS_DIGITS)?;
    u64::from_str_radix(digits, 16).ok().map(|nanos| nanos / 1_000_000)
}

/// Formats a Unix time as an HTTP date.
pub(super) fn http_date(second: u64) -> String {
    httpdate::fmt_http_date(SystemTime::UNIX_EPOCH + Duration::from_secs(second))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(date: &'static str, id: Option<&'static str>) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(DATE, date.parse().unwrap());
        if let Some(id) = id {
            headers.insert(REQUEST_ID, id.parse().unwrap());
        }
        headers
    }

    /// The `Date` of a 4.18 response whose request id has 23:13:48.998.
    const RESPONSE_DATE: &str = "Tue, 22 Dec 2026 23:13:48 GMT";
    const ID: &str = "18F3B666A65A94BFC5DBEBB6";

    #[test]
    fn a_request_id_tells_the_time_better_than_a_date() {
        let reported = u64::from_str_radix(&ID[..16], 16).unwrap() / 1_000_000;
        let at = |ms: u64| UnixMillis(reported + ms);
        let offset = Offset::of(&response(RESPONSE_DATE, Some(ID)), at(0), at(3)).unwrap();
        assert_eq!((offset.least, offset.most), (-3, 1));
        let dated = Offset::of(&response(RESPONSE_DATE, None), at(0), at(3)).unwrap();
        assert!(dated.least <= offset.least && dated.most >= offset.most, "{dated:?}");
        let foreign = Offset::of(&response(RESPONSE_DATE, Some("0000000000000000AAAA")), at(0), at(3));
        assert_eq!(foreign, Some(dated));
    }

    #[test]
    fn whoever_writes_after_the_wait_writes_later() {
        // One gateway is two seconds behind, the other one ahead.
        let both = Offset {
            least: -2010,
            most: -2000,
        }
        .or(Offset { least: 990, most: 1000 });
        let now = UnixMillis(1_000_500);
        let latest = both.latest(now);
        assert_eq!(latest, 1001);
        let wait = u64::try_from(both.until_after(latest, now).as_millis()).unwrap();
        let slow_clock = (now.0 + wait - 2010) / 1000;
        assert_eq!(slow_clock, latest + 1);
        let passed = both.passed(now);
        assert!(both.until_after(passed, now).is_zero() && !both.until_after(passed + 1, now).is_zero());
    }
}
