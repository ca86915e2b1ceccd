//! Why a statement failed.

/// The result of a request to a server.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A failed request.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// Its class.
    pub kind: ErrorKind,
    /// The server, and the cause.
    pub message: String,
}

/// The class of an [`Error`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The connection is lost, so the statement's outcome is unknown.
    Connection,
    /// The server rejected the statement with this error number.
    Server(u16),
    /// The statement exceeds the server's `max_allowed_packet`.
    TooLarge,
    /// The result is not what a supported server returns.
    Unexpected,
}

impl Error {
    pub(crate) const fn new(kind: ErrorKind, message: String) -> Self {
        Self { kind, message }
    }

    /// Whether the statement names a database, column, table, function, view, definer or sequence that is missing or invalid.
    #[must_use]
    pub const fn is_missing_object(&self) -> bool {
        matches!(
            self.kind,
            ErrorKind::Server(1049 | 1054 | 1146 | 1305 | 1356 | 1449 | 4091)
        )
    }

    /// Prefixes the message with the operation.
    #[must_use]
    pub fn context(self, operation: impl std::fmt::Display) -> Self {
        Self::new(self.kind, format!("{operation}: {}", self.message))
    }
}

/// Treats one server error as success.
pub fn tolerate(code: u16, result: Result<()>) -> Result<()> {
    match result {
        Err(error) if error.kind == ErrorKind::Server(code) => Ok(()),
        other => other,
    }
}
