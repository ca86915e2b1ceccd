//! Routers in pods: beside an application, or behind the Services `NAME-rw` and `NAME-ro`.

use quorate_router::S3Cache;
use serde_json::{Value, json};

use super::answers::Answers;
use super::objects::{
    FILERS_ACCOUNT, PRIORITY_CLASS, container_security, disruption_budget, labels, on_gpu_nodes, pod_security, probe,
    selector, service,
};

/// The audience of the tokens by which routers get their certificates.
pub(super) const AUDIENCE: &str = "quorate";
/// Folder for the certificate and the last routes; gone with the pod.
pub(super) const RUN: &str = "/run/quorate";
/// Folder with what the router is given: its configuration, the authorities, its password at the databases.
pub(super) const GIVEN: &str = "/etc/quorate";
/// File of the service account token.
pub(super) const TOKEN: &str = "/var/run/secrets/quorate/token";
/// Port of a router beside an application that leads straight to the primary.
pub(super) const TUNNEL: u16 = 3308;
/// Folder for uploads under way.
pub(super) const SPOOL: &str = "/var/spool/quorate";
/// Port of health and metrics.
pub(crate) const ADMIN: u16 = 9105;
/// Service account of the routers behind Services.
const ACCOUNT: &str = "quorate-router";
const USER: u32 = 65_532;

/// The service accounts whose pods may have a router.
pub(super) fn accounts(answers: &Answers) -> Vec<String> {
    let own = |account: &str| format!("{}/{account}", answers.namespace);
    let filers = answers.seaweedfs.as_ref().map(|_| own(FILERS_ACCOUNT));
    let applications = answers.applications.iter().cloned();
    applications.chain([own(ACCOUNT)]).chain(filers).collect()
}

/// Name of the Secret with what the routers of a cluster are given.
pub(super) fn secret(cluster: &str, beside: bool) -> String {
    let kind = if beside { "sidecar" } else { "router" };
    format!("quorate-{kind}-{cluster}")
}

/// Copies of objects. Only sidecars keep any: nobody checks signatures while they are served.
pub(super) fn cache(answers: &Answers, beside: bool) -> Option<S3Cache> {
    let buckets = answers.seaweedfs.as_ref()?.cached_buckets.clone();
    (beside && !buckets.is_empty()).then(|| S3Cache {
        buckets,
        dir: "/var/cache/quorate".into(),
        size_mb: 10_240,
    })
}

/// The router's container.
pub(super) fn container(answers: &Answers, beside: bool) -> Value {
    let mut container = json!({
        "name": "quorate",
        "image": answers.image,
        "args": ["route", "--config", format!("{GIVEN}/router.yaml"), "--log-format", "json"],
        "ports": [{"name": "quorate-admin", "containerPort": ADMIN}],
        // Holds back the application's start until the router has its certificate and takes connections.
        "startupProbe": probe("/healthz", "quorate-admin", "HTTP", (1, 300)),
        "resources": {"requests": {"cpu": "20m", "memory": "32Mi"}, "limits": {"memory": "256Mi"}},
        "securityContext": {
            "runAsNonRoot": true, "runAsUser": USER, "seccompProfile": {"type": "RuntimeDefault"},
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
        },
        "volumeMounts": [
            {"name": "quorate", "mountPath": GIVEN, "readOnly": true},
            {"name": "quorate-run", "mountPath": RUN},
            {"name": "quorate-token", "mountPath": "/var/run/secrets/quorate", "readOnly": true},
        ],
    });
    if let (Some(_), Some(mounts)) = (&answers.seaweedfs, container["volumeMounts"].as_array_mut()) {
        mounts.push(json!({"name": "quorate-spool", "mountPath": SPOOL}));
        mounts.extend(cache(answers, beside).map(|cache| json!({"name": "quorate-cache", "mountPath": cache.dir})));
    }
    container
}

/// Its volumes.
pub(super) fn volumes(answers: &Answers, cluster: &str, beside: bool) -> Value {
    let token = json!({"audience": AUDIENCE, "expirationSeconds": 3600, "path": "token"});
    let mut volumes = json!([
        {"name": "quorate", "secret": {"secretName": secret(cluster, beside)}},
        {"name": "quorate-run", "emptyDir": {"medium": "Memory", "sizeLimit": "8Mi"}},
        {"name": "quorate-token", "projected": {"sources": [{"serviceAccountToken": token}]}},
    ]);
    if let (Some(_), Some(all)) = (&answers.seaweedfs, volumes.as_array_mut()) {
        all.push(json!({"name": "quorate-spool", "emptyDir": {"sizeLimit": "2Gi"}}));
        all.extend(cache(answers, beside).map(|_| json!({"name": "quorate-cache", "emptyDir": {}})));
    }
    volumes
}

/// The objects of a cluster's routers behind Services.
pub(super) fn objects(answers: &Answers, cluster: &str) -> Vec<Value> {
    let name = format!("{cluster}-router");
    let mut container = container(answers, false);
    container["ports"] = json!([
        {"name": "rw", "containerPort": 3306}, {"name": "ro", "containerPort": 3307},
        {"name": "quorate-admin", "containerPort": ADMIN},
    ]);
    let ports = container["ports"].as_array_mut().into_iter();
    if answers.redis.is_some() {
        ports.for_each(|ports| {
            ports.push(json!({"name": "redis", "containerPort": 6379}));
            ports.push(json!({"name": "cache", "containerPort": 6380}));
        });
    }
    if let (Some(_), Some(ports)) = (&answers.seaweedfs, container["ports"].as_array_mut()) {
        ports.push(json!({"name": "s3", "containerPort": 8333}));
    }
    container["readinessProbe"] = probe("/readyz", "quorate-admin", "HTTP", (2, 2));
    container["securityContext"] = container_security();
    container["lifecycle"] = json!({"preStop": {"exec": {"command": ["/quorate", "sidecar", "await-service"]}}});
    let apart = json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{
        "weight": 100,
        "podAffinityTerm": {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": selector(&name)}},
    }]}});
    let pod = json!({
        "serviceAccountName": ACCOUNT,
        "automountServiceAccountToken": false,
        "securityContext": pod_security(USER),
        "affinity": apart,
        "priorityClassName": PRIORITY_CLASS,
        "tolerations": [on_gpu_nodes()],
        "containers": [container],
        "volumes": volumes(answers, cluster, false),
    });
    // Any cluster's routers serve it; the first ones do behind this name.
    let first = answers.clusters.keys().next().is_some_and(|first| first == cluster);
    let s3 = answers.seaweedfs.as_ref().filter(|_| first);
    let s3 = s3.map(|_| service("s3", &name, false, &[("s3", 8333, "s3")]));
    let redis = answers.redis.as_ref().filter(|_| first);
    let redis = redis.map(|_| {
        service(
            "redis",
            &name,
            false,
            &[("redis", 6379, "redis"), ("cache", 6380, "cache")],
        )
    });
    let mut objects = vec![
        service(&format!("{cluster}-rw"), &name, false, &[("mysql", 3306, "rw")]),
        service(&format!("{cluster}-ro"), &name, false, &[("mysql", 3306, "ro")]),
        disruption_budget(&name),
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": name, "labels": labels(&name)},
            "spec": {
                "replicas": answers.routers,
                "selector": {"matchLabels": selector(&name)},
                "template": {"metadata": {"labels": labels(&name)}, "spec": pod},
            },
        }),
    ];
    objects.extend(redis);
    objects.extend(s3);
    objects
}

/// Their service account, for the routers of all clusters.
pub(super) fn account() -> Value {
    json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "automountServiceAccountToken": false,
        "metadata": {"name": ACCOUNT, "labels": labels(ACCOUNT)},
    })
}
