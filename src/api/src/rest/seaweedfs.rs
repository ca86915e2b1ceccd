//! SeaweedFS in `GET /v1/status`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{HeldBackView, RepairView, TroubleView};

/// A SeaweedFS cluster, as its masters' leader told the answering supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SeaweedfsStatus {
    /// Its name in the supervisors' configuration.
    pub name: String,
    /// Volume servers that the masters hear.
    pub servers: u32,
    /// Volumes, and those of them that have all their copies. None while no master leads or answers.
    pub volumes: Option<[u32; 2]>,
    /// Each volume server that the masters hear.
    #[serde(default)]
    pub volume_servers: Vec<VolumeServerView>,
    /// Repairs that wait, and for what.
    #[serde(default)]
    pub held_back: Vec<HeldBackView>,
    /// Repairs that the answering supervisor is carrying out.
    #[serde(default)]
    pub running: Vec<RunningView>,
    /// What is wrong, worst first.
    pub troubles: Vec<TroubleView>,
    /// Whether it is mended without being asked.
    pub automatic: bool,
    /// What the answering supervisor has mended since it started, newest last.
    pub repairs: Vec<RepairView>,
    /// Servers that went, hung, were fenced or came back while the answering supervisor led; the last fifty, newest last.
    #[serde(default)]
    pub incidents: Vec<RepairView>,
    /// When it was looked at, in milliseconds since 1970.
    pub at_unix_ms: u64,
}

/// A step of a repair that has begun.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RunningView {
    /// What.
    pub what: String,
    /// For how many milliseconds.
    pub running_ms: u64,
    /// How many it takes altogether at the rate that is set. None without a rate.
    pub expected_ms: Option<u64>,
}

/// A volume server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VolumeServerView {
    /// `host:port`.
    pub address: String,
    /// Its data centre and rack, as `center/rack`.
    pub rack: String,
    /// False while it hangs.
    pub answers: bool,
    /// Volumes of which it has a copy.
    pub volumes: u32,
    /// Those of them that no other server has: they could not be read without it.
    pub only_copies: u32,
    /// Further volumes that it could take.
    pub free: u64,
}
