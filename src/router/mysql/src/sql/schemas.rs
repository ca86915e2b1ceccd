//! Recognises tables that describe the queried server or connection instead of replicated data.

use super::lex::Dialect;
use super::names::names;
use super::word::{is, is_any};

const INFORMATION_SCHEMA: &str = "INFORMATION_SCHEMA";
/// The reason for running a read of a per-connection table where the previous statement ran.
pub(crate) const OF_ITS_CONNECTION: &str = "per-connection statistics";
/// Schemas whose tables all describe one server. `mysql` is included because events are disabled on replicas and each
/// server has its own logs.
const OF_SERVERS: [&str; 3] = ["PERFORMANCE_SCHEMA", "SYS", "MYSQL"];

/// Tables of `information_schema` that are the same on every server, apart from replication lag. `EVENTS` is excluded,
/// because events are disabled on replicas.
const OF_THE_DATA: [&str; 31] = [
    "APPLICABLE_ROLES",
    "CHARACTER_SETS",
    "CHECK_CONSTRAINTS",
    "COLLATIONS",
    "COLLATION_CHARACTER_SET_APPLICABILITY",
    "COLUMNS",
    "COLUMN_PRIVILEGES",
    "ENABLED_ROLES",
    "GEOMETRY_COLUMNS",
    "KEYWORDS",
    "KEY_COLUMN_USAGE",
    "KEY_PERIOD_USAGE",
    "PARAMETERS",
    "PARTITIONS",
    "PERIODS",
    "REFERENTIAL_CONSTRAINTS",
    "ROUTINES",
    "SCHEMATA",
    "SCHEMA_PRIVILEGES",
    "SEQUENCES",
    "SPATIAL_REF_SYS",
    "SQL_FUNCTIONS",
    "STATISTICS",
    "SYSTEM_TIME",
    "TABLES",
    "TABLE_CONSTRAINTS",
    "TABLE_PRIVILEGES",
    "TRIGGERED_UPDATE_COLUMNS",
    "TRIGGERS",
    "USER_PRIVILEGES",
    "VIEWS",
];

/// Tables of `information_schema` that describe one connection's activity.
const OF_A_CONNECTION: [&str; 3] = ["OPTIMIZER_TRACE", "PROFILING", "SESSION_STATUS"];

/// The scope of a table's contents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Describes {
    /// Replicated data, the same on all servers.
    Data,
    /// The queried server.
    Server,
    /// The statements of the querying connection.
    Connection,
}

/// The scope of `schema.table`.
pub(super) fn describes(schema: &[u8], table: &[u8]) -> Describes {
    let (schema, table) = (unquoted(schema), unquoted(table));
    if is_any(schema, &OF_SERVERS) {
        Describes::Server
    } else if !is_any(schema, &[INFORMATION_SCHEMA]) || is_any(table, &OF_THE_DATA) {
        Describes::Data
    } else if is_any(table, &OF_A_CONNECTION) {
        Describes::Connection
    } else {
        Describes::Server
    }
}

/// The possible scope of a statement's unqualified tables in this default database.
pub(crate) fn may_describe(database: &str, text: &[u8], dialect: Dialect) -> Describes {
    let is_of_a_connection = |name| is_any(name, &OF_A_CONNECTION);
    match describes(database.as_bytes(), b"") {
        Describes::Server if is(database.as_bytes(), INFORMATION_SCHEMA) => {
            if names(text, dialect).any(is_of_a_connection) {
                Describes::Connection
            } else {
                Describes::Server
            }
        }
        other => other,
    }
}

fn unquoted(name: &[u8]) -> &[u8] {
    let quote = name.first().copied().filter(|byte| matches!(byte, b'`' | b'"'));
    let inside = quote.and_then(|quote| name.strip_prefix(&[quote])?.strip_suffix(&[quote]));
    inside.unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_case_do_not_matter() {
        for (schema, table, expected) in [
            ("information_schema", "PROCESSLIST", Describes::Server),
            ("`INFORMATION_SCHEMA`", "`innodb_trx`", Describes::Server),
            ("mysql", "event", Describes::Server),
            ("sys", "x", Describes::Server),
            ("`information_schema`", "`columns`", Describes::Data),
            ("app", "processlist", Describes::Data),
            ("app", "profiling", Describes::Data),
            ("information_schema", "`Profiling`", Describes::Connection),
        ] {
            assert_eq!(
                describes(schema.as_bytes(), table.as_bytes()),
                expected,
                "{schema}.{table}"
            );
        }
    }

    #[test]
    fn a_table_without_a_schema_is_one_of_the_default_database() {
        let may = |database, text: &str| may_describe(database, text.as_bytes(), Dialect::default());
        assert_eq!(may("app", "SELECT * FROM optimizer_trace"), Describes::Data);
        assert_eq!(may("mysql", "SELECT * FROM optimizer_trace"), Describes::Server);
        assert_eq!(
            may("information_schema", "SELECT * FROM processlist"),
            Describes::Server
        );
        assert_eq!(
            may("Information_Schema", "SELECT * FROM `optimizer_trace`"),
            Describes::Connection
        );
    }
}
