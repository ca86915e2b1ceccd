//! Recognises tables that describe the queried server or connection instead of replicated data.

use super::lex::Dialect;
use super::names::names;
use super::word::{is, is_any};

const INFORMATION_SCHEMA: &str = "INFORMATION_SCHEMA";
/// The reason for running a read of a per-connection table where the previous statement ran.
pub(crate) const PER_CONNECTION_REASON: &str = "per-connection statistics";
/// Schemas whose tables all describe one server. `mysql` is included because events are disabled on replicas and each
/// server has its own logs.
const PER_SERVER_SCHEMAS: [&str; 3] = ["PERFORMANCE_SCHEMA", "SYS", "MYSQL"];

/// Tables of `information_schema` that are the same on every server, apart from replication lag. `EVENTS` is excluded,
/// because events are disabled on replicas.
const REPLICATED_TABLES: [&str; 31] = [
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
const PER_CONNECTION_TABLES: [&str; 3] = ["OPTIMIZER_TRACE", "PROFILING", "SESSION_STATUS"];

/// The scope of a table's contents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableScope {
    /// Replicated data, the same on all servers.
    Data,
    /// The queried server.
    Server,
    /// The statements of the querying connection.
    Connection,
}

/// The scope of `schema.table`.
pub(super) fn table_scope(schema: &[u8], table: &[u8]) -> TableScope {
    let (schema, table) = (unquoted(schema), unquoted(table));
    if is_any(schema, &PER_SERVER_SCHEMAS) {
        TableScope::Server
    } else if !is_any(schema, &[INFORMATION_SCHEMA]) || is_any(table, &REPLICATED_TABLES) {
        TableScope::Data
    } else if is_any(table, &PER_CONNECTION_TABLES) {
        TableScope::Connection
    } else {
        TableScope::Server
    }
}

/// The possible scope of a statement's unqualified tables in this default database.
pub(crate) fn unqualified_table_scope(database: &str, text: &[u8], dialect: Dialect) -> TableScope {
    let is_per_connection = |name| is_any(name, &PER_CONNECTION_TABLES);
    match table_scope(database.as_bytes(), b"") {
        TableScope::Server if is(database.as_bytes(), INFORMATION_SCHEMA) => {
            if names(text, dialect).any(is_per_connection) {
                TableScope::Connection
            } else {
                TableScope::Server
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
            ("information_schema", "PROCESSLIST", TableScope::Server),
            ("`INFORMATION_SCHEMA`", "`innodb_trx`", TableScope::Server),
            ("mysql", "event", TableScope::Server),
            ("sys", "x", TableScope::Server),
            ("`information_schema`", "`columns`", TableScope::Data),
            ("app", "processlist", TableScope::Data),
            ("app", "profiling", TableScope::Data),
            ("information_schema", "`Profiling`", TableScope::Connection),
        ] {
            assert_eq!(
                table_scope(schema.as_bytes(), table.as_bytes()),
                expected,
                "{schema}.{table}"
            );
        }
    }

    #[test]
    fn a_table_without_a_schema_is_one_of_the_default_database() {
        let may = |database, text: &str| unqualified_table_scope(database, text.as_bytes(), Dialect::default());
        assert_eq!(may("app", "SELECT * FROM optimizer_trace"), TableScope::Data);
        assert_eq!(may("mysql", "SELECT * FROM optimizer_trace"), TableScope::Server);
        assert_eq!(
            may("information_schema", "SELECT * FROM processlist"),
            TableScope::Server
        );
        assert_eq!(
            may("Information_Schema", "SELECT * FROM `optimizer_trace`"),
            TableScope::Connection
        );
    }
}
