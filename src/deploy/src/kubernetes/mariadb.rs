//! A MariaDB cluster: a StatefulSet whose main container is MariaDB's own image, with the agent as its first process.

use serde_json::{Value, json};

use super::objects::{
    MYSQL, container_security, disruption_budget, network_policy, pod_name, pod_security, probe, secrets_volume,
    service, stateful_set,
};
use super::placement::place;
pub(super) use crate::site::quorate_yaml::layout::mariadb::{PROXY_PORT, names, option_file};
pub(super) use crate::site::quorate_yaml::layout::pods::METRICS;
use crate::site::quorate_yaml::{Database, Values};

/// The directory into which an init container copies the `quorate` binary.
pub(super) const PROGRAM: &str = "/opt/quorate";

/// The content of that file.
pub(super) fn options(database: &Database) -> String {
    let mut text = "[mariadbd]\n".to_owned();
    for (name, value) in &database.settings {
        text += &format!("{name} = \"{}\"\n", value.replace('\\', "\\\\").replace('"', "\\\""));
    }
    text
}

/// The cluster's Service, disruption budget, network policy and StatefulSet.
pub(super) fn objects(values: &Values, name: &str, database: &Database) -> Vec<Value> {
    vec![
        service(
            name,
            name,
            true,
            &[("door", PROXY_PORT, "door"), ("metrics", METRICS, "metrics")],
        ),
        disruption_budget(name),
        network_policy(name, &["door", "metrics"]),
        stateful_set(
            name,
            name,
            database.nodes,
            &database.disk,
            place(pod(values, name, database), &database.pod),
        ),
    ]
}

/// The init container that copies the `quorate` binary into the volume `program`, because the servers' images lack it.
pub(super) fn program_container(values: &Values) -> Value {
    json!({
        "name": "program",
        "image": values.image,
        "args": ["copy-to", PROGRAM],
        "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "128Mi"}},
        "securityContext": container_security(),
        "volumeMounts": [{"name": "program", "mountPath": PROGRAM}],
    })
}

fn pod(values: &Values, name: &str, database: &Database) -> Value {
    let memory = format!("{}Mi", database.memory_mib);
    let program = json!({"name": "program", "mountPath": PROGRAM});
    json!({
        "automountServiceAccountToken": false,
        // Allows time for the switchover that precedes a planned stop of the primary.
        "terminationGracePeriodSeconds": 60,
        "securityContext": pod_security(MYSQL),
        "initContainers": [program_container(values)],
        "containers": [{
            "name": "mariadb",
            "image": database.image,
            "command": [
                format!("{PROGRAM}/quorate"), "agent", "--config", "/etc/quorate/config/$(POD_NAME).yaml", "--log-format", "json",
            ],
            "env": [pod_name()],
            "ports": [{"name": "door", "containerPort": PROXY_PORT}, {"name": "metrics", "containerPort": METRICS}],
            // Liveness covers the agent only: a replica that waits for its primary must not be restarted.
            "startupProbe": probe("/healthz", "metrics", "HTTP", (2, 150)),
            "livenessProbe": probe("/healthz", "metrics", "HTTP", (10, 6)),
            "readinessProbe": probe("/readyz", "metrics", "HTTP", (2, 2)),
            "resources": {"requests": {"cpu": "250m", "memory": memory}, "limits": {"memory": memory}},
            "securityContext": container_security(),
            "volumeMounts": [
                program,
                {"name": "data", "mountPath": "/var/lib/quorate"},
                {"name": "tmp", "mountPath": "/tmp"},
                {"name": "config", "mountPath": "/etc/quorate/config", "readOnly": true},
                {"name": "secrets", "mountPath": "/etc/quorate/secrets", "readOnly": true},
            ],
        }],
        "volumes": [
            {"name": "program", "emptyDir": {}},
            {"name": "tmp", "emptyDir": {}},
            {"name": "config", "configMap": {"name": format!("quorate-{name}")}},
            secrets_volume(values, &format!("quorate-{name}"), names(name, database)),
        ],
    })
}
