//! `GET /v1/status`.

use quorate_model::mariadb::Pause;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::{BackupStatus, InferenceStatus, Overview, RedisStatus, SeaweedfsStatus};
use crate::BuildInfo;

/// Selects a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ClusterQuery {
    /// The cluster, as `NAME` or `ENGINE/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
}

/// The status of every cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StatusView {
    /// The responding supervisor.
    pub answered_by: String,
    /// Whether the answer is the leader's. A follower answers from its own observations.
    pub from_leader: bool,
    /// The overall state. Supervisors older than 0.2.0 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overview: Option<Overview>,
    /// The MariaDB clusters.
    pub clusters: Vec<ClusterStatus>,
    /// The Redis Clusters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub redis: Vec<RedisStatus>,
    /// The SeaweedFS clusters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seaweedfs: Vec<SeaweedfsStatus>,
    /// The backups, if they are configured and the token is valid for all clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// Inference, if a router serves it and the token is valid for all clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inference: Option<InferenceStatus>,
    /// Routers that serve no MariaDB cluster; at most 100.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routers: Vec<RouterStatus>,
}

/// The status of one MariaDB cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterStatus {
    /// Its display name.
    pub name: String,
    /// The deployment's id.
    pub cluster: String,
    /// The current epoch.
    pub epoch: u64,
    /// The epoch's phase.
    pub phase: PhaseView,
    /// The time spent in that phase, in milliseconds.
    pub phase_ms: u64,
    /// The primary, or the node elected to become it.
    pub primary: Option<String>,
    /// Its nodes, by id.
    pub nodes: Vec<NodeStatus>,
    /// The replicas that may acknowledge a commit.
    pub ack_set: Vec<String>,
    /// Whether the supervisors have a quorum. Without one, writes continue but no failover is possible.
    #[serde(default = "default_quorum")]
    pub quorum: bool,
    /// The supervisors, by id.
    pub supervisors: Vec<SupervisorStatus>,
    /// The routers, by id. If there are many, only those that are furthest behind or have waiting clients.
    pub routers: Vec<RouterStatus>,
    /// The total number of routers.
    #[serde(default)]
    pub router_count: u64,
    /// What would happen if the primary's machine were lost now.
    pub forecast: ForecastView,
    /// Set while automatic action is paused.
    pub paused: Option<PauseView>,
    /// Deferred actions, and what they wait for.
    pub held_back: Vec<HeldBackView>,
    /// Why no write is acknowledged, bugs that stop the planner, and warnings about nodes. Empty when the cluster is
    /// healthy.
    pub alarms: Vec<String>,
}

/// The default of `quorum`, which older supervisors omit.
const fn default_quorum() -> bool {
    true
}

/// The phase of an epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PhaseView {
    /// The cluster has never had a primary.
    Forming,
    /// The old term is over; its ack set is being revoked.
    Revoking,
    /// No write is being acknowledged, for longer than a normal change of primary takes. See the alarms and the
    /// deferred actions.
    Blocked,
    /// The epoch is open, but the supervisors have contact with neither its primary nor the whole ack set. If only the
    /// supervisors are partitioned, writes continue.
    Unknown,
    /// The primary is elected and is preparing to open.
    Elected,
    /// Clients are served.
    Open,
}

/// One node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeStatus {
    /// Its id.
    pub id: String,
    /// Its role in the current epoch.
    pub role: NodeRoleView,
    /// Its condition.
    pub state: NodeStateView,
    /// Its applied GTID position.
    pub gtid: String,
    /// Its replication lag in milliseconds, if it was measured recently.
    pub lag_ms: Option<u64>,
    /// The age of these values: milliseconds since its server last responded. None while the server is not running.
    #[serde(default)]
    pub age_ms: Option<u64>,
    /// The reason for its state.
    pub note: String,
    /// `host:port` of its agent's proxy.
    pub door: String,
    /// The size of its data directory's file system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_size_bytes: Option<u64>,
    /// The free space there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_free_bytes: Option<u64>,
    /// Its rebuild, from the decision until the new directory is registered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebuild: Option<RebuildView>,
    /// Set while it is in maintenance mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<PauseView>,
    /// Its agent's build; none if the agent is older than 0.2.0, or not connected to the responding supervisor.
    #[serde(default)]
    pub build: Option<BuildInfo>,
}

/// The rebuild of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RebuildView {
    /// Its key in the events.
    pub operation: String,
    /// Its initiator: `planner` or an operator.
    pub by: String,
    /// The reason.
    pub why: String,
    /// When it was decided, in milliseconds since 1970.
    pub at_unix_ms: u64,
    /// The node that the copy comes from, once it has begun.
    pub from: Option<String>,
    /// The current step.
    pub step: RebuildStepView,
    /// Bytes received, before compression.
    pub copied: u64,
    /// Bytes to receive: an estimate, 0 until it is known.
    pub total: u64,
    /// Bytes a second.
    pub rate: u64,
    /// How long the copying will still take at that rate, in milliseconds.
    pub remaining_ms: Option<u64>,
    /// Why the last attempt failed, or what the rebuild is waiting for.
    pub trouble: Option<String>,
}

/// The step of a rebuild.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RebuildStepView {
    /// The rebuild is decided, but the node or its agent is not ready yet. See the deferred actions.
    Waiting,
    /// The data is being copied.
    Copying,
    /// The copy is made consistent.
    Preparing,
    /// The copy is replacing the old directory.
    Placing,
}

/// A node's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeRoleView {
    /// The primary, or the node that is becoming it.
    Primary,
    /// A replica.
    Replica,
    /// Neither.
    None,
}

/// A node's condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeStateView {
    /// It fulfils its role.
    Healthy,
    /// It is taking up its role.
    Joining,
    /// It is too far behind the primary.
    Lagging,
    /// Its server does not respond, its disk accepts no writes, or it cannot continue without intervention. See the
    /// note.
    Stuck,
    /// Its server is not running.
    Down,
    /// Its agent is not reporting.
    Silent,
    /// It needs a rebuild.
    Diverged,
    /// Its data directory is being replaced.
    Rebuilding,
    /// It has not reported yet.
    Unknown,
}

/// One supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SupervisorStatus {
    /// Its id.
    pub id: String,
    /// Its role in Raft, or that it is absent or unreachable.
    pub role: super::MemberRole,
    /// Milliseconds since the responding supervisor last received a message from it; none if it never has.
    #[serde(default)]
    pub silent_ms: Option<u64>,
    /// Its Raft term. Known only for the responding supervisor and, through it, for the leader.
    pub term: u64,
    /// Base URL of its REST API.
    pub api: String,
    /// Its build; none if it is older than 0.2.0, or not connected to the responding supervisor.
    #[serde(default)]
    pub build: Option<BuildInfo>,
}

/// One router.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RouterStatus {
    /// Its id.
    pub id: String,
    /// It has no connections from epochs below this one; none if it has not reported to the responding supervisor.
    pub confirmed: Option<u64>,
    /// Client connections open.
    pub connections: Option<u64>,
    /// Client connections waiting for a primary.
    pub held: Option<u64>,
    /// Milliseconds since its last report to the responding supervisor.
    pub silent_ms: Option<u64>,
    /// Its build; none if it is older than 0.2.0, or not connected to the responding supervisor.
    #[serde(default)]
    pub build: Option<BuildInfo>,
}

/// What would happen if the primary's machine were lost now.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ForecastView {
    /// The node that would be promoted; none if no node could be.
    pub successor: Option<String>,
    /// No successor is named only because the supervisors' disks may not take the entries of a failover, or because the others
    /// decide without the supervisor that answers.
    #[serde(default)]
    pub uncertain: bool,
    /// Transactions that it would have to apply first.
    pub backlog: u64,
    /// The estimated time to apply them, in milliseconds.
    #[serde(default)]
    pub applying_ms: u64,
    /// The reason for this choice, or why no node could be promoted.
    pub note: String,
    /// How long the primary must be silent to be considered dead, in milliseconds; none while there is no primary.
    pub silence_threshold_ms: Option<u64>,
}

impl ForecastView {
    /// Whether there is a primary that could be lost.
    #[must_use]
    pub const fn has_primary(&self) -> bool {
        self.silence_threshold_ms.is_some()
    }
}

/// Automatic action is paused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PauseView {
    /// The operator who set it.
    pub by: String,
    /// The reason.
    pub why: String,
    /// When, in milliseconds since 1970.
    pub at_unix_ms: u64,
    /// When it expires, in milliseconds since 1970; none if it lasts until an operator ends it.
    #[serde(default)]
    pub until_unix_ms: Option<u64>,
}

impl From<&Pause> for PauseView {
    fn from(pause: &Pause) -> Self {
        Self {
            by: pause.by.clone(),
            why: pause.why.clone(),
            at_unix_ms: pause.at.0,
            until_unix_ms: pause.until.map(|until| until.0),
        }
    }
}

/// A deferred action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HeldBackView {
    /// A description of the action.
    pub what: String,
    /// What it waits for.
    pub waiting_for: String,
    /// Milliseconds until it is abandoned or proceeds anyway; none if it waits indefinitely.
    pub until_ms: Option<u64>,
}
