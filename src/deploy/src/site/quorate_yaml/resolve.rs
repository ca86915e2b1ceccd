//! Resolves the settings of `quorate.yaml` to a [`Site`].

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use quorate_api::enrolment::Enrolment;
use quorate_api::pki::{ROUTERS_CERT, ROUTERS_KEY};
use quorate_api::tls::TlsFiles;
use quorate_backup::config::Files;
use quorate_router::Listen;
use quorate_supervisor::config::{KubernetesConfig, ListenConfig, PeerConfig, RaftProfile, RouterCertificatesConfig};

use super::layout::files::{ADMIN_TOKENS, CA, RENEWAL_KEY, ROUTER};
use super::layout::pods::{self, CONFIG, DATA, METRICS, SECRETS};
use super::layout::supervisors::{API, LINK, RAFT};
use super::layout::{backup, mariadb, redis, routers, seaweedfs, supervisors};
use super::{Backup, Database, FILE, LOCK_FILE, Redis, Values};
use crate::site::{
    self, MariadbCluster, MariadbNode, Member, RedisCluster, RedisListener, Router, S3Listener, SeaweedfsCluster,
    Secret, Site, Supervisor, roles,
};

/// `server_id` of a cluster's first node; the others follow.
const FIRST_SERVER_ID: u32 = 11;
/// Validity of a router's certificate, in days.
const ROUTER_DAYS: u32 = 7;

/// The site that these settings describe.
pub(crate) fn site(values: &Values) -> Site {
    let mariadb = values
        .clusters
        .iter()
        .map(|(name, it)| mariadb_cluster(values, name, it));
    let redis = values.redis.iter().map(|it| RedisCluster {
        name: it.name.clone(),
        servers: redis::addresses(values, it),
        policy: it.policy,
        repair: it.repair,
        has_tls: true,
        has_password: true,
        has_router_user: it.has_router_user(),
        keyless_scripts: it.keyless_scripts.unwrap_or_default(),
    });
    let seaweedfs = values.seaweedfs.iter().map(|it| SeaweedfsCluster {
        name: it.name.clone(),
        masters: seaweedfs::masters(values, it),
        filers: seaweedfs::filers(values, it, seaweedfs::FILER_PORT),
        gateways: seaweedfs::filers(values, it, seaweedfs::S3),
        repair: it.repair,
        default_policy: it.has_default_policy(),
        has_tls: it.tls,
        encrypts_content: it.encrypt_content,
    });
    let sidecars = values.router_groups().map(|group| router(values, group, true));
    let behind_services = values.router_groups().filter(|_| values.routers > 0);
    Site {
        tier: values.tier().map(str::to_owned),
        supervisors: supervisors::names().map(|name| supervisor(values, name)).collect(),
        // The pods share their node's CPUs with other workloads.
        raft_profile: RaftProfile::Tolerant,
        notify: values.notify.clone(),
        kubernetes: Some(KubernetesConfig {
            role_labels: true,
            events: true,
            endpoints: true,
            routers: Some(RouterCertificatesConfig {
                cert: mounted(ROUTERS_CERT),
                key: mounted(ROUTERS_KEY),
                service_accounts: routers::accounts(values),
                audience: routers::AUDIENCE.to_owned(),
                days: ROUTER_DAYS,
            }),
        }),
        mariadb: mariadb.collect(),
        redis: redis.collect(),
        seaweedfs: seaweedfs.collect(),
        routers: sidecars
            .chain(behind_services.map(|group| router(values, group, false)))
            .collect(),
        backup: values.backup.as_ref().map(|it| worker(values, it)),
    }
}

fn any(port: u16) -> SocketAddr {
    (Ipv4Addr::UNSPECIFIED, port).into()
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

fn mounted(key: &str) -> PathBuf {
    Path::new(SECRETS).join(key)
}

/// A pod whose certificate is in its mounted Secret.
fn member(id: String, state_dir: &str, secrets: impl IntoIterator<Item = (Secret, PathBuf)>) -> Member {
    Member {
        tls: pods::tls(SECRETS, &id),
        id,
        host: None,
        state_dir: state_dir.into(),
        secrets: secrets.into_iter().collect(),
    }
}

fn redis_passwords(values: &Values, dir: &str, key: fn(&Redis) -> String) -> BTreeMap<Secret, PathBuf> {
    let clusters = values.redis.iter();
    clusters
        .map(|it| (Secret::Redis(it.name.clone()), Path::new(dir).join(key(it))))
        .collect()
}

fn supervisor(values: &Values, id: String) -> Supervisor {
    let address = |port| supervisors::address(values, &id, port);
    let mut secrets = redis_passwords(values, SECRETS, Redis::password_key);
    secrets.insert(Secret::Tokens, mounted(ADMIN_TOKENS));
    secrets.extend(values.renew_certificates.then(|| (Secret::CaKey, mounted(RENEWAL_KEY))));
    Supervisor {
        peer: PeerConfig {
            id: id.clone(),
            raft: address(RAFT),
            link: address(LINK),
            api: format!("https://{}", address(API)),
        },
        listen: ListenConfig {
            raft: any(RAFT),
            link: any(LINK),
            api: any(API),
        },
        member: member(id, &format!("{DATA}/raft"), secrets),
    }
}

fn mariadb_cluster(values: &Values, name: &str, database: &Database) -> MariadbCluster {
    let nodes = (FIRST_SERVER_ID..).zip(mariadb::names(name, database));
    let nodes = nodes.map(|(server_id, id)| MariadbNode {
        server_id,
        address: mariadb::door(values, name, &id),
        listen: any(mariadb::PROXY_PORT),
        relay: loopback(3307),
        metrics: any(METRICS),
        socket: Some("/tmp/mariadbd.sock".into()),
        passwords_dir: SECRETS.into(),
        member: member(id, &format!("{DATA}/mariadb"), []),
    });
    let mut sizes = roles::mariadb_sizes(database.buffer_pool_mib());
    let mut options = database.settings.keys();
    if options.any(|option| option.replace('-', "_").ends_with("innodb_log_file_size")) {
        sizes.redo_log_mib = None;
    }
    MariadbCluster {
        name: name.to_owned(),
        id: None,
        nodes: nodes.collect(),
        sizes,
        include: mariadb::option_file(name, database).map(|file| Path::new(CONFIG).join(file)),
    }
}

/// A router of `group`. A sidecar listens on loopback, a router behind a Service on all addresses.
pub(crate) fn router(values: &Values, group: &str, is_sidecar: bool) -> Router {
    let listen = if is_sidecar { loopback } else { any };
    let (own, given) = (Path::new(routers::RUN), Path::new(routers::CONFIG_DIR));
    let mut secrets = redis_passwords(values, routers::CONFIG_DIR, Redis::router_password_key);
    if values.clusters.contains_key(group) {
        secrets.insert(Secret::MariadbRouter, given.join(ROUTER));
    }
    let redis = values.redis.iter().map(|it| RedisListener {
        cluster: it.name.clone(),
        listen: listen(it.port),
        cache: Some(listen(it.cache_port())),
        durability: it.durability,
    });
    let s3 = values.seaweedfs.iter().map(|it| S3Listener {
        cluster: it.name.clone(),
        listen: listen(it.port),
        cache: routers::cache(it, is_sidecar),
        spool_dir: Some(routers::SPOOL.into()),
        refuse_sse: it.refuse_sse,
    });
    Router {
        member: Member {
            id: String::new(),
            host: None,
            tls: TlsFiles::new(given.join(CA), own.join("router.crt"), own.join("router.key")),
            state_dir: own.to_owned(),
            secrets,
        },
        cluster: group.to_owned(),
        is_sidecar,
        listen: Listen {
            rw: listen(routers::RW),
            ro: listen(routers::RO),
            tunnel: is_sidecar.then(|| loopback(routers::TUNNEL)),
            admin: Some(any(routers::ADMIN)),
            proxy_from: Vec::new(),
        },
        self_signed_tls: values.self_signed_tls,
        enrolment: Some(Enrolment {
            api: supervisors::apis(values),
            token_file: Path::new(routers::TOKEN_DIR).join(routers::TOKEN),
        }),
        redis: redis.collect(),
        s3: s3.collect(),
        inference: None,
    }
}

fn worker(values: &Values, settings: &Backup) -> site::Backup {
    let file = |path: String| mounted(&backup::key(&path));
    let mariadb = values.clusters.keys();
    let mariadb = mariadb.map(|it| (Secret::MariadbAdmin(it.clone()), file(format!("secrets/{it}/admin"))));
    let redis = values.redis.iter();
    let redis = redis.map(|it| (Secret::Redis(it.name.clone()), file(it.secret_file(redis::PASSWORD))));
    let s3 = values.seaweedfs.iter();
    let s3 = s3.map(|it| {
        (
            Secret::S3(it.name.clone()),
            file(it.secret_file(backup::S3_CREDENTIALS)),
        )
    });
    let routers = backup::router_groups(values).map(|(index, group)| worker_router(values, index, group));
    site::Backup {
        member: member(Backup::NAME.to_owned(), DATA, mariadb.chain(redis).chain(s3)),
        routers: routers.collect(),
        schedule: settings.schedule.clone(),
        repository: settings.repository(),
        scratch_mib: NonZeroU64::new(settings.scratch.mib()),
        mariadb_include: None,
        redis_sidecar_dir: values.redis.first().map(|_| backup::REDIS_DIR.into()),
        files: Files {
            configs: [FILE, LOCK_FILE].map(|it| Path::new(backup::CONFIG).join(it)).into(),
            secrets: settings.key_secret.iter().map(|_| backup::SAVED.into()).collect(),
        },
        metrics: Some(any(METRICS)),
    }
}

/// A router in the worker's pod. Each has its own loopback address, and only the first serves Redis, S3 and probes.
fn worker_router(values: &Values, index: u32, group: &str) -> Router {
    let mut router = router(values, group, true);
    let (ip, listen) = (
        Ipv4Addr::from_bits(Ipv4Addr::LOCALHOST.to_bits() + index),
        &mut router.listen,
    );
    for address in [&mut listen.rw, &mut listen.ro].into_iter().chain(&mut listen.tunnel) {
        address.set_ip(ip.into());
    }
    if index > 0 {
        (listen.admin, router.redis, router.s3) = (None, Vec::new(), Vec::new());
    }
    for listener in &mut router.s3 {
        // During an outage a cache would return old objects, and the backup would store them as current.
        listener.cache = None;
        // A restore must bring back every object.
        listener.refuse_sse = false;
    }
    router
}
