//! Redis Clusters in `GET /v1/status`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{HeldBackView, ServerView, SeverityView, VitalsView};

/// A Redis Cluster, as the answering supervisor sees it through all its nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RedisStatus {
    /// Its name in the supervisors' configuration.
    pub name: String,
    /// Slots whose master serves clients; 16,384 if all is well.
    pub served: u32,
    /// Masters with their replicas, in the order of their slots.
    pub shards: Vec<RedisShardView>,
    /// Every node, including those that are down.
    #[serde(default)]
    pub members: Vec<ServerView>,
    /// Figures for the whole cluster.
    #[serde(default)]
    pub vitals: VitalsView,
    /// What is wrong, worst first.
    pub troubles: Vec<TroubleView>,
    /// Whether it is mended without being asked.
    pub automatic: bool,
    /// Whether the policy is `cache`: the data of a lost shard is given up, so that its slots are served.
    #[serde(default)]
    pub cache: bool,
    /// Repairs that are not carried out yet, and what they wait for.
    #[serde(default)]
    pub held_back: Vec<HeldBackView>,
    /// Counts the committed changes of nodes, roles and slots; none before the first map is committed.
    #[serde(default)]
    pub generation: Option<u64>,
    /// The last fifty repairs and takeovers, newest last.
    pub repairs: Vec<RepairView>,
    /// When it was looked at, in milliseconds since 1970.
    pub at_unix_ms: u64,
}

/// A master and those that follow it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RedisShardView {
    /// `host:port` of the master; none if nobody knows.
    pub master: Option<String>,
    /// Whether it serves clients.
    pub serves: bool,
    /// Its slots, as Redis writes them.
    pub slots: String,
    /// `host:port` of its replicas that answer.
    pub replicas: Vec<String>,
    /// `host:port` of the replica that would take over if the master died now; none means nobody.
    #[serde(default)]
    pub successor: Option<String>,
}

/// One thing that is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TroubleView {
    /// Stable code, for example `master.dead`.
    pub code: String,
    /// How bad it is.
    pub severity: SeverityView,
    /// What was found.
    pub problem: String,
    /// What mends it, or what a person has to do.
    pub repair: String,
}

/// Something that was mended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RepairView {
    /// When, in milliseconds since 1970.
    pub at_unix_ms: u64,
    /// What was wrong.
    pub problem: String,
    /// What was done.
    pub steps: Vec<String>,
    /// Why the rest was not done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
}
