//! Builders for the Kubernetes objects that all components use.

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::placement::tolerate;
pub(super) use crate::site::quorate_yaml::layout::pods::pod_host;
use crate::site::quorate_yaml::{Disk, Values};

/// Label of every object.
pub(crate) const PART_OF: &str = "app.kubernetes.io/part-of";
/// Label with the component's name, by which Services and policies select its pods.
pub(super) const NAME: &str = "app.kubernetes.io/name";
/// The user of the official MariaDB image.
pub(super) const MYSQL: u32 = 999;
/// Annotation of pods: a digest of the settings that they were started with.
pub(super) const SETTINGS: &str = "quorate.io/settings";
/// Gives the tier's pods a higher scheduling priority than the applications that depend on them.
pub(super) const PRIORITY_CLASS: &str = "quorate-data";

/// Labels of a component and its pods.
pub(super) fn labels(name: &str) -> Value {
    json!({PART_OF: "quorate", NAME: name})
}

/// The label selector for a component's pods.
pub(super) fn selector(name: &str) -> Value {
    json!({NAME: name})
}

/// A Service with the ports given as `(name, port, target port)`. A headless Service gives every pod a DNS name, ready
/// or not.
pub(super) fn service(name: &str, pods: &str, headless: bool, ports: &[(&str, u16, &str)]) -> Value {
    let ports: Vec<Value> = ports
        .iter()
        .map(|(name, port, target)| json!({"name": name, "port": port, "targetPort": target}))
        .collect();
    let mut spec = json!({"selector": selector(pods), "ports": ports});
    if headless {
        spec["clusterIP"] = "None".into();
        spec["publishNotReadyAddresses"] = true.into();
    }
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "labels": labels(pods)}, "spec": spec})
}

/// A rule of a role.
pub(super) fn rule(group: &str, resource: &str, verbs: &[&str]) -> Value {
    json!({"apiGroups": [group], "resources": [resource], "verbs": verbs})
}

/// A `Role` or a `ClusterRole`, and its binding to a service account.
pub(super) fn role_with_binding(
    kind: &str,
    name: &str,
    (namespace, account): (&str, &str),
    rules: &[Value],
) -> [Value; 2] {
    let metadata = json!({"name": name, "labels": labels(account)});
    [
        json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": kind, "metadata": metadata, "rules": rules}),
        json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": format!("{kind}Binding"), "metadata": metadata,
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": namespace}],
        }),
    ]
}

/// Lets a drain evict one pod at a time.
pub(super) fn disruption_budget(name: &str) -> Value {
    json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "labels": labels(name)},
        "spec": {"maxUnavailable": 1, "selector": {"matchLabels": selector(name)}},
    })
}

/// Allows ingress only to these ports. Many networks do not enforce policies, so the ports rely on mutual TLS for
/// protection.
pub(super) fn network_policy(name: &str, ports: &[&str]) -> Value {
    let ports: Vec<Value> = ports
        .iter()
        .map(|port| json!({"protocol": "TCP", "port": port}))
        .collect();
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": {"name": name, "labels": labels(name)},
        "spec": {"podSelector": {"matchLabels": selector(name)}, "policyTypes": ["Ingress"], "ingress": [{"ports": ports}]},
    })
}

/// A StatefulSet whose pods each have their own volume and run on different nodes.
///
/// The pods are not evicted from a lost node: a local volume cannot move, and the other pods have taken over long
/// before Kubernetes detects the loss.
pub(super) fn stateful_set(name: &str, service: &str, replicas: u16, disk: &Disk, mut pod: Value) -> Value {
    pod["affinity"] = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
        {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": selector(name)}},
    ]}});
    let stays = |key: &str| json!({"key": key, "operator": "Exists", "effect": "NoExecute"});
    tolerate(
        &mut pod,
        [
            stays("node.kubernetes.io/not-ready"),
            stays("node.kubernetes.io/unreachable"),
            gpu_toleration(),
        ],
    );
    pod["priorityClassName"] = PRIORITY_CLASS.into();
    // The Service `s3` would set S3_PORT in every pod, which SeaweedFS takes for a setting of its own.
    pod["enableServiceLinks"] = false.into();
    json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet",
        "metadata": {"name": name, "labels": labels(name)},
        "spec": {
            "serviceName": service, "replicas": replicas, "podManagementPolicy": "Parallel", "minReadySeconds": 5,
            "selector": {"matchLabels": selector(name)},
            "template": {"metadata": {"labels": labels(name)}, "spec": pod},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim(disk)}],
        },
    })
}

/// The specification of a volume claim.
pub(super) fn claim(disk: &Disk) -> Value {
    let mut claim = json!({
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": disk.size}},
    });
    if let Some(class) = &disk.storage_class {
        claim["storageClassName"] = class.clone().into();
    }
    claim
}

/// A toleration for GPU nodes: small sites do not have three nodes without a GPU.
pub(super) fn gpu_toleration() -> Value {
    json!({"key": "nvidia.com/gpu", "operator": "Exists", "effect": "NoSchedule"})
}

/// Annotates the pods of each StatefulSet with a digest of the settings that they read only at start, so that a change
/// causes a rolling restart.
pub(super) fn annotate_settings_digest(objects: &mut [Value], settings: &str) {
    let sets = objects.iter_mut().filter(|object| object["kind"] == "StatefulSet");
    sets.for_each(|set| set["spec"]["template"]["metadata"]["annotations"][SETTINGS] = digest(settings).into());
}

/// A Job that runs `pod` once. Jobs are immutable, so its name contains a digest of the pod.
pub(super) fn job(name: &str, pod: &Value) -> Value {
    let mut pod = pod.clone();
    tolerate(&mut pod, [gpu_toleration()]);
    let unique = format!("{name}-{}", digest(&pod.to_string()));
    json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": unique, "labels": labels(name)},
        "spec": {"backoffLimit": 100, "template": {"metadata": {"labels": {NAME: name}}, "spec": pod}},
    })
}

/// A short hash of `text`: eight hexadecimal digits.
pub(super) fn digest(text: &str) -> String {
    let digest = Sha256::digest(text);
    digest.iter().take(4).map(|byte| format!("{byte:02x}")).collect()
}

/// A pod's security context for the `restricted` Pod Security level, running as `user`.
pub(super) fn pod_security(user: u32) -> Value {
    json!({
        "runAsNonRoot": true, "runAsUser": user, "runAsGroup": user, "fsGroup": user,
        "fsGroupChangePolicy": "OnRootMismatch", "seccompProfile": {"type": "RuntimeDefault"},
    })
}

/// A container's security context for the `restricted` level.
pub(super) fn container_security() -> Value {
    json!({"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}})
}

/// The variable `POD_NAME`, by which a pod finds its configuration.
pub(super) fn pod_name() -> Value {
    json!({"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}})
}

/// The variables `POD_NAME`, `POD_IP` and `NODE_NAME`.
pub(super) fn downward_api_env() -> [Value; 3] {
    let field = |name: &str, path: &str| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    [
        pod_name(),
        field("POD_IP", "status.podIP"),
        field("NODE_NAME", "spec.nodeName"),
    ]
}

/// The Secret in which cert-manager keeps a pod's certificate.
pub(super) fn issued_secret_name(pod: &str) -> String {
    format!("quorate-tls-{pod}")
}

/// The volume `secrets` of these pods. Certificates from cert-manager are projected to the same file names as Quorate's
/// own.
pub(super) fn secrets_volume(values: &Values, secret: &str, pods: impl IntoIterator<Item = String>) -> Value {
    if values.cert_manager.is_none() {
        return json!({"name": "secrets", "secret": {"secretName": secret, "defaultMode": 0o440}});
    }
    let mut sources = vec![json!({"secret": {"name": secret}})];
    sources.extend(pods.into_iter().map(|pod| {
        let items = ["crt", "key"].map(|end| json!({"key": format!("tls.{end}"), "path": format!("{pod}.{end}")}));
        json!({"secret": {"name": issued_secret_name(&pod), "items": items}})
    }));
    json!({"name": "secrets", "projected": {"sources": sources, "defaultMode": 0o440}})
}

/// An HTTP probe.
pub(super) fn probe(path: &str, port: &str, scheme: &str, (period_s, failures): (u32, u32)) -> Value {
    json!({
        "httpGet": {"path": path, "port": port, "scheme": scheme},
        "periodSeconds": period_s, "failureThreshold": failures, "timeoutSeconds": 3,
    })
}

/// Renders objects as one YAML file.
pub fn yaml(objects: &[Value]) -> anyhow::Result<String> {
    crate::config::kubectl_yaml::render(objects)
}
