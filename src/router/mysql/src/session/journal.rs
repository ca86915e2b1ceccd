//! An ordered log of a session's settings, which is replayed to give another connection the same state.

use quorate_sql::quote::literal_in_any_mode;
use thiserror::Error;

/// The most settings kept. Applications use a handful; a session with more is pinned.
const ENTRIES_MAX: usize = 256;
/// The most bytes of all settings, which bounds a session's memory.
const BYTES_MAX: usize = 64 * 1024;

/// Common settings whose values every server accepts if another server did.
const ALWAYS_ACCEPTED: [&str; 22] = [
    "names",
    "charset",
    "var:autocommit",
    "var:character_set_client",
    "var:character_set_connection",
    "var:character_set_results",
    "var:collation_connection",
    "var:foreign_key_checks",
    "var:group_concat_max_len",
    "var:innodb_lock_wait_timeout",
    "var:interactive_timeout",
    "var:lock_wait_timeout",
    "var:max_statement_time",
    "var:net_read_timeout",
    "var:net_write_timeout",
    "var:sql_mode",
    "var:sql_safe_updates",
    "var:sql_select_limit",
    "var:tx_isolation",
    "var:tx_read_only",
    "var:unique_checks",
    "var:wait_timeout",
];

/// Settings that affect timeouts or later transactions, but not a statement's result.
const WITHOUT_EFFECT: [&str; 11] = [
    "var:autocommit",
    "var:innodb_lock_wait_timeout",
    "var:interactive_timeout",
    "var:lock_wait_timeout",
    "var:max_statement_time",
    "var:net_read_timeout",
    "var:net_write_timeout",
    "var:tx_isolation",
    "var:tx_read_only",
    "var:unique_checks",
    "var:wait_timeout",
];

/// The prefix of a statement that applies only to the next transaction.
const SET_TRANSACTION: &str = "SET TRANSACTION ";

/// One session's settings. A new value replaces the old entry and moves to the end, so that it is replayed after any
/// setting that could override it.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    entries: Vec<Entry>,
    bytes: usize,
    version: u64,
    /// The `SET TRANSACTION` statements for the next or the open transaction, as the server reports them.
    transaction_characteristics: Vec<Box<str>>,
}

/// One setting. Its key identifies it, such as `var:sql_mode` for a system variable or `user:@x` for a user variable.
#[derive(Debug)]
pub(crate) struct Entry {
    key: Box<str>,
    /// The journal version that added it. Each connection records the version that it has applied.
    pub(crate) version: u64,
    /// The statement that applies it.
    pub(crate) sql: Box<str>,
}

/// The journal is full, so the session cannot be moved to another connection.
#[derive(Debug, Error, PartialEq, Eq)]
#[error("more than {ENTRIES_MAX} settings or {BYTES_MAX} bytes of them")]
pub(crate) struct Full;

impl Journal {
    /// Records a setting and returns the new version.
    pub(crate) fn record(&mut self, key: &str, sql: &str) -> Result<u64, Full> {
        if let Some(at) = self.entries.iter().position(|entry| &*entry.key == key) {
            let old = self.entries.remove(at);
            self.bytes = self.bytes.saturating_sub(old.size());
        }
        let entry = Entry {
            key: key.into(),
            version: self.version.saturating_add(1),
            sql: sql.into(),
        };
        let bytes = self.bytes.saturating_add(entry.size());
        if self.entries.len() >= ENTRIES_MAX || bytes > BYTES_MAX {
            return Err(Full);
        }
        self.version = entry.version;
        self.bytes = bytes;
        self.entries.push(entry);
        Ok(self.version)
    }

    /// The statement that applies a setting.
    pub(crate) fn sql(&self, key: &str) -> Option<&str> {
        self.entries.iter().find(|entry| entry.is(key)).map(|entry| &*entry.sql)
    }

    /// The newest version.
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    /// The entries newer than version `applied`.
    pub(crate) fn since(&self, applied: u64) -> impl Iterator<Item = &Entry> {
        let from = self.entries.partition_point(|entry| entry.version <= applied);
        self.entries.iter().skip(from)
    }

    /// Records the transaction characteristics that the server reports, as statements that would recreate them. Only
    /// the server knows when they expire, since even a table read is a transaction.
    pub(crate) fn set_transaction_characteristics(&mut self, characteristics: &[u8]) {
        let text = String::from_utf8_lossy(characteristics);
        let mut statements = text.split(';').map(str::trim).filter(|sql| !sql.is_empty());
        // Any other statement means that the transaction has begun. That statement is the client's own and is not
        // journaled.
        if statements.clone().all(|sql| sql.starts_with(SET_TRANSACTION)) {
            self.transaction_characteristics = statements.by_ref().map(Box::from).collect();
        }
    }

    /// The statements to run on another primary before the next transaction, or before replaying the open one.
    pub(crate) fn transaction_characteristics(&self) -> &[Box<str>] {
        &self.transaction_characteristics
    }

    /// Forgets everything, as COM_RESET_CONNECTION does. The version still increases, so that no connection appears up
    /// to date.
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.transaction_characteristics.clear();
        self.bytes = 0;
        self.version = self.version.saturating_add(1);
    }
}

impl Entry {
    /// Whether every server accepts this setting. Others can fail on a missing privilege, a missing time zone or a
    /// revoked role.
    pub(crate) fn is_always_accepted(&self) -> bool {
        let offset = self.is("var:time_zone") && self.sql.contains(['+', '-']);
        offset || self.key.starts_with("user:") || ALWAYS_ACCEPTED.contains(&&*self.key)
    }

    /// Whether this entry has the given key.
    pub(crate) fn is(&self, key: &str) -> bool {
        &*self.key == key
    }

    fn size(&self) -> usize {
        self.key.len().saturating_add(self.sql.len())
    }
}

/// Whether this setting can change a statement's result.
pub(crate) fn changes_results(key: &str) -> bool {
    !WITHOUT_EFFECT.contains(&key)
}

/// The statement that gives a session variable the value that the server has reported.
pub(crate) fn set_variable(name: &str, value: Option<&str>) -> String {
    match value {
        None => format!("SET SESSION {name}=NULL"),
        Some(value) if is_number(value) => format!("SET SESSION {name}={value}"),
        Some(value) => format!("SET SESSION {name}={}", literal_in_any_mode(value)),
    }
}

fn is_number(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
    let all = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    all(whole) && all(fraction)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(journal: &Journal, applied: u64) -> Vec<&str> {
        journal.since(applied).map(|entry| &*entry.sql).collect()
    }

    #[test]
    fn a_later_setting_replaces_the_earlier_and_comes_last() {
        let mut journal = Journal::default();
        journal.record("var:sql_mode", "SET SESSION sql_mode=''").unwrap();
        let second = journal.record("user:@x", "SET @x=1").unwrap();
        journal.record("var:sql_mode", "SET SESSION sql_mode='ANSI'").unwrap();
        assert_eq!(texts(&journal, 0), ["SET @x=1", "SET SESSION sql_mode='ANSI'"]);
        assert_eq!(texts(&journal, second), ["SET SESSION sql_mode='ANSI'"]);
        assert!(texts(&journal, journal.version()).is_empty());
    }

    #[test]
    fn clearing_leaves_no_connection_up_to_date_by_accident() {
        let mut journal = Journal::default();
        let before = journal.record("user:@x", "SET @x=1").unwrap();
        journal.clear();
        assert!(journal.version() > before && texts(&journal, 0).is_empty());
        let after = journal.record("user:@x", "SET @x=2").unwrap();
        assert!(after > before);
    }

    #[test]
    fn transaction_characteristics_hold_until_the_server_ends_the_transaction() {
        let mut journal = Journal::default();
        let characteristics = |journal: &Journal| journal.transaction_characteristics().join("|");
        journal.set_transaction_characteristics(
            b"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; SET TRANSACTION READ ONLY;",
        );
        let both = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE|SET TRANSACTION READ ONLY";
        assert_eq!(characteristics(&journal), both);
        journal.set_transaction_characteristics(
            b"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; START TRANSACTION READ ONLY;",
        );
        assert_eq!(characteristics(&journal), both, "a replay needs it before its BEGIN");
        journal.set_transaction_characteristics(b"");
        assert_eq!(characteristics(&journal), "");
        journal.set_transaction_characteristics(b"START TRANSACTION;");
        assert_eq!(characteristics(&journal), "");
    }

    #[test]
    fn it_is_bounded() {
        let mut journal = Journal::default();
        for n in 0..ENTRIES_MAX {
            journal.record(&format!("user:@x{n}"), "SET @x=1").unwrap();
        }
        assert_eq!(journal.record("user:@y", "SET @y=1"), Err(Full));
        assert!(
            journal.record("user:@x1", "SET @x1=2").is_ok(),
            "replacing needs no room"
        );
        let mut journal = Journal::default();
        assert_eq!(journal.record("user:@x", &"x".repeat(BYTES_MAX)), Err(Full));
    }

    #[test]
    fn values_are_written_so_that_they_are_read_back() {
        assert_eq!(set_variable("autocommit", Some("ON")), "SET SESSION autocommit='ON'");
        assert_eq!(
            set_variable("max_statement_time", Some("1.5")),
            "SET SESSION max_statement_time=1.5"
        );
        assert_eq!(
            set_variable("character_set_results", None),
            "SET SESSION character_set_results=NULL"
        );
        assert_eq!(set_variable("init", Some("it's")), "SET SESSION init='it''s'");
        assert_eq!(
            set_variable("x", Some("\\")),
            "SET SESSION x=CONVERT(X'5c' USING utf8mb4)"
        );
        assert_eq!(set_variable("x", Some("1.")), "SET SESSION x='1.'");
    }
}
