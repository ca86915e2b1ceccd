//! The supervisors: a StatefulSet of three.

use serde_json::{Value, json};

use super::objects::{
    PRIORITY_CLASS, container_security, disruption_budget, labels, network_policy, pod_host, pod_name, pod_security,
    probe, role_with_binding, rule, secrets_volume, service, stateful_set,
};
use super::placement::place;
use super::values::Values;

/// Name of the StatefulSet; its pods are `supervisor-0` to `supervisor-2`.
pub(super) const SET: &str = "supervisor";
/// The headless Service that gives each supervisor its DNS name.
pub(super) const PEERS: &str = "supervisors";
/// Name of their service account.
const ACCOUNT: &str = "quorate-supervisor";
/// The number of supervisors.
pub(super) const COUNT: u16 = 3;
/// Their ports.
pub(super) const RAFT: u16 = 7001;
pub(super) const LINK: u16 = 7002;
pub(super) const API: u16 = 7003;
/// The user that they run as; any but root will do.
const USER: u32 = 65_532;

/// Their names.
pub(super) fn names() -> impl Iterator<Item = String> {
    (0..COUNT).map(|nth| format!("{SET}-{nth}"))
}

/// `host:port` of one of their ports.
pub(super) fn address(values: &Values, name: &str, port: u16) -> String {
    format!("{}:{port}", pod_host(values, name, PEERS))
}

/// Base URLs of their APIs.
pub(super) fn apis(values: &Values) -> Vec<String> {
    names()
        .map(|name| format!("https://{}", address(values, &name, API)))
        .collect()
}

/// Their RBAC objects, Services, disruption budget, network policy and StatefulSet.
pub(super) fn objects(values: &Values) -> Vec<Value> {
    let ports = [("raft", RAFT, "raft"), ("link", LINK, "link"), ("api", API, "api")];
    let mut objects = rbac(&values.namespace);
    objects.extend([
        service(PEERS, SET, true, &ports),
        service("quorate-api", SET, false, &[("api", API, "api")]),
        disruption_budget(SET),
        network_policy(SET, &["raft", "link", "api"]),
        stateful_set(
            SET,
            PEERS,
            COUNT,
            &values.supervisor_disk,
            place(pod(values), &values.supervisor_pod),
        ),
    ]);
    objects
}

/// Their priority class, service account and minimal RBAC rules. `make test-kubernetes` removes each permission and
/// checks that something fails.
fn rbac(namespace: &str) -> Vec<Value> {
    let mut objects = vec![
        json!({
            "apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass",
            "metadata": {"name": PRIORITY_CLASS, "labels": labels(SET)},
            "value": 1_000_000, "description": "Supervisors and databases, which applications depend on",
        }),
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": ACCOUNT, "labels": labels(SET)}}),
    ];
    let here = [
        rule("", "pods", &["list", "patch"]),
        rule("", "pods/status", &["patch"]),
        rule("", "events", &["create"]),
    ];
    objects.extend(role_with_binding("Role", ACCOUNT, (namespace, ACCOUNT), &here));
    // The name includes the namespace, or a second tier would overwrite the first one's binding.
    let everywhere = [rule("authentication.k8s.io", "tokenreviews", &["create"])];
    objects.extend(role_with_binding(
        "ClusterRole",
        &format!("{ACCOUNT}-{namespace}"),
        (namespace, ACCOUNT),
        &everywhere,
    ));
    objects
}

fn pod(values: &Values) -> Value {
    let port = |name: &str, port: u16| json!({"name": name, "containerPort": port});
    let api = apis(values).join(",");
    // With these, `kubectl exec supervisor-0 -- quorate status` needs no options.
    let mut environment = vec![
        pod_name(),
        json!({"name": "QUORATE_API", "value": api}),
        json!({"name": "QUORATE_CA", "value": "/etc/quorate/secrets/ca.crt"}),
        json!({"name": "QUORATE_TOKEN_FILE", "value": "/etc/quorate/secrets/token"}),
    ];
    environment.extend(super::seaweedfs::environment(values));
    if let Some(endpoint) = super::platform::otlp_endpoint(values) {
        environment.push(json!({"name": "QUORATE_OTLP_ENDPOINT", "value": endpoint}));
        environment.push(json!({"name": "OTEL_SERVICE_NAME", "value": "quorate-supervisor"}));
    }
    json!({
        "serviceAccountName": ACCOUNT,
        "terminationGracePeriodSeconds": 30,
        "securityContext": pod_security(USER),
        "containers": [{
            "name": "supervisor",
            "image": values.image,
            "args": ["supervise", "--config", "/etc/quorate/config/$(POD_NAME).yaml", "--log-format", "json"],
            "env": environment,
            "ports": [port("raft", RAFT), port("link", LINK), port("api", API)],
            "startupProbe": probe("/healthz", "api", "HTTPS", (2, 150)),
            "livenessProbe": probe("/healthz", "api", "HTTPS", (10, 6)),
            "readinessProbe": probe("/readyz", "api", "HTTPS", (5, 3)),
            // No CPU limit: a throttled leader would be mistaken for a dead one.
            "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "512Mi"}},
            "securityContext": container_security(),
            "volumeMounts": [
                {"name": "data", "mountPath": "/var/lib/quorate"},
                {"name": "config", "mountPath": "/etc/quorate/config", "readOnly": true},
                {"name": "secrets", "mountPath": "/etc/quorate/secrets", "readOnly": true},
            ],
        }],
        "volumes": [
            {"name": "config", "configMap": {"name": "quorate-supervisors"}},
            secrets_volume(values, "quorate-supervisors", names()),
        ],
    })
}
