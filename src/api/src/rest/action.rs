//! What an operator can ask for.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// `POST /v1/switchover`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SwitchoverRequest {
    /// The cluster's name; may be left out while there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Who shall take over; the best replica if left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Why; kept in the audit trail. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Only if this is still the epoch: protects against acting on an old picture.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// Only say what would happen.
    #[serde(default)]
    pub dry_run: bool,
}

/// `POST /v1/rebuild`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RebuildRequest {
    /// The cluster's name; may be left out while there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The node whose data directory is replaced.
    pub node: String,
    /// The node to copy from; the replica that serves least if left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Let the primary go on without a replica that acknowledges until the node is back, if there is no other.
    #[serde(default)]
    pub unprotected: bool,
    /// The node is lost for good while nobody leads: the others go on, and acknowledged writes that only it had are lost.
    #[serde(default)]
    pub accept_loss: bool,
    /// Why; kept in the audit trail. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Only say what would happen.
    #[serde(default)]
    pub dry_run: bool,
    /// Call the rebuild off, as long as nothing was replaced.
    #[serde(default)]
    pub cancel: bool,
}

/// `POST /v1/pause`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PauseRequest {
    /// The cluster's name; may be left out while there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Why; kept in the audit trail. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// After how many milliseconds it ends by itself; without it `POST /v1/resume` ends it.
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
    /// The cluster's name; may be left out while there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Why; kept in the audit trail. Not blank.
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
    /// The supervisor that shall lead.
    pub to: String,
    /// Why; kept in the audit trail. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
}

/// A request was carried out, or would be.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ActionReply {
    /// Whether anything was changed; not by a dry run.
    pub committed: bool,
    /// The operation's key in the events.
    pub operation: Option<String>,
    /// The epoch after it. A switchover is done when this epoch is open. 0 for Redis and SeaweedFS.
    pub epoch: u64,
    /// Its log index.
    pub index: Option<u64>,
    /// What a switchover does.
    pub plan: Option<SwitchoverPlan>,
    /// What a rebuild does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebuild: Option<RebuildPlan>,
    /// The effect of a pause, resume or removal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
}

/// What a switchover does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SwitchoverPlan {
    /// Who leads.
    pub from: String,
    /// Who would.
    pub to: String,
    /// Transactions that the successor has received and not applied.
    pub backlog: u64,
    /// Longest freeze of commits, in milliseconds; after it the switchover is aborted.
    pub freeze_limit_ms: u64,
}

/// What a rebuild does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RebuildPlan {
    /// The node whose data directory is replaced.
    pub node: String,
    /// The node that the copy comes from, if it began now.
    pub from: String,
    /// Size of that node's data directory; none until it was measured.
    pub bytes: Option<u64>,
    /// How long the copying takes, in milliseconds, at 64 MiB a second; none while the size is not known.
    pub copying_ms: Option<u64>,
    /// If the node is given up: how many transactions are known to be lost with it. There may be more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<u64>,
}
