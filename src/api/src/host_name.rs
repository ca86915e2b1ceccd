//! The name of a machine.

use std::fmt;
use std::str::FromStr;

/// The longest DNS name, and so the longest name of a Kubernetes node.
const BYTES_MAX: usize = 253;

/// The one name of a machine, shared by all processes on it. It is safe to print, and is never resolved.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostName(String);

/// The text is not a [`HostName`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected 1 to {BYTES_MAX} letters, digits or characters of `-_.:`")]
pub struct InvalidHostName;

impl FromStr for HostName {
    type Err = InvalidHostName;

    fn from_str(text: &str) -> Result<Self, InvalidHostName> {
        let is_plain = text.chars().all(|it| it.is_ascii_alphanumeric() || "-_.:".contains(it));
        if is_plain && (1..=BYTES_MAX).contains(&text.len()) {
            return Ok(Self(text.to_owned()));
        }
        Err(InvalidHostName)
    }
}

impl fmt::Display for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_bounded_and_printable() {
        for name in ["db1", "ip-10-0-0-1.ec2.internal", "DB_1", &"a".repeat(BYTES_MAX)] {
            assert_eq!(name.parse::<HostName>().unwrap().to_string(), name);
        }
        for name in [
            "",
            "db 1",
            "db1\n",
            "\u{1b}[2J",
            "<b>",
            "db\u{202e}1",
            &"a".repeat(BYTES_MAX + 1),
        ] {
            assert_eq!(name.parse::<HostName>(), Err(InvalidHostName), "{name:?}");
        }
    }
}
