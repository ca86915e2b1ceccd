//! The hosts in `GET /v1/status`, and what the loss of each would do.

use std::fmt;

use quorate_model::FindingCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{EngineView, FindingView, NodeStateView};
use crate::rotation::Rotation;

/// The tier, machine by machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SiteView {
    /// The hosts, by name.
    pub hosts: Vec<HostView>,
    /// Whether the site survives the loss of any one host, in one line.
    pub survival: String,
    /// A line for each host that the site's configuration makes a single point of failure.
    pub single_points: Vec<String>,
    /// The one finding for all hosts that are down.
    pub failure: Option<FindingView>,
    /// The codes of the findings that `failure` stands for.
    #[schema(value_type = Vec<String>)]
    pub consequences: Vec<FindingCode>,
    /// The processes that run with an outdated configuration or program.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_restarts: Vec<PendingRestart>,
    /// The unfinished rotations of secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rotations: Vec<RotationView>,
}

/// An unfinished rotation of a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RotationView {
    /// The rotation, as the answering supervisor has it.
    #[serde(flatten)]
    pub rotation: Rotation,
    /// The routers that still log in with the old value, and the supervisors that are at another stage.
    pub outdated: Vec<String>,
}

/// A process that must be restarted to apply what is installed on its host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct PendingRestart {
    /// Its host, if it is known.
    pub host: Option<String>,
    /// Its systemd unit, if it is known.
    pub unit: Option<String>,
    /// Its id.
    pub name: String,
}

impl SiteView {
    /// The host with this name.
    #[must_use]
    pub fn host(&self, name: &str) -> Option<&HostView> {
        self.hosts.iter().find(|host| host.name == name)
    }
}

/// One machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HostView {
    /// Its name, or else its address.
    pub name: String,
    /// Its state.
    pub state: HostState,
    /// What runs on it.
    pub servers: Vec<HostedServer>,
    /// What each service would do if the host were lost now.
    pub forecast: Vec<ServiceForecast>,
}

/// The state of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum HostState {
    /// All its servers are healthy.
    Healthy,
    /// Some are not.
    Degraded,
    /// All its MariaDB, Redis and SeaweedFS servers are in maintenance mode, and it still responds.
    Maintenance,
    /// Nothing on it responds.
    Down,
}

impl fmt::Display for HostState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Healthy => "healthy",
            Self::Degraded => "degraded",
            Self::Maintenance => "maintenance",
            Self::Down => "down",
        })
    }
}

/// One process on a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HostedServer {
    /// What it provides.
    pub service: Service,
    /// Its cluster or pool; empty if the service has none.
    pub cluster: String,
    /// The name that operations accept.
    pub name: String,
    /// Its role.
    pub role: HostedRole,
    /// Its condition.
    pub state: NodeStateView,
    /// Whether it is in maintenance mode.
    pub maintenance: bool,
}

/// What the tier provides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Service {
    /// The supervisors' failovers and repairs.
    Supervision,
    /// MariaDB.
    Sql,
    /// Redis.
    Redis,
    /// SeaweedFS.
    S3,
    /// Triton.
    Inference,
    /// The backup worker.
    Backups,
    /// The applications, through their routers.
    Applications,
}

impl Service {
    /// The services that applications call.
    pub const FOR_CLIENTS: [Self; 4] = [Self::Sql, Self::Redis, Self::S3, Self::Inference];

    /// The engine of its servers, if they have a maintenance mode.
    #[must_use]
    pub const fn engine(self) -> Option<EngineView> {
        match self {
            Self::Sql => Some(EngineView::Mariadb),
            Self::Redis => Some(EngineView::Redis),
            Self::S3 => Some(EngineView::Seaweedfs),
            Self::Supervision | Self::Inference | Self::Backups | Self::Applications => None,
        }
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Supervision => "failover",
            Self::Sql => "SQL",
            Self::Redis => "Redis",
            Self::S3 => "S3",
            Self::Inference => "inference",
            Self::Backups => "backups",
            Self::Applications => "applications",
        })
    }
}

/// The role of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum HostedRole {
    /// The leading supervisor.
    Leader,
    /// Another supervisor.
    Follower,
    /// A MariaDB primary.
    Primary,
    /// A Redis or SeaweedFS master.
    Master,
    /// A MariaDB or Redis replica.
    Replica,
    /// A volume server.
    Volume,
    /// A filer.
    Filer,
    /// An S3 gateway.
    Gateway,
    /// A Triton server.
    Triton,
    /// The backup worker.
    Backup,
    /// A router.
    Router,
}

impl fmt::Display for HostedRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Primary => "primary",
            Self::Master => "master",
            Self::Replica => "replica",
            Self::Volume => "volume",
            Self::Filer => "filer",
            Self::Gateway => "gateway",
            Self::Triton => "Triton",
            Self::Backup => "backup",
            Self::Router => "router",
        })
    }
}

/// What one service would do without a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServiceForecast {
    /// The service.
    pub service: Service,
    /// Its cluster or pool; empty if it has none.
    pub cluster: String,
    /// Whether it would continue.
    pub outcome: Outcome,
    /// The servers that would take over.
    pub successors: Vec<String>,
    /// Why it would stop, or how it would continue.
    pub note: String,
    /// The acknowledged data that could be lost, if any.
    pub at_risk: Option<String>,
}

/// Whether a service would continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// It would, if necessary after a failover.
    Continues,
    /// It would stop, wholly or in part.
    Stops,
    /// It would stop, because the site's configuration has no redundancy for it.
    SinglePoint,
    /// It does not work now, or is not observed, so nothing can be predicted.
    Unknown,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Continues => "continues",
            Self::Stops => "STOPS",
            Self::SinglePoint => "stops (single point)",
            Self::Unknown => "unknown",
        })
    }
}
