//! Long operations. They are replicated, so the next leader continues them.

use serde::{Deserialize, Serialize};

use crate::UnixMillis;

/// The log index at which a job started; unique in the tier.
pub type JobId = u64;

/// A long operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job<J> {
    /// Its id.
    pub id: JobId,
    /// The operation's stable name, such as `reshard`.
    pub kind: String,
    /// A description for people.
    pub what: String,
    /// Parameters and checkpoint.
    pub task: J,
    /// The operator.
    pub by: String,
    /// The operator's reason.
    pub why: String,
    /// When it started.
    pub started: UnixMillis,
    /// When it ended.
    pub ended: Option<UnixMillis>,
    /// Completed units of work.
    pub done: u64,
    /// All units of work; 0 if unknown.
    pub total: u64,
    /// The current step, or the result.
    pub detail: String,
    /// Whether it still runs.
    pub state: JobState,
}

/// The life cycle of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// In progress.
    Running,
    /// Cancellation was requested; the job stops at its next safe point.
    Cancelling,
    /// Completed.
    Succeeded,
    /// Stopped by an error.
    Failed,
    /// Stopped because continuing would be unsafe.
    Refused,
    /// Stopped on request.
    Cancelled,
}

impl JobState {
    /// Whether the job has not ended.
    #[must_use]
    pub const fn is_active(self) -> bool {
        matches!(self, Self::Running | Self::Cancelling)
    }
}
