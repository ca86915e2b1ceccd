//! The parts of a model's configuration that affect routing and retries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

/// The models that a Triton server has loaded, by name.
pub(crate) type Catalog = BTreeMap<String, Model>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Model {
    pub(crate) versions: BTreeSet<u64>,
    pub(crate) policy: Policy,
}

/// How a model's calls are routed, retried and cached. The default is for a model whose configuration is not known yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Policy {
    /// A call may run twice.
    pub(crate) may_repeat: bool,
    /// The calls of one client connection go to one pod.
    pub(crate) per_connection: bool,
    pub(crate) is_cached: bool,
    /// Triton ends a sequence that is idle this long.
    pub(crate) sequence_idle: Option<Duration>,
}

impl Policy {
    /// From the response of `/v2/models/NAME/config`.
    pub(crate) fn of(config: &Value) -> Self {
        let parameter = |key: &str| config["parameters"][key]["string_value"].as_str();
        Self {
            // A misspelt value must not cause a side effect twice.
            may_repeat: matches!(parameter("quorate.retry"), None | Some("once")),
            per_connection: parameter("quorate.balance") == Some("connection"),
            is_cached: config["response_cache"]["enable"] == true,
            sequence_idle: config["sequence_batching"]["max_sequence_idle_microseconds"]
                .as_u64()
                .map(Duration::from_micros),
        }
    }
}
