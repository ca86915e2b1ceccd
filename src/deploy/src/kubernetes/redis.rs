//! A Redis Cluster: a StatefulSet whose main container is Redis's own image, with `quorate redis serve` as its first process.

use std::path::Path;

use k8s_openapi::api::core::v1::{Container, PodSpec, TopologySpreadConstraint};
use quorate_api::tls::Role;
use quorate_supervisor::config::RedisPolicy;
use serde_json::Value;

use super::agents::Agent;
use super::builders::{
    self, App, HOSTNAME, SETTINGS, annotate, anti_affinity, config_map_volume, container, digest, mount, place, ports,
    read_only, resources, task_container, value, words,
};
use super::files::Files;
use super::tier::{self, MYSQL, PROGRAM, PROGRAM_DIR, files_name};
use crate::redis_conf::{CACHE_AGENT_FLAGS, Environment, RedisConf, Tls};
use crate::server_settings;
use crate::site::quorate_yaml::layout::files::CA;
use crate::site::quorate_yaml::layout::pods::{CONFIG, METRICS, SECRETS};
use crate::site::quorate_yaml::layout::redis::{PASSWORD, PORT, ROUTER_PASSWORD, addresses, names, peers};
use crate::site::quorate_yaml::{Redis, Values};

const BUS: u16 = 16_379;
const DATA: &str = "/data";
/// Loads the modules of the official image, whose entrypoint the pods bypass.
pub(super) const MODULES: &str = "--module-dir=/usr/local/lib/redis/modules";
/// More nodes than a cluster can have. With this `minDomains`, `maxSkew` is the number of pods that one node may run.
const UNREACHABLE_DOMAINS: i32 = 100_000;
/// File with the same password as `redis.conf` directives.
pub(super) const LOGIN: &str = "redis-login.conf";

/// The routers' password as `KEY=PATH`.
pub(super) fn router_password_entry(redis: &Redis) -> String {
    let file = if redis.has_router_user() {
        ROUTER_PASSWORD
    } else {
        PASSWORD
    };
    format!("{}={}", redis.router_password_key(), redis.secret_file(file))
}

/// The password of `default` as `KEY=PATH`, for the supervisors' Secret.
pub(super) fn password_entry(redis: &Redis) -> String {
    format!("{}={}", redis.password_key(), redis.secret_file(PASSWORD))
}

/// Adds the cluster's `redis.conf` to `files`, and returns its objects.
pub(super) fn render(values: &Values, redis: &Redis, files: &mut Files) -> Vec<Value> {
    let (app, peers, settings) = (App::tier(&redis.name), peers(redis), settings(redis));
    let ports = [("redis", PORT), ("bus", BUS), ("metrics", METRICS)];
    let pod = place(pod(values, redis), &redis.pod);
    let mut set = tier::stateful_set(app, &peers, redis.nodes, &redis.disk, pod);
    annotate(&mut set.template, SETTINGS, &digest(&settings));
    files.put(format!("config/{}.conf", redis.name), settings);
    vec![
        app.headless_service(&peers, &ports),
        app.disruption_budget(),
        tier::network_policy(app, vec![tier::open(ports.map(|(name, _)| name))]),
        app.stateful_set(set),
        create(values, redis),
    ]
}

/// The `redis.conf` that all servers share. Per-server settings are on their command lines.
fn settings(redis: &Redis) -> String {
    let conf = RedisConf {
        port: PORT,
        tls: Some(Tls {
            ca: &Path::new(SECRETS).join(CA),
            identity: None,
        }),
        dir: Path::new(DATA),
        environment: Environment::Pod {
            bus: BUS,
            maxmemory_mib: redis.maxmemory_mib(),
            login: &format!("{SECRETS}/{LOGIN}"),
        },
        eviction: &redis.maxmemory_policy,
        settings: &redis.settings,
    };
    conf.to_string()
}

/// The flags with which `quorate redis` logs in as the pod `name`. The Secret holds the certificates of all servers.
fn login_flags(name: &str) -> Vec<String> {
    let flags = [
        ("--cacert", format!("{SECRETS}/{CA}")),
        ("--cert", format!("{SECRETS}/{name}.crt")),
        ("--key", format!("{SECRETS}/{name}.key")),
        ("--tls-name", Role::Redis.dns_suffix().to_owned()),
        ("--password-file", format!("{SECRETS}/{PASSWORD}")),
    ];
    Vec::from_iter(flags.into_iter().flat_map(|(flag, text)| [flag.to_owned(), text]))
}

fn command(values: &Values, redis: &Redis) -> Vec<String> {
    // The Service's name instead of a list of pods, so that adding servers restarts no pod.
    let (namespace, domain) = (&values.namespace, &values.cluster_domain);
    let nodes = format!("--nodes={}.{namespace}.svc.{domain}:{PORT}", peers(redis));
    let mut command = words(&[PROGRAM, "redis", "serve", "--fence-writes", &nodes]);
    if matches!(redis.policy, RedisPolicy::Cache) {
        command.extend(words(&CACHE_AGENT_FLAGS));
    }
    command.extend(redis.modules.then(|| MODULES.to_owned()));
    command.extend(login_flags("$(POD_NAME)"));
    command.extend(words(&["--", "redis-server", &format!("{CONFIG}/redis.conf")]));
    command.extend(words(&["--tls-cert-file", &format!("{SECRETS}/$(POD_NAME).crt")]));
    command.extend(words(&["--tls-key-file", &format!("{SECRETS}/$(POD_NAME).key")]));
    command.extend(words(&["--cluster-announce-ip", "$(POD_IP)"]));
    // The host name is used to keep a replica off its master's node.
    command.extend(words(&["--cluster-announce-hostname", "$(NODE_NAME)"]));
    command
}

fn pod(values: &Values, redis: &Redis) -> PodSpec {
    let (app, memory) = (App::tier(&redis.name), format!("{}Mi", redis.memory_mib));
    let server = Container {
        command: Some(command(values, redis)),
        ports: Some(ports(&[("redis", PORT), ("bus", BUS)])),
        volume_mounts: Some(vec![
            mount("program", PROGRAM_DIR),
            mount("data", DATA),
            mount("tmp", "/tmp"),
            read_only("config", CONFIG),
            read_only("secrets", SECRETS),
        ]),
        ..container("redis", &redis.image, resources("100m", &memory, &memory))
    };
    let agent = Agent {
        cluster: &redis.name,
        node: "$(POD_NAME)",
        secrets: SECRETS,
        certificate: "$(POD_NAME)",
        state: DATA,
        health: ("metrics", METRICS),
    };
    let volumes = vec![
        config_map_volume("config", &files_name(&redis.name)),
        tier::secrets_volume(values, &files_name(&redis.name), names(redis)),
    ];
    PodSpec {
        // A master hands over before it stops.
        termination_grace_period_seconds: Some(server_settings::redis_stop_timeout_s(redis.maxmemory_mib()).into()),
        // An even spread is only preferred: a required one would count tainted, full and new nodes, to which a pod with a local volume
        // can never move.
        affinity: Some(anti_affinity(app, false)),
        // A node may run at most half of the pods, so that every master can have its replica elsewhere.
        topology_spread_constraints: Some(vec![TopologySpreadConstraint {
            max_skew: (redis.nodes / redis.shard_size()).into(),
            min_domains: Some(UNREACHABLE_DOMAINS),
            when_unsatisfiable: "DoNotSchedule".to_owned(),
            topology_key: HOSTNAME.to_owned(),
            label_selector: Some(app.selector()),
            ..TopologySpreadConstraint::default()
        }]),
        ..tier::server_pod(values, MYSQL, agent.add_to(server, values), volumes)
    }
}

/// The Job that forms the cluster. It changes nothing if the cluster already exists.
fn create(values: &Values, redis: &Redis) -> Value {
    let mut args = words(&["redis", "create", "--wait"]);
    let masters = redis.nodes / redis.shard_size();
    args.extend(redis.replicas.map(|_| format!("--masters={masters}")));
    args.extend(login_flags(&format!("{}-0", redis.name)));
    args.extend(addresses(values, redis));
    let create = Container {
        args: Some(args),
        volume_mounts: Some(vec![read_only("secrets", SECRETS)]),
        ..task_container("create", &values.image)
    };
    let secrets = tier::secrets_volume(values, &files_name(&redis.name), names(redis));
    let pod = builders::pod(MYSQL, vec![create], vec![secrets]);
    value(&tier::job(&format!("{}-create", redis.name), pod, &redis.pod))
}
