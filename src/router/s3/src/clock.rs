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
const REQUEST_ID_SKEW_MAX_MS: u64 = 2000;
/// `Date` has whole seconds.
const DATE_STEP: i64 = 1000;

/// The bounds of a gateway's clock minus the router's, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClockOffset {
    min: i64,
    max: i64,
}

impl ClockOffset {
    /// Estimates the offset from a response's headers, the time its request was sent, and the time it arrived.
    pub(super) fn of(headers: &HeaderMap, sent: UnixMillis, received: UnixMillis) -> Option<Self> {
        let date = headers.get(DATE)?.to_str().ok()?;
        let date = httpdate::parse_http_date(date).ok()?.duration_since(UNIX_EPOCH).ok()?;
        let date = u64::try_from(date.as_millis()).ok()?;
        let (reported, step) = match precise(headers).filter(|it| it.abs_diff(date) <= REQUEST_ID_SKEW_MAX_MS) {
            Some(precise) => (precise, 1),
            None => (date, DATE_STEP),
        };
        let reported = i64::try_from(reported).ok()?;
        Some(Self {
            min: reported - i64::try_from(received.0).ok()?,
            max: reported + step - i64::try_from(sent.0).ok()?,
        })
    }

    /// The bounds that cover both gateways.
    pub(super) fn union(self, other: Self) -> Self {
        Self {
            min: self.min.min(other.min),
            max: self.max.max(other.max),
        }
    }

    /// How far the clocks may be apart.
    pub(super) fn spread(self) -> Duration {
        Duration::from_millis(self.max.abs_diff(self.min))
    }

    /// The latest second that any gateway's clock may show.
    pub(super) fn latest_second(self, now: UnixMillis) -> u64 {
        now.0.saturating_add_signed(self.max) / 1000
    }

    /// The last second that has ended on every gateway's clock.
    pub(super) fn last_elapsed_second(self, now: UnixMillis) -> u64 {
        (now.0.saturating_add_signed(self.min) / 1000).saturating_sub(1)
    }

    /// The time until `second` has ended on every gateway's clock.
    pub(super) fn until_after(self, second: u64, now: UnixMillis) -> Duration {
        let slowest = now.0.saturating_add_signed(self.min);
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
    fn a_request_id_gives_a_more_precise_time_than_a_date() {
        let reported = u64::from_str_radix(&ID[..16], 16).unwrap() / 1_000_000;
        let at = |ms: u64| UnixMillis(reported + ms);
        let offset = ClockOffset::of(&response(RESPONSE_DATE, Some(ID)), at(0), at(3)).unwrap();
        assert_eq!((offset.min, offset.max), (-3, 1));
        let dated = ClockOffset::of(&response(RESPONSE_DATE, None), at(0), at(3)).unwrap();
        assert!(dated.min <= offset.min && dated.max >= offset.max, "{dated:?}");
        let foreign = ClockOffset::of(&response(RESPONSE_DATE, Some("0000000000000000AAAA")), at(0), at(3));
        assert_eq!(foreign, Some(dated));
    }

    #[test]
    fn a_write_after_the_wait_has_a_later_timestamp() {
        // One gateway is two seconds behind, the other one ahead.
        let both = ClockOffset { min: -2010, max: -2000 }.union(ClockOffset { min: 990, max: 1000 });
        let now = UnixMillis(1_000_500);
        let latest_second = both.latest_second(now);
        assert_eq!(latest_second, 1001);
        let wait = u64::try_from(both.until_after(latest_second, now).as_millis()).unwrap();
        let slow_clock = (now.0 + wait - 2010) / 1000;
        assert_eq!(slow_clock, latest_second + 1);
        let last_elapsed_second = both.last_elapsed_second(now);
        assert!(
            both.until_after(last_elapsed_second, now).is_zero()
                && !both.until_after(last_elapsed_second + 1, now).is_zero()
        );
    }
}
