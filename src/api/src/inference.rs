//! The messages that a router's inference proxy exchanges with syncers, and its reports to the supervisors. A *worker*
//! is the Python process of one instance of a Triton model.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::RouterId;
use serde::{Deserialize, Serialize};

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
    /// Calls by model. Triton's own counters miss the errors that a Python model returns.
    pub calls: BTreeMap<String, Counts>,
    /// The instance whose worker Triton reported dead, by the model that was called.
    pub dead_workers: BTreeMap<String, String>,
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

/// The model instance whose Python worker has died, if a Triton error message reports that. The error has no code of
/// its own.
#[must_use]
pub fn dead_worker(message: &str) -> Option<&str> {
    let (before, _) = message
        .split_once("' is not healthy")
        .filter(|(before, _)| before.contains("Stub process '"))
        .or_else(|| message.split_once("', message: Stub process is not healthy"))?;
    Some(before.rsplit_once('\'')?.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dead_worker_is_named_also_within_an_ensemble() {
        for (message, instance) in [
            ("Stub process 'a_0_0' is not healthy.", Some("a_0_0")),
            ("in ensemble 'e', Stub process 'b_0_1' is not healthy.", Some("b_0_1")),
            (
                "for model instance 'a_0', message: Stub process is not healthy.",
                Some("a_0"),
            ),
            ("ValueError: patient 'x' is not healthy", None),
        ] {
            assert_eq!(dead_worker(message), instance);
        }
    }
}
