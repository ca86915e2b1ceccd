//! The variable values that a session starts with.
//!
//! `SET GLOBAL` changes them on one server, for new sessions only. A session therefore reads them at its login, and sets those that
//! differ on every other connection that it uses.

use std::sync::LazyLock;

use super::journal::set_variable;
use crate::sql::variables::SESSION_DEFAULTS;

const SEPARATOR: char = '|';
const ISOLATION: &str = "tx_isolation";

static GLOBAL: LazyLock<String> = LazyLock::new(|| expression("GLOBAL"));
static SESSION_10: LazyLock<String> = LazyLock::new(|| expression("SESSION"));
/// MariaDB 11 warns about the old name, and the client would see that warning.
static SESSION_11: LazyLock<String> = LazyLock::new(|| SESSION_10.replace(ISOLATION, "transaction_isolation"));

/// The values of [`SESSION_DEFAULTS`], in that order. Empty if they are unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SessionDefaults(Box<str>);

impl SessionDefaults {
    /// The SQL expression for a server's global values.
    pub(crate) fn of_server() -> &'static str {
        &GLOBAL
    }

    /// The SQL expression for a connection's values, on a server with this version string.
    pub(crate) fn of_connection(version: &str) -> &'static str {
        if version.trim_start_matches("5.5.5-").starts_with("10.") {
            &SESSION_10
        } else {
            &SESSION_11
        }
    }

    /// Values that a server did not report.
    pub(crate) fn unknown() -> Self {
        Self::default()
    }

    pub(crate) fn is_unknown(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads the result of either expression.
    pub(crate) fn parse(value: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(value).ok()?;
        (text.split(SEPARATOR).count() == SESSION_DEFAULTS.len()).then(|| Self(text.into()))
    }

    /// Each variable with its value.
    pub(crate) fn values(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let values = self.0.split(SEPARATOR).filter(|_| !self.0.is_empty());
        SESSION_DEFAULTS.into_iter().zip(values)
    }

    /// The statements that give these values to a connection that has `present`.
    pub(crate) fn statements(&self, present: &Self) -> Vec<String> {
        if self == present {
            return Vec::new();
        }
        let mut present = present.values();
        let differing = self.values().filter(|wanted| present.next() != Some(*wanted));
        let statement = |(name, value): (&str, &str)| match name {
            ISOLATION => format!("SET SESSION TRANSACTION ISOLATION LEVEL {}", value.replace('-', " ")),
            _ => set_variable(name, Some(value)),
        };
        differing.map(statement).collect()
    }

    /// Every variable is `0`, except these.
    #[cfg(test)]
    pub(crate) fn with(values: &[(&str, &str)]) -> Self {
        let value = |name| values.iter().find(|it| it.0 == name).map_or("0", |it| it.1);
        Self(SESSION_DEFAULTS.map(value).join("|").into())
    }
}

fn expression(scope: &str) -> String {
    let variables = SESSION_DEFAULTS.map(|name| format!("@@{scope}.{name}"));
    format!("CONCAT_WS('{SEPARATOR}',{})", variables.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_differing_values_are_set() {
        let server = SessionDefaults::with(&[("time_zone", "SYSTEM"), (ISOLATION, "REPEATABLE-READ")]);
        let session = SessionDefaults::with(&[("time_zone", "+09:00"), (ISOLATION, "READ-COMMITTED")]);
        assert_eq!(
            session.statements(&server),
            [
                "SET SESSION time_zone='+09:00'",
                "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED"
            ]
        );
        assert!(server.statements(&server).is_empty());
    }

    #[test]
    fn unknown_values_are_not_set_and_never_assumed() {
        let (known, unknown) = (SessionDefaults::with(&[]), SessionDefaults::default());
        assert!(unknown.statements(&known).is_empty());
        assert_eq!(known.statements(&unknown).len(), SESSION_DEFAULTS.len());
        assert_eq!(SessionDefaults::parse(b"ON|1"), None);
    }
}
