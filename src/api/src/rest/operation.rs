//! Operations on Redis and SeaweedFS clusters, maintenance mode, and jobs.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::EngineView;

/// Request header. A request that repeats the key of a committed one returns that one's result and changes nothing.
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// The result of an operation or of its dry run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OperationReply {
    /// The cluster's engine.
    pub engine: EngineView,
    /// The cluster's name.
    pub cluster: String,
    /// False after a dry run, and if there was nothing to do.
    pub committed: bool,
    /// The planned steps. A repeated request returns the text of the first one's event.
    pub plan: Vec<String>,
    /// The plan as data. Its shape depends on the operation.
    #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
    pub details: serde_json::Value,
    /// Log index of the audit event.
    pub index: Option<u64>,
    /// The job that carries the operation out. None if the commit completed it.
    pub job: Option<JobView>,
}

/// A long operation. It survives a change of leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JobView {
    /// The log index at which it started.
    pub id: u64,
    /// The cluster's engine.
    pub engine: EngineView,
    /// The cluster's name.
    pub cluster: String,
    /// The operation's stable name, such as `reshard`.
    pub kind: String,
    /// A description of the task.
    pub what: String,
    /// The task as data. Its shape depends on the operation.
    pub task: serde_json::Value,
    /// The name of the token that started it.
    pub by: String,
    /// The operator's reason.
    pub why: String,
    /// Start time, in milliseconds since 1970.
    pub started_unix_ms: u64,
    /// End time, in milliseconds since 1970.
    pub ended_unix_ms: Option<u64>,
    /// Its state.
    pub state: JobStateView,
    /// Completed units of work, such as slots or volumes.
    pub done: u64,
    /// All units; 0 if unknown.
    pub total: u64,
    /// The current step, or the result.
    pub detail: String,
    /// The result of a backup job as data. Only `GET /v1/jobs/{id}` returns it, and only for the last eight such jobs.
    #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
    pub result: serde_json::Value,
}

/// The state of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobStateView {
    /// In progress.
    Running,
    /// Stops after the current step.
    Cancelling,
    /// Completed.
    Succeeded,
    /// Stopped by the error in `detail`.
    Failed,
    /// Stopped because continuing would be unsafe; `detail` says why.
    Refused,
    /// Stopped by an operator. Completed steps are not undone.
    Cancelled,
}

impl JobStateView {
    /// Whether the state is final.
    #[must_use]
    pub const fn has_ended(self) -> bool {
        !matches!(self, Self::Running | Self::Cancelling)
    }

    /// Whether the job ended without completing its task.
    #[must_use]
    pub const fn is_unsuccessful(self) -> bool {
        matches!(self, Self::Failed | Self::Refused | Self::Cancelled)
    }
}

impl fmt::Display for JobStateView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Running => "running",
            Self::Cancelling => "cancelling",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Refused => "refused",
            Self::Cancelled => "cancelled",
        })
    }
}

/// `GET /v1/jobs`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JobList {
    /// Running and recent jobs, oldest first.
    pub jobs: Vec<JobView>,
}

/// `POST /v1/maintenance`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MaintenanceRequest {
    /// The cluster's name; optional if only one cluster has the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The node's name or address, as shown in the status.
    pub node: String,
    /// True starts maintenance, false ends it.
    pub on: bool,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Return the plan and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}
