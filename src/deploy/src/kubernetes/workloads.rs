//! What the Deployments of the model registry and of Triton have in common.

use k8s_openapi::api::apps::v1::{DeploymentSpec, DeploymentStrategy, RollingUpdateDeployment};
use k8s_openapi::api::core::v1::{Container, PodSpec, PodTemplateSpec, Volume};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use super::builders::{
    self, App, PRIVATE, SETTINGS, annotate, anti_affinity, config_map_volume, container, digest, gpu_toleration,
    http_probe, label, mount, ports, resources, secret_volume, words,
};
use super::monitoring;
use super::seaweedfs::accounts;
use crate::site::quorate_yaml::layout::files::ID_SUFFIX;
pub(crate) use crate::site::quorate_yaml::layout::platform::{DATABASE_PASSWORD, OPERATOR_TOKEN, SYNCER_TOKEN};
use crate::site::quorate_yaml::layout::pods::{CONFIG, SECRETS};
use crate::site::quorate_yaml::layout::seaweedfs::KEY;
use crate::site::quorate_yaml::platform::Platform;
use crate::site::quorate_yaml::{Seaweedfs, Values, implied};

/// Key of the S3 secret key in the Secrets of the registry and of Triton.
pub(crate) const S3_KEY: &str = "s3";
/// Key of its access key id, which changes with every rotation.
pub(crate) const S3_KEY_ID: &str = "s3.id";
/// Key of the response cache's password in Triton's Secret.
pub(crate) const CACHE_PASSWORD: &str = "cache";
/// Key of the configuration in a ConfigMap.
pub(super) const CONFIG_FILE: &str = "config.yaml";
/// The unprivileged user of NVIDIA's image.
const USER: i64 = 1000;

/// A Deployment of `component`. With `surge`, a rolling update starts one more pod; without, it stops one first.
pub(super) fn deployment(app: App<'_>, component: &str, replicas: u16, surge: bool, pod: PodSpec) -> DeploymentSpec {
    let mut template = app.template(pod);
    label(&mut template, "app.kubernetes.io/component", component);
    DeploymentSpec {
        replicas: Some(replicas.into()),
        // A new Triton pod downloads and loads all its models first.
        progress_deadline_seconds: Some(3600),
        strategy: Some(DeploymentStrategy {
            type_: Some("RollingUpdate".to_owned()),
            rolling_update: Some(RollingUpdateDeployment {
                max_surge: Some(IntOrString::Int(surge.into())),
                max_unavailable: Some(IntOrString::Int((!surge).into())),
            }),
        }),
        template,
        ..DeploymentSpec::default()
    }
}

/// Pods prefer separate nodes. That is not required, because a node may have several GPUs.
pub(super) fn pod(app: App<'_>, account: &str, containers: Vec<Container>, volumes: Vec<Volume>) -> PodSpec {
    PodSpec {
        service_account_name: Some(account.to_owned()),
        enable_service_links: Some(false),
        affinity: Some(anti_affinity(app, false)),
        tolerations: Some(vec![gpu_toleration()]),
        ..builders::pod(USER, containers, volumes)
    }
}

/// A container that runs `quorate model VERB`. Its port has the container's name, and it mounts [`config_volumes`].
pub(super) fn model_container(values: &Values, name: &str, verb: &str, port: u16) -> Container {
    let config = format!("{CONFIG}/{CONFIG_FILE}");
    Container {
        args: Some(words(&["model", verb, "--config", &config, "--log-format", "json"])),
        env: Some(monitoring::tracing_env(values, name)),
        ports: Some(ports(&[(name, port)])),
        liveness_probe: Some(http_probe("/healthz", name, 10, 6)),
        readiness_probe: Some(http_probe("/readyz", name, 2, 2)),
        volume_mounts: Some(vec![mount("config", CONFIG), mount("secrets", SECRETS)]),
        ..container(name, &values.image, resources("20m", "64Mi", "256Mi"))
    }
}

pub(super) fn config_volumes(config_map: &str, secret: &str) -> Vec<Volume> {
    let secrets = secret_volume("secrets", secret, PRIVATE, None);
    vec![config_map_volume("config", config_map), secrets]
}

pub(super) fn secret_file(key: &str) -> String {
    format!("{SECRETS}/{key}")
}

/// The ConfigMap of the pods in `template`, which gets its digest.
pub(super) fn config_map(app: App<'_>, config: &Value, template: &mut PodTemplateSpec) -> Value {
    let config_map = app.config_map(&[(CONFIG_FILE, &format!("{config:#}\n"))]);
    annotate(template, SETTINGS, &digest(&config_map["data"].to_string()));
    config_map
}

/// The sidecar's port for the S3 cluster with the models.
pub(super) fn s3_port(values: &Values, platform: &Platform) -> u16 {
    implied::store(values, platform).map_or(Seaweedfs::PORT, |store| store.port)
}

/// The keys of a workload's S3 account, as `KEY=PATH`.
pub(super) fn s3_key_entries(values: &Values, platform: &Platform, name: &str) -> Vec<String> {
    let Some(store) = implied::store(values, platform) else {
        return Vec::new();
    };
    let own = accounts::of(values, store).into_iter().find(|it| it.name == name);
    let file = own.map_or_else(|| store.secret_file(KEY), |it| it.key_file);
    vec![format!("{S3_KEY}={file}"), format!("{S3_KEY_ID}={file}{ID_SUFFIX}")]
}
