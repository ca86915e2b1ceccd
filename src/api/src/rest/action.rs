//! Operator requests and their replies.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// `POST /v1/switchover`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SwitchoverRequest {
    /// The cluster's name; optional if there is only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The node to promote; by default the best replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Proceed only if this is still the current epoch. Protects against acting on outdated status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// Return the plan and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}

/// `POST /v1/rebuild`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RebuildRequest {
    /// The cluster's name; optional if there is only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The node whose data directory is replaced.
    pub node: String,
    /// The node to copy from; by default the least busy replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// If no other replica can acknowledge, let the primary commit without acknowledgements until the node is back.
    #[serde(default)]
    pub unprotected: bool,
    /// Declare the node permanently lost while there is no primary. The others continue, and acknowledged writes that
    /// only it had are lost.
    #[serde(default)]
    pub accept_loss: bool,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Return the plan and change nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// Cancel the rebuild. Possible until the data directory has been replaced.
    #[serde(default)]
    pub cancel: bool,
}

/// `POST /v1/pause`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PauseRequest {
    /// The cluster's name; optional if there is only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// The duration of the pause, in milliseconds. Without it, the pause lasts until `POST /v1/resume`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_ms: Option<u64>,
    /// Check the request and change nothing.
    // Omitted when false: supervisors older than 0.2.0 reject the field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// `POST /v1/resume`, `/v1/remove` and `/v1/jobs/{id}/cancel`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReasonRequest {
    /// The cluster's name; optional if there is only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Check the request and change nothing.
    // Omitted when false: supervisors older than 0.2.0 reject the field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// `POST /v1/raft/transfer`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferRequest {
    /// The supervisor that becomes the leader.
    pub to: String,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
}

/// The result of a request or of its dry run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ActionReply {
    /// Whether anything was changed. False after a dry run.
    pub committed: bool,
    /// The operation's key in the events.
    pub operation: Option<String>,
    /// The resulting epoch. A switchover is complete when this epoch is open. 0 for Redis and SeaweedFS.
    pub epoch: u64,
    /// The log index of the change.
    pub index: Option<u64>,
    /// The plan of a switchover.
    pub plan: Option<SwitchoverPlan>,
    /// The plan of a rebuild.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebuild: Option<RebuildPlan>,
    /// The effect of a pause, resume or removal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
}

/// The plan of a switchover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SwitchoverPlan {
    /// The current primary.
    pub from: String,
    /// The new primary.
    pub to: String,
    /// Transactions that the successor has received and not applied.
    pub backlog: u64,
    /// Longest freeze of commits, in milliseconds; after it the switchover is aborted.
    pub freeze_limit_ms: u64,
}

/// The plan of a rebuild.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RebuildPlan {
    /// The node whose data directory is replaced.
    pub node: String,
    /// The node that would be copied if the rebuild started now.
    pub from: String,
    /// Size of that node's data directory; none until it was measured.
    pub bytes: Option<u64>,
    /// The estimated copy time in milliseconds, at 64 MiB per second; none while the size is unknown.
    pub copying_ms: Option<u64>,
    /// If the node is declared lost, the number of transactions known to be lost with it. There may be more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<u64>,
}
