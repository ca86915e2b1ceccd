//! Fluent Bit on every node: reads the containers' logs, parses JSON lines and adds the pod's labels.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    ConfigMapVolumeSource, Container, EnvFromSource, PodSpec, SecretEnvSource, Toleration, Volume, VolumeMount,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::objects::{MAIN, READ, account, config_map, container, daemon_set, host_path, list, rule, template};
use super::{is_dns_name, require};
use crate::kubernetes::typed::{http_probe, mount, port, strings};
use crate::site::quorate_yaml::invalid::Invalid;
use crate::site::quorate_yaml::placement::Placement;

const NAME: &str = "quorate-fluent-bit";
/// Ends inside the `[OUTPUT]` section.
const PIPELINE: &str = include_str!("fluent-bit.conf");

/// The Fluent Bit DaemonSet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FluentBit {
    /// Fluent Bit's image.
    pub image: String,
    /// The properties of an output plugin, such as `{name: forward, host: 10.0.0.5}`. Standard output unless set.
    pub output: BTreeMap<String, Value>,
    /// Your Secret in `kube-system`, whose keys `output` can use as `${KEY}`.
    pub env_secret: Option<String>,
    /// Node selector and resources.
    pub pod: Placement,
}

impl Default for FluentBit {
    fn default() -> Self {
        Self {
            image: "fluent/fluent-bit:3.2.10".to_owned(),
            output: BTreeMap::from([
                ("name".to_owned(), "stdout".into()),
                ("format".to_owned(), "json_lines".into()),
            ]),
            env_secret: None,
            pod: Placement::default(),
        }
    }
}

impl FluentBit {
    pub(super) fn check(&self) -> Result<(), Invalid> {
        let has = |key: &str| self.output.keys().any(|it| it.eq_ignore_ascii_case(key));
        require(
            has("name"),
            "fluent_bit.output has no `name`",
            "name an output plugin, such as forward or loki",
        )?;
        require(
            !has("match"),
            "fluent_bit.output has `match`",
            "remove it; the output receives all records",
        )?;
        for (key, value) in &self.output {
            let is_word = !key.is_empty() && key.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
            let remedy = "use a plain property name, and a value of one line";
            require(
                is_word && scalar(value).is_some(),
                format!("fluent_bit.output has an invalid entry {key:?}"),
                remedy,
            )?;
        }
        let valid = self.env_secret.as_deref().is_none_or(is_dns_name);
        require(
            valid,
            "fluent_bit.env_secret is not a valid name",
            "name a Secret in kube-system",
        )?;
        self.pod
            .check()
            .or_else(|error| require(false, format!("fluent_bit.pod.{error}"), ""))
    }

    pub(super) fn objects(&self) -> Vec<Value> {
        let output: String = self
            .output
            .iter()
            .filter_map(|(key, value)| Some(format!("    {key} {}\n", scalar(value)?)))
            .collect();
        let mut template = template(NAME, self.pod_spec());
        // Fluent Bit reads its configuration once, so a new output must restart the pods.
        template.metadata.get_or_insert_default().annotations =
            Some(strings(&[("quorate.io/settings", output.trim())]));
        let mut objects = account(NAME, vec![rule("", &["namespaces", "pods"], READ)]);
        objects.push(config_map(NAME, "fluent-bit.conf", &format!("{PIPELINE}{output}")));
        objects.push(daemon_set(NAME, template));
        objects
    }

    fn pod_spec(&self) -> PodSpec {
        let secret = self.env_secret.clone().map(|name| EnvFromSource {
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
            ..container(&self.image)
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
        self.pod.apply(&mut pod, MAIN);
        pod
    }
}

/// A property's value, if it fits on one line.
fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) if !text.trim().is_empty() && !text.contains(char::is_control) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        _ => None,
    }
}
