//! The errors of operations.

use std::fmt::Display;

use quorate_api::chain;
use quorate_redis::{NodeQueryError, StepError};

const CHECK: &str = "`quorate redis check` shows the state of the cluster";

/// A failure and the operator's next step.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what}")]
pub struct OperationError {
    /// Its class.
    pub kind: ErrorKind,
    /// What happened.
    pub what: String,
    /// What to do.
    pub remedy: String,
}

/// The classes of [`OperationError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request is malformed.
    Invalid,
    /// The state of the cluster does not allow it.
    Refused,
    /// A server failed, or refused a command.
    Failed,
    /// The operator stopped it.
    Cancelled,
    /// No quorum confirmed the leadership. The leader resumes the job.
    NoQuorum,
}

impl OperationError {
    pub(crate) fn new(kind: ErrorKind, what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            kind,
            what: what.into(),
            remedy: remedy.into(),
        }
    }

    pub(crate) fn failed(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::new(ErrorKind::Failed, what, remedy)
    }

    pub(super) fn refused(why: impl Display) -> Self {
        Self::new(ErrorKind::Refused, why.to_string(), CHECK)
    }

    pub(crate) fn no_quorum() -> Self {
        Self::new(
            ErrorKind::NoQuorum,
            "no quorum confirmed this supervisor as leader",
            "wait for an election",
        )
    }

    /// The operation was stopped at an arbitrary point.
    #[must_use]
    pub fn cancelled() -> Self {
        Self::new(
            ErrorKind::Cancelled,
            "stopped",
            "`quorate redis fix` closes half-migrated slots; then repeat the command",
        )
    }
}

impl From<StepError> for OperationError {
    fn from(error: StepError) -> Self {
        Self::failed(chain(&error), CHECK)
    }
}

impl From<NodeQueryError> for OperationError {
    fn from(error: NodeQueryError) -> Self {
        Self::failed(chain(&error), CHECK)
    }
}
