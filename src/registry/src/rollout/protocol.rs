//! The messages between a syncer and the registry. Both carry complete state, so either can be lost or repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorate_api::inference::Outcomes;
use serde::{Deserialize, Serialize};

/// Triton's errors can include a whole stack trace, and reports are stored in the pool's row.
const DETAIL_CHARS_MAX: usize = 600;

/// A version of each of some models.
pub type Versions = BTreeMap<String, u64>;

/// How a pod replaces a version.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Strategy {
    /// Load the new version beside the old one.
    #[default]
    Overlap,
    /// Drain the pod and unload the old version first.
    Recreate,
}

/// What a pod currently serves.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Whether Triton answers.
    pub triton_up: bool,
    /// Whether Triton serves some version of every ordered model.
    pub ready: bool,
    /// The version that answers requests, by model.
    pub serving: BTreeMap<String, u64>,
    /// Why the ordered version is not served, by model.
    pub errors: BTreeMap<String, Failure>,
    /// The pod's last finished trial.
    pub trial: Option<TrialResult>,
    /// The highest numbers in any orders that the pod has received.
    pub highest: HighestVersions,
    /// Whether the syncer supports groups and [`Strategy::Recreate`].
    pub can_drain: bool,
    /// Whether it supports a [`Policy`].
    pub can_compare: bool,
    /// The versions that passed their trial, and have failed since.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rejections: Vec<TrialResult>,
    /// The calls of each model of which the pod is the canary.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub canaries: BTreeMap<String, CanaryCalls>,
}

/// The routed calls of a model since its canary was loaded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CanaryCalls {
    /// At the new version.
    pub canary: Outcomes,
    /// At the stable version.
    pub stable: Outcomes,
}

/// How a rollout treats its new version.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Policy {
    /// One pod takes the version and this percentage of the calls, until an operator promotes it.
    pub canary: Option<u8>,
    /// The version may fail calls that the previous one answers, or be slower.
    pub accept_errors: bool,
}

/// A version that a pod is testing, or has passed, in a rollout that has not ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Watch {
    /// The rollout's id.
    pub rollout: u64,
    /// The candidate version.
    pub version: u64,
    /// As the operator requested it.
    pub policy: Policy,
    /// An operator's rollback is undone only if its version cannot load.
    pub is_rollback: bool,
}

impl Watch {
    /// Whether clients' calls cannot end the rollout.
    #[must_use]
    pub const fn is_trusted(&self) -> bool {
        self.is_rollback || self.policy.accept_errors
    }
}

/// What a pod should serve.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Orders {
    /// The version to serve, or `None` to unload. A model that is not listed stays as it is, so an empty database
    /// unloads nothing.
    pub models: BTreeMap<String, Option<u64>>,
    /// Present while it is this pod's turn in a rollout.
    pub trial: Option<Trial>,
    /// The models whose versions change only together, on a drained pod.
    pub exclusive: BTreeSet<String>,
    /// The pod's candidates, by model.
    pub watched: BTreeMap<String, Watch>,
    /// For the pod to store and report back.
    pub highest: HighestVersions,
}

/// The highest version ever deployed to a pool, by model.
///
/// Response caches identify content by its number. The pods keep a copy, so that a registry that was restored from a
/// backup does not assign these numbers again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HighestVersions(BTreeMap<String, u64>);

/// One pod's step of a rollout: download a version, check its samples, serve it and watch its error rate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// The rollout's id.
    pub rollout: u64,
    /// The model's name.
    pub model: String,
    /// The candidate version.
    pub version: u64,
    /// The pod should stop at the next step and report.
    pub cancelled: bool,
    /// The other models of a group.
    #[serde(default)]
    pub with: Versions,
    /// How to replace the old versions.
    #[serde(default)]
    pub strategy: Strategy,
}

/// A finished trial.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialResult {
    /// The rollout's id.
    pub rollout: u64,
    /// A pass becomes a failure if Triton goes down afterwards.
    pub outcome: Outcome,
}

/// How a trial ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The pod serves the candidate.
    Passed,
    /// The pod returns to the stable version.
    Failed(Failure),
}

/// Why a version is not served.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The step that failed.
    pub cause: Cause,
    /// One line for the operator.
    pub detail: String,
}

/// The kinds of [`Failure`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The files could not be downloaded, verified or stored.
    Download,
    /// Triton refused to load the version.
    Load,
    /// A sample request failed or returned other values.
    Sample,
    /// Clients' requests failed more often than with the previous version, or hung.
    ErrorRate,
    /// Another model stopped working, such as an ensemble or a BLS caller of this one.
    Dependent,
    /// Triton stopped answering.
    Crash,
    /// The process of a Python model has died, or the model is clearly worse than on other pods.
    Worker,
    /// The pod stopped reporting.
    PodLost,
    /// An operator ended the rollout.
    Cancelled,
    /// A cause that a later release added.
    #[serde(other)]
    Other,
}

impl Trial {
    /// All candidates.
    #[must_use]
    pub fn versions(&self) -> Versions {
        self.with
            .clone()
            .into_iter()
            .chain([(self.model.clone(), self.version)])
            .collect()
    }
}

impl HighestVersions {
    pub(super) fn of(&self, model: &str) -> u64 {
        self.0.get(model).copied().unwrap_or_default()
    }

    pub(super) fn raise(&mut self, model: &str, version: u64) {
        self.0.insert(model.to_owned(), version.max(self.of(model)));
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        for (model, version) in &other.0 {
            self.raise(model, *version);
        }
    }
}

impl Failure {
    /// Shortens `detail` to one line without control characters.
    #[must_use]
    pub fn new(cause: Cause, detail: impl fmt::Display) -> Self {
        let detail: String = detail.to_string().chars().take(DETAIL_CHARS_MAX).collect();
        let detail = detail.replace(char::is_control, " ").trim().to_owned();
        Self { cause, detail }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let summary = match self.cause {
            Cause::Download => "download failed",
            Cause::Load => "load failed",
            Cause::Sample => "sample request failed",
            Cause::ErrorRate => "error rate rose",
            Cause::Dependent => "dependent model failed",
            Cause::Crash => "Triton went down",
            Cause::Worker => "model failed",
            Cause::PodLost => "pod lost",
            Cause::Cancelled => "cancelled",
            Cause::Other => "failed",
        };
        write!(formatter, "{summary}: {}", self.detail)
    }
}
