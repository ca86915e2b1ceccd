//! The backup worker's Deployment.
//!
//! The worker runs in the MariaDB image, beside one router per MariaDB cluster and a scratch Redis server. It keeps no state,
//! so Kubernetes can move it when its node is lost.

pub(super) mod files;
mod restore;

use serde_json::{Value, json};

pub use self::restore::restore_jobs;
use super::mariadb::{METRICS, PROGRAM, program_container};
use super::objects::{
    MYSQL, SETTINGS, container_security, digest, gpu_toleration, labels, network_policy, pod_security, probe,
    secrets_volume, selector,
};
use super::placement::place;
use super::{redis, routers};
use crate::site::quorate_yaml::layout::backup::{CONFIG, REDIS_DIR, SAVED, WORK, router_file, router_groups};
use crate::site::quorate_yaml::layout::pods::SECRETS;
use crate::site::quorate_yaml::{Backup, Disk, Values};

/// How long the pod stays on a lost node. The archive stops meanwhile, and Kubernetes' default is five minutes.
const EVICTION_S: u32 = 20;

/// The worker's Deployment and network policy. A change of `settings` restarts the pod.
pub(super) fn objects(values: &Values, backup: &Backup, settings: &str) -> Vec<Value> {
    let name = Backup::NAME;
    let metadata = json!({
        "labels": labels(name),
        "annotations": {SETTINGS: digest(settings), "kubectl.kubernetes.io/default-container": name},
    });
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": name, "labels": labels(name)},
        "spec": {
            "replicas": 1, "strategy": {"type": "Recreate"},
            "selector": {"matchLabels": selector(name)},
            "template": {"metadata": metadata, "spec": pod(values, backup)},
        },
    });
    vec![network_policy(name, &["metrics", "quorate-admin"]), deployment]
}

fn pod(values: &Values, backup: &Backup) -> Value {
    let image = values.clusters.values().next().map_or(&values.image, |it| &it.image);
    let arguments = ["backup", "serve", "--log-format=json"].map(str::to_owned);
    let mut pod = repository_pod(values, backup, image, &arguments, backup.memory_mib);
    pod["serviceAccountName"] = routers::ACCOUNT.into();
    for key in ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"] {
        let toleration =
            json!({"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": EVICTION_S});
        push(&mut pod["tolerations"], toleration);
    }
    let worker = &mut pod["containers"][0];
    worker["ports"] = json!([{"name": "metrics", "containerPort": METRICS}]);
    // No readiness probe: no Service leads here, and an unavailable repository must not block an upgrade.
    worker["startupProbe"] = probe("/healthz", "metrics", "HTTP", (2, 150));
    worker["livenessProbe"] = probe("/healthz", "metrics", "HTTP", (10, 6));
    mount(&mut pod, WORK, scratch(&backup.scratch));
    mount(
        &mut pod,
        SECRETS,
        secrets_volume(values, Backup::FILES, [Backup::NAME.to_owned()]),
    );
    mount(&mut pod, SAVED, files::saved_volume(values, backup));
    for (index, group) in router_groups(values) {
        add_router(&mut pod, values, index, group);
    }
    add_redis(&mut pod, values);
    place(pod, &backup.pod)
}

/// A pod that runs `quorate ARGUMENTS --config backup.yaml` in `image`, with access to the repository.
fn repository_pod(values: &Values, backup: &Backup, image: &str, arguments: &[String], memory_mib: u32) -> Value {
    let mut command = vec![format!("{PROGRAM}/quorate")];
    command.extend_from_slice(arguments);
    command.push(format!("--config={CONFIG}/backup.yaml"));
    let mut pod = json!({
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "securityContext": pod_security(MYSQL),
        "tolerations": [gpu_toleration()],
        "initContainers": [program_container(values)],
        "containers": [{
            "name": Backup::NAME, "image": image, "command": command,
            "resources": {"requests": {"cpu": "100m", "memory": "256Mi"}, "limits": {"memory": format!("{memory_mib}Mi")}},
            "securityContext": container_security(),
        }],
    });
    mount(&mut pod, PROGRAM, json!({"name": "program", "emptyDir": {}}));
    mount(&mut pod, "/tmp", json!({"name": "tmp", "emptyDir": {}}));
    mount(
        &mut pod,
        CONFIG,
        json!({"name": "config", "configMap": {"name": Backup::FILES}}),
    );
    if let Some(claim) = &backup.claim {
        mount(
            &mut pod,
            Backup::CLAIM_PATH,
            json!({"name": "repository", "persistentVolumeClaim": {"claimName": claim}}),
        );
    }
    if let Some(s3) = &backup.s3 {
        for key in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] {
            let source = json!({"secretKeyRef": {"name": s3.credentials_secret, "key": key}});
            push(
                &mut pod["containers"][0]["env"],
                json!({"name": key, "valueFrom": source}),
            );
        }
    }
    let sources: Vec<Value> = [(backup.key_secret.as_ref(), "key"), (backup.ca_secret(), "ca.crt")]
        .into_iter()
        .filter_map(|(secret, key)| {
            secret.map(|name| json!({"secret": {"name": name, "items": [{"key": key, "path": key}]}}))
        })
        .collect();
    if !sources.is_empty() {
        mount(
            &mut pod,
            Backup::KEYS_PATH,
            json!({"name": "keys", "projected": {"sources": sources, "defaultMode": 0o440}}),
        );
    }
    pod
}

fn scratch(disk: &Disk) -> Value {
    let Some(class) = &disk.storage_class else {
        return json!({"name": "scratch", "emptyDir": {"sizeLimit": disk.size}});
    };
    let claim = json!({"accessModes": ["ReadWriteOnce"], "storageClassName": class, "resources": {"requests": {"storage": disk.size}}});
    json!({"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}})
}

/// Adds a router with the sidecars' credentials and a configuration of its own.
fn add_router(pod: &mut Value, values: &Values, index: u32, group: &str) {
    let rename =
        |named: &mut Value| named["name"] = format!("{}-{index}", named["name"].as_str().unwrap_or_default()).into();
    let (mut router, mut volumes) = (
        routers::container(values, false),
        routers::volumes(values, group, false),
    );
    volumes[0]["secret"]["secretName"] = routers::secret(group, true).into();
    for volume in volumes.as_array_mut().into_iter().flatten() {
        rename(volume);
        push(&mut pod["volumes"], volume.take());
    }
    router["volumeMounts"]
        .as_array_mut()
        .into_iter()
        .flatten()
        .for_each(rename);
    push(
        &mut router["volumeMounts"],
        json!({"name": "config", "mountPath": CONFIG}),
    );
    router["name"] = format!("router-{group}").into();
    router["args"] = json!([
        "route",
        format!("--config={CONFIG}/{}", router_file(group)),
        "--log-format=json"
    ]);
    // Only the first router has an admin port.
    if let Some(fields) = router.as_object_mut().filter(|_| index > 0) {
        fields.remove("ports");
        fields.remove("startupProbe");
    }
    push(&mut pod["containers"], router);
}

/// Adds the server that loads snapshots for drills and restores, one shard at a time.
fn add_redis(pod: &mut Value, values: &Values) {
    let Some(first) = values.redis.first() else { return };
    let memory_mib = values.redis.iter().map(|it| it.memory_mib).fold(64, u32::max);
    mount(pod, REDIS_DIR, json!({"name": "redis", "emptyDir": {}}));
    let mut command = vec![
        format!("{PROGRAM}/quorate"),
        "sidecar".to_owned(),
        "redis-server".to_owned(),
    ];
    command.extend(
        values
            .redis
            .iter()
            .any(|it| it.modules)
            .then(|| redis::MODULES.to_owned()),
    );
    let server = json!({
        "name": "redis", "image": first.image, "command": command,
        "args": [
            "--", "--port", "0", "--unixsocket", format!("{REDIS_DIR}/redis.sock"), "--unixsocketperm", "770",
            "--dir", REDIS_DIR, "--dbfilename", "dump.rdb", "--save", "", "--appendonly", "no", "--enable-debug-command", "local",
        ],
        "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": format!("{memory_mib}Mi")}},
        "securityContext": container_security(),
        "volumeMounts": [{"name": "redis", "mountPath": REDIS_DIR}, {"name": "program", "mountPath": PROGRAM}],
    });
    push(&mut pod["containers"], server);
}

/// Adds a volume and mounts it in the first container.
fn mount(pod: &mut Value, path: &str, volume: Value) {
    push(
        &mut pod["containers"][0]["volumeMounts"],
        json!({"name": volume["name"], "mountPath": path}),
    );
    push(&mut pod["volumes"], volume);
}

fn push(list: &mut Value, item: Value) {
    match list {
        Value::Array(items) => items.push(item),
        missing => *missing = Value::Array(vec![item]),
    }
}
