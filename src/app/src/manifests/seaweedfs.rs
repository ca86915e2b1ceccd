//! A SeaweedFS: masters, volume servers and filers with S3 gateways, each with `quorate storage serve` as its first process.
//!
//! The filers keep their names in the first MariaDB cluster, through routers beside them: a lost filer takes no object with it.

use std::path::Path;

use quorate_api::tls::Role;
use quorate_seaweedfs::Tls;
use quorate_seaweedfs::store::SCHEMA;
use quorate_supervisor::config::SeaweedfsTls;
use serde_json::{Value, json};

use super::answers::{Answers, Disk, Seaweedfs, Sidecar};
use super::databases::{PROGRAM, program_container};
use super::files::CA;
use super::objects::{
    FILERS_ACCOUNT, container_security, disruption_budget, job, labels, network_policy, pod_host, pod_security,
    secrets_volume, selector, service, stateful_set, whereabouts,
};
use super::routers::TUNNEL;
use super::{sidecar, supervisors};

/// The cluster's name for the supervisors, and the beginning of its objects' names.
pub(super) const NAMED: &str = "seaweedfs";
/// File with the password of the filers' database account.
pub(super) const PASSWORD: &str = "seaweedfs";
/// File with the secret key of S3's account `app`.
pub(super) const KEY: &str = "s3";
/// Files that are made of these: the filers' store, how its database is made, and who may use S3.
pub(super) const STORE: &str = "filer.toml";
pub(super) const DATABASE: &str = "database.sql";
pub(super) const IDENTITIES: &str = "s3.json";
/// The Secret of all servers, and its file that turns on mutual TLS.
pub(super) const TLS_SECRET: &str = "quorate-seaweedfs-tls";
pub(super) const SECURITY: &str = "security.toml";
/// Where they find it. SeaweedFS looks there, and in /etc/seaweedfs, which only filers have.
const TLS_FOLDER: &str = "/usr/local/etc/seaweedfs";
/// The name of their certificate. They share one, as they share the Secret.
const CERTIFICATE: &str = "seaweedfs-servers";

const MASTERS: u16 = 3;
const FILERS: u16 = 2;
/// The user that the servers run as; any but root will do.
const USER: u32 = 1000;
/// Not 8333: there a router listens beside the filers.
const S3: u16 = 8334;

/// One kind of server, with its port for HTTP. That for gRPC is ten thousand above.
#[derive(Debug, Clone, Copy)]
struct Kind {
    set: &'static str,
    port: u16,
}

const MASTER: Kind = Kind {
    set: "seaweedfs-master",
    port: 9333,
};
const VOLUME: Kind = Kind {
    set: "seaweedfs-volume",
    port: 8080,
};
const FILER: Kind = Kind {
    set: "seaweedfs-filer",
    port: 8888,
};

fn addresses(answers: &Answers, kind: Kind, count: u16, port: u16) -> Vec<String> {
    (0..count)
        .map(|nth| format!("{}:{port}", pod_host(answers, &format!("{}-{nth}", kind.set), kind.set)))
        .collect()
}

/// `host:port` of the masters.
pub(super) fn masters(answers: &Answers) -> Vec<String> {
    addresses(answers, MASTER, MASTERS, MASTER.port)
}

/// `host:port` of the S3 gateways, and of the filers that they are part of.
pub(super) fn gateways(answers: &Answers) -> [Vec<String>; 2] {
    [S3, FILER.port].map(|port| addresses(answers, FILER, FILERS, port))
}

/// The name of the servers' certificate, if they have one.
pub(super) fn certificate(answers: &Answers) -> Option<String> {
    answers
        .seaweedfs
        .as_ref()
        .filter(|store| store.tls)
        .map(|_| CERTIFICATE.to_owned())
}

/// The hosts of all volume servers, for their certificate.
pub(super) fn volume_hosts(answers: &Answers) -> String {
    pod_host(answers, "*", VOLUME.set)
}

/// How whoever has the certificate `name` in `folder` calls the servers.
pub(super) fn tls(folder: &str, name: &str) -> SeaweedfsTls {
    let file = |name: &str| Path::new(folder).join(name);
    SeaweedfsTls {
        ca: file(CA),
        cert: file(&format!("{name}.crt")),
        key: file(&format!("{name}.key")),
        name: Some(Role::Seaweedfs.dns_suffix().to_owned()),
    }
}

/// The content of [`SECURITY`].
pub(super) fn security(config: &Seaweedfs) -> String {
    let supervisors = supervisors::names().map(|name| Role::Supervisor.dns_name(&name));
    let callers: Vec<String> = supervisors.chain([Role::Seaweedfs.dns_name(CERTIFICATE)]).collect();
    quorate_seaweedfs::security(&tls(TLS_FOLDER, CERTIFICATE).into(), &callers, config.encrypt_content)
}

/// Variables with which `quorate storage` needs no options in a supervisor's pod.
pub(super) fn environment(answers: &Answers) -> Vec<Value> {
    let Some(store) = &answers.seaweedfs else {
        return Vec::new();
    };
    let variable = |name: &str, value: Value| json!({"name": format!("QUORATE_SEAWEEDFS_{name}"), "value": value});
    let mut all = vec![variable("MASTER", masters(answers).join(",").into())];
    if store.tls {
        let SeaweedfsTls { ca, cert, key, name } = tls(super::configs::SECRETS, "$(POD_NAME)");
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

/// Who may use S3: the account `app`, with everything.
pub(super) fn identities(key: &str) -> Value {
    json!({"identities": [{
        "name": "app", "credentials": [{"accessKey": "app", "secretKey": key}],
        "actions": ["Admin", "Read", "Write", "List", "Tagging"],
    }]})
}

/// Its objects.
pub(super) fn objects(answers: &Answers, config: &Seaweedfs) -> Vec<Value> {
    let Some(cluster) = answers.clusters.keys().next() else {
        return Vec::new();
    };
    let peers = masters(answers).join(",");
    let small = Disk {
        size: "1Gi".to_owned(),
        ..config.disk.clone()
    };
    let words = |words: &[&str]| -> Vec<String> { words.iter().map(|word| (*word).to_owned()).collect() };
    let mut master = words(&["-mdir=/data", "-defaultReplication=010", "-telemetry=false"]);
    // Shorter ones elect anew when a machine is busy, and after each election nothing can be written for 15 s.
    master.extend(words(&["-electionTimeout=3s", "-heartbeatInterval=300ms"]));
    // Or masters that all start anew give out the ids of volumes whose servers come later.
    master.push("-resumeState=true".to_owned());
    // Or whoever reaches that port deletes a bucket's volumes with one request.
    master.push("-disableHttp".to_owned());
    master.extend([
        format!("-peers={peers}"),
        format!("-volumeSizeLimitMB={}", config.volume_mib),
    ]);
    let mut volume = words(&["-dir=/data", "-max=0", "-rack=$(NODE_NAME)"]);
    volume.push(format!("-mserver={peers}"));
    let mut filer = words(&["-s3", "-s3.config=/etc/seaweedfs/s3.json", "-s3.port.iceberg=0"]);
    filer.push(format!("-s3.port={S3}"));
    filer.push(format!("-master={peers}"));
    let mut filers = stateful_set(
        FILER.set,
        FILER.set,
        FILERS,
        &small,
        pod(answers, config, FILER, "filer", filer),
    );
    // The first one makes the store; two at once would give it two names. They have nothing of their own.
    filers["spec"]["podManagementPolicy"] = "OrderedReady".into();
    filers["spec"]["volumeClaimTemplates"] = json!([]);
    let spec = &mut filers["spec"]["template"]["spec"];
    if let Some(first) = spec["initContainers"].as_array_mut() {
        first.push(waits(answers, cluster));
    }
    spec["containers"][0]["ports"]
        .as_array_mut()
        .into_iter()
        .for_each(|ports| ports.push(json!({"name": "s3", "containerPort": S3})));
    beside(answers, cluster, spec);
    let set = |kind: Kind, verb, count, disk, further| {
        stateful_set(
            kind.set,
            kind.set,
            count,
            disk,
            pod(answers, config, kind, verb, further),
        )
    };
    let mut objects = vec![
        json!({
            "apiVersion": "v1", "kind": "ServiceAccount", "automountServiceAccountToken": false,
            "metadata": {"name": FILERS_ACCOUNT, "labels": labels(FILERS_ACCOUNT)},
        }),
        prepare(answers, cluster),
        slowly(set(MASTER, "master", MASTERS, &small, master)),
        set(VOLUME, "volume", config.volumes, &config.disk, volume),
        filers,
    ];
    for kind in [MASTER, VOLUME, FILER] {
        let mut ports = vec![("http", kind.port, "http"), ("grpc", kind.port + 10_000, "grpc")];
        if kind.set == FILER.set {
            ports.push(("s3", S3, "s3"));
        }
        objects.push(service(kind.set, kind.set, true, &ports));
        objects.push(disruption_budget(kind.set));
        objects.push(ingress(kind));
    }
    objects
}

/// Routers, which may be in any pod, reach the gateways and the filers' HTTP. All else is for the servers and the supervisors.
fn ingress(kind: Kind) -> Value {
    let is_filer = kind.set == FILER.set;
    let mut policy = network_policy(kind.set, if is_filer { &["grpc"] } else { &["http", "grpc"] });
    let callers = [MASTER.set, VOLUME.set, FILER.set, supervisors::SET];
    let mut own = policy["spec"]["ingress"][0].take();
    own["from"] = json!(callers.map(|set| json!({"podSelector": {"matchLabels": selector(set)}})));
    if let Some(ports) = own["ports"].as_array_mut().filter(|_| is_filer) {
        // Supervisors ping a gateway at its gRPC.
        ports.push(json!({"protocol": "TCP", "port": S3 + 10_000}));
    }
    let open = json!({"ports": [{"protocol": "TCP", "port": "http"}, {"protocol": "TCP", "port": "s3"}]});
    policy["spec"]["ingress"] = [own].into_iter().chain(is_filer.then_some(open)).collect();
    policy
}

/// Lets a rolling restart wait until writes go on after one election, before it causes the next.
fn slowly(mut masters: Value) -> Value {
    masters["spec"]["minReadySeconds"] = 30.into();
    masters
}

/// Puts a router beside the servers, for their database.
fn beside(answers: &Answers, cluster: &str, pod: &mut Value) {
    pod["serviceAccountName"] = FILERS_ACCOUNT.into();
    sidecar::add(pod, answers, cluster);
}

fn pod(answers: &Answers, config: &Seaweedfs, kind: Kind, verb: &str, further: Vec<String>) -> Value {
    let memory = format!("{}Mi", config.memory_mib);
    let serve = format!("{PROGRAM}/quorate");
    let mut command = [&serve, "storage", "serve"].map(str::to_owned).to_vec();
    // A master must miss a lost filer at once, or the other one asks it for locks for 80 s.
    let bind = if kind.set == MASTER.set {
        command.extend([
            "--front=$(POD_IP)".to_owned(),
            format!("--ports={},{}", kind.port, kind.port + 10_000),
        ]);
        // A name: newer versions dial from an address that is given here, and would reach nobody.
        "localhost"
    } else {
        "0.0.0.0"
    };
    let tls = config.tls.then(|| Tls::from(tls(TLS_FOLDER, CERTIFICATE)));
    command.extend(tls.iter().flat_map(Tls::client_flags));
    let tls = tls.filter(|_| config.encrypt_content && kind.set != MASTER.set);
    command.extend(tls.iter().flat_map(Tls::restart_flags));
    command.extend(["--", "weed", "-logtostderr=true", verb].map(str::to_owned));
    command.push(format!("-ip={}", pod_host(answers, "$(POD_NAME)", kind.set)));
    command.extend([format!("-ip.bind={bind}"), format!("-port={}", kind.port)]);
    command.extend(further);
    let mut mounts = vec![
        json!({"name": "program", "mountPath": PROGRAM}),
        json!({"name": "tmp", "mountPath": "/tmp"}),
    ];
    let mut volumes = vec![
        json!({"name": "program", "emptyDir": {}}),
        json!({"name": "tmp", "emptyDir": {}}),
    ];
    if kind.set == FILER.set {
        command.extend(tls.iter().flat_map(|tls| tls.gateway_flags("-s3.")));
        mounts.push(json!({"name": "secrets", "mountPath": "/etc/seaweedfs", "readOnly": true}));
        volumes.push(json!({"name": "secrets", "secret": {"secretName": "quorate-seaweedfs", "defaultMode": 0o440}}));
    } else {
        mounts.push(json!({"name": "data", "mountPath": "/data"}));
    }
    if let Some(name) = certificate(answers) {
        let mut volume = secrets_volume(answers, TLS_SECRET, [name]);
        volume["name"] = "tls".into();
        volumes.push(volume);
        mounts.push(json!({"name": "tls", "mountPath": TLS_FOLDER, "readOnly": true}));
    }
    json!({
        "automountServiceAccountToken": false,
        "terminationGracePeriodSeconds": 30,
        "securityContext": pod_security(USER),
        "initContainers": [program_container(answers)],
        "containers": [{
            "name": verb,
            "image": config.image,
            "command": command,
            "env": whereabouts(),
            "ports": [
                {"name": "http", "containerPort": kind.port},
                {"name": "grpc", "containerPort": kind.port + 10_000},
            ],
            "readinessProbe": {"tcpSocket": {"port": "grpc"}, "periodSeconds": 2, "failureThreshold": 2},
            "resources": {"requests": {"cpu": "50m", "memory": memory}, "limits": {"memory": memory}},
            "securityContext": container_security(),
            "volumeMounts": mounts,
        }],
        "volumes": volumes,
    })
}

/// A container that runs a client of the database through a router, until that succeeds.
fn client(answers: &Answers, cluster: &str, name: &str, (user, secret, key): (&str, &str, &str), end: &str) -> Value {
    let image = answers.clusters.get(cluster).map(|database| database.image.clone());
    let server = match answers.sidecar {
        Sidecar::Native => format!("-h 127.0.0.1 -P {TUNNEL}"),
        Sidecar::Classic => format!("-h {cluster}-rw"),
    };
    let run = format!("until mariadb --no-defaults {server} -u {user} {end}; do sleep 1; done");
    json!({
        "name": name, "image": image, "command": ["sh", "-c", run],
        "env": [{"name": "MYSQL_PWD", "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}],
        "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "128Mi"}},
        "securityContext": container_security(),
        "volumeMounts": [{"name": "secrets", "mountPath": "/etc/seaweedfs", "readOnly": true}],
    })
}

/// Holds back a filer until its database is there: without it a filer ends, and Kubernetes starts it again ever more slowly.
fn waits(answers: &Answers, cluster: &str) -> Value {
    let account = (SCHEMA, "quorate-seaweedfs", PASSWORD);
    client(
        answers,
        cluster,
        "database",
        account,
        &format!("-e 'SELECT 1' {SCHEMA}"),
    )
}

/// Makes the filers' database, once.
fn prepare(answers: &Answers, cluster: &str) -> Value {
    let account = ("admin", format!("quorate-{cluster}"), "admin");
    let create = client(
        answers,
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
        "volumes": [{"name": "secrets", "secret": {"secretName": "quorate-seaweedfs", "defaultMode": 0o440}}],
    });
    if answers.sidecar == Sidecar::Native {
        beside(answers, cluster, &mut pod);
    }
    job("seaweedfs-database", &pod)
}
