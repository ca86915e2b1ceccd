//! Fluent Bit on every node: reads the containers' logs, parses JSON lines and adds the pod's labels.

use k8s_openapi::api::core::v1::{
    ConfigMapVolumeSource, Container, EnvFromSource, PodSpec, SecretEnvSource, Toleration, Volume, VolumeMount,
};
use serde_json::Value;

use super::objects::{MAIN, READ, account, config_map, container, daemon_set, host_path, list, rule, template};
use crate::kubernetes::typed::{http_probe, mount, port, strings};
use crate::site::quorate_yaml::platform::FluentBit;

const NAME: &str = "quorate-fluent-bit";
/// Ends inside the `[OUTPUT]` section.
const PIPELINE: &str = include_str!("fluent-bit.conf");

pub(super) fn objects(settings: &FluentBit) -> Vec<Value> {
    let output: String = settings
        .properties()
        .map(|(key, value)| format!("    {key} {value}\n"))
        .collect();
    let mut template = template(NAME, pod_spec(settings));
    // Fluent Bit reads its configuration once, so a new output must restart the pods.
    template.metadata.get_or_insert_default().annotations = Some(strings(&[("quorate.io/settings", output.trim())]));
    let mut objects = account(NAME, vec![rule("", &["namespaces", "pods"], READ)]);
    objects.push(config_map(NAME, "fluent-bit.conf", &format!("{PIPELINE}{output}")));
    objects.push(daemon_set(NAME, template));
    objects
}

fn pod_spec(settings: &FluentBit) -> PodSpec {
    let secret = settings.env_secret.clone().map(|name| EnvFromSource {
        secret_ref: Some(SecretEnvSource { name, optional: None }),
        ..EnvFromSource::default()
    });
    let logs = VolumeMount {
        read_only: Some(true),
        ..mount("logs", "/var/log")
    };
    let collector = Container {
        command: Some(list(&[
            "/fluent-bit/bin/fluent-bit",
            "--config=/config/fluent-bit.conf",
        ])),
        env_from: secret.map(|it| vec![it]),
        ports: Some(vec![port("http", 2020)]),
        readiness_probe: Some(http_probe("/", "http", 10, 3)),
        volume_mounts: Some(vec![logs, mount("state", "/state"), mount("config", "/config")]),
        ..container(&settings.image)
    };
    let config = Volume {
        name: "config".to_owned(),
        config_map: Some(ConfigMapVolumeSource {
            name: NAME.to_owned(),
            ..ConfigMapVolumeSource::default()
        }),
        ..Volume::default()
    };
    let mut pod = PodSpec {
        containers: vec![collector],
        service_account_name: Some(NAME.to_owned()),
        tolerations: Some(vec![Toleration {
            operator: Some("Exists".to_owned()),
            ..Toleration::default()
        }]),
        volumes: Some(vec![
            host_path("logs", "/var/log"),
            host_path("state", &format!("/var/lib/{NAME}")),
            config,
        ]),
        ..PodSpec::default()
    };
    settings.pod.apply(&mut pod, MAIN);
    pod
}
