//! The JSON documents of the REST API. Those between syncer and registry are in [`crate::rollout`].

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::manifest::Manifest;
use crate::rollout::{CanaryCalls, Event, Policy, Report, Strategy, Versions};

/// The server abandons a request after this long.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);
/// The most chunks in one request or SQL statement.
pub(crate) const CHUNK_BATCH: usize = 256;

/// The body of `POST /v1/models/{model}/versions`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewVersion {
    /// The files, whose chunks must be uploaded first.
    pub manifest: Manifest,
    /// A number above all earlier ones; by default the next.
    pub version: Option<u64>,
}

/// The result of a push.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Committed {
    /// The model's name.
    pub model: String,
    /// The version's number.
    pub version: u64,
    /// The manifest's SHA-256.
    pub digest: String,
    /// The total size in bytes.
    pub size: u64,
    /// False if this content already had a version.
    pub created: bool,
}

/// A stored version.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct VersionView {
    /// The model's name.
    pub model: String,
    /// The version's number.
    pub version: u64,
    /// The manifest's SHA-256.
    pub digest: String,
    /// The total size in bytes.
    pub size: u64,
    /// The name of the token that pushed it.
    pub author: String,
    /// Unix time of the push.
    pub created_ms: u64,
    /// The pools in which it is the stable version.
    pub pools: Vec<String>,
}

/// The query string of listings.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Filter {
    /// Only this model.
    pub model: Option<String>,
    /// Only this pool.
    pub pool: Option<String>,
}

/// A change to a deployment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "action")]
pub enum Action {
    /// Roll out a version.
    Deploy {
        /// The version's number.
        version: u64,
    },
    /// The same with options. It is an action of its own, because an earlier release would ignore them.
    DeployWith {
        /// The version's number.
        version: u64,
        /// Other models, which form one rollout and one rollback with this one.
        #[serde(default)]
        with: Versions,
        /// By default, each model keeps its strategy.
        strategy: Option<Strategy>,
    },
    /// The same with a canary or accepted errors, which an earlier release would ignore too.
    DeployWithPolicy {
        /// The version's number.
        version: u64,
        /// Other models, which form one rollout and one rollback with this one.
        #[serde(default)]
        with: Versions,
        /// By default, each model keeps its strategy.
        strategy: Option<Strategy>,
        /// How the rollout treats the version.
        policy: Policy,
    },
    /// Let the rollout of a canary continue.
    Promote,
    /// Cancel the running rollout, or else roll out the previous version.
    Rollback,
    /// Unload the model.
    Undeploy,
}

/// The body of `POST /v1/pools/{pool}/models/{model}`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Change {
    /// What to do.
    #[serde(flatten)]
    pub action: Action,
    /// A change that is repeated with the same id applies once.
    pub request_id: Option<String>,
}

/// The response to a [`Change`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Accepted {
    /// The version that the pool serves if the change succeeds.
    pub target: Option<u64>,
    /// The other models that are rolled out with it.
    #[serde(default, skip_serializing_if = "Versions::is_empty")]
    pub with: Versions,
    /// The models whose new version has no sample requests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without_samples: Vec<String>,
}

/// The response of `GET /v1/status`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Status {
    /// One for each pool and model.
    pub deployments: Vec<DeploymentView>,
    /// The pools' members.
    pub pods: Vec<PodView>,
    /// Recent history, newest first.
    pub events: Vec<EventView>,
    /// The address of the supervisors' status page, if it is configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status_url: Option<String>,
}

/// One model in one pool.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct DeploymentView {
    /// The pool's name.
    pub pool: String,
    /// The model's name.
    pub model: String,
    /// A summary of the other fields.
    pub state: DeploymentState,
    /// What a rollout is waiting for, or why it failed.
    pub detail: String,
    /// The version of the last completed rollout.
    pub stable: Option<u64>,
    /// The version that a rollback deploys.
    pub previous: Option<u64>,
    /// The version being rolled out.
    pub candidate: Option<u64>,
    /// The last rollout, if it failed or was cancelled.
    pub failed: Option<crate::rollout::FailedRollout>,
    /// Whether there is no rollout and every running Triton serves the stable version.
    pub settled: bool,
    /// The versions that were rolled back, and not deployed since.
    #[serde(default)]
    pub rejected: BTreeSet<u64>,
    /// The models that were deployed together with the stable version.
    #[serde(default)]
    pub group: Versions,
    /// How pods replace a version.
    #[serde(default)]
    pub strategy: Strategy,
    /// Present while the rollout waits for a promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary: Option<CanaryView>,
}

/// The pod that serves a new version while its rollout waits.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct CanaryView {
    /// The pod's name.
    pub pod: String,
    /// Its requested share of the calls.
    pub percent: u8,
    /// The calls of both versions.
    pub calls: CanaryCalls,
}

/// The state of a deployment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeploymentState {
    /// Every running Triton serves the stable version.
    Serving,
    /// A rollout is running or queued.
    RollingOut,
    /// The last rollout failed or was cancelled.
    RolledBack,
    /// A running Triton does not serve the stable version yet.
    Syncing,
    /// No reporting pod serves the model.
    Unavailable,
    /// The model has no stable version.
    #[default]
    Undeployed,
}

/// A pod and its last report.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PodView {
    /// The pool's name.
    pub pool: String,
    /// The pod's name.
    pub pod: String,
    /// Whether the report is recent.
    pub live: bool,
    /// Unix time of the report.
    pub seen_ms: u64,
    /// The report.
    #[serde(flatten)]
    pub report: Report,
}

/// An entry of the history.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct EventView {
    /// Unix time.
    pub at_ms: u64,
    /// The pool's name.
    pub pool: String,
    /// The name of the token whose request caused it.
    pub author: String,
    /// The event as text.
    pub message: String,
    /// The event.
    #[serde(flatten)]
    pub event: Event,
}

/// The body of `POST /v1/prune`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Prune {
    /// Only this model's versions.
    pub model: Option<String>,
    /// How many of each model's newest versions to keep, besides those in use.
    pub keep: usize,
    /// Also delete old objects that the database does not refer to. Off by default: with an empty or outdated database, that is all of them.
    #[serde(default)]
    pub orphans: bool,
    /// Report without deleting.
    #[serde(default)]
    pub dry_run: bool,
}

/// What a prune deleted.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Pruned {
    /// The versions.
    pub versions: Vec<VersionView>,
    /// The size of the chunks that no version uses any more.
    pub bytes: u64,
    /// The number of objects that the database does not refer to.
    pub orphans: usize,
    /// Whether the request must be repeated to delete the rest.
    pub more: bool,
}

impl Filter {
    pub(crate) fn has_model(&self, model: &str) -> bool {
        self.model.as_deref().is_none_or(|wanted| wanted == model)
    }

    pub(crate) fn has_pool(&self, pool: &str) -> bool {
        self.pool.as_deref().is_none_or(|wanted| wanted == pool)
    }
}
