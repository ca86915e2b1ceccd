//! The registry's error, which is also the body of a failed REST request.

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::manifest::check_name;
use crate::rollout::RolloutError;

/// The result of a registry operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The class of an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    /// The request, the model or the configuration is invalid.
    Invalid,
    /// The token is missing or unknown.
    Unauthenticated,
    /// The token's role does not allow the request.
    Forbidden,
    /// There is no such model, version or route.
    NotFound,
    /// The current state does not allow the request.
    Conflict,
    /// A version refers to chunks that are not stored.
    MissingChunks,
    /// Content is lost or does not match its SHA-256.
    Corrupt,
    /// The registry, MariaDB or S3 did not complete the request. It can be repeated.
    Unavailable,
    /// A local file or socket failed.
    Io,
    /// Any other failure, including codes of later releases.
    #[serde(other)]
    Internal,
}

/// A failure and the next step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The class.
    pub code: ErrorCode,
    /// What failed.
    pub message: String,
    /// What to do about it.
    pub hint: String,
}

impl Error {
    /// An error of any class.
    pub fn new(code: ErrorCode, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            hint: hint.into(),
        }
    }

    pub(crate) fn invalid(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::new(ErrorCode::Invalid, message, hint)
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(
            ErrorCode::Unavailable,
            message,
            "check `quorate status` and the registry's log, then retry",
        )
    }

    pub(crate) fn io(verb: &str, path: &Path, cause: &io::Error) -> Self {
        let message = format!("cannot {verb} `{}`: {cause}", path.display());
        Self::new(
            ErrorCode::Io,
            message,
            "check the path, its permissions and the free space",
        )
    }

    /// Whether the same request may succeed later.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        self.code == ErrorCode::Unavailable
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        Self::new(
            ErrorCode::Internal,
            format!("a registry document has an unexpected format: {error}"),
            "check the registry's URL, and compare `quorate --version` of the registry and its clients",
        )
    }
}

impl From<RolloutError> for Error {
    fn from(error: RolloutError) -> Self {
        Self::new(
            ErrorCode::Conflict,
            error.to_string(),
            "`quorate model status` shows the pool",
        )
    }
}

/// Refuses an invalid name of a model, pool or pod.
pub(crate) fn valid_name<'a>(kind: &str, name: &'a str) -> Result<&'a str> {
    check_name(kind, name)
        .map(|()| name)
        .map_err(|problem| Error::invalid(problem, "correct the name"))
}
