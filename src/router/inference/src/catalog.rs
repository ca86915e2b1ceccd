//! The parts of a model's configuration that affect routing and retries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

/// The models that a Triton server has loaded, by name.
pub(crate) type Catalog = BTreeMap<String, Model>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Model {
    pub(crate) versions: BTreeSet<u64>,
    /// By its own configuration.
    pub(crate) policy: Policy,
    /// The models that the steps of an ensemble name.
    pub(crate) steps: BTreeSet<String>,
    /// Those, and their members in turn.
    pub(crate) members: BTreeSet<String>,
    /// The batches that it has run for any client.
    pub(crate) executions: u64,
}

/// How a model's calls are routed, retried and cached. The default is for a model whose configuration is not known yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties of a model")]
pub(crate) struct Policy {
    /// A call may run twice.
    pub(crate) may_repeat: bool,
    /// The calls of one client connection go to one pod.
    pub(crate) per_connection: bool,
    pub(crate) is_cached: bool,
    /// It is an ensemble, so some of its steps may have run before another refused the call.
    pub(crate) has_steps: bool,
    /// Its Triton is older than 24.01, and answers every failure over HTTP with 400.
    pub(crate) has_one_status: bool,
    /// Triton ends a sequence that is idle this long.
    pub(crate) sequence_idle: Option<Duration>,
}

/// The first version of Triton with statuses other than 400: release 24.01.
const STATUSES_SINCE: (u32, u32) = (2, 42);

/// Whether the response of `/v2` names an older Triton.
pub(crate) fn has_one_status(server: &Value) -> bool {
    let mut numbers = server["version"].as_str().unwrap_or_default().split('.');
    let mut number = || numbers.next()?.parse::<u32>().ok();
    number().zip(number()).is_some_and(|version| version < STATUSES_SINCE)
}

/// Finds the members of each ensemble, at any depth.
pub(crate) fn resolve_members(catalog: &mut Catalog) {
    let direct = catalog.clone();
    for model in catalog.values_mut() {
        let mut pending = Vec::from_iter(&model.steps);
        model.members.clear();
        while let Some(name) = pending.pop() {
            if model.members.insert(name.clone()) {
                pending.extend(direct.get(name).into_iter().flat_map(|it| &it.steps));
            }
        }
    }
}

/// The policy of a model, including what an ensemble inherits: it may run twice only if all its members may.
pub(crate) fn policy(catalog: &Catalog, model: &Model) -> Policy {
    let may_repeat = |name: &String| catalog.get(name).is_some_and(|it| it.policy.may_repeat);
    Policy {
        may_repeat: model.policy.may_repeat && model.members.iter().all(may_repeat),
        ..model.policy
    }
}

impl Model {
    /// Reads the response of `/v2/models/NAME/config`.
    pub(crate) fn configure(&mut self, config: &Value, has_one_status: bool) {
        let steps = config["ensemble_scheduling"]["step"].as_array().into_iter().flatten();
        self.steps = steps
            .filter_map(|step| Some(step["model_name"].as_str()?.to_owned()))
            .collect();
        self.policy = Policy {
            has_steps: !self.steps.is_empty(),
            has_one_status,
            ..Policy::of(config)
        };
    }
}

impl Policy {
    fn of(config: &Value) -> Self {
        let parameter = |key: &str| config["parameters"][key]["string_value"].as_str();
        Self {
            // A misspelt value must not cause a side effect twice.
            may_repeat: matches!(parameter("quorate.retry"), None | Some("once")),
            per_connection: parameter("quorate.balance") == Some("connection"),
            is_cached: config["response_cache"]["enable"] == true,
            sequence_idle: config["sequence_batching"]["max_sequence_idle_microseconds"]
                .as_u64()
                .map(Duration::from_micros),
            ..Self::default()
        }
    }
}
