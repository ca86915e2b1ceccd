//! A Redis Cluster: a StatefulSet whose main container is Redis's own image, with `quorate redis serve` as its first process.

use std::path::{Path, PathBuf};

use quorate_api::redis::RedisTls;
use quorate_api::tls::Role;
use quorate_supervisor::config::RedisPolicy;
use serde_json::{Value, json};

use super::answers::{Answers, Redis};
use super::databases::{PROGRAM, program_container};
use super::objects::{
    MYSQL, container_security, disruption_budget, job, network_policy, pod_host, pod_security, secrets_volume,
    selector, service, stateful_set, whereabouts,
};

/// Name of the StatefulSet; its pods are `redis-0` and so on.
pub(super) const SET: &str = "redis";
/// Service that gives each pod its DNS name. `redis` is that of the routers, for applications.
const PEERS: &str = "redis-nodes";
/// For clients and for each other.
const PORT: u16 = 6379;
const BUS: u16 = 16_379;
/// File with the password, for whoever logs in.
pub(super) const PASSWORD: &str = "redis";
/// The same as settings of the servers.
pub(super) const LOGIN: &str = "redis-login.conf";
/// Part of a pod's memory that keys may have, in percent. The rest is for replicas' buffers and for copies.
const KEYS_PERCENT: u32 = 60;
/// Part of it that keeps the latest writes. With Redis's own 1 MiB a replica needs a full copy after every short break.
const BACKLOG_PERCENT: u32 = 5;

/// A bare connection would leave a line about a broken handshake in the server's log each time.
const PING: &str = "cd /etc/quorate/secrets && \
    exec redis-cli --tls --cacert ca.crt --cert \"$POD_NAME.crt\" --key \"$POD_NAME.key\" ping";

/// The pods' names.
pub(super) fn names(redis: &Redis) -> Vec<String> {
    (0..redis.nodes).map(|nth| format!("{SET}-{nth}")).collect()
}

/// `host:port` of every pod.
pub(super) fn addresses(answers: &Answers, redis: &Redis) -> Vec<String> {
    let names = names(redis).into_iter();
    names
        .map(|name| format!("{}:{PORT}", pod_host(answers, &name, PEERS)))
        .collect()
}

/// How supervisors and routers speak to them: with their own certificate.
pub(super) fn tls(ca: PathBuf, cert: &Path, key: &Path) -> RedisTls {
    RedisTls {
        ca,
        cert: Some(cert.to_owned()),
        key: Some(key.to_owned()),
        name: Some(Role::Redis.dns_suffix().to_owned()),
    }
}

/// Settings of the servers. What differs between them is in their command lines.
pub(super) fn settings(redis: &Redis) -> String {
    let memory = redis.memory_mib.saturating_mul(KEYS_PERCENT) / 100;
    let backlog = (memory.saturating_mul(BACKLOG_PERCENT) / 100).max(1);
    format!(
        "port 0\ntls-port {PORT}\ntls-cluster yes\ntls-replication yes\n\
         tls-ca-cert-file /etc/quorate/secrets/ca.crt\ncluster-port {BUS}\nbind * -::*\nprotected-mode no\ndir /data\n\
         appendonly yes\ncluster-enabled yes\ncluster-require-full-coverage no\ncluster-node-timeout 5000\n\
         tcp-backlog 4096\nrepl-diskless-sync-delay 0\nrepl-backlog-size {backlog}mb\nmaxmemory {memory}mb\nmaxmemory-policy {}\ninclude /etc/quorate/secrets/{LOGIN}\n",
        redis.maxmemory_policy
    )
}

/// Its objects.
pub(super) fn objects(answers: &Answers, redis: &Redis) -> Vec<Value> {
    let mut set = stateful_set(SET, PEERS, redis.nodes, &redis.disk, pod(answers, redis));
    // More pods than machines: as even as can be, and never a master and its replica on one.
    let spec = &mut set["spec"]["template"]["spec"];
    spec["affinity"] = Value::Null;
    spec["topologySpreadConstraints"] = json!([{
        "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": selector(SET)},
    }]);
    vec![
        service(PEERS, SET, true, &[("redis", PORT, "redis"), ("bus", BUS, "bus")]),
        disruption_budget(SET),
        network_policy(SET, &["redis", "bus"]),
        set,
        create(answers, redis),
    ]
}

/// Certificates of all servers; each finds its own by its name.
fn certificates(name: &str) -> [String; 6] {
    let file = |end: &str| format!("/etc/quorate/secrets/{name}.{end}");
    let (cert, key) = (file("crt"), file("key"));
    [
        "--cacert".to_owned(),
        "/etc/quorate/secrets/ca.crt".to_owned(),
        "--cert".to_owned(),
        cert,
        "--key".to_owned(),
        key,
    ]
}

fn volumes(answers: &Answers, redis: &Redis) -> Value {
    json!([
        {"name": "program", "emptyDir": {}},
        {"name": "tmp", "emptyDir": {}},
        {"name": "config", "configMap": {"name": "quorate-redis"}},
        secrets_volume(answers, "quorate-redis", names(redis)),
    ])
}

fn pod(answers: &Answers, redis: &Redis) -> Value {
    let memory = format!("{}Mi", redis.memory_mib);
    let program = json!({"name": "program", "mountPath": PROGRAM});
    let mut command = vec![
        format!("{PROGRAM}/quorate"),
        "redis".to_owned(),
        "serve".to_owned(),
        "--fence-writes".to_owned(),
        // The Service's name, not the pods': further servers then restart nobody.
        format!(
            "--nodes={PEERS}.{}.svc.{}:{PORT}",
            answers.namespace, answers.cluster_domain
        ),
    ];
    if matches!(redis.policy, RedisPolicy::Cache) {
        command.extend(["--restart-timeout=0", "--quarantine-mib=0"].map(str::to_owned));
    }
    command.extend(certificates("$(POD_NAME)"));
    let name = Role::Redis.dns_suffix();
    let password = format!("/etc/quorate/secrets/{PASSWORD}");
    command.extend(["--tls-name", name, "--password-file", &password, "--"].map(str::to_owned));
    command.extend(["redis-server", "/etc/quorate/config/redis.conf"].map(str::to_owned));
    for (setting, value) in [
        ("--tls-cert-file", "/etc/quorate/secrets/$(POD_NAME).crt"),
        ("--tls-key-file", "/etc/quorate/secrets/$(POD_NAME).key"),
        ("--cluster-announce-ip", "$(POD_IP)"),
        // By this a replica is kept off its master's machine.
        ("--cluster-announce-hostname", "$(NODE_NAME)"),
    ] {
        command.extend([setting.to_owned(), value.to_owned()]);
    }
    let answers_ping = json!({
        "exec": {"command": ["sh", "-c", PING]}, "periodSeconds": 5, "failureThreshold": 3, "timeoutSeconds": 3,
    });
    json!({
        "automountServiceAccountToken": false,
        // A master hands over before it stops.
        "terminationGracePeriodSeconds": 30,
        "securityContext": pod_security(MYSQL),
        "initContainers": [program_container(answers)],
        "containers": [{
            "name": "redis",
            "image": redis.image,
            "command": command,
            "env": whereabouts(),
            "ports": [{"name": "redis", "containerPort": PORT}, {"name": "bus", "containerPort": BUS}],
            "readinessProbe": answers_ping,
            "resources": {"requests": {"cpu": "100m", "memory": memory}, "limits": {"memory": memory}},
            "securityContext": container_security(),
            "volumeMounts": [
                program,
                {"name": "data", "mountPath": "/data"},
                {"name": "tmp", "mountPath": "/tmp"},
                {"name": "config", "mountPath": "/etc/quorate/config", "readOnly": true},
                {"name": "secrets", "mountPath": "/etc/quorate/secrets", "readOnly": true},
            ],
        }],
        "volumes": volumes(answers, redis),
    })
}

/// Makes one cluster of the servers, once. Repeated it finds that there is one.
fn create(answers: &Answers, redis: &Redis) -> Value {
    let mut command = vec!["redis".to_owned(), "create".to_owned(), "--wait".to_owned()];
    command.extend(certificates(&format!("{SET}-0")));
    let password = format!("/etc/quorate/secrets/{PASSWORD}");
    command.extend(["--tls-name", Role::Redis.dns_suffix(), "--password-file", &password].map(str::to_owned));
    command.extend(addresses(answers, redis));
    job(
        "redis-create",
        &json!({
            "restartPolicy": "OnFailure",
            "automountServiceAccountToken": false,
            "securityContext": pod_security(MYSQL),
            "containers": [{
                "name": "create", "image": answers.image, "args": command,
                "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "128Mi"}},
                "securityContext": container_security(),
                "volumeMounts": [{"name": "secrets", "mountPath": "/etc/quorate/secrets", "readOnly": true}],
            }],
            "volumes": [secrets_volume(answers, "quorate-redis", names(redis))],
        }),
    )
}
