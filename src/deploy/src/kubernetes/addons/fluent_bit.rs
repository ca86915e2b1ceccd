//! Fluent Bit on every node: reads the containers' logs, parses JSON lines and adds the pod's labels.

use k8s_openapi::api::core::v1::{Container, EnvFromSource, PodSpec, SecretEnvSource};
use serde_json::Value;

use super::objects::{NAMESPACE, READ, account, container, daemon_set, host_path};
use crate::kubernetes::builders::{
    App, SETTINGS, annotate, config_map_volume, http_probe, mount, place, ports, read_only, rule, toleration, words,
};
use crate::site::quorate_yaml::platform::FluentBit;

const NAME: &str = "quorate-fluent-bit";
const APP: App<'static> = App::new(NAMESPACE, NAME);
/// Ends inside the `[OUTPUT]` section.
const PIPELINE: &str = include_str!("fluent-bit.conf");

pub(super) fn objects(settings: &FluentBit) -> Vec<Value> {
    let output: String = settings
        .properties()
        .map(|(key, value)| format!("    {key} {value}\n"))
        .collect();
    let mut template = APP.template(place(pod(settings), &settings.pod));
    // Fluent Bit reads its configuration once, so a new output must restart the pods.
    annotate(&mut template, SETTINGS, output.trim());
    let mut objects = account(APP, vec![rule("", &["namespaces", "pods"], READ)]);
    objects.push(APP.config_map(&[("fluent-bit.conf", &format!("{PIPELINE}{output}"))]));
    objects.push(daemon_set(APP, template));
    objects
}

fn pod(settings: &FluentBit) -> PodSpec {
    let secret = settings.env_secret.clone().map(|name| EnvFromSource {
        secret_ref: Some(SecretEnvSource { name, optional: None }),
        ..EnvFromSource::default()
    });
    let logs = read_only("logs", "/var/log");
    let collector = Container {
        command: Some(words(&[
            "/fluent-bit/bin/fluent-bit",
            "--config=/config/fluent-bit.conf",
        ])),
        env_from: secret.map(|it| vec![it]),
        ports: Some(ports(&[("http", 2020)])),
        readiness_probe: Some(http_probe("/", "http", 10, 3)),
        volume_mounts: Some(vec![logs, mount("state", "/state"), mount("config", "/config")]),
        ..container(&settings.image)
    };
    PodSpec {
        containers: vec![collector],
        service_account_name: Some(NAME.to_owned()),
        tolerations: Some(vec![toleration(None, None)]),
        volumes: Some(vec![
            host_path("logs", "/var/log"),
            host_path("state", &format!("/var/lib/{NAME}")),
            config_map_volume("config", NAME),
        ]),
        ..PodSpec::default()
    }
}
