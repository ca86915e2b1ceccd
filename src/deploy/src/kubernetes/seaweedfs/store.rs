//! The filers' metadata store: a database in one of the tier's MariaDB clusters, or one that the operator provides.

use quorate_seaweedfs::store::{SCHEMA, schema_of};
use serde_json::{Value, json};

use super::{DATABASE, FILER, PASSWORD, STORE, USER, secret};
use crate::kubernetes::objects::{container_security, job, labels, pod_security};
use crate::kubernetes::placement::on_nodes_of;
use crate::kubernetes::routers::TUNNEL;
use crate::kubernetes::sidecar;
use crate::site::quorate_yaml::{Seaweedfs, Sidecar, Values};

/// The name of the database and of its account.
pub(crate) fn schema(config: &Seaweedfs) -> String {
    if config.has_default_name() {
        SCHEMA.to_owned()
    } else {
        schema_of(&config.name)
    }
}

/// The volume `secrets`, which has `filer.toml`.
pub(super) fn volume(config: &Seaweedfs) -> Value {
    let Some(external) = &config.store_secret else {
        return json!({"name": "secrets", "secret": {"secretName": secret(config), "defaultMode": 0o440}});
    };
    // With `items`, a Secret that lacks the key stops the pod; a filer would fall back to a store of its own.
    json!({"name": "secrets", "projected": {"defaultMode": 0o440, "sources": [
        {"secret": {"name": secret(config)}},
        {"secret": {"name": external, "items": [{"key": STORE, "path": STORE}]}},
    ]}})
}

/// Connects the filers' pod to MariaDB, and returns the additional objects that this needs. An external store needs
/// none.
pub(super) fn connect(pod: &mut Value, values: &Values, config: &Seaweedfs) -> Vec<Value> {
    let Some(cluster) = values.filer_database(config) else {
        return Vec::new();
    };
    if let Some(first) = pod["initContainers"].as_array_mut() {
        first.push(wait_for_database(values, config, cluster));
    }
    add_router(pod, values, config, cluster);
    let account = json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "automountServiceAccountToken": false,
        "metadata": {"name": config.name, "labels": labels(&config.name)},
    });
    vec![account, prepare(values, config, cluster)]
}

fn add_router(pod: &mut Value, values: &Values, config: &Seaweedfs, cluster: &str) {
    pod["serviceAccountName"] = config.name.as_str().into();
    sidecar::add(pod, values, cluster);
}

/// A container that runs the `mariadb` client through a router, and retries until it succeeds.
fn client(
    values: &Values,
    cluster: &str,
    name: &str,
    (user, secret, key): (&str, &str, &str),
    arguments: &str,
) -> Value {
    let image = values.clusters.get(cluster).map(|database| database.image.clone());
    let server = match values.sidecar {
        Sidecar::Native => format!("-h 127.0.0.1 -P {TUNNEL}"),
        Sidecar::Classic => format!("-h {cluster}-rw"),
    };
    let tls = if values.self_signed_tls { "" } else { " --skip-ssl" };
    let run = format!("until mariadb --no-defaults{tls} {server} -u {user} {arguments}; do sleep 1; done");
    json!({
        "name": name, "image": image, "command": ["sh", "-c", run],
        "env": [{"name": "MYSQL_PWD", "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}],
        "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "128Mi"}},
        "securityContext": container_security(),
        "volumeMounts": [{"name": "secrets", "mountPath": "/etc/seaweedfs", "readOnly": true}],
    })
}

/// The init container that waits for the filers' database. Without the database a filer exits, and Kubernetes restarts
/// it with growing backoff.
fn wait_for_database(values: &Values, config: &Seaweedfs, cluster: &str) -> Value {
    let schema = schema(config);
    client(
        values,
        cluster,
        "database",
        (&schema, &secret(config), PASSWORD),
        &format!("-e 'SELECT 1' {schema}"),
    )
}

/// The Job that creates the filers' database.
fn prepare(values: &Values, config: &Seaweedfs, cluster: &str) -> Value {
    let account = ("admin", format!("quorate-{cluster}"), "admin");
    let create = client(
        values,
        cluster,
        "create",
        (account.0, &account.1, account.2),
        &format!("< /etc/seaweedfs/{DATABASE}"),
    );
    let mut pod = json!({
        "restartPolicy": "OnFailure",
        "automountServiceAccountToken": false,
        "securityContext": pod_security(USER),
        "containers": [create],
        "volumes": [volume(config)],
    });
    if values.sidecar == Sidecar::Native {
        add_router(&mut pod, values, config, cluster);
    }
    job(
        &format!("{}-database", config.name),
        &on_nodes_of(pod, FILER.placement(config)),
    )
}
