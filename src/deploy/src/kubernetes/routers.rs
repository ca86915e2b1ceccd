//! Router containers: as an application's sidecar, or behind the Services `NAME-rw` and `NAME-ro`.

use quorate_router::S3Cache;
use serde_json::{Value, json};

use super::objects::{
    PRIORITY_CLASS, container_security, disruption_budget, gpu_toleration, labels, pod_security, probe, selector,
    service,
};
use super::placement::{place, resize};
pub(super) use crate::site::quorate_yaml::layout::routers::{
    ACCOUNT, ADMIN, AUDIENCE, CONFIG_DIR, RUN, SPOOL, TOKEN, TUNNEL, accounts, cache, suffix,
};
use crate::site::quorate_yaml::{Redis, Seaweedfs, Values};

const USER: u32 = 65_532;

/// The name of the Secret that a cluster's routers or sidecars mount.
pub(crate) fn secret(cluster: &str, is_sidecar: bool) -> String {
    let kind = if is_sidecar { "sidecar" } else { "router" };
    format!("quorate-{kind}-{cluster}")
}

/// Each cache with the name of its volume.
fn caches(values: &Values, is_sidecar: bool) -> impl Iterator<Item = (String, S3Cache)> {
    values
        .seaweedfs
        .iter()
        .filter_map(move |store| Some((format!("quorate-cache{}", suffix(store)), cache(store, is_sidecar)?)))
}

/// The router's container.
pub(super) fn container(values: &Values, is_sidecar: bool) -> Value {
    let mut container = json!({
        "name": "quorate",
        "image": values.image,
        "args": ["route", "--config", format!("{CONFIG_DIR}/router.yaml"), "--log-format", "json"],
        "ports": [{"name": "quorate-admin", "containerPort": ADMIN}],
        // Delays the application's start until the router has its certificate and accepts connections.
        "startupProbe": probe("/healthz", "quorate-admin", "HTTP", (1, 300)),
        "resources": {"requests": {"cpu": "20m", "memory": "32Mi"}, "limits": {"memory": "256Mi"}},
        "securityContext": {
            "runAsNonRoot": true, "runAsUser": USER, "seccompProfile": {"type": "RuntimeDefault"},
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
        },
        "volumeMounts": [
            {"name": "quorate", "mountPath": CONFIG_DIR, "readOnly": true},
            {"name": "quorate-run", "mountPath": RUN},
            {"name": "quorate-token", "mountPath": "/var/run/secrets/quorate", "readOnly": true},
        ],
    });
    if let (Some(_), Some(mounts)) = (values.seaweedfs.first(), container["volumeMounts"].as_array_mut()) {
        mounts.push(json!({"name": "quorate-spool", "mountPath": SPOOL}));
        mounts.extend(caches(values, is_sidecar).map(|(name, cache)| json!({"name": name, "mountPath": cache.dir})));
    }
    if is_sidecar {
        resize(&mut container, &values.sidecar_resources);
    }
    container
}

/// The volumes of the router's container.
pub(super) fn volumes(values: &Values, cluster: &str, is_sidecar: bool) -> Value {
    let token = json!({"audience": AUDIENCE, "expirationSeconds": 3600, "path": "token"});
    let mut volumes = json!([
        {"name": "quorate", "secret": {"secretName": secret(cluster, is_sidecar)}},
        {"name": "quorate-run", "emptyDir": {"medium": "Memory", "sizeLimit": "8Mi"}},
        {"name": "quorate-token", "projected": {"sources": [{"serviceAccountToken": token}]}},
    ]);
    if let (Some(_), Some(all)) = (values.seaweedfs.first(), volumes.as_array_mut()) {
        let limit = format!("{}Gi", 2 * values.seaweedfs.len());
        all.push(json!({"name": "quorate-spool", "emptyDir": {"sizeLimit": limit}}));
        all.extend(caches(values, is_sidecar).map(|(name, _)| json!({"name": name, "emptyDir": {}})));
    }
    volumes
}

/// The container ports of the routers `pods` for Redis and S3, and a Service for each cluster. Services have the standard ports.
fn engine_services(values: &Values, pods: &str) -> (Vec<Value>, Vec<Value>) {
    let (mut ports, mut services) = (Vec::new(), Vec::new());
    // A port's name has at most 15 characters, too few for the cluster's.
    let mut expose = |kind: &str, port: u16, standard: u16| {
        let name = if port == standard {
            kind.to_owned()
        } else {
            format!("{kind}-{port}")
        };
        ports.push(json!({"name": name, "containerPort": port}));
        name
    };
    for redis in values.redis.iter() {
        let store = expose("redis", redis.port, Redis::PORT);
        let cache = expose("cache", redis.cache_port(), Redis::PORT + 1);
        services.push(service(
            &redis.name,
            pods,
            false,
            &[("redis", Redis::PORT, &store), ("cache", Redis::PORT + 1, &cache)],
        ));
    }
    for store in values.seaweedfs.iter() {
        let name = if store.has_default_name() { "s3" } else { &store.name };
        let target = expose("s3", store.port, Seaweedfs::PORT);
        services.push(service(name, pods, false, &[("s3", Seaweedfs::PORT, &target)]));
    }
    (ports, services)
}

/// The objects of a group of routers behind Services.
pub(super) fn objects(values: &Values, cluster: &str) -> Vec<Value> {
    let name = format!("{cluster}-router");
    let mut container = container(values, false);
    let (mut ports, mut objects) = (Vec::new(), Vec::new());
    if values.clusters.contains_key(cluster) {
        for (kind, port) in [("rw", 3306), ("ro", 3307)] {
            ports.push(json!({"name": kind, "containerPort": port}));
            objects.push(service(
                &format!("{cluster}-{kind}"),
                &name,
                false,
                &[("mysql", 3306, kind)],
            ));
        }
    }
    ports.push(json!({"name": "quorate-admin", "containerPort": ADMIN}));
    let (engine_ports, services) = engine_services(values, &name);
    container["ports"] = [ports, engine_ports].concat().into();
    container["readinessProbe"] = probe("/readyz", "quorate-admin", "HTTP", (2, 2));
    container["securityContext"] = container_security();
    container["lifecycle"] = json!({"preStop": {"exec": {"command": ["/quorate", "sidecar", "await-service"]}}});
    let anti_affinity = json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{
        "weight": 100,
        "podAffinityTerm": {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": selector(&name)}},
    }]}});
    let pod = json!({
        "serviceAccountName": ACCOUNT,
        "automountServiceAccountToken": false,
        "securityContext": pod_security(USER),
        "affinity": anti_affinity,
        "priorityClassName": PRIORITY_CLASS,
        "tolerations": [gpu_toleration()],
        "containers": [container],
        "volumes": volumes(values, cluster, false),
    });
    objects.extend([
        disruption_budget(&name),
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": name, "labels": labels(&name)},
            "spec": {
                "replicas": values.routers,
                "selector": {"matchLabels": selector(&name)},
                "template": {"metadata": {"labels": labels(&name)}, "spec": place(pod, &values.router_pod)},
            },
        }),
    ]);
    // All routers serve Redis and S3; the Services lead to the first group.
    if values.router_groups().next() == Some(cluster) {
        objects.extend(services);
    }
    objects
}

/// The service account that the routers of all clusters share.
pub(super) fn account() -> Value {
    json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "automountServiceAccountToken": false,
        "metadata": {"name": ACCOUNT, "labels": labels(ACCOUNT)},
    })
}
