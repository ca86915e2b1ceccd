//! Other spellings of a value whose meaning is evident: `4Gi` for a size, `5s` for a duration, `localhost` in an address.

use jiff::{Span, SpanRelativeTo};

/// The unit implied by the suffix of a field's name.
#[derive(Debug, Clone, Copy)]
pub(super) enum Unit {
    Size { name: &'static str, bytes: u64 },
    Time { name: &'static str, millis: i128 },
}

impl Unit {
    pub(super) fn of(field: &str) -> Option<Self> {
        let size = |name, bytes| Some(Self::Size { name, bytes });
        let time = |name, millis| Some(Self::Time { name, millis });
        match field.rsplit(['_', '.']).next()? {
            "mib" | "mb" => size("MiB", 1 << 20),
            "gib" => size("GiB", 1 << 30),
            "ms" => time("milliseconds", 1),
            "s" => time("seconds", 1000),
            "days" => time("days", 24 * 3600 * 1000),
            _ => None,
        }
    }

    /// Describes the values that a field with this unit accepts.
    pub(super) fn expected(self) -> String {
        match self {
            Self::Size { name, .. } => format!("a whole number of {name}, or a size in binary units such as `4Gi`"),
            Self::Time { name, .. } => {
                format!("a whole number of {name}, plain or with one of the units ms, s, m, h and d")
            }
        }
    }

    /// A regular expression that matches every text which a field with this unit accepts, and few others.
    pub(super) const fn pattern(self) -> &'static str {
        match self {
            Self::Size { .. } => "^[0-9.]+ *([KkMmGgTt][Ii][Bb]?)?$",
            Self::Time { .. } => "^[0-9Pp]",
        }
    }

    /// Never rounds. `4G` is refused because it is decimal in Kubernetes and binary in MariaDB.
    fn convert(self, text: &str) -> Option<String> {
        match self {
            Self::Size { bytes, .. } => {
                let (number, suffix) = text.split_at(text.find(char::is_alphabetic)?);
                let suffix = suffix.to_ascii_lowercase();
                let mut powers = ["ki", "mi", "gi", "ti"].into_iter().zip(1..);
                let (_, power) = powers.find(|(name, _)| *name == suffix.trim_end_matches('b'))?;
                let count = number.trim().parse::<f64>().ok()? * 1024_f64.powi(power) / bytes as f64;
                (count >= 0.0 && count.fract() == 0.0).then(|| count.to_string())
            }
            // `1,500s` could be a fraction or thousands.
            Self::Time { .. } if text.contains(',') => None,
            Self::Time { millis, .. } => {
                let span: Span = text.parse().ok()?;
                let nanos = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.as_nanos();
                let unit = millis * 1_000_000;
                (nanos >= 0 && nanos % unit == 0).then(|| (nanos / unit).to_string())
            }
        }
    }
}

/// The canonical spelling of `text`, which the type of `field` has rejected. `None` if its meaning is not evident.
pub(super) fn canonical(field: &str, text: &str) -> Option<String> {
    match text.split_once(':') {
        Some((host, port)) if host.eq_ignore_ascii_case("localhost") => {
            Some(format!("127.0.0.1:{}", port.parse::<u16>().ok()?))
        }
        Some(_) => None,
        None => Unit::of(field)?.convert(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_and_unambiguous_values_are_converted() {
        for (field, text, expected) in [
            ("a.memory_mib", "4Gi", Some("4096")),
            ("size_mb", "1.5 GiB", Some("1536")),
            ("wait_ms", "1.5s", Some("1500")),
            ("grace_s", "1h 30m", Some("5400")),
            ("binlog_days", "14d", Some("14")),
            ("listen.rw", "localhost:3306", Some("127.0.0.1:3306")),
            ("memory_mib", "4G", None),
            ("memory_mib", "5s", None),
            ("quarantine_gib", "512Mi", None),
            ("grace_s", "500ms", None),
            ("wait_ms", "1,500s", None),
            ("wait_ms", "-1s", None),
            ("nodes", "3s", None),
        ] {
            assert_eq!(canonical(field, text).as_deref(), expected, "{field}: {text}");
        }
    }
}
