//! Containers and their parts.

use k8s_openapi::api::core::v1::{
    Capabilities, Container, ContainerPort, EnvVar, ExecAction, HTTPGetAction, Lifecycle, LifecycleHandler,
    ObjectFieldSelector, Probe, ResourceRequirements, SecretKeySelector, SecurityContext, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::convert::{quantities, words};

/// A container that meets the `restricted` Pod Security Standard.
pub(crate) fn container(name: &str, image: &str, resources: ResourceRequirements) -> Container {
    Container {
        name: name.to_owned(),
        image: Some(image.to_owned()),
        resources: Some(resources),
        security_context: Some(SecurityContext {
            allow_privilege_escalation: Some(false),
            read_only_root_filesystem: Some(true),
            capabilities: Some(Capabilities {
                add: None,
                drop: Some(words(&["ALL"])),
            }),
            ..SecurityContext::default()
        }),
        ..Container::default()
    }
}

/// A container that does one small task and ends.
pub(crate) fn task_container(name: &str, image: &str) -> Container {
    container(name, image, resources("10m", "32Mi", "128Mi"))
}

/// Requests, and a memory limit. There is no CPU limit: a throttled server would be mistaken for a dead one.
pub(crate) fn resources(cpu: &str, memory: &str, memory_limit: &str) -> ResourceRequirements {
    ResourceRequirements {
        requests: Some(quantities(&[("cpu", cpu), ("memory", memory)])),
        limits: Some(quantities(&[("memory", memory_limit)])),
        claims: None,
    }
}

pub(crate) fn env(name: &str, value: &str) -> EnvVar {
    EnvVar {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        value_from: None,
    }
}

/// A variable with a field of the pod.
pub(crate) fn field_env(name: &str, path: &str) -> EnvVar {
    let mut variable = EnvVar {
        value: None,
        ..env(name, "")
    };
    variable.value_from.get_or_insert_default().field_ref = Some(field(path));
    variable
}

/// Gives a role the name of its host, which is the node's.
pub(crate) fn host_env() -> EnvVar {
    field_env("QUORATE_HOST", "spec.nodeName")
}

/// A variable with one key of a Secret.
pub(crate) fn secret_env(name: &str, secret: &str, key: &str) -> EnvVar {
    let mut variable = EnvVar {
        value: None,
        ..env(name, "")
    };
    variable.value_from.get_or_insert_default().secret_key_ref = Some(SecretKeySelector {
        name: secret.to_owned(),
        key: key.to_owned(),
        optional: None,
    });
    variable
}

pub(crate) fn field(path: &str) -> ObjectFieldSelector {
    ObjectFieldSelector {
        field_path: path.to_owned(),
        api_version: None,
    }
}

pub(crate) fn ports(ports: &[(&str, u16)]) -> Vec<ContainerPort> {
    let port = |&(name, number): &(&str, u16)| ContainerPort {
        name: Some(name.to_owned()),
        container_port: number.into(),
        ..ContainerPort::default()
    };
    ports.iter().map(port).collect()
}

pub(crate) fn mount(name: &str, path: &str) -> VolumeMount {
    VolumeMount {
        name: name.to_owned(),
        mount_path: path.to_owned(),
        ..VolumeMount::default()
    }
}

pub(crate) fn read_only(name: &str, path: &str) -> VolumeMount {
    VolumeMount {
        read_only: Some(true),
        ..mount(name, path)
    }
}

pub(crate) fn http_probe(path: &str, port: &str, period_s: i32, failures: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.to_owned()),
            port: IntOrString::String(port.to_owned()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period_s),
        failure_threshold: Some(failures),
        timeout_seconds: Some(5),
        ..Probe::default()
    }
}

pub(crate) fn with_scheme(mut probe: Probe, scheme: &str) -> Probe {
    probe.http_get.get_or_insert_default().scheme = Some(scheme.to_owned());
    probe
}

/// Commands that run after the container's start, and before its stop.
pub(crate) fn hooks(post_start: Option<&[&str]>, pre_stop: &[&str]) -> Lifecycle {
    let handler = |command: &[&str]| LifecycleHandler {
        exec: Some(ExecAction {
            command: Some(words(command)),
        }),
        ..LifecycleHandler::default()
    };
    Lifecycle {
        post_start: post_start.map(handler),
        pre_stop: Some(handler(pre_stop)),
        ..Lifecycle::default()
    }
}

/// As [`hooks`], with verbs of `quorate sidecar`.
pub(crate) fn sidecar_hooks(post_start: Option<&str>, pre_stop: &str) -> Lifecycle {
    let command = |verb| ["/quorate", "sidecar", verb];
    hooks(post_start.map(command).as_ref().map(|it| &it[..]), &command(pre_stop))
}
