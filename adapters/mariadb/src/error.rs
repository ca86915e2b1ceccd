//! The errors of SQL statements and connections, shared by all actions.
//!
//! Other operations define their own errors: [`crate::install::InstallError`], [`crate::process::ProcessError`],
//! [`crate::act::ActError`], [`crate::parse::LogError`].

use std::path::PathBuf;
use std::time::Duration;

use crate::parse::LogError;

/// A connection or a statement failed.
#[derive(Debug, thiserror::Error)]
pub enum SqlError {
    /// The connection or the login was refused.
    #[error("cannot open an agent session on {}; check that mariadbd runs and that the agent's password file matches the one used at init", socket.display())]
    Connect {
        /// The server's unix socket.
        socket: PathBuf,
        /// The driver's error.
        #[source]
        source: mysql_async::Error,
    },
    /// The connection attempt timed out.
    #[error("no agent session on {} within {after:?}; the server is starting, frozen or overloaded", socket.display())]
    ConnectTimeout {
        /// The server's unix socket.
        socket: PathBuf,
        /// The caller's timeout.
        after: Duration,
    },
    /// The server returned an error, or the connection broke.
    #[error("the server refused to {operation}")]
    Query {
        /// A description of the operation.
        operation: &'static str,
        /// The driver's error.
        #[source]
        source: mysql_async::Error,
    },
    /// The statement was still running at its timeout. It was not killed, because killing a waiting commit would
    /// complete it.
    #[error("no answer within {after:.1?} to: {operation}; the statement was left alone, its session is given up")]
    Timeout {
        /// A description of the operation.
        operation: &'static str,
        /// The caller's timeout.
        after: Duration,
    },
    /// The session abandoned an earlier statement and cannot be reused.
    #[error("this session gave up an earlier statement; open a new one to {operation}")]
    Broken {
        /// A description of the operation.
        operation: &'static str,
    },
    /// The relay logs could not be synced. No position is reported, because it might not survive a power failure.
    #[error("the relay logs cannot be made durable; check the disk of the data directory")]
    NotDurable(#[source] std::io::Error),
    /// The server's transactions in the local GTID domain could not be checked, so no position is reported.
    #[error("the server's own binlog cannot be read; check the disk of the data directory")]
    LocalLog(#[source] LogError),
    /// The reply did not have the form that MariaDB documents.
    #[error("unexpected answer when asked to {operation}: {detail}; is this a supported MariaDB server?")]
    Unexpected {
        /// A description of the operation.
        operation: &'static str,
        /// What was missing or malformed.
        detail: String,
    },
}

impl SqlError {
    /// The MariaDB error number, if the server returned an error.
    #[must_use]
    pub fn server_code(&self) -> Option<u16> {
        match self {
            Self::Connect { source, .. } | Self::Query { source, .. } => match source {
                mysql_async::Error::Server(error) => Some(error.code),
                _ => None,
            },
            Self::ConnectTimeout { .. }
            | Self::Timeout { .. }
            | Self::Broken { .. }
            | Self::NotDurable(_)
            | Self::LocalLog(_)
            | Self::Unexpected { .. } => None,
        }
    }

    /// Whether the operation timed out.
    #[must_use]
    pub const fn is_timeout(&self) -> bool {
        matches!(self, Self::Timeout { .. } | Self::ConnectTimeout { .. })
    }
}
