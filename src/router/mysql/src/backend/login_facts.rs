//! Reads the settings that a server fixes at login: privileges, connection limit and variable values.
//!
//! The queries run as the client's account, so a server may refuse them after a valid login: the password has expired,
//! `MAX_QUERIES_PER_HOUR` is used up, or `max_statement_time` or `KILL QUERY` interrupts them. `init_connect` may also
//! choose a character set in which the result is unreadable.
//!
//! Inputs: the results of `SHOW GRANTS` and of one `SELECT`. Rule: a refused `SHOW GRANTS` makes the connection
//! unusable, unless the password has expired. A refused or unreadable `SELECT` leaves it usable. Invariant: a value
//! that it did not return is recorded as unknown.

use std::sync::Arc;

use bytes::Bytes;

use super::connection::ConnectionLost;
use super::internal::Refusal;
use super::pooled::Backend;
use crate::auth::rows::ResultSet;
use crate::fleet::position::sequence;
use crate::session::defaults::SessionDefaults;
use crate::wire::checksum::Checksum;

/// The columns that `Privileges::parse` reads. They contain no string literal, whose meaning depends on `sql_mode`.
const COLUMNS: &str = "@@GLOBAL.gtid_binlog_pos,CURRENT_ROLE() IS NOT NULL,@@SESSION.max_user_connections";
/// The variable values follow them.
const DEFAULTS_COLUMN: usize = 3;
/// `ER_MUST_CHANGE_PASSWORD`.
const PASSWORD_EXPIRED: u16 = 1820;

/// What a server has reported about a login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LoginFacts {
    /// The user must change the password first.
    PasswordExpired,
    /// The server refused the `SELECT`, or a result is incomplete or unreadable.
    Unknown,
    Known(Privileges),
}

/// An account's privileges, as of a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Privileges {
    /// A hash of `SHOW GRANTS`.
    pub(super) grants: u128,
    /// The binlog's sequence number in GTID domain 0, the replicated one; 0 before its first transaction.
    pub(super) position: u64,
    pub(super) has_role: bool,
    has_connection_limit: bool,
}

impl LoginFacts {
    /// `settings` is none if the server refused the `SELECT`.
    fn parse(grants: Result<ResultSet, Refusal>, settings: Option<&ResultSet>) -> Result<Self, ConnectionLost> {
        match grants {
            Ok(grants) => {
                let privileges = settings.and_then(|settings| Privileges::parse(grants, settings));
                Ok(privileges.map_or(Self::Unknown, Self::Known))
            }
            Err(((PASSWORD_EXPIRED, _), _)) => Ok(Self::PasswordExpired),
            Err(_) => Err(ConnectionLost::STATE_REFUSED),
        }
    }
}

impl Privileges {
    fn parse(grants: ResultSet, settings: &ResultSet) -> Option<Self> {
        let mut grants: Vec<Bytes> = grants.rows.into_iter().flatten().flatten().collect();
        // Every account has at least USAGE.
        if grants.is_empty() {
            return None;
        }
        // Servers list the grants in different orders.
        grants.sort_unstable();
        let text = |column| std::str::from_utf8(settings.value(column)?).ok();
        let is_nonzero = |column| text(column)?.parse::<i64>().ok().map(|number| number != 0);
        Some(Self {
            grants: Checksum::of(&grants.join(&b'\n')),
            position: sequence(text(0)?),
            has_role: is_nonzero(1)?,
            has_connection_limit: is_nonzero(2)?,
        })
    }
}

impl Backend {
    /// For a connection that has just logged in.
    pub(super) async fn read_login_facts(&mut self) -> Result<LoginFacts, ConnectionLost> {
        let defaults = SessionDefaults::of_connection(&self.accepted.version);
        // The LIMIT overrides `sql_select_limit=0`.
        let settings = format!("SELECT {COLUMNS},{defaults} LIMIT 1");
        self.connection.put_query(b"SHOW GRANTS");
        self.connection.put_query(settings.as_bytes());
        self.connection.flush().await?;
        let grants = self.connection.next_rows().await?;
        let settings = self.connection.next_rows().await?.ok();
        let facts = LoginFacts::parse(grants, settings.as_ref())?;
        self.may_have_connection_limit = match facts {
            // The session must not keep this connection: its next one shows whether the password has been changed.
            LoginFacts::PasswordExpired => return Ok(facts),
            LoginFacts::Unknown => true,
            LoginFacts::Known(privileges) => privileges.has_connection_limit,
        };
        self.set_defaults(parse_defaults(settings.as_ref(), DEFAULTS_COLUMN));
        Ok(facts)
    }

    /// Reads the variable values of a connection that was just reset.
    pub(crate) async fn read_defaults(&mut self) -> Result<(), ConnectionLost> {
        let sql = format!(
            "SELECT {} LIMIT 1",
            SessionDefaults::of_connection(&self.accepted.version)
        );
        let result = self.connection.rows(sql.as_bytes()).await?.ok();
        self.set_defaults(parse_defaults(result.as_ref(), 0));
        Ok(())
    }

    /// Keeps sharing the server's copy if the values are equal.
    fn set_defaults(&mut self, defaults: SessionDefaults) {
        let recorded = &mut self.connection.state.defaults;
        if defaults != **recorded {
            *recorded = Arc::new(defaults);
        }
    }
}

/// The variable values in a column. They are unknown if the query was refused or the column is unreadable.
fn parse_defaults(result: Option<&ResultSet>, column: usize) -> SessionDefaults {
    result
        .and_then(|result| SessionDefaults::parse(result.value(column)?))
        .unwrap_or_else(SessionDefaults::unknown)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::variables::SESSION_DEFAULTS;

    const USAGE: &str = "GRANT USAGE ON *.* TO `app`@`%`";
    const SELECT: &str = "GRANT SELECT ON `shop`.* TO `app`@`%`";
    /// `ER_USER_LIMIT_REACHED`.
    const LIMIT_REACHED: u16 = 1226;

    /// A result in which `NULL` stands for a null value.
    fn result(rows: &[&[&str]]) -> ResultSet {
        let cell = |text: &&str| (*text != "NULL").then(|| Bytes::copy_from_slice(text.as_bytes()));
        ResultSet {
            definitions: Vec::new(),
            rows: rows.iter().map(|row| row.iter().map(cell).collect()).collect(),
        }
    }

    fn facts(settings: Option<&ResultSet>) -> LoginFacts {
        LoginFacts::parse(Ok(result(&[&[USAGE]])), settings).unwrap()
    }

    #[test]
    fn the_role_is_independent_of_the_position() {
        let table = [
            (["0-1-42", "0", "0"], 42, false, false),
            (["7-3-9,0-1-42", "1", "5"], 42, true, true),
            (["0-1-0", "1", "0"], 0, true, false),
            (["", "1", "0"], 0, true, false),
            (["7-3-9", "0", "-1"], 0, false, true),
        ];
        for (row, position, has_role, has_connection_limit) in table {
            let expected = Privileges {
                grants: Checksum::of(USAGE.as_bytes()),
                position,
                has_role,
                has_connection_limit,
            };
            assert_eq!(facts(Some(&result(&[&row]))), LoginFacts::Known(expected), "{row:?}");
        }
    }

    #[test]
    fn a_refused_or_unreadable_select_is_unknown_and_keeps_the_connection() {
        assert_eq!(facts(None), LoginFacts::Unknown);
        assert_eq!(facts(Some(&result(&[]))), LoginFacts::Unknown);
        for row in [
            ["NULL", "0", "0"],
            ["0-1-42", "NULL", "0"],
            ["0-1-42", "0", "NULL"],
            // UTF-16.
            ["", "\x001", "\x005"],
        ] {
            assert_eq!(facts(Some(&result(&[&row]))), LoginFacts::Unknown, "{row:?}");
        }
    }

    #[test]
    fn grants_are_compared_in_any_order_and_are_unknown_if_empty() {
        let settings = result(&[&["0-1-42", "0", "0"]]);
        let parse = |grants| LoginFacts::parse(Ok(grants), Some(&settings)).unwrap();
        let both = parse(result(&[&[USAGE], &[SELECT]]));
        assert_eq!(both, parse(result(&[&[SELECT], &[USAGE]])));
        assert_ne!(both, parse(result(&[&[USAGE]])));
        assert_eq!(parse(result(&[])), LoginFacts::Unknown);
    }

    #[test]
    fn only_an_expired_password_excuses_a_refused_show_grants() {
        let refused = |code| LoginFacts::parse(Err(((code, *b"HY000"), String::new())), None);
        assert_eq!(refused(PASSWORD_EXPIRED).unwrap(), LoginFacts::PasswordExpired);
        assert!(matches!(refused(LIMIT_REACHED), Err(ConnectionLost::Unusable(_))));
    }

    #[test]
    fn variable_values_that_were_not_returned_are_unknown() {
        let values = SESSION_DEFAULTS.map(|_| "0").join("|");
        let row = result(&[&[values.as_str(), "NULL", "ON|1"]]);
        assert_eq!(parse_defaults(Some(&row), 0), SessionDefaults::with(&[]));
        assert!(parse_defaults(Some(&row), 1).is_unknown());
        assert!(parse_defaults(Some(&row), 2).is_unknown());
        assert!(parse_defaults(None, 0).is_unknown());
    }
}
