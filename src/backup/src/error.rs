//! The error of all backup and restore operations. It becomes a job's result, so its causes are part of the message.

use std::fmt::Display;

/// The result of a backup or restore operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The class of an [`Error`], for callers that handle some differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request or the configuration is invalid.
    Invalid,
    /// A file, backup or restore point does not exist.
    Missing,
    /// Stored data is corrupt or incomplete.
    Damaged,
    /// The tier cannot deliver an object.
    Unreadable,
    /// The encryption key is missing or wrong.
    Key,
    /// The target exists, and overwriting was not confirmed.
    Exists,
    /// The job was cancelled.
    Cancelled,
    /// A server, a program or the repository failed. A retry may succeed.
    Failed,
}

/// A failed operation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    kind: ErrorKind,
    message: String,
}

impl Error {
    /// An error of any class.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
        }
    }

    /// See [`ErrorKind::Invalid`].
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Invalid, message)
    }

    /// See [`ErrorKind::Missing`].
    pub fn missing(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Missing, message)
    }

    /// See [`ErrorKind::Damaged`].
    pub fn damaged(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Damaged, message)
    }

    /// See [`ErrorKind::Exists`].
    pub fn exists(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Exists, message)
    }

    /// See [`ErrorKind::Failed`].
    pub fn failed(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Failed, message)
    }

    /// See [`ErrorKind::Cancelled`].
    pub fn cancelled() -> Self {
        Self::new(ErrorKind::Cancelled, "cancelled")
    }

    /// Marks a failure of the tier rather than of the repository.
    pub(crate) fn unreadable(self) -> Self {
        Self::new(ErrorKind::Unreadable, self.message)
    }

    /// The class of this error.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// `operation`, followed by `cause` and its sources. A cause of this type keeps its class.
    pub fn caused(operation: impl Display, cause: &(dyn std::error::Error + 'static)) -> Self {
        let kind = cause.downcast_ref::<Self>().map_or(ErrorKind::Failed, Self::kind);
        let mut message = operation.to_string();
        for cause in std::iter::successors(Some(cause), |&cause| cause.source()) {
            let text = cause.to_string();
            // Some libraries repeat the source in their own message.
            if !message.ends_with(&text) {
                message = format!("{message}: {text}");
            }
        }
        Self { kind, message }
    }
}

/// Names the operation that an error belongs to.
pub trait Context<T> {
    /// Prefixes the error with `operation`, such as "cannot read FILE".
    fn context(self, operation: impl Display) -> Result<T>;

    /// Like [`Context::context`], but builds the text only on failure.
    fn with_context<D: Display>(self, operation: impl FnOnce() -> D) -> Result<T>;
}

impl<T, E: std::error::Error + 'static> Context<T> for Result<T, E> {
    fn context(self, operation: impl Display) -> Result<T> {
        self.map_err(|cause| Error::caused(operation, &cause))
    }

    fn with_context<D: Display>(self, operation: impl FnOnce() -> D) -> Result<T> {
        self.map_err(|cause| Error::caused(operation(), &cause))
    }
}

impl From<quorate_copy::Error> for Error {
    fn from(error: quorate_copy::Error) -> Self {
        Self::failed(error.message)
    }
}
