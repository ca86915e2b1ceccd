//! The settings of one Triton pool.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::site::quorate_yaml::placement::Placement;

/// The prefix of the resources that NVIDIA's device plugin advertises.
pub(crate) const NVIDIA: &str = "nvidia.com/";
/// The first release with a Redis cache, as year and month.
const FIRST_WITH_REDIS: (u8, u8) = (23, 6);

/// Triton servers that serve the same models.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TritonPool {
    /// NVIDIA's image, release 23.05 or later, or one built from it.
    pub image: String,
    /// Number of pods.
    pub replicas: u16,
    /// GPUs for each pod; 0 runs on CPUs.
    pub gpus: u16,
    /// The extended resource that `gpus` counts.
    pub gpu_resource: String,
    /// Whether a pod with `gpus` fails to start unless CUDA finds one. The image needs `sh` and `python3`. Unless set, it is on for a new
    /// pool with NVIDIA's GPUs, and an existing one keeps what it has.
    pub require_gpu: Option<bool>,
    /// The runtime class. Unless set: `nvidia` for GPU pods if that add-on is enabled, else the node's default.
    pub runtime_class: Option<String>,
    /// `s3://BUCKET/PREFIX` in the tier's SeaweedFS. Triton polls it instead of using the registry.
    pub repository: Option<String>,
    /// With `repository`: a pod is ready only while it serves this model.
    pub ready_model: Option<String>,
    /// Timing of the registry's rollouts.
    pub rollout: RolloutSettings,
    /// The response cache, for models whose configuration enables it.
    pub cache: ResponseCache,
    /// Size of the local cache in MiB.
    pub cache_mib: u32,
    /// Whether the pods have a router. `repository` and the Redis cache need it.
    pub sidecar: bool,
    /// The total size of the pool's models in GiB. Each pod requests ephemeral storage for three versions of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub models_gib: Option<NonZeroU16>,
    /// Size of /dev/shm in MiB.
    pub shm_mib: u32,
    /// Further `tritonserver` options.
    pub args: Vec<String>,
    /// Further environment variables.
    pub env: BTreeMap<String, String>,
    /// Node selector, tolerations and resources.
    pub pod: Placement,
}

/// Overrides of the syncer's defaults, in seconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RolloutSettings {
    /// How long a new version's error rate is watched before the next pod starts.
    pub watch_s: Option<u32>,
    /// The limit for loading one version.
    pub load_timeout_s: Option<u32>,
    /// How long a download may make no progress.
    pub download_timeout_s: Option<u32>,
    /// How long a drain waits for open sequences, and then for calls.
    pub drain_s: Option<u32>,
}

impl RolloutSettings {
    /// The keys that are set, with their values.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&'static str, u32)> {
        let all = [
            ("watch_s", self.watch_s),
            ("load_timeout_s", self.load_timeout_s),
            ("download_timeout_s", self.download_timeout_s),
            ("drain_s", self.drain_s),
        ];
        all.into_iter().filter_map(|(key, seconds)| Some((key, seconds?)))
    }
}

/// Where Triton caches responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ResponseCache {
    /// `redis` if the pool has a sidecar and the image's tag is 23.07 or later, else `local`.
    Auto,
    /// In a separate, evicting Redis cluster. Needs Triton 23.06.
    Redis,
    /// In each server's memory.
    Local,
    /// No cache.
    None,
}

impl Default for TritonPool {
    fn default() -> Self {
        Self {
            image: "nvcr.io/nvidia/tritonserver:24.10-py3".to_owned(),
            replicas: 2,
            gpus: 1,
            gpu_resource: "nvidia.com/gpu".to_owned(),
            require_gpu: None,
            runtime_class: None,
            repository: None,
            ready_model: None,
            rollout: RolloutSettings::default(),
            cache: ResponseCache::Auto,
            cache_mib: 256,
            sidecar: true,
            models_gib: None,
            shm_mib: 1024,
            args: Vec::new(),
            env: BTreeMap::new(),
            pod: Placement::default(),
        }
    }
}

impl TritonPool {
    /// Whether responses are cached in Redis.
    #[must_use]
    pub(crate) fn uses_redis(&self) -> bool {
        match self.cache {
            ResponseCache::Auto => self.sidecar && self.release() > Some(FIRST_WITH_REDIS),
            ResponseCache::Redis => true,
            ResponseCache::Local | ResponseCache::None => false,
        }
    }

    /// The bucket and prefix of `repository`.
    #[must_use]
    pub(crate) fn location(&self) -> Option<(&str, &str)> {
        self.repository
            .as_ref()?
            .strip_prefix("s3://")?
            .trim_end_matches('/')
            .split_once('/')
    }

    pub(super) fn predates_redis(&self) -> bool {
        self.release().is_some_and(|release| release < FIRST_WITH_REDIS)
    }

    /// Triton 23.06 cannot read the cache's password from its environment, which is why `auto` avoids Redis there.
    pub(crate) fn needs_password_argument(&self) -> bool {
        self.release() == Some(FIRST_WITH_REDIS)
    }

    /// Whether the image's tag names a release before 23.05.
    #[must_use]
    pub(crate) fn is_outdated(&self) -> bool {
        self.release().is_some_and(|release| release < (23, 5))
    }

    /// Year and month from a tag such as `24.10-py3`. A private image may be numbered differently.
    fn release(&self) -> Option<(u8, u8)> {
        let (_, tag) = self.image.split('@').next()?.rsplit('/').next()?.split_once(':')?;
        let (year, rest) = tag.split_once('.')?;
        let month = rest.split(|it: char| !it.is_ascii_digit()).next()?;
        (year.len() == 2 && month.len() == 2).then_some((year.parse().ok()?, month.parse().ok()?))
    }
}
