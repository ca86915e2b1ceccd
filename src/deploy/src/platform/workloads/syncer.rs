//! The syncer container in a Triton pod.

use k8s_openapi::api::core::v1::Container;
use serde_json::{Value, json};

use super::{SYNCER_TOKEN, Tier, pod, registry};
use crate::platform::objects::mount;
use crate::platform::settings::TritonPool;

/// The volume that it shares with Triton.
pub(super) const VOLUME: &str = "models";
/// Where both mount it.
pub(super) const DIRECTORY: &str = "/models";
const PORT: u16 = 8003;

pub(super) fn container(tier: &Tier<'_>) -> Container {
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

pub(super) fn config(namespace: &str, name: &str, pool: &TritonPool, tier: &Tier<'_>) -> Value {
    let mut config = json!({
        "registry": registry::urls(namespace, tier),
        "token_file": pod::secret_file(SYNCER_TOKEN),
        "pool": name,
        "directory": DIRECTORY,
        "listen": format!("0.0.0.0:{PORT}"),
    });
    if pool.models_gib.is_some() {
        config["min_free_percent"] = crate::platform::EVICTION_PERCENT.into();
    }
    for (key, seconds) in pool.rollout.entries() {
        config[key] = seconds.into();
    }
    config
}
