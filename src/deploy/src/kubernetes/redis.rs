//! A Redis Cluster: a StatefulSet whose main container is Redis's own image, with `quorate redis serve` as its first process.

use std::path::Path;

use quorate_api::tls::Role;
use quorate_supervisor::config::RedisPolicy;
use serde_json::{Value, json};

use super::agents;
use super::agents::Link;
use super::mariadb::{METRICS, PROGRAM, program_container};
use super::objects::{
    MYSQL, container_security, disruption_budget, job, network_policy, pod_security, secrets_volume, selector, service,
    stateful_set,
};
use super::placement::{on_nodes_of, place};
use crate::redis_conf::{CACHE_AGENT_FLAGS, Environment, RedisConf, Tls};
use crate::server_settings;
pub(super) use crate::site::quorate_yaml::layout::redis::{PASSWORD, PORT, addresses, names, peers};
use crate::site::quorate_yaml::{Redis, Values};

const BUS: u16 = 16_379;
/// Loads the modules of the official image, whose entrypoint the pods bypass.
pub(super) const MODULES: &str = "--module-dir=/usr/local/lib/redis/modules";
/// More nodes than a cluster can have. With this `minDomains`, `maxSkew` is the number of pods that one node may run.
const UNREACHABLE_DOMAINS: u32 = 100_000;
/// File with the same password as `redis.conf` directives.
pub(super) const LOGIN: &str = "redis-login.conf";

/// The name of the pods' ConfigMap and Secret.
pub(super) fn secret(redis: &Redis) -> String {
    format!("quorate-{}", redis.name)
}

/// Its password as `KEY=PATH`, for the Secrets of supervisors and routers.
pub(super) fn password_entry(redis: &Redis) -> String {
    format!("{}={}", redis.password_key(), redis.secret_file(PASSWORD))
}

/// The `redis.conf` that all servers share. Per-server settings are on their command lines.
pub(super) fn settings(redis: &Redis) -> String {
    let conf = RedisConf {
        port: PORT,
        tls: Some(Tls {
            ca: Path::new("/etc/quorate/secrets/ca.crt"),
            identity: None,
        }),
        dir: Path::new("/data"),
        environment: Environment::Pod {
            bus: BUS,
            maxmemory_mib: redis.maxmemory_mib(),
            login: &format!("/etc/quorate/secrets/{LOGIN}"),
        },
        eviction: &redis.maxmemory_policy,
        settings: &redis.settings,
    };
    conf.to_string()
}

/// The cluster's Service, disruption budget, network policy, StatefulSet and creation Job.
pub(super) fn objects(values: &Values, redis: &Redis) -> Vec<Value> {
    let (name, peers) = (&redis.name, peers(redis));
    let ports = [
        ("redis", PORT, "redis"),
        ("bus", BUS, "bus"),
        ("metrics", METRICS, "metrics"),
    ];
    let mut set = stateful_set(
        name,
        &peers,
        redis.nodes,
        &redis.disk,
        place(pod(values, redis), &redis.pod),
    );
    spread(&mut set["spec"]["template"]["spec"], redis);
    vec![
        service(&peers, name, true, &ports),
        disruption_budget(name),
        network_policy(name, &["redis", "bus", "metrics"]),
        set,
        create(values, redis),
    ]
}

/// Prefers an even spread, and allows a node at most half of the pods, so that every master can have its replica elsewhere.
///
/// A required even spread would count tainted, full and new nodes, to which a pod with a local volume can never move.
fn spread(pod: &mut Value, redis: &Redis) {
    let (key, peers) = ("kubernetes.io/hostname", json!({"matchLabels": selector(&redis.name)}));
    pod["affinity"] = json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [
        {"weight": 100, "podAffinityTerm": {"topologyKey": key, "labelSelector": peers}},
    ]}});
    pod["topologySpreadConstraints"] = json!([{
        "maxSkew": redis.nodes / redis.shard_size(), "minDomains": UNREACHABLE_DOMAINS, "whenUnsatisfiable": "DoNotSchedule",
        "topologyKey": key, "labelSelector": peers,
    }]);
}

/// The TLS flags for the pod `name`. The Secret holds the certificates of all servers.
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

fn volumes(values: &Values, redis: &Redis) -> Value {
    json!([
        {"name": "program", "emptyDir": {}},
        {"name": "tmp", "emptyDir": {}},
        {"name": "config", "configMap": {"name": secret(redis)}},
        secrets_volume(values, &secret(redis), names(redis)),
    ])
}

fn pod(values: &Values, redis: &Redis) -> Value {
    let memory = format!("{}Mi", redis.memory_mib);
    let program = json!({"name": "program", "mountPath": PROGRAM});
    let mut command = vec![
        format!("{PROGRAM}/quorate"),
        "redis".to_owned(),
        "serve".to_owned(),
        "--fence-writes".to_owned(),
        // The Service's name instead of a list of pods, so that adding servers restarts no pod.
        format!(
            "--nodes={}.{}.svc.{}:{PORT}",
            peers(redis),
            values.namespace,
            values.cluster_domain
        ),
    ];
    if matches!(redis.policy, RedisPolicy::Cache) {
        command.extend(CACHE_AGENT_FLAGS.map(str::to_owned));
    }
    command.extend(redis.modules.then(|| MODULES.to_owned()));
    command.extend(certificates("$(POD_NAME)"));
    let name = Role::Redis.dns_suffix();
    let password = format!("/etc/quorate/secrets/{PASSWORD}");
    command.extend(["--tls-name", name, "--password-file", &password, "--"].map(str::to_owned));
    command.extend(["redis-server", "/etc/quorate/config/redis.conf"].map(str::to_owned));
    for (setting, value) in [
        ("--tls-cert-file", "/etc/quorate/secrets/$(POD_NAME).crt"),
        ("--tls-key-file", "/etc/quorate/secrets/$(POD_NAME).key"),
        ("--cluster-announce-ip", "$(POD_IP)"),
        // The host name is used to keep a replica off its master's node.
        ("--cluster-announce-hostname", "$(NODE_NAME)"),
    ] {
        command.extend([setting.to_owned(), value.to_owned()]);
    }
    let mut pod = json!({
        "automountServiceAccountToken": false,
        // A master hands over before it stops.
        "terminationGracePeriodSeconds": server_settings::redis_stop_timeout_s(redis.maxmemory_mib()),
        "securityContext": pod_security(MYSQL),
        "initContainers": [program_container(values)],
        "containers": [{
            "name": "redis",
            "image": redis.image,
            "command": command,
            "ports": [{"name": "redis", "containerPort": PORT}, {"name": "bus", "containerPort": BUS}],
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
        "volumes": volumes(values, redis),
    });
    let link = Link {
        cluster: &redis.name,
        secrets: "/etc/quorate/secrets",
        certificate: "$(POD_NAME)",
        state: "/data",
    };
    agents::connect(&mut pod["containers"][0], values, &link);
    pod
}

/// The Job that forms the cluster. It changes nothing if the cluster already exists.
fn create(values: &Values, redis: &Redis) -> Value {
    let mut command = vec!["redis".to_owned(), "create".to_owned(), "--wait".to_owned()];
    command.extend(
        redis
            .replicas
            .map(|_| format!("--masters={}", redis.nodes / redis.shard_size())),
    );
    command.extend(certificates(&format!("{}-0", redis.name)));
    let password = format!("/etc/quorate/secrets/{PASSWORD}");
    command.extend(["--tls-name", Role::Redis.dns_suffix(), "--password-file", &password].map(str::to_owned));
    command.extend(addresses(values, redis));
    let pod = json!({
        "restartPolicy": "OnFailure",
        "automountServiceAccountToken": false,
        "securityContext": pod_security(MYSQL),
        "containers": [{
            "name": "create", "image": values.image, "args": command,
            "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "128Mi"}},
            "securityContext": container_security(),
            "volumeMounts": [{"name": "secrets", "mountPath": "/etc/quorate/secrets", "readOnly": true}],
        }],
        "volumes": [secrets_volume(values, &secret(redis), names(redis))],
    });
    job(&format!("{}-create", redis.name), &on_nodes_of(pod, &redis.pod))
}
