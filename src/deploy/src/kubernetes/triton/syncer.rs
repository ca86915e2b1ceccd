//! The syncer container in a Triton pod.

use k8s_openapi::api::core::v1::Container;
use serde_json::{Value, json};

use crate::kubernetes::registry;
use crate::kubernetes::typed::mount;
use crate::kubernetes::workloads::{SYNCER_TOKEN, Tier, pod};
use crate::site::quorate_yaml::platform::TritonPool;

/// The volume that it shares with Triton.
pub(crate) const VOLUME: &str = "models";
/// Where both mount it.
pub(crate) const DIRECTORY: &str = "/models";
const PORT: u16 = 8003;

pub(crate) fn container(tier: &Tier<'_>) -> Container {
    let mut container = pod::model_container(tier, "syncer", "sync", PORT);
    container
        .env
        .get_or_insert_default()
        .push(pod::field_variable("QUORATE_POD", "metadata.name"));
    container
        .volume_mounts
        .get_or_insert_default()
        .push(mount(VOLUME, DIRECTORY));
    container
}

pub(crate) fn config(namespace: &str, name: &str, pool: &TritonPool, tier: &Tier<'_>) -> Value {
    let mut config = json!({
        "registry": registry::urls(namespace, tier),
        "token_file": pod::secret_file(SYNCER_TOKEN),
        "pool": name,
        "directory": DIRECTORY,
        "listen": format!("0.0.0.0:{PORT}"),
    });
    if pool.models_gib.is_some() {
        config["min_free_percent"] = crate::site::quorate_yaml::locked::EVICTION_PERCENT.into();
    }
    for (key, seconds) in pool.rollout.entries() {
        config[key] = seconds.into();
    }
    config
}
