//! Deployment and pod settings that the registry and Triton share.

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy, RollingUpdateDeployment};
use k8s_openapi::api::core::v1::{
    Affinity, ConfigMap, ConfigMapVolumeSource, Container, EnvVar, EnvVarSource, ExecAction, Lifecycle,
    LifecycleHandler, ObjectFieldSelector, PodAffinityTerm, PodAntiAffinity, PodSpec, PodTemplateSpec,
    ResourceRequirements, SecretVolumeSource, ServiceAccount, Toleration, Volume, WeightedPodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use super::Tier;
use crate::kubernetes::typed::{
    container_security, env, http_probe, labels, metadata, mount, pod_security, port, selector, strings, value,
};

const CONFIG_DIR: &str = "/etc/quorate/config";
pub(crate) const CONFIG_FILE: &str = "config.yaml";
const SECRETS_DIR: &str = "/etc/quorate/secrets";
/// The unprivileged user of NVIDIA's image.
const USER: i64 = 1000;

/// A Deployment's identity and size.
pub(crate) struct Replicas<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
    pub(crate) labels: &'a [(&'a str, &'a str)],
    pub(crate) count: u16,
    /// Whether a rolling update may start one more pod.
    pub(crate) surge: bool,
}

impl Replicas<'_> {
    pub(crate) fn deployment(&self, pod: PodSpec) -> Value {
        let mut pod_labels = labels(self.name);
        pod_labels.extend(strings(self.labels));
        let spec = DeploymentSpec {
            replicas: Some(self.count.into()),
            selector: selector(self.name),
            // A new Triton pod downloads and loads all its models first.
            progress_deadline_seconds: Some(3600),
            strategy: Some(DeploymentStrategy {
                type_: Some("RollingUpdate".to_owned()),
                rolling_update: Some(RollingUpdateDeployment {
                    max_surge: Some(IntOrString::Int(self.surge.into())),
                    max_unavailable: Some(IntOrString::Int((!self.surge).into())),
                }),
            }),
            template: PodTemplateSpec {
                metadata: Some(ObjectMeta {
                    labels: Some(pod_labels),
                    ..ObjectMeta::default()
                }),
                spec: Some(pod),
            },
            ..DeploymentSpec::default()
        };
        value(&Deployment {
            metadata: metadata(self.namespace, self.name),
            spec: Some(spec),
            status: None,
        })
    }
}

/// Pods prefer separate nodes. That is not required, because a node may have several GPUs.
pub(crate) fn spec(name: &str, account: &str, containers: Vec<Container>, volumes: Vec<Volume>) -> PodSpec {
    let apart = WeightedPodAffinityTerm {
        weight: 100,
        pod_affinity_term: PodAffinityTerm {
            topology_key: "kubernetes.io/hostname".to_owned(),
            label_selector: Some(selector(name)),
            ..PodAffinityTerm::default()
        },
    };
    PodSpec {
        service_account_name: Some(account.to_owned()),
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        security_context: Some(pod_security(USER)),
        affinity: Some(Affinity {
            pod_anti_affinity: Some(PodAntiAffinity {
                preferred_during_scheduling_ignored_during_execution: Some(vec![apart]),
                required_during_scheduling_ignored_during_execution: None,
            }),
            ..Affinity::default()
        }),
        tolerations: Some(vec![Toleration {
            key: Some("nvidia.com/gpu".to_owned()),
            operator: Some("Exists".to_owned()),
            effect: Some("NoSchedule".to_owned()),
            ..Toleration::default()
        }]),
        containers,
        volumes: Some(volumes),
        ..PodSpec::default()
    }
}

/// A container that runs `quorate model VERB`. Its port has the container's name, and it mounts [`config_volumes`].
pub(crate) fn model_container(tier: &Tier<'_>, name: &str, verb: &str, number: u16) -> Container {
    let config = format!("{CONFIG_DIR}/{CONFIG_FILE}");
    let traces = tier.otlp_endpoint.iter().flat_map(|endpoint| {
        [
            env("QUORATE_OTLP_ENDPOINT", endpoint),
            env("OTEL_SERVICE_NAME", &format!("quorate-{name}")),
        ]
    });
    Container {
        name: name.to_owned(),
        image: Some(tier.image.to_owned()),
        args: Some(words(&["model", verb, "--config", &config, "--log-format", "json"])),
        env: Some(traces.collect()),
        ports: Some(vec![port(name, number)]),
        liveness_probe: Some(http_probe("/healthz", name, 10, 6)),
        readiness_probe: Some(http_probe("/readyz", name, 2, 2)),
        resources: Some(resources("20m", "64Mi", Some(("memory", "256Mi")))),
        security_context: Some(container_security()),
        volume_mounts: Some(vec![mount("config", CONFIG_DIR), mount("secrets", SECRETS_DIR)]),
        ..Container::default()
    }
}

pub(crate) fn secret_file(key: &str) -> String {
    format!("{SECRETS_DIR}/{key}")
}

pub(crate) fn config_volumes(config_map: &str, secret: &str) -> Vec<Volume> {
    vec![
        Volume {
            name: "config".to_owned(),
            config_map: Some(ConfigMapVolumeSource {
                name: config_map.to_owned(),
                ..ConfigMapVolumeSource::default()
            }),
            ..Volume::default()
        },
        Volume {
            name: "secrets".to_owned(),
            secret: Some(SecretVolumeSource {
                secret_name: Some(secret.to_owned()),
                default_mode: Some(0o440),
                ..SecretVolumeSource::default()
            }),
            ..Volume::default()
        },
    ]
}

pub(crate) fn config_map(namespace: &str, name: &str, config: &Value) -> Value {
    value(&ConfigMap {
        metadata: metadata(namespace, name),
        data: Some(strings(&[(CONFIG_FILE, &format!("{config:#}\n"))])),
        ..ConfigMap::default()
    })
}

pub(crate) fn service_account(namespace: &str, name: &str) -> Value {
    value(&ServiceAccount {
        metadata: metadata(namespace, name),
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    })
}

pub(crate) fn resources(cpu: &str, memory: &str, limit: Option<(&str, &str)>) -> ResourceRequirements {
    let entry = |name: &str, amount: &str| (name.to_owned(), Quantity(amount.to_owned()));
    ResourceRequirements {
        requests: Some([entry("cpu", cpu), entry("memory", memory)].into()),
        limits: limit.map(|(name, amount)| [entry(name, amount)].into()),
        claims: None,
    }
}

pub(crate) fn pre_stop(command: &[&str]) -> Lifecycle {
    Lifecycle {
        pre_stop: Some(LifecycleHandler {
            exec: Some(ExecAction {
                command: Some(words(command)),
            }),
            ..LifecycleHandler::default()
        }),
        ..Lifecycle::default()
    }
}

pub(crate) fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|&word| word.to_owned()).collect()
}

/// A variable with a field of the pod.
pub(crate) fn field_variable(name: &str, path: &str) -> EnvVar {
    EnvVar {
        name: name.to_owned(),
        value: None,
        value_from: Some(EnvVarSource {
            field_ref: Some(ObjectFieldSelector {
                field_path: path.to_owned(),
                api_version: None,
            }),
            ..EnvVarSource::default()
        }),
    }
}
