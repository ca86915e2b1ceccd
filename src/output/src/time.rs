//! Formats and parses timestamps and durations.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use quorate_model::UnixMillis;

/// Formats a timestamp in this machine's time zone.
pub fn moment(unix_ms: u64) -> String {
    i64::try_from(unix_ms)
        .ok()
        .and_then(|ms| Timestamp::from_millisecond(ms).ok())
        .map_or_else(
            || "?".to_owned(),
            |at| {
                at.to_zoned_datetime(TimeZone::system())
                    .strftime("%Y-%m-%d %H:%M:%S%.3f")
                    .to_string()
            },
        )
}

/// Formats a duration in the most readable unit.
pub fn span(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms} ms"),
        1_000..60_000 => format!("{}.{} s", ms / 1_000, ms % 1_000 / 100),
        60_000..3_600_000 => format!("{} min {} s", ms / 60_000, ms % 60_000 / 1_000),
        _ => format!("{} h {} min", ms / 3_600_000, ms % 3_600_000 / 60_000),
    }
}

/// Parses RFC 3339. The offset is required: a guessed time zone would restore the wrong hour.
pub fn parse_time(text: &str) -> Result<UnixMillis, String> {
    let time = text.trim().parse::<Timestamp>().ok();
    let millis = time.and_then(|time| u64::try_from(time.as_millisecond()).ok());
    millis.map(UnixMillis).ok_or_else(|| {
        "use RFC 3339 with a time zone, such as 2026-03-01T14:05:00Z or 2026-03-01T15:05:00+01:00".to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_read_well() {
        assert_eq!(span(999), "999 ms");
        assert_eq!(span(1_250), "1.2 s");
        assert_eq!(span(61_000), "1 min 1 s");
        assert_eq!(span(7_260_000), "2 h 1 min");
    }

    #[test]
    fn a_time_needs_a_zone_and_is_rounded_down() {
        for text in ["1970-01-01T00:00:01.5Z", "1970-01-01 01:00:01.5009+01:00"] {
            assert_eq!(parse_time(text), Ok(UnixMillis(1500)), "{text}");
        }
        for text in [
            "",
            "2026-03-01",
            "2026-03-01T14:05:00",
            "2026-02-30T14:05:00Z",
            "1969-01-01T00:00:00Z",
        ] {
            assert!(parse_time(text).is_err(), "{text}");
        }
    }
}
