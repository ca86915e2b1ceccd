//! The syncer container in a Triton pod.

use k8s_openapi::api::core::v1::Container;
use serde_json::{Value, json};

use crate::kubernetes::builders::{append, field_env, host_env, mount};
use crate::kubernetes::{registry, workloads};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::platform::SYNCER_TOKEN;
use crate::site::quorate_yaml::platform::{Platform, TritonPool};

/// The volume that it shares with Triton.
pub(super) const VOLUME: &str = "models";
/// Where both mount it.
pub(super) const DIRECTORY: &str = "/models";
const PORT: u16 = 8003;

pub(super) fn container(values: &Values) -> Container {
    let mut container = workloads::model_container(values, "syncer", "sync", PORT);
    append(
        &mut container.env,
        [field_env("QUORATE_POD", "metadata.name"), host_env()],
    );
    append(&mut container.volume_mounts, [mount(VOLUME, DIRECTORY)]);
    container
}

pub(super) fn config(values: &Values, platform: &Platform, name: &str, pool: &TritonPool) -> Value {
    let mut config = json!({
        "registry": registry::urls(values, platform),
        "token_file": workloads::secret_file(SYNCER_TOKEN),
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
