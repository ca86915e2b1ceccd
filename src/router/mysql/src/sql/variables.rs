//! System variables: which ones a session carries to every server, and which describe one server.

use super::verdict::Facts;
use super::word::{is, is_any};

/// Session variables that start from a global value and change what a statement does. Each exists in every supported version, needs
/// no privilege, and is never NULL. `max_join_size` precedes `sql_big_selects`, which it overwrites.
pub(crate) const SESSION_DEFAULTS: [&str; 30] = [
    "auto_increment_increment",
    "auto_increment_offset",
    "autocommit",
    "completion_type",
    "default_regex_flags",
    "default_week_format",
    "div_precision_increment",
    "foreign_key_checks",
    "group_concat_max_len",
    "innodb_lock_wait_timeout",
    "lc_messages",
    "lc_time_names",
    "lock_wait_timeout",
    "max_error_count",
    "max_join_size",
    "max_recursive_iterations",
    "max_sort_length",
    "max_statement_time",
    "old_mode",
    "sql_auto_is_null",
    "sql_big_selects",
    "sql_mode",
    "sql_notes",
    "sql_quote_show_create",
    "sql_safe_updates",
    "sql_select_limit",
    "standard_compliant_cte",
    "time_zone",
    "tx_isolation",
    "unique_checks",
];

/// Variables that clients read to identify the server.
const SERVER_IDENTITY: [&str; 5] = ["hostname", "port", "report_host", "server_id", "socket"];

/// The facts implied by reading `@@name` or `@@scope.name`. `variable` excludes the `@@`.
pub(super) fn facts(variable: &[u8]) -> Facts {
    let mut parts = variable.rsplit(|byte| *byte == b'.');
    let name = parts.next().unwrap_or_default();
    if is_any(name, &SERVER_IDENTITY) {
        Facts::IDENTIFIES_SERVER
    } else if parts.any(|scope| is(scope, "GLOBAL")) || !is_any(name, &SESSION_DEFAULTS) {
        Facts::READS_SERVER_SETTING
    } else {
        Facts::NONE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_carried_session_values_are_equal_on_all_servers() {
        assert_eq!(facts(b"session.TIME_ZONE"), Facts::NONE);
        assert_eq!(facts(b"Global.time_zone"), Facts::READS_SERVER_SETTING);
        assert_eq!(facts(b"max_connections"), Facts::READS_SERVER_SETTING);
        assert_eq!(facts(b"global.server_id"), Facts::IDENTIFIES_SERVER);
    }
}
