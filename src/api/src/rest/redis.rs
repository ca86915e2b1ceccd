//! Redis Clusters in `GET /v1/status`.

use quorate_model::FindingCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{HeldBackView, ServerView, SeverityView, VitalsView};

/// A Redis Cluster, as the responding supervisor observes it through all its nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RedisStatus {
    /// Its name in the supervisors' configuration.
    pub name: String,
    /// The number of slots whose master serves clients; 16,384 when healthy.
    pub served: u32,
    /// Masters with their replicas, in the order of their slots.
    pub shards: Vec<RedisShardView>,
    /// Every node, including those that are down.
    #[serde(default)]
    pub members: Vec<ServerView>,
    /// The availability and replication lag of the whole cluster.
    #[serde(default)]
    pub vitals: VitalsView,
    /// The findings, worst first.
    #[serde(rename = "troubles")]
    pub findings: Vec<TroubleView>,
    /// Whether repairs run automatically.
    pub automatic: bool,
    /// Whether the policy is `cache`: the data of a lost shard is given up, so that its slots are served.
    #[serde(default)]
    pub cache: bool,
    /// Pending repairs, and what they wait for.
    #[serde(default)]
    #[serde(rename = "held_back")]
    pub deferred_actions: Vec<HeldBackView>,
    /// Counts the committed changes of nodes, roles and slots; none before the first slot map is committed.
    #[serde(default)]
    pub generation: Option<u64>,
    /// The last fifty repairs and takeovers, newest last.
    pub repairs: Vec<RepairView>,
    /// When it was observed, in milliseconds since 1970.
    pub at_unix_ms: u64,
}

/// A master and its replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RedisShardView {
    /// `host:port` of the master; none if it is unknown.
    pub master: Option<String>,
    /// Whether it serves clients.
    pub serves: bool,
    /// Its slot ranges, in Redis notation.
    pub slots: String,
    /// `host:port` of its reachable replicas.
    pub replicas: Vec<String>,
    /// `host:port` of the replica that would take over if the master failed now; none if no replica could.
    #[serde(default)]
    pub successor: Option<String>,
}

/// One finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TroubleView {
    /// Stable code, for example `master.dead`.
    #[schema(value_type = String)]
    pub code: FindingCode,
    /// The severity.
    pub severity: SeverityView,
    /// What was found.
    pub problem: String,
    /// The automatic repair, or the action that an operator must take.
    pub repair: String,
}

/// A past repair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RepairView {
    /// When, in milliseconds since 1970.
    pub at_unix_ms: u64,
    /// The finding that was repaired.
    pub problem: String,
    /// The steps that were performed.
    pub steps: Vec<String>,
    /// Why the remaining steps were not performed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
}
