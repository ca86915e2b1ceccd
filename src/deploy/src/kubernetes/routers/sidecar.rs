//! Adds a router sidecar to a pod. It starts before the application and stops after it.
//!
//! Quorate's own pods are typed. Users' pods stay JSON, so that fields unknown to this release survive.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Container, PodSpec, PodTemplateSpec, Volume};
use serde_json::Value;

use super::container::{self, secret, with_own_user};
use crate::kubernetes::builders::{annotate, append, sidecar_hooks, value};
use crate::kubernetes::inspect::items;
use crate::site::quorate_yaml::layout::{mariadb, redis, seaweedfs, supervisors};
use crate::site::quorate_yaml::{Sidecar, Values};

/// Annotation that selects the default container of `kubectl logs` and `exec`.
pub(crate) const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";
/// Istio's CNI plugin redirects all other ports to Envoy, which may start only after the router has its certificate.
const MESH_BYPASS: &str = "traffic.sidecar.istio.io/excludeOutboundPorts";

/// The workload kinds and the JSON pointers of their pod templates. The last two must terminate, which a pod with a
/// classic sidecar never does.
pub(super) const KINDS: [(&str, &str); 5] = [
    ("Deployment", TEMPLATE),
    ("StatefulSet", TEMPLATE),
    ("DaemonSet", TEMPLATE),
    ("Job", TEMPLATE),
    ("CronJob", "/spec/jobTemplate/spec/template"),
];
const TEMPLATE: &str = "/spec/template";

/// The kinds that can have a router.
pub(super) fn kinds(values: &Values) -> impl Iterator<Item = &'static str> {
    let all = KINDS.into_iter().map(|(kind, _)| kind);
    all.filter(|kind| values.sidecar == Sidecar::Native || !kind.ends_with("Job"))
}

fn parts(values: &Values, group: &str) -> (Container, Vec<Volume>) {
    let mut router = with_own_user(container::container(values, true));
    match values.sidecar {
        Sidecar::Native => router.restart_policy = Some("Always".to_owned()),
        // The kubelet starts the next container only when this one's hook has returned.
        Sidecar::Classic => router.lifecycle = Some(sidecar_hooks(Some("await-router"), "await-application")),
    }
    (router, container::volumes(values, &secret(group, true), true))
}

pub(crate) fn add(pod: &mut PodSpec, values: &Values, group: &str) {
    let (router, volumes) = parts(values, group);
    match values.sidecar {
        Sidecar::Native => pod.init_containers.get_or_insert_default().insert(0, router),
        Sidecar::Classic => pod.containers.insert(0, router),
    }
    append(&mut pod.volumes, volumes);
}

/// As [`add`], with the annotations for Istio and `kubectl`.
pub(crate) fn add_to_template(template: &mut PodTemplateSpec, values: &Values, group: &str) {
    let pod = template.spec.get_or_insert_default();
    let application = pod.containers.first().map(|it| it.name.clone());
    add(pod, values, group);
    if let Some(application) = application.filter(|_| values.sidecar == Sidecar::Classic) {
        annotate(template, DEFAULT_CONTAINER, &application);
    }
    annotate(template, MESH_BYPASS, &mesh_bypass(values, group, ""));
}

/// As [`add`], for a user's pod. It replaces an existing router.
pub(super) fn merge(pod: &mut Value, values: &Values, group: &str) {
    let (router, volumes) = parts(values, group);
    for list in ["initContainers", "containers"] {
        if let Some(Value::Array(present)) = pod.get_mut(list) {
            present.retain(|it| it["name"] != router.name);
        }
    }
    let list = match values.sidecar {
        Sidecar::Native => "initContainers",
        Sidecar::Classic => "containers",
    };
    pod[list] = [&[value(&router)], items(&pod[list])].concat().into();
    let theirs = items(&pod["volumes"]).iter();
    let theirs = theirs.filter(|volume| volumes.iter().all(|it| volume["name"] != it.name));
    pod["volumes"] = theirs.cloned().chain(volumes.iter().map(value)).collect();
}

/// As [`add_to_template`], for a user's template. Its own annotations are kept or extended.
pub(super) fn merge_into_template(template: &mut Value, values: &Values, group: &str) {
    merge(&mut template["spec"], values, group);
    let application = template.pointer("/spec/containers/1/name").cloned();
    let annotations = &mut template["metadata"]["annotations"];
    if values.sidecar == Sidecar::Classic
        && annotations.get(DEFAULT_CONTAINER).is_none()
        && let Some(application) = application
    {
        annotations[DEFAULT_CONTAINER] = application;
    }
    let present = match annotations[MESH_BYPASS].take() {
        Value::Null => String::new(),
        Value::String(list) => list,
        number => number.to_string(),
    };
    annotations[MESH_BYPASS] = mesh_bypass(values, group, &present).into();
}

/// The ports to which a router connects, added to the list `present`.
fn mesh_bypass(values: &Values, group: &str, present: &str) -> String {
    let mut upstream = vec![supervisors::LINK, supervisors::API];
    upstream.extend(values.clusters.get(group).map(|_| mariadb::PROXY_PORT));
    upstream.extend(values.redis.first().map(|_| redis::PORT));
    upstream.extend(
        values
            .seaweedfs
            .iter()
            .flat_map(|_| [seaweedfs::S3, seaweedfs::FILER_PORT]),
    );
    let mut ports = BTreeSet::from_iter(upstream.iter().map(u16::to_string));
    let present = present.split(',').map(str::trim);
    ports.extend(present.filter(|it| !it.is_empty()).map(str::to_owned));
    Vec::from_iter(ports).join(",")
}
