//! The configuration files of the pods, as the roles' own types.

use std::path::{Path, PathBuf};

use quorate_agent as agent;
use quorate_api::enrolment::Enrolment;
use quorate_api::pki::{ROUTERS_CERT, ROUTERS_KEY};
use quorate_api::tls::TlsFiles;
use quorate_supervisor::config::{
    ClusterConfig, Engine, KubernetesConfig, ListenConfig, NodeConfig, PeerConfig, PolicyConfig, ROLLBACK_WINDOW_S,
    RaftProfile, RedisConfig, RedisGrace, RenewalConfig, RouterCertificatesConfig, SeaweedfsConfig,
};

use super::files::{ADMIN_TOKENS, CA, RENEWAL_KEY, ROUTER};
use super::previous::Previous;
use super::routers::ADMIN;
use super::supervisors::{self, API, LINK, RAFT};
use super::values::{Database, Seaweedfs, Values};
use super::{databases, redis, routers, seaweedfs};

/// `server_id` of a cluster's first node; the others follow.
const FIRST_SERVER_ID: u32 = 11;
/// Where a pod finds its secrets.
pub(super) const SECRETS: &str = "/etc/quorate/secrets";
/// Validity of a router's certificate, in days.
const ROUTER_DAYS: u32 = 7;

fn any(port: u16) -> std::net::SocketAddr {
    ([0, 0, 0, 0], port).into()
}

fn local(port: u16) -> std::net::SocketAddr {
    ([127, 0, 0, 1], port).into()
}

pub(super) fn tls(name: &str) -> TlsFiles {
    let file = |name: &str| Path::new(SECRETS).join(name);
    TlsFiles::new(file(CA), file(&format!("{name}.crt")), file(&format!("{name}.key")))
}

/// The configuration of one supervisor.
pub(super) fn supervisor(values: &Values, previous: &Previous, name: &str) -> quorate_supervisor::Config {
    let address = |name: &str, port| supervisors::address(values, name, port);
    let peers = supervisors::names().map(|it| PeerConfig {
        raft: address(&it, RAFT),
        link: address(&it, LINK),
        api: format!("https://{}", address(&it, API)),
        id: it,
    });
    let clusters = values
        .clusters
        .iter()
        .map(|(name, database)| (name.clone(), cluster(values, name, database)));
    let file = |name: &str| Path::new(SECRETS).join(name);
    let own = tls(name);
    let redis = values.redis.iter().map(|servers| {
        let config = RedisConfig {
            nodes: redis::addresses(values, servers),
            tls: Some(redis::tls(own.ca.clone(), &own.cert, &own.key)),
            user: None,
            password_file: Some(file(&servers.password_key())),
            repair: servers.repair,
            policy: servers.policy,
            grace: RedisGrace::default(),
        };
        (servers.name.clone(), config)
    });
    let seaweedfs = values
        .seaweedfs
        .iter()
        .map(|it| (it.name.clone(), store(values, previous, it, name)));
    quorate_supervisor::Config {
        id: name.to_owned(),
        tier: values.tier().map(str::to_owned),
        clusters: clusters.collect(),
        redis: redis.collect(),
        seaweedfs: seaweedfs.collect(),
        backup: values.backup.as_ref().map(|it| it.schedule.clone()),
        peers: peers.collect(),
        listen: ListenConfig {
            raft: any(RAFT),
            link: any(LINK),
            api: any(API),
        },
        data_dir: PathBuf::from("/var/lib/quorate/raft"),
        tls: tls(name),
        tokens_file: file(ADMIN_TOKENS),
        // The pods share their node's CPUs with other workloads.
        raft_profile: RaftProfile::Tolerant,
        upgrade_patience_s: ROLLBACK_WINDOW_S,
        cluster: None,
        renewal: values.renew_certificates.then(|| RenewalConfig {
            ca_key: file(RENEWAL_KEY),
        }),
        kubernetes: Some(KubernetesConfig {
            role_labels: true,
            events: true,
            endpoints: true,
            routers: Some(RouterCertificatesConfig {
                cert: file(ROUTERS_CERT),
                key: file(ROUTERS_KEY),
                service_accounts: routers::accounts(values),
                audience: routers::AUDIENCE.to_owned(),
                days: ROUTER_DAYS,
            }),
        }),
    }
}

fn store(values: &Values, previous: &Previous, store: &Seaweedfs, supervisor: &str) -> SeaweedfsConfig {
    SeaweedfsConfig {
        tls: store.tls.then(|| seaweedfs::tls(SECRETS, supervisor)),
        repair: store.repair,
        default_policy: store
            .default_policy
            .or_else(|| previous.default_policy(&store.name))
            .unwrap_or(true),
        ..SeaweedfsConfig::with_masters(seaweedfs::masters(values, store))
    }
}

fn cluster(values: &Values, name: &str, database: &Database) -> ClusterConfig {
    let nodes = databases::names(name, database).into_iter().map(|node| {
        let door = databases::door(values, name, &node);
        (node, NodeConfig { door, priority: 100 })
    });
    ClusterConfig {
        engine: Engine::Mariadb,
        id: None,
        nodes: nodes.collect(),
        routers: None,
        policy: PolicyConfig::default(),
    }
}

/// The configuration of one MariaDB agent.
pub(super) fn agent(
    values: &Values,
    (cluster, database): (&str, &Database),
    (nth, node): (u32, &str),
) -> agent::Config {
    let supervisors = supervisors::names().map(|name| agent::Supervisor {
        address: supervisors::address(values, &name, LINK),
    });
    let pool = database.buffer_pool_mib();
    let sets_redo_log = database
        .settings
        .keys()
        .any(|name| name.replace('-', "_").ends_with("innodb_log_file_size"));
    agent::Config {
        node: node.to_owned(),
        cluster: cluster.to_owned(),
        supervisors: supervisors.collect(),
        door: agent::Door {
            listen: any(databases::PROXY_PORT),
            direct_clients: false,
            allow_unlogged_writes: false,
            routers: None,
            connections_max: 4096,
        },
        relay: agent::Relay { listen: local(3307) },
        server: agent::Server {
            home: PathBuf::from("/var/lib/quorate/mariadb"),
            socket: Some(PathBuf::from("/tmp/mariadbd.sock")),
            server_id: FIRST_SERVER_ID.saturating_add(nth),
            mariadbd: None,
            install_db: None,
            run_as: None,
            include: databases::option_file(cluster, database).map(|file| Path::new("/etc/quorate/config").join(file)),
            template: None,
            sizes: agent::Sizes {
                buffer_pool_mib: Some(pool),
                redo_log_mib: (!sets_redo_log).then(|| (pool / 4).clamp(32, 4096)),
                ..agent::Sizes::default()
            },
        },
        tls: tls(node),
        secrets_dir: PathBuf::from(SECRETS),
        metrics: Some(agent::Metrics {
            listen: any(databases::METRICS),
        }),
        timing: agent::Timing::default(),
        rebuild: agent::Rebuild::default(),
    }
}

/// The configuration of a router. A sidecar listens on loopback, a router behind a Service on all addresses.
pub(super) fn router(values: &Values, cluster: &str, is_sidecar: bool) -> quorate_router::Config {
    let listen = if is_sidecar { local } else { any };
    let own = |name: &str| Path::new(routers::RUN).join(name);
    let given = |name: &str| Path::new(routers::CONFIG_DIR).join(name);
    let links = supervisors::names().map(|name| {
        let address = supervisors::address(values, &name, LINK);
        (name.as_str().into(), address)
    });
    let redis = values.redis.iter().map(|servers| quorate_router::RedisSide {
        cache: Some(listen(servers.cache_port())),
        durability: servers.durability,
        password_file: Some(given(&servers.password_key())),
        tls: Some(redis::tls(given(CA), &own("router.crt"), &own("router.key"))),
        ..quorate_router::RedisSide::with_defaults(redis::addresses(values, servers), listen(servers.port))
    });
    let s3 = values.seaweedfs.iter().map(|store| {
        let [gateways, filers] = seaweedfs::gateways(values, store);
        quorate_router::S3Side {
            filers,
            filers_paired: true,
            filers_tls: store.tls,
            gateways_tls: store.encrypt_content,
            refuse_sse: store.refuse_sse,
            cache: routers::cache(store, is_sidecar),
            spool_dir: Some(PathBuf::from(routers::SPOOL)),
            ..quorate_router::S3Side::with_defaults(gateways, listen(store.port))
        }
    });
    let mariadb = values.clusters.contains_key(cluster);
    quorate_router::Config {
        mariadb,
        router: "".into(),
        cluster: cluster.into(),
        supervisors: links.collect(),
        listen: quorate_router::Listen {
            rw: listen(3306),
            ro: listen(3307),
            tunnel: is_sidecar.then(|| local(routers::TUNNEL)),
            admin: Some(any(ADMIN)),
            proxy_from: Vec::new(),
        },
        tls: TlsFiles::new(given(CA), own("router.crt"), own("router.key")),
        enrolment: Some(Enrolment {
            api: supervisors::apis(values),
            token_file: PathBuf::from(routers::TOKEN),
        }),
        state_file: own("routes.json"),
        threads: 1,
        limits: quorate_router::Limits::default(),
        reads: quorate_router::Reads::default(),
        pool: quorate_router::Pooling::default(),
        service: mariadb.then(|| quorate_router::ServiceAccount::with_defaults(given(ROUTER))),
        credentials_file: None,
        client_tls: None,
        self_signed_tls: values.self_signed_tls,
        server: quorate_router::ServerSide::default(),
        local_infile: true,
        redis: redis.collect(),
        s3: s3.collect(),
        inference: None,
    }
}
