//! Adds a router sidecar to applications, with a kustomize component or by rewriting their manifests.

mod lint;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_output::Problem;
use serde_json::{Value, json};

use super::chart::entry;
use super::objects::yaml;
use super::routers::{container, secret, volumes};
use super::{mariadb, redis, seaweedfs, supervisors};
use crate::config::kubectl_yaml;
use crate::site::quorate_yaml::layout::files::{CA, ROUTER};
use crate::site::quorate_yaml::load::read_existing;
use crate::site::quorate_yaml::{SecretStorage, Sidecar, Values};

/// Label by which the component finds the workloads that get a router; its value is the cluster.
pub(super) const LABEL: &str = "quorate.io/sidecar";

/// The secret files that a router needs, as `PATH` or `KEY=PATH`.
pub(super) fn credentials(values: &Values, cluster: &str) -> Vec<String> {
    let mut files = vec![format!("secrets/{CA}")];
    files.extend(
        values
            .clusters
            .get(cluster)
            .map(|_| format!("secrets/{cluster}/{ROUTER}")),
    );
    files.extend(values.redis.iter().map(redis::password_entry));
    files
}

/// The keys of a sidecar's Secret.
pub(super) fn files(values: &Values, cluster: &str) -> Vec<String> {
    let keys = credentials(values, cluster)
        .into_iter()
        .map(|file| entry(&file).0.to_owned());
    ["router.yaml".to_owned()].into_iter().chain(keys).collect()
}

/// The workload kinds and the JSON pointers of their pod templates. The last two must terminate, which a pod with a
/// classic sidecar never does.
const KINDS: [(&str, &str); 5] = [
    ("Deployment", TEMPLATE),
    ("StatefulSet", TEMPLATE),
    ("DaemonSet", TEMPLATE),
    ("Job", TEMPLATE),
    ("CronJob", "/spec/jobTemplate/spec/template"),
];
const TEMPLATE: &str = "/spec/template";
/// The patch files for these two template locations.
const PATCHES: [&str; 2] = ["patch.yaml", "patch-cronjob.yaml"];
/// Annotation that selects the default container of `kubectl logs` and `exec`.
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";
/// Istio's CNI plugin redirects all other ports to Envoy, which may start only after the router has its certificate.
const MESH_BYPASS: &str = "traffic.sidecar.istio.io/excludeOutboundPorts";

/// The workloads that can have a router.
fn kinds(values: &Values) -> impl Iterator<Item = (&'static str, &'static str)> {
    KINDS
        .into_iter()
        .filter(|(kind, _)| values.sidecar == Sidecar::Native || !kind.ends_with("Job"))
}

/// Adds a router to a pod spec, replacing an existing one. It starts before the application and stops after it.
pub(super) fn add(pod: &mut Value, values: &Values, cluster: &str) {
    let mut ours = container(values, true);
    for list in ["initContainers", "containers"] {
        if let Some(Value::Array(present)) = pod.get_mut(list) {
            present.retain(|it| it["name"] != ours["name"]);
        }
    }
    let list = match values.sidecar {
        Sidecar::Native => {
            ours["restartPolicy"] = "Always".into();
            "initContainers"
        }
        Sidecar::Classic => {
            // The kubelet starts the next container only when this one's hook has returned.
            let hook = |verb| json!({"exec": {"command": ["/quorate", "sidecar", verb]}});
            ours["lifecycle"] = json!({"postStart": hook("await-router"), "preStop": hook("await-application")});
            "containers"
        }
    };
    let present = |list: &Value| list.as_array().cloned().unwrap_or_default();
    pod[list] = [vec![ours], present(&pod[list])].concat().into();
    let (mut theirs, ours) = (present(&pod["volumes"]), present(&volumes(values, cluster, true)));
    theirs.retain(|volume| ours.iter().all(|it| it["name"] != volume["name"]));
    pod["volumes"] = [theirs, ours].concat().into();
}

/// As [`add`], for a pod template, which also gets the annotations for Istio and `kubectl`.
pub(super) fn add_to_template(template: &mut Value, values: &Values, cluster: &str) {
    add(&mut template["spec"], values, cluster);
    let application = template.pointer("/spec/containers/1/name").cloned();
    let annotations = &mut template["metadata"]["annotations"];
    if values.sidecar == Sidecar::Classic
        && annotations.get(DEFAULT_CONTAINER).is_none()
        && let Some(application) = application
    {
        annotations[DEFAULT_CONTAINER] = application;
    }
    let mut upstream = vec![supervisors::LINK, supervisors::API];
    upstream.extend(values.clusters.get(cluster).map(|_| mariadb::PROXY_PORT));
    upstream.extend(values.redis.first().map(|_| redis::PORT));
    upstream.extend(values.seaweedfs.iter().flat_map(|_| seaweedfs::ROUTED_PORTS));
    let present = match annotations[MESH_BYPASS].take() {
        Value::Null => String::new(),
        Value::String(list) => list,
        number => number.to_string(),
    };
    let mut ports: BTreeSet<String> = upstream.iter().map(u16::to_string).collect();
    ports.extend(
        present
            .split(',')
            .map(str::trim)
            .filter(|it| !it.is_empty())
            .map(str::to_owned),
    );
    annotations[MESH_BYPASS] = Vec::from_iter(ports).join(",").into();
}

/// The component's kustomization.
pub(super) fn component(values: &Values, cluster: &str) -> Value {
    let patches: Vec<Value> = kinds(values)
        .map(|(kind, _)| json!({"path": PATCHES[usize::from(kind == "CronJob")], "target": {"kind": kind, "labelSelector": format!("{LABEL}={cluster}")}}))
        .collect();
    let mut component =
        json!({"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component", "patches": patches});
    if values.secrets == SecretStorage::Folder {
        component["secretGenerator"] = json!([{"name": secret(cluster, true), "files": files(values, cluster), "options": {"disableNameSuffixHash": true}}]);
    }
    component
}

/// The component's patches by their files. Kustomize takes kind and name from the target.
pub(super) fn patches(values: &Values, cluster: &str) -> impl Iterator<Item = (&'static str, Value)> {
    let mut template = json!({});
    // A patch cannot merge Istio's list of ports with the pod's own.
    if values.istio_annotation {
        add_to_template(&mut template, values, cluster);
    } else {
        add(&mut template["spec"], values, cluster);
    }
    let (metadata, spec) = (json!({"name": "any"}), json!({"template": template}));
    PATCHES.into_iter().zip([
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}),
        json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": {"jobTemplate": {"spec": spec}}}),
    ])
}

/// Adds a router to every workload in `manifests`, along with its Secret if the folder has it. `dir` is the folder that
/// `quorate manifests` has written. Returns the manifests and warnings.
pub fn inject(dir: &Path, cluster: Option<&str>, manifests: &str) -> anyhow::Result<(String, Vec<String>)> {
    let values = read_existing(dir)?;
    let cluster = values.cluster(cluster)?;
    let parsed = kubectl_yaml::parse(manifests).map_err(|error| {
        Problem::usage(
            format!("the manifests, line {error}"),
            "correct the file given to --filename",
        )
    })?;
    // `kubectl get` prints several objects as one list.
    let parsed = parsed.into_iter().flat_map(|object| match object["items"].as_array() {
        Some(items) if object["kind"] == "List" => items.clone(),
        _ => vec![object],
    });
    let is_ours = |object: &Value| object["kind"] == "Secret" && object["metadata"]["name"] == secret(cluster, true);
    let (mut objects, mut namespaces, mut warnings) = (Vec::new(), Vec::new(), Vec::new());
    for mut object in parsed.filter(|object| !is_ours(object)) {
        let namespace = object["metadata"]["namespace"].clone();
        if inject_into(&mut object, &values, cluster, &mut warnings)? && !namespaces.contains(&namespace) {
            // The Secret goes directly before the first workload that uses it, because an earlier object may create the
            // namespace.
            if values.secrets == SecretStorage::Folder {
                objects.push(sidecar_secret(&values, dir, cluster, &namespace)?);
            }
            namespaces.push(namespace);
        }
        objects.push(object);
    }
    if namespaces.is_empty() {
        let kinds: Vec<&str> = kinds(&values).map(|(kind, _)| kind).collect();
        let remedy = format!("it is added to: {}", kinds.join(", "));
        return Err(Problem::usage("nothing in the manifests needs a router", remedy).into());
    }
    Ok((yaml(&objects)?, warnings))
}

/// Adds a router to `object`. Returns false if it is not a workload.
fn inject_into(
    object: &mut Value,
    values: &Values,
    cluster: &str,
    warnings: &mut Vec<String>,
) -> Result<bool, Problem> {
    let Some((kind, template)) = KINDS.into_iter().find(|(kind, _)| object["kind"] == *kind) else {
        return Ok(false);
    };
    let name = format!("the {kind} {}", object["metadata"]["name"]);
    if kinds(values).all(|(fit, _)| fit != kind) {
        let remedy = format!(
            "leave it out, and let it use the routers' Services in the namespace {}",
            values.namespace
        );
        return Err(Problem::usage(
            format!("{name} would never end with a classic sidecar"),
            remedy,
        ));
    }
    let namespace = object["metadata"]["namespace"].clone();
    let template = object
        .pointer_mut(template)
        .filter(|it| it["spec"]["containers"].is_array());
    let template = template.ok_or_else(|| Problem::usage(format!("{name} has no containers"), "check the file"))?;
    let is_map = |value: &Value| value.is_object() || value.is_null();
    if !is_map(&template["metadata"]) || !is_map(&template["metadata"]["annotations"]) {
        return Err(Problem::usage(
            format!("{name} has malformed pod metadata"),
            "write metadata and annotations as maps",
        ));
    }
    add_to_template(template, values, cluster);
    warnings.extend(
        lint::warnings(values, namespace.as_str(), &template["spec"])
            .into_iter()
            .map(|it| format!("{name} {it}")),
    );
    Ok(true)
}

fn sidecar_secret(values: &Values, dir: &Path, cluster: &str, namespace: &Value) -> anyhow::Result<Value> {
    let mut texts = serde_json::Map::new();
    for name in files(values, cluster) {
        let path = dir.join(folder(cluster)).join(&name);
        let text = fs::read_to_string(&path)
            .with_context(|| format!("reading `{}`; `quorate manifests` writes it", path.display()))?;
        texts.insert(name, text.into());
    }
    let mut metadata = json!({"name": secret(cluster, true)});
    if !namespace.is_null() {
        metadata["namespace"] = namespace.clone();
    }
    Ok(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque", "stringData": texts}))
}

/// Folder of the component that puts a router beside an application.
pub(super) fn folder(cluster: &str) -> PathBuf {
    PathBuf::from(format!("sidecar-{cluster}"))
}
