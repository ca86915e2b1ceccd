//! The error of a replication thread: the server's error number for decisions, and a message for display.
//!
//! On the wire it is one string, which [`crate::legacy`] writes and reads.

use std::fmt;

/// The most characters of a message that [`ReplicationError::brief`] keeps.
const BRIEF_CHARS_MAX: usize = 300;
/// The server's text before the statement that the applier failed to execute.
const QUOTED_STATEMENT: &str = " Query: ";

/// The last error of a replica's I/O thread or applier.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicationError {
    /// The MariaDB error number; none if a peer reported a message without one.
    pub number: Option<u32>,
    /// The message for operators.
    pub text: String,
}

/// The replication errors that have their own handling.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicationErrorKind {
    /// The source refuses the replication account.
    AccessDenied,
    /// The applier cannot read the next event of the relay log.
    RelayLogUnreadable,
    /// The next transaction is already in this server's binlog.
    AlreadyLogged,
    /// Any other error, or one without a number.
    Other,
}

impl ReplicationError {
    /// An error with the server's number and message.
    #[must_use]
    pub fn new(number: u32, message: &str) -> Self {
        Self {
            number: Some(number),
            text: format!("{message} (error {number})"),
        }
    }

    /// Classifies the error by its number.
    #[must_use]
    pub const fn kind(&self) -> ReplicationErrorKind {
        match self.number {
            // A wrong password, a missing privilege, a refused `COM_REGISTER_SLAVE`, and a missing password.
            Some(1045 | 1227 | 1597 | 1698) => ReplicationErrorKind::AccessDenied,
            Some(1594) => ReplicationErrorKind::RelayLogUnreadable,
            Some(1950) => ReplicationErrorKind::AlreadyLogged,
            _ => ReplicationErrorKind::Other,
        }
    }

    /// A short form for the audit trail. It omits the statement that the server quotes, which may contain a password.
    #[must_use]
    pub fn brief(&self) -> String {
        let line = self.text.lines().next().unwrap_or_default();
        let (message, statement) = line.split_once(QUOTED_STATEMENT).unwrap_or((line, ""));
        let message: String = message.chars().take(BRIEF_CHARS_MAX).collect();
        match self.number {
            Some(number) if !statement.is_empty() => Self::new(number, &message).text,
            _ => message,
        }
    }
}

impl fmt::Display for ReplicationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_in_a_failed_statement_does_not_get_into_the_audit_trail() {
        let message = "Error 'Operation CREATE USER failed for 'u'@'%'' on query. Default database: ''. \
            Query: 'CREATE USER u IDENTIFIED BY 'secret''";
        let brief = ReplicationError::new(1396, message).brief();
        assert!(brief.ends_with("Default database: ''. (error 1396)"), "{brief}");
        assert!(!brief.contains("secret"), "{brief}");
    }

    #[test]
    fn the_kind_follows_the_number_and_not_the_message() {
        let kind = |number, message| ReplicationError::new(number, message).kind();
        assert_eq!(kind(1045, "reworded"), ReplicationErrorKind::AccessDenied);
        assert_eq!(kind(1062, "Access denied (error 1950)"), ReplicationErrorKind::Other);
    }
}
