//! Requests for operations on a Redis Cluster. A node is named by `host:port`, or by the start of its ID.

use std::collections::BTreeMap;

use quorate_model::redis::Policy;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The body of `POST /v1/redis/switchover`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisSwitchoverRequest {
    /// The cluster; optional if there is only one.
    #[serde(default)]
    pub cluster: Option<String>,
    /// The reason, for the audit trail.
    pub why: String,
    /// Only return the plan.
    #[serde(default)]
    pub dry_run: bool,
    /// The master that hands over.
    pub node: String,
    /// The replica that takes over; by default the most advanced one.
    #[serde(default)]
    pub to: Option<String>,
}

/// The body of `POST /v1/redis/fix`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisFixRequest {
    /// The cluster; optional if there is only one.
    #[serde(default)]
    pub cluster: Option<String>,
    /// The reason, for the audit trail.
    pub why: String,
    /// Only return the plan.
    #[serde(default)]
    pub dry_run: bool,
    /// `store`, the default, or `cache`, which gives up the data of lost shards.
    #[schema(value_type = String)]
    #[serde(default)]
    pub policy: Policy,
}

/// The body of `POST /v1/redis/reshard`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisReshardRequest {
    /// The cluster; optional if there is only one.
    #[serde(default)]
    pub cluster: Option<String>,
    /// The reason, for the audit trail.
    pub why: String,
    /// Only return the plan.
    #[serde(default)]
    pub dry_run: bool,
    /// The master that gets the slots.
    pub to: String,
    /// How many slots. Give either this or `range`.
    #[serde(default)]
    pub slots: Option<usize>,
    /// With `slots`: the masters that give them; by default all others.
    #[serde(default)]
    pub from: Vec<String>,
    /// Which slots, for example `0-99 5000`.
    #[serde(default)]
    pub range: Option<String>,
}

/// The body of `POST /v1/redis/rebalance`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisRebalanceRequest {
    /// The cluster; optional if there is only one.
    #[serde(default)]
    pub cluster: Option<String>,
    /// The reason, for the audit trail.
    pub why: String,
    /// Only return the plan.
    #[serde(default)]
    pub dry_run: bool,
    /// The weight of each master; 1 unless given. 0 leaves it without slots.
    #[serde(default)]
    pub weights: BTreeMap<String, u32>,
}

/// The body of `POST /v1/redis/add`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisAddRequest {
    /// The cluster; optional if there is only one.
    #[serde(default)]
    pub cluster: Option<String>,
    /// The reason, for the audit trail.
    pub why: String,
    /// Only return the plan.
    #[serde(default)]
    pub dry_run: bool,
    /// `host:port` of the new server.
    pub node: String,
    /// Make it a master with its share of the slots.
    #[serde(default)]
    pub master: bool,
    /// Otherwise its master; by default the one with the fewest replicas.
    #[serde(default)]
    pub replica_of: Option<String>,
    /// Delete all its data first. It must not be a member.
    #[serde(default)]
    pub delete_its_data: bool,
}

/// The body of `POST /v1/redis/remove`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisRemoveRequest {
    /// The cluster; optional if there is only one.
    #[serde(default)]
    pub cluster: Option<String>,
    /// The reason, for the audit trail.
    pub why: String,
    /// Only return the plan.
    #[serde(default)]
    pub dry_run: bool,
    /// The node that leaves and is emptied.
    pub node: String,
}

/// The body of `POST /v1/redis/rollback`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisRollbackRequest {
    /// The cluster; optional if there is only one.
    #[serde(default)]
    pub cluster: Option<String>,
    /// The reason, for the audit trail.
    pub why: String,
    /// Only return the plan.
    #[serde(default)]
    pub dry_run: bool,
    /// Continue even if migrated keys read as missing until they are back.
    #[serde(default)]
    pub offline: bool,
}
