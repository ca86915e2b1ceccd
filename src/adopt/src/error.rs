//! Why a migration stopped.

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// The remedy when the tier's copy cannot be brought up to date.
pub(crate) const RESTART: &str = "remove the cause, then copy again with `quorate adopt --restart`";

/// A failed step and its remedy.
#[derive(Debug, thiserror::Error)]
#[error("{problem}")]
pub struct Error {
    /// Decides whether the step is retried.
    pub kind: ErrorKind,
    /// What failed, and why.
    pub problem: String,
    /// What to do next.
    pub remedy: String,
}

/// The class of an [`Error`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// A new connection may succeed, as after a failover.
    Transient,
    /// A server rejected a statement with this error number.
    Server(u16),
    /// It is not safe to continue.
    Refused,
    /// Any other failure.
    Failed,
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            kind,
            problem: problem.into(),
            remedy: remedy.into(),
        }
    }

    pub(crate) fn refused(problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::new(ErrorKind::Refused, problem, remedy)
    }

    pub(crate) fn failed(problem: impl Into<String>) -> Self {
        Self::new(ErrorKind::Failed, problem, "remove the cause and repeat the command")
    }

    pub(crate) fn transient(problem: impl Into<String>) -> Self {
        Self::new(
            ErrorKind::Transient,
            problem,
            "check the address and the server, then repeat the command",
        )
    }

    pub(crate) fn interrupted() -> Self {
        Self::new(
            ErrorKind::Failed,
            "the migration was interrupted",
            "repeat the command to resume",
        )
    }

    pub(crate) fn server(code: u16, problem: String) -> Self {
        let remedy = match code {
            // Too many connections, shutdown, lock timeout, deadlock, read-only, and a killed query or connection.
            1040 | 1053 | 1205 | 1213 | 1290 | 1317 | 1927 => return Self::transient(problem),
            // A missing or duplicate row, or a purged binlog.
            1032 | 1062 | 1236 => RESTART,
            1045 | 1698 => "check the user name and the password file",
            _ => "remove the cause and repeat the command",
        };
        Self::new(ErrorKind::Server(code), problem, remedy)
    }

    pub(crate) fn context(mut self, operation: &str) -> Self {
        self.problem = format!("{operation}: {}", self.problem);
        self
    }
}

impl From<quorate_copy::Error> for Error {
    fn from(error: quorate_copy::Error) -> Self {
        use quorate_copy::ErrorKind as Cause;
        match error.kind {
            Cause::Connection => Self::transient(error.message),
            Cause::Server(code) => Self::server(code, error.message),
            Cause::TooLarge => Self::refused(
                error.message,
                "raise max_allowed_packet, for a tier in the agents' server.include, and repeat the command",
            ),
            Cause::Unexpected => Self::refused(error.message, "remove the cause and repeat the command"),
        }
    }
}
