//! `GET /v1/status`.

use quorate_model::mariadb::Pause;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::{BackupStatus, InferenceStatus, Overview, RedisStatus, SeaweedfsStatus};
use crate::BuildInfo;

/// Which cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ClusterQuery {
    /// The cluster, as `NAME` or `ENGINE/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
}

/// Every cluster at a glance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StatusView {
    /// Who answers.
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

/// One cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterStatus {
    /// Its name for people.
    pub name: String,
    /// The deployment's id.
    pub cluster: String,
    /// The present epoch.
    pub epoch: u64,
    /// How far it is.
    pub phase: PhaseView,
    /// For how long, in milliseconds.
    pub phase_ms: u64,
    /// Who leads, or is elected to.
    pub primary: Option<String>,
    /// Its nodes, by id.
    pub nodes: Vec<NodeStatus>,
    /// Who may acknowledge a commit.
    pub ack_set: Vec<String>,
    /// Whether enough supervisors are there to decide anything. Without them writes go on, and no failover is possible.
    #[serde(default = "there_was_one")]
    pub quorum: bool,
    /// The supervisors, by id.
    pub supervisors: Vec<SupervisorStatus>,
    /// The routers, by id. Of many only those that are furthest behind, or that clients wait at.
    pub routers: Vec<RouterStatus>,
    /// How many routers there are.
    #[serde(default)]
    pub router_count: u64,
    /// What would happen if the primary's machine were lost now.
    pub forecast: ForecastView,
    /// Set while automatic action is paused.
    pub paused: Option<PauseView>,
    /// What is not done yet, and what it waits for.
    pub held_back: Vec<HeldBackView>,
    /// Why no write is acknowledged, defects that stop the planner, and warnings about nodes. Empty when all is well.
    pub alarms: Vec<String>,
}

/// Supervisors of before the field said nothing of it.
const fn there_was_one() -> bool {
    true
}

/// How far an epoch is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PhaseView {
    /// No primary yet, ever.
    Forming,
    /// The old term is over; its ack set is being revoked.
    Revoking,
    /// No write is acknowledged, for longer than the moment that a change takes: see the alarms, and what is held back.
    Blocked,
    /// The epoch is open, and neither its primary nor all who may acknowledge are heard. If only the supervisors are cut off, writes go on.
    Unknown,
    /// The primary is chosen and prepares.
    Elected,
    /// Clients are served.
    Open,
}

/// One node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeStatus {
    /// Its id.
    pub id: String,
    /// Its place in the present epoch.
    pub role: NodeRoleView,
    /// Its condition.
    pub state: NodeStateView,
    /// What it has applied.
    pub gtid: String,
    /// How far behind, in milliseconds, where known lately.
    pub lag_ms: Option<u64>,
    /// How old all this is: milliseconds since its server last answered. None while it does not run.
    #[serde(default)]
    pub age_ms: Option<u64>,
    /// Why it is judged so.
    pub note: String,
    /// `host:port` of its door.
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
    /// What its agent runs; none if it is older than 0.2.0, or not connected to the supervisor that answers.
    #[serde(default)]
    pub build: Option<BuildInfo>,
}

/// The rebuild of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RebuildView {
    /// Its key in the events.
    pub operation: String,
    /// Who asked: `planner` or an operator.
    pub by: String,
    /// Why.
    pub why: String,
    /// When it was decided, in milliseconds since 1970.
    pub at_unix_ms: u64,
    /// The node that the copy comes from, once it has begun.
    pub from: Option<String>,
    /// How far it is.
    pub step: RebuildStepView,
    /// Bytes received, before compression.
    pub copied: u64,
    /// Bytes to receive: an estimate, 0 until it is known.
    pub total: u64,
    /// Bytes a second.
    pub rate: u64,
    /// How long the copying will still take at that rate, in milliseconds.
    pub remaining_ms: Option<u64>,
    /// Why the last attempt failed, or what it waits for.
    pub trouble: Option<String>,
}

/// How far a rebuild is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RebuildStepView {
    /// Decided; the node or its agent is not ready yet: see what is held back.
    Waiting,
    /// The data comes in.
    Copying,
    /// The copy is made consistent.
    Preparing,
    /// The copy takes the place of the old directory.
    Placing,
}

/// A node's place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeRoleView {
    /// Holds or takes the primary term.
    Primary,
    /// Replicates.
    Replica,
    /// Neither.
    None,
}

/// A node's condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeStateView {
    /// Does what it shall.
    Healthy,
    /// On its way.
    Joining,
    /// Too far behind.
    Lagging,
    /// Its server does not answer, its disk takes no writes, or it cannot go on by itself: see the note.
    Stuck,
    /// Server not running.
    Down,
    /// Agent not heard of.
    Silent,
    /// Needs a rebuild.
    Diverged,
    /// Its data directory is being replaced.
    Rebuilding,
    /// Not seen yet.
    Unknown,
}

/// One supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SupervisorStatus {
    /// Its id.
    pub id: String,
    /// Its place in Raft, or that it is not there.
    pub role: super::MemberRole,
    /// Milliseconds since it was last heard of by who answers; none if it never was.
    #[serde(default)]
    pub silent_ms: Option<u64>,
    /// Its term; known of the one who answers, and of the leader through it.
    pub term: u64,
    /// Base URL of its REST API.
    pub api: String,
    /// What it runs; none if it is older than 0.2.0, or not connected to the supervisor that answers.
    #[serde(default)]
    pub build: Option<BuildInfo>,
}

/// One router.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RouterStatus {
    /// Its id.
    pub id: String,
    /// It has no connection of an epoch below this one; none if it was not heard of here.
    pub confirmed: Option<u64>,
    /// Client connections open.
    pub connections: Option<u64>,
    /// Client connections waiting for a primary.
    pub held: Option<u64>,
    /// Milliseconds since it was last heard of here.
    pub silent_ms: Option<u64>,
    /// What it runs; none if it is older than 0.2.0, or not connected to the supervisor that answers.
    #[serde(default)]
    pub build: Option<BuildInfo>,
}

/// What would happen if the primary's machine were lost now.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ForecastView {
    /// Who would take over; none means nobody.
    pub successor: Option<String>,
    /// No successor is named only because the supervisors' disks may not take the entries of a failover, or because the others
    /// decide without the supervisor that answers.
    #[serde(default)]
    pub uncertain: bool,
    /// Transactions that it would have to apply first.
    pub backlog: u64,
    /// How long it would need for them, in milliseconds, as far as can be told.
    #[serde(default)]
    pub applying_ms: u64,
    /// Why so, or why nobody could.
    pub note: String,
    /// How long a silence would be taken for a death, in milliseconds; none while there is no primary.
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
    /// By whom.
    pub by: String,
    /// Why.
    pub why: String,
    /// When, in milliseconds since 1970.
    pub at_unix_ms: u64,
    /// When it ends by itself, in milliseconds since 1970; none waits for somebody to resume.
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

/// Something that is not done yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HeldBackView {
    /// What.
    pub what: String,
    /// What it waits for.
    pub waiting_for: String,
    /// In how many milliseconds it gives up or goes on without, if ever.
    pub until_ms: Option<u64>,
}
