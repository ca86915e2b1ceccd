//! `GET /v1/explain`: the leader's plan and its deferred actions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ForecastView, HeldBackView};

/// The actions that the leader is taking or deferring, with reasons.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExplainView {
    /// The epoch; 0 without a MariaDB cluster.
    pub epoch: u64,
    /// Whether a quorum has acknowledged the leader recently enough for it to act.
    pub may_act: bool,
    /// Descriptions of the changes that are about to be committed.
    pub changes: Vec<String>,
    /// A description of each node's order.
    pub orders: BTreeMap<String, String>,
    /// The node that may be granted the lease.
    pub leased: Option<String>,
    /// The reasons for the plan.
    pub reasons: Vec<ReasonView>,
    /// The deferred ("held back") actions, with what each waits for and until when.
    #[serde(rename = "held_back")]
    pub deferred_actions: Vec<HeldBackView>,
    /// The audit's objections. While there are any, the plan is not executed.
    pub violations: Vec<ViolationView>,
    /// What would happen if the primary's machine were lost now.
    pub forecast: ForecastView,
    /// The Redis Clusters, with their repairs and takeover candidates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub redis: Vec<super::RedisStatus>,
    /// The SeaweedFS clusters, with their findings and pending repairs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seaweedfs: Vec<super::SeaweedfsStatus>,
}

/// One justification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReasonView {
    /// A node, a router or the cluster.
    pub about: String,
    /// The observation and its consequence.
    pub because: String,
}

/// An invariant that the plan would break. This indicates a bug.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ViolationView {
    /// What is wrong, with the invariant's number.
    pub problem: String,
}
