//! The status of a MariaDB cluster and of its nodes.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{HeldBackView, NodeStateView, PauseView, RouterStatus, SupervisorStatus};
use crate::BuildInfo;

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
    #[serde(rename = "held_back")]
    pub deferred_actions: Vec<HeldBackView>,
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
    /// The machine that it runs on, or last ran on; absent if the responding supervisor does not know it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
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
    #[serde(rename = "door")]
    pub proxy_address: String,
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
    #[serde(rename = "trouble")]
    pub problem: Option<String>,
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
