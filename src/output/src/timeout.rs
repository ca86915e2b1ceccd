//! Parses `--timeout`: a duration such as `90s` or `5m`, or a bare number in the command's own unit.

use std::time::Duration;

use jiff::SignedDuration;

/// Longer timeouts are shortened to this, so that a deadline cannot overflow.
const TIMEOUT_MAX: Duration = Duration::from_secs(u32::MAX as u64);

/// Parses a timeout whose bare number counts seconds.
pub fn seconds(text: &str) -> Result<Duration, String> {
    parse(text, Duration::from_secs(1), "seconds")
}

/// Parses a timeout whose bare number counts minutes.
pub fn minutes(text: &str) -> Result<Duration, String> {
    parse(text, Duration::from_secs(60), "minutes")
}

/// Describes a timeout in minutes, or in seconds if it is no whole number of minutes.
pub fn describe(timeout: Duration) -> String {
    if timeout.as_millis().is_multiple_of(60_000) {
        format!("{} minutes", timeout.as_secs() / 60)
    } else {
        format!("{} s", timeout.as_secs_f64())
    }
}

fn parse(text: &str, unit: Duration, unit_name: &str) -> Result<Duration, String> {
    let number = text.parse::<u64>().ok();
    number
        .map(|count| unit.saturating_mul(count.try_into().unwrap_or(u32::MAX)))
        .or_else(|| text.parse::<SignedDuration>().ok()?.try_into().ok())
        .map(|timeout| timeout.min(TIMEOUT_MAX))
        .ok_or_else(|| format!("use a duration such as 90s, 5m or 2h, or a whole number of {unit_name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bare_number_depends_on_the_command() {
        assert_eq!(seconds("5"), Ok(Duration::from_secs(5)));
        assert_eq!(minutes("5"), Ok(Duration::from_secs(300)));
        for (text, ms) in [
            ("0", 0),
            ("250ms", 250),
            ("90s", 90_000),
            ("5m", 300_000),
            ("1h 30m", 5_400_000),
        ] {
            let expected = Ok(Duration::from_millis(ms));
            assert_eq!((&seconds(text), &minutes(text)), (&expected, &expected), "{text}");
        }
    }

    #[test]
    fn bad_input_is_refused_with_the_unit() {
        for text in [
            "",
            " ",
            "s",
            "-5",
            "-5s",
            "5s ago",
            "1.5",
            "5x",
            "1e3",
            "soon",
            "99999999999999999999999",
        ] {
            assert!(seconds(text).unwrap_err().ends_with("seconds"), "{text}");
            assert!(minutes(text).unwrap_err().ends_with("minutes"), "{text}");
        }
    }

    #[test]
    fn a_huge_timeout_is_shortened() {
        assert_eq!(minutes(&u64::MAX.to_string()), Ok(TIMEOUT_MAX));
        assert_eq!(seconds("9999999999h"), Ok(TIMEOUT_MAX));
    }

    #[test]
    fn a_description_does_not_round() {
        assert_eq!(describe(Duration::from_secs(1800)), "30 minutes");
        assert_eq!(describe(Duration::from_secs(90)), "90 s");
    }
}
