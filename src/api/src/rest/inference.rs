//! Inference in `GET /v1/status`, as the routers report it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{FindingView, Health};

/// The Triton servers to which the routers send inference requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InferenceStatus {
    /// The overall state of inference.
    pub state: Health,
    /// The main cause of that state.
    pub summary: String,
    /// The number of routers that report.
    pub routers: usize,
    /// Each server, in the best state that any router reports.
    pub pods: Vec<InferencePod>,
    /// Worst first.
    pub findings: Vec<FindingView>,
}

/// One Triton server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InferencePod {
    /// The name that its syncer reports, or else its address.
    pub name: String,
    /// The address of its HTTP port.
    pub address: String,
    /// The machine that it runs on, if a syncer reports one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Its pool, if a syncer reports one.
    pub pool: Option<String>,
    /// Whether it gets calls.
    pub state: InferencePodState,
    /// The models that it should serve, each with the version that works, if one does.
    pub models: BTreeMap<String, Option<u64>>,
    /// The models whose calls fail or hang on it, or that fail their sample there.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub failing: BTreeSet<String>,
    /// The URL of its syncer's model registry.
    pub registry: Option<String>,
    /// Whether the syncer reaches that registry. Null if no syncer responds.
    pub registry_up: Option<bool>,
}

/// The state of a Triton server, from best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum InferencePodState {
    /// It gets calls.
    Serving,
    /// A rollout keeps calls away from it.
    Draining,
    /// It is stopped, frozen or unreachable.
    #[default]
    Down,
}

impl fmt::Display for InferencePodState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Serving => "serving",
            Self::Draining => "draining",
            Self::Down => "down",
        })
    }
}
