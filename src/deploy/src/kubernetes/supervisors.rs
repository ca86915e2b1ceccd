//! The supervisors: a StatefulSet of three.

use serde_json::{Value, json};

use super::objects::{
    PRIORITY_CLASS, container_security, disruption_budget, labels, network_policy, pod_name, pod_security, probe,
    role_with_binding, rule, secrets_volume, service, stateful_set,
};
use super::placement::place;
use crate::site::quorate_yaml::Values;
pub(super) use crate::site::quorate_yaml::layout::supervisors::{
    API, COUNT, LINK, PEERS, RAFT, SET, address, apis, names,
};

/// Name of their service account.
const ACCOUNT: &str = "quorate-supervisor";
/// The user that they run as; any but root will do.
const USER: u32 = 65_532;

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
