//! The overall state in `GET /v1/status`, and `GET /v1/history`.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{EngineView, PauseView, SupervisorStatus};

/// The state of the supervisors and of all clusters that the token may read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Overview {
    /// The worst state of any cluster or of the supervisors.
    pub state: Health,
    /// The causes of that state, in one line.
    pub summary: String,
    /// Whether the supervisors have a quorum.
    pub quorum: bool,
    /// The supervisors.
    pub supervisors: Vec<SupervisorStatus>,
    /// The clusters of all engines.
    pub clusters: Vec<ClusterSummary>,
}

/// The state of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterSummary {
    /// Its engine.
    pub engine: EngineView,
    /// Its name.
    pub name: String,
    /// Its state.
    pub state: Health,
    /// The main cause of that state.
    pub summary: String,
    /// Set while automatic actions are paused.
    pub paused: Option<PauseView>,
    /// The nodes in maintenance mode.
    pub maintenance: BTreeMap<String, PauseView>,
}

/// A state, ordered from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// Serving, with full redundancy.
    Healthy,
    /// Serving, with reduced redundancy or with automation paused.
    Degraded,
    /// Data or failover is at risk.
    Critical,
    /// Some or all writes cannot be served.
    Unavailable,
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Healthy => "healthy",
            Self::Degraded => "degraded",
            Self::Critical => "critical",
            Self::Unavailable => "unavailable",
        })
    }
}

/// The last five minutes, as sampled by the supervisor that answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HistoryView {
    /// One series per cluster.
    pub clusters: Vec<SeriesView>,
}

/// The samples of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SeriesView {
    /// Its engine.
    pub engine: EngineView,
    /// Its name.
    pub name: String,
    /// Oldest first.
    pub samples: Vec<SampleView>,
}

/// One sample. A value is null if it could not be measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SampleView {
    /// Time, in milliseconds since 1970.
    pub at_unix_ms: u64,
    /// The largest replica lag: milliseconds for MariaDB, bytes for Redis. For SeaweedFS, the under-replicated volumes.
    pub lag: Option<u64>,
    /// Per second: MariaDB commits, Redis commands or SeaweedFS chunk writes.
    pub rate: Option<u64>,
    /// Milliseconds since the previous sample during which some or all writes were blocked.
    pub write_gap_ms: u64,
}
