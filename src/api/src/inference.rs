//! The messages that a router's inference proxy exchanges with syncers, and its reports to the supervisors. A *worker*
//! is the Python process of one instance of a Triton model.

mod outcomes;
mod triton_error;

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::RouterId;
use serde::{Deserialize, Serialize};

pub use self::outcomes::{Comparison, Fault, Outcomes, Tally, Tolerance, compare};
pub use self::triton_error::{KnownError, dead_worker};
use crate::rest::InferencePod;

/// A router posts a [`RoutePoll`] to this path of a syncer, and receives a [`SyncerStatus`].
pub const POLL_PATH: &str = "/v1/route";

/// One router's view of the Triton servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The router's id.
    pub router: RouterId,
    /// The servers that it routes to.
    pub pods: Vec<InferencePod>,
}

/// A router's observations of one pod since its last poll.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoutePoll {
    /// A random id of the router's process.
    pub router: u64,
    /// The id of the [`Drain`] that this router has completed.
    pub drained: Option<u64>,
    /// Calls by model, for syncers that do not know `outcomes`.
    pub calls: BTreeMap<String, Counts>,
    /// The instance whose worker Triton reported dead, by the model that was called.
    pub dead_workers: BTreeMap<String, String>,
    /// The calls of this pod and of its peers, by model.
    pub outcomes: BTreeMap<String, Comparison>,
    /// The router's current judgement of each model that the pod serves.
    pub standings: BTreeMap<String, Standing>,
    /// What the syncers of the other pods have found.
    pub peer_samples: SampleChecks,
}

/// A router's judgement of one model on one pod.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Standing {
    /// The version that was judged.
    pub version: u64,
    /// Whether another pod takes calls for the model.
    pub has_peer: bool,
    /// Whether calls have waited for seconds without any response.
    pub is_stalled: bool,
    /// Why the router avoids the pod for this model, if it does.
    pub ejected: Option<Fault>,
}

/// How syncers compare a sample through the routers. One that fails a model's sample publishes a random id. The others
/// then run their sample, and publish that id if they pass.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SampleChecks {
    /// The id of each failure, by model.
    pub failed: BTreeMap<String, u64>,
    /// The id of the failure after which the sample passed here, by model.
    pub passed: BTreeMap<String, u64>,
}

/// A version that a pod serves during a rollout, while its peers may still serve another.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Candidate {
    /// The pod's share of the model's stateless calls. By default all pods have the same.
    pub percent: Option<u8>,
    /// The operator wants this version even if it fails calls that the other version answers.
    pub is_trusted: bool,
}

/// A number of inference requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// All of them.
    pub total: u64,
    /// Those that the model failed.
    pub failed: u64,
}

/// The pod state that a syncer reports to routers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SyncerStatus {
    /// The pod's name.
    pub pod: String,
    /// The machine that the pod runs on.
    pub host: Option<String>,
    /// The pod's pool.
    pub pool: String,
    /// Whether Triton serves every model of the pool.
    pub ready: bool,
    /// The pool's models, each with the version that is loaded.
    pub models: BTreeMap<String, Option<u64>>,
    /// The models that are loaded, but have a dead worker.
    pub broken: BTreeSet<String>,
    /// Present while the pod must not get some calls.
    pub drain: Option<Drain>,
    /// The URL of the model registry.
    pub registry: String,
    /// Whether the registry answered the syncer's last report.
    pub registry_up: bool,
    /// The versions under test, by model.
    pub candidates: BTreeMap<String, Candidate>,
    /// The results of its samples outside rollouts.
    pub samples: SampleChecks,
    /// How often it has reloaded each model to repair it. Earlier outcomes then no longer count.
    pub reloads: BTreeMap<String, u64>,
    /// The syncer was told to stop, so its Triton probably stops next.
    pub is_stopping: bool,
}

/// A request to keep calls away from a pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drain {
    /// Differs for each stage.
    pub id: u64,
    /// The one model concerned; otherwise all.
    pub model: Option<String>,
    /// Which calls.
    pub stage: DrainStage,
}

/// The stages of a [`Drain`], in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DrainStage {
    /// No new sequence or stream. Complete when none is open.
    Sequences,
    /// No new call, and open streams are ended. Complete when no call is in flight.
    Calls,
}

impl Drain {
    /// Whether a call for `model` is concerned. A call for an unknown model is.
    #[must_use]
    pub fn covers(&self, model: Option<&str>) -> bool {
        self.model
            .as_deref()
            .zip(model)
            .is_none_or(|(drained, called)| drained == called)
    }
}
