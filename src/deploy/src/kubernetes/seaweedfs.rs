//! A SeaweedFS cluster: masters, volume servers and filers with S3 gateways, each with `quorate storage serve` as its
//! first process.
//!
//! The filers share one metadata [`store`], so losing a filer loses no object.

mod gateway;
mod store;

use quorate_api::tls::Role;
use quorate_seaweedfs::{Tls, VOLUMES_SUBDIRECTORY};
use quorate_supervisor::config::SeaweedfsTls;
use serde_json::{Value, json};

pub(super) use crate::site::quorate_yaml::layout::seaweedfs::{
    FILER_PORT, FILERS, KEY, MASTER_PORT, MASTERS, PASSWORD, S3, masters,
};
use crate::site::quorate_yaml::layout::{self, pods};
use crate::site::quorate_yaml::placement::Placement;
use crate::site::roles::seaweedfs_tls;
use crate::weed;

pub(super) use self::store::schema;
use super::agents;
use super::agents::Link;
use super::mariadb::{METRICS, PROGRAM, program_container};
use super::objects::{
    container_security, disruption_budget, network_policy, pod_host, pod_security, secrets_volume, selector, service,
    stateful_set,
};
use super::placement::place;
use super::supervisors;
use crate::site::quorate_yaml::{Disk, Seaweedfs, Values};

/// Files derived from these secrets: the filers' store settings, the SQL that creates its database, and the S3
/// identities.
pub(super) const STORE: &str = "filer.toml";
pub(super) const DATABASE: &str = "database.sql";
pub(super) const IDENTITIES: &str = "s3.json";
/// The file that turns on mutual TLS.
pub(super) const SECURITY: &str = "security.toml";
/// The directory of that file. SeaweedFS searches it as well as /etc/seaweedfs, which only filers mount.
const TLS_FOLDER: &str = "/usr/local/etc/seaweedfs";

/// The user that the servers run as; any but root will do.
const USER: u32 = 1000;

/// The order of the flags in a pod's command. Changing it would restart the pods of every installed tier.
const FLAG_ORDER: &str = "-port -mdir -defaultReplication -telemetry -electionTimeout -heartbeatInterval -resumeState -disableHttp \
                          -peers -volumeSizeLimitMB -dir -max -rack -mserver -s3.config -s3.port.iceberg -s3.port -master";

/// One kind of server, with its HTTP port. Its gRPC port is 10,000 higher.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Kind {
    subcommand: &'static str,
    port: u16,
}

const MASTER: Kind = Kind {
    subcommand: "master",
    port: MASTER_PORT,
};
const VOLUME: Kind = Kind {
    subcommand: "volume",
    port: 8080,
};
const FILER: Kind = Kind {
    subcommand: "filer",
    port: FILER_PORT,
};

/// The ports to which routers connect.
pub(super) const ROUTED_PORTS: [u16; 2] = [S3, FILER.port];

impl Kind {
    fn placement(self, config: &Seaweedfs) -> &Placement {
        let own = match self {
            MASTER => config.master_pod.as_ref(),
            FILER => config.filer_pod.as_ref(),
            _ => None,
        };
        own.unwrap_or(&config.pod)
    }

    /// The name of its StatefulSet and Service.
    fn set(self, config: &Seaweedfs) -> String {
        layout::seaweedfs::set(config, self.subcommand)
    }
}

/// The filers' Secret.
pub(super) fn secret(config: &Seaweedfs) -> String {
    format!("quorate-{}", config.name)
}

/// The Secret with the certificate of all servers.
pub(super) fn tls_secret(config: &Seaweedfs) -> String {
    format!("quorate-{}-tls", config.name)
}

/// The name of that certificate. The agents need it for their link, even if the servers run without TLS.
pub(super) fn certificate(config: &Seaweedfs) -> String {
    format!("{}-servers", config.name)
}

/// The hosts of all volume servers, for their certificate.
pub(super) fn volume_hosts(values: &Values, config: &Seaweedfs) -> String {
    pod_host(values, "*", &VOLUME.set(config))
}

fn tls(folder: &str, name: &str) -> SeaweedfsTls {
    seaweedfs_tls(&pods::tls(folder, name))
}

/// The content of [`SECURITY`].
pub(super) fn security(config: &Seaweedfs) -> String {
    let supervisors = supervisors::names().map(|name| Role::Supervisor.dns_name(&name));
    let callers: Vec<String> = supervisors
        .chain([Role::Seaweedfs.dns_name(&certificate(config))])
        .collect();
    quorate_seaweedfs::security_toml_text(
        &tls(TLS_FOLDER, &certificate(config)).into(),
        &callers,
        config.encrypt_content,
    )
}

/// Variables with which `quorate storage` needs no options in a supervisor's pod. Several clusters have no default master.
pub(super) fn environment(values: &Values) -> Vec<Value> {
    let variable = |name: &str, value: Value| json!({"name": format!("QUORATE_SEAWEEDFS_{name}"), "value": value});
    let mut all = Vec::new();
    if let [only] = values.seaweedfs.as_slice() {
        all.push(variable("MASTER", masters(values, only).join(",").into()));
    }
    if !values.seaweedfs.is_empty() && values.seaweedfs.iter().all(|it| it.tls) {
        let SeaweedfsTls { ca, cert, key, name } = tls(pods::SECRETS, "$(POD_NAME)");
        let files = [
            ("CACERT", json!(ca)),
            ("CERT", json!(cert)),
            ("KEY", json!(key)),
            ("TLS_NAME", json!(name)),
        ];
        all.extend(files.map(|(name, value)| variable(name, value)));
    }
    all
}

/// All Kubernetes objects of the cluster.
pub(super) fn objects(values: &Values, config: &Seaweedfs) -> Vec<Value> {
    let [master, volume, filer] = flags(values, config);
    let small = Disk {
        size: "1Gi".to_owned(),
        ..config.disk.clone()
    };
    let set = |kind: Kind, count, disk, extra_flags| {
        let name = kind.set(config);
        stateful_set(&name, &name, count, disk, pod(values, config, kind, extra_flags))
    };
    let mut filers = set(FILER, FILERS, &small, filer);
    // The first filer initializes the store; two at once would give it two ids. Filers have no local state, so they
    // need no volume claim.
    filers["spec"]["podManagementPolicy"] = "OrderedReady".into();
    filers["spec"]["volumeClaimTemplates"] = json!([]);
    gateway::split_off(&mut filers["spec"]["template"], values, config);
    let spec = &mut filers["spec"]["template"]["spec"];
    let mut objects = store::connect(spec, values, config);
    objects.extend([
        with_slow_rollout(set(MASTER, MASTERS, &small, master)),
        set(VOLUME, config.volumes, &config.disk, volume),
        filers,
    ]);
    for kind in [MASTER, VOLUME, FILER] {
        let mut ports = vec![("http", kind.port, "http"), ("grpc", kind.port + 10_000, "grpc")];
        if kind == FILER {
            ports.push(("s3", S3, "s3"));
        }
        ports.push(("metrics", METRICS, "metrics"));
        let name = kind.set(config);
        objects.extend([
            service(&name, &name, true, &ports),
            disruption_budget(&name),
            ingress(config, kind),
        ]);
    }
    objects
}

/// The flags of the masters, the volume servers, and the filers with their gateways.
fn flags(values: &Values, config: &Seaweedfs) -> [Vec<String>; 3] {
    let masters = &masters(values, config).join(",");
    let master = weed::Master {
        port: MASTER.port,
        dir: "/data",
        masters,
        volume_mib: config.volume_mib,
        replication: weed::REPLICATION,
        has_http_api: false,
    };
    // The agent can make new files synchronous only in a directory that it owns, and the disk's root belongs to root.
    let subdirectory = format!("/data/{VOLUMES_SUBDIRECTORY}");
    let volume = weed::Volume {
        port: VOLUME.port,
        dir: if config.has_volumes_in_root {
            "/data"
        } else {
            &subdirectory
        },
        masters,
        volumes_max: None,
        rack: "$(NODE_NAME)",
        min_free_percent: None,
    };
    let filer = weed::Filer {
        port: FILER.port,
        masters,
    };
    let gateway = weed::Gateway {
        port: S3,
        identities: "/etc/seaweedfs/s3.json",
    };
    let filer = [filer.flags(), gateway.flags("-s3.")].concat();
    [master.flags(), volume.flags(), filer].map(|mut flags| {
        flags.sort_by_key(|flag| {
            FLAG_ORDER
                .split(' ')
                .position(|name| flag.split('=').next() == Some(name))
        });
        flags
    })
}

/// The network policy of one kind of server. The gateways, the filers' HTTP port and the agents' metrics are open,
/// because routers may run in any pod and Prometheus scrapes the agents. The other ports admit only the servers and the
/// supervisors.
fn ingress(config: &Seaweedfs, kind: Kind) -> Value {
    let is_filer = kind == FILER;
    let mut policy = network_policy(&kind.set(config), if is_filer { &["grpc"] } else { &["http", "grpc"] });
    let callers = [
        MASTER.set(config),
        VOLUME.set(config),
        FILER.set(config),
        supervisors::SET.to_owned(),
    ];
    let mut own = policy["spec"]["ingress"][0].take();
    own["from"] = json!(callers.map(|set| json!({"podSelector": {"matchLabels": selector(&set)}})));
    if let Some(ports) = own["ports"].as_array_mut().filter(|_| is_filer) {
        // Supervisors ping a gateway on its gRPC port.
        ports.push(json!({"protocol": "TCP", "port": S3 + 10_000}));
    }
    let open: &[&str] = if is_filer {
        &["http", "s3", "metrics"]
    } else {
        &["metrics"]
    };
    let open: Value = open
        .iter()
        .map(|port| json!({"protocol": "TCP", "port": port}))
        .collect();
    policy["spec"]["ingress"] = json!([own, {"ports": open}]);
    policy
}

/// Slows the masters' rolling restart, so that writes resume after one election before the next begins.
fn with_slow_rollout(mut masters: Value) -> Value {
    masters["spec"]["minReadySeconds"] = 30.into();
    masters
}

fn command(values: &Values, config: &Seaweedfs, kind: Kind, extra_flags: Vec<String>) -> Vec<String> {
    let serve = format!("{PROGRAM}/quorate");
    let mut command = [&serve, "storage", "serve"].map(str::to_owned).to_vec();
    command.extend(
        config
            .fsync_interval_s
            .filter(|_| kind == VOLUME)
            .map(|seconds| format!("--fsync-interval={seconds}")),
    );
    // A master must detect a lost filer immediately, or the other filer keeps requesting locks from it for 80 s.
    let bind = if kind == MASTER {
        command.extend([
            "--front=$(POD_IP)".to_owned(),
            format!("--ports={},{}", kind.port, kind.port + 10_000),
        ]);
        // A name, not an address: newer versions also use an address given here as the source of outgoing connections,
        // which would then fail.
        "localhost"
    } else {
        "0.0.0.0"
    };
    let tls = config.tls.then(|| Tls::from(tls(TLS_FOLDER, &certificate(config))));
    command.extend(tls.iter().flat_map(Tls::client_flags));
    let tls = tls.filter(|_| config.encrypt_content && kind != MASTER);
    command.extend(tls.iter().flat_map(Tls::restart_flags));
    command.extend(["--", "weed", "-logtostderr=true", kind.subcommand].map(str::to_owned));
    command.push(format!("-ip={}", pod_host(values, "$(POD_NAME)", &kind.set(config))));
    command.push(format!("-ip.bind={bind}"));
    command.extend(extra_flags);
    if kind == FILER {
        command.extend(tls.iter().flat_map(|tls| tls.gateway_flags("-s3.")));
    }
    for (name, value) in config.settings.get(kind.subcommand).into_iter().flatten() {
        let flag = format!("-{name}=");
        command.retain(|word| !word.starts_with(&flag));
        // Kubernetes would expand `$(NAME)`.
        command.push(flag + &value.replace('$', "$$"));
    }
    command
}

/// The servers resolve each other's names for every new connection. After a node is lost, the DNS Service sends queries to its pod
/// there until Kubernetes notices. Each attempt picks a pod anew, and the default of two attempts of 5 s often misses with both.
fn dns_config() -> Value {
    json!({"options": [{"name": "timeout", "value": "1"}, {"name": "attempts", "value": "10"}]})
}

fn pod(values: &Values, config: &Seaweedfs, kind: Kind, extra_flags: Vec<String>) -> Value {
    let memory = format!("{}Mi", config.memory_mib);
    let mut mounts = vec![
        json!({"name": "program", "mountPath": PROGRAM}),
        json!({"name": "tmp", "mountPath": "/tmp"}),
    ];
    let mut volumes = vec![
        json!({"name": "program", "emptyDir": {}}),
        json!({"name": "tmp", "emptyDir": {}}),
    ];
    if kind == FILER {
        mounts.push(json!({"name": "secrets", "mountPath": "/etc/seaweedfs", "readOnly": true}));
        volumes.push(store::volume(config));
    } else {
        mounts.push(json!({"name": "data", "mountPath": "/data"}));
    }
    let mut volume = secrets_volume(values, &tls_secret(config), [certificate(config)]);
    volume["name"] = "tls".into();
    volumes.push(volume);
    mounts.push(json!({"name": "tls", "mountPath": TLS_FOLDER, "readOnly": true}));
    let mut pod = json!({
        "automountServiceAccountToken": false,
        "terminationGracePeriodSeconds": 30,
        "dnsConfig": dns_config(),
        "securityContext": pod_security(USER),
        "initContainers": [program_container(values)],
        "containers": [{
            "name": kind.subcommand,
            "image": config.image,
            "command": command(values, config, kind, extra_flags),
            "ports": [
                {"name": "http", "containerPort": kind.port},
                {"name": "grpc", "containerPort": kind.port + 10_000},
            ],
            "resources": {"requests": {"cpu": "50m", "memory": memory}, "limits": {"memory": memory}},
            "securityContext": container_security(),
            "volumeMounts": mounts,
        }],
        "volumes": volumes,
    });
    let link = Link {
        cluster: &config.name,
        secrets: TLS_FOLDER,
        certificate: &certificate(config),
        state: if kind == FILER { "/tmp" } else { "/data" },
    };
    agents::connect(&mut pod["containers"][0], values, &link);
    place(pod, kind.placement(config))
}
