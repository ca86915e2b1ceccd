//! Resolves the settings of `hosts.yaml` to a [`Site`].

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use quorate_api::pki::CA_CERT;
use quorate_api::tls::TlsFiles;
use quorate_backup::config::Files;
use quorate_backup::repository::RepositoryConfig;
use quorate_router::Listen;
use quorate_supervisor::config::{ListenConfig, PeerConfig, RaftProfile, RepairConfig};

use super::names;
use super::ports::{API, FILER, GATEWAY, LINK, MASTER, PROXY, RAFT, REDIS_SERVERS};
use super::settings::{Backup, FILE, LOCK_FILE, Mariadb, Settings, server_id};
use crate::site::accounts::{Account, Endpoint};
use crate::site::{
    self, MariadbCluster, MariadbNode, Member, RedisCluster, RedisListener, Router, S3Listener, SeaweedfsCluster,
    Secret, Site, Supervisor, roles,
};

pub(crate) const TOKENS: &str = "tokens.json";
pub(crate) const REDIS_PASSWORD: &str = "redis";
pub(crate) const BACKUP_KEY: &str = "backup.key";
/// The operator's files for an S3 repository. The CA is optional.
pub(crate) const BACKUP_CREDENTIALS: &str = "backup-credentials";
pub(crate) const BACKUP_CA: &str = "backup-ca.crt";

/// The site that these settings describe. `has_backup_ca` is whether the secrets include [`BACKUP_CA`].
pub(crate) fn site(settings: &Settings, has_backup_ca: bool) -> Site {
    let redis = settings.redis.iter().map(|it| {
        // The list begins with one server per host, and `redis create` makes those the masters.
        let servers = REDIS_SERVERS.iter().take(it.replicas + 1);
        RedisCluster {
            name: Settings::REDIS.to_owned(),
            servers: servers
                .flat_map(|(_, port, _)| settings.endpoints(&it.hosts, *port))
                .collect(),
            policy: it.policy,
            repair: RepairConfig::Automatic,
            has_tls: true,
            has_password: true,
            has_router_user: false,
            keyless_scripts: it.keyless_scripts.unwrap_or_default(),
        }
    });
    let seaweedfs = settings.seaweedfs.iter().map(|it| SeaweedfsCluster {
        name: Settings::SEAWEEDFS.to_owned(),
        masters: settings.endpoints(it.masters(), MASTER),
        filers: settings.endpoints(it.filers(), FILER),
        gateways: settings.endpoints(it.filers(), GATEWAY),
        repair: RepairConfig::Automatic,
        default_policy: true,
        has_tls: true,
        encrypts_content: false,
    });
    let router_hosts = settings.hosts.keys().filter(|host| settings.has_router(host));
    Site {
        tier: settings.tier(),
        supervisors: settings.supervisors.iter().map(|it| supervisor(settings, it)).collect(),
        raft_profile: settings.raft_profile.unwrap_or(RaftProfile::Tolerant),
        kubernetes: None,
        notify: settings.notify.clone(),
        mariadb: settings.mariadb.iter().map(|it| mariadb(settings, it)).collect(),
        redis: redis.collect(),
        seaweedfs: seaweedfs.collect(),
        routers: router_hosts.map(|host| router(settings, host)).collect(),
        backup: settings.backup.as_ref().map(|it| worker(settings, it, has_backup_ca)),
    }
}

/// The name of a process in certificates and in `quorate status`.
pub(crate) fn id(kind: &str, host: &str) -> String {
    format!("{kind}-{host}")
}

/// The directory with a component's certificate and secrets.
pub(crate) fn config_dir(component: &str) -> String {
    format!("/etc/quorate/{component}")
}

/// The `StateDirectory` of a unit.
pub(crate) fn state_dir(unit: &str) -> String {
    format!("/var/lib/quorate-{unit}")
}

/// The certificate of a component.
pub(crate) fn tls(component: &str) -> TlsFiles {
    let file = |name: &str| Path::new(&config_dir(component)).join(name);
    TlsFiles::new(file(CA_CERT), file("tls.crt"), file("tls.key"))
}

/// The path of the backup worker's copy of a file in `secrets`.
pub(crate) fn saved_secret(name: &str) -> String {
    format!("{}/secrets/{name}", config_dir("backup"))
}

/// `secrets` are files below the component's directory.
fn member(component: &str, host: &str, secrets: impl IntoIterator<Item = (Secret, &'static str)>) -> Member {
    let dir = PathBuf::from(config_dir(component));
    Member {
        id: id(component, host),
        host: Some(host.to_owned()),
        tls: tls(component),
        state_dir: state_dir(component).into(),
        secrets: secrets.into_iter().map(|(name, file)| (name, dir.join(file))).collect(),
    }
}

fn redis_password(settings: &Settings, file: &'static str) -> Option<(Secret, &'static str)> {
    let secret = Secret::Redis(Settings::REDIS.to_owned());
    settings.redis.as_ref().map(|_| (secret, file))
}

fn supervisor(settings: &Settings, host: &str) -> Supervisor {
    let secrets = [(Secret::Tokens, TOKENS)].into_iter();
    let member = member(
        "supervisor",
        host,
        secrets.chain(redis_password(settings, REDIS_PASSWORD)),
    );
    Supervisor {
        peer: PeerConfig {
            id: member.id.clone(),
            raft: settings.endpoint(host, RAFT),
            link: settings.endpoint(host, LINK),
            api: format!("https://{}", settings.endpoint(host, API)),
        },
        listen: ListenConfig {
            raft: settings.any(RAFT),
            link: settings.any(LINK),
            api: settings.any(API),
        },
        member: Member {
            state_dir: "/var/lib/quorate/raft".into(),
            ..member
        },
    }
}

fn mariadb(settings: &Settings, mariadb: &Mariadb) -> MariadbCluster {
    let nodes = mariadb.hosts.iter().map(|host| MariadbNode {
        member: Member {
            id: id("mariadb", host),
            state_dir: format!("{}/mariadb", state_dir("agent")).into(),
            ..member("agent", host, [])
        },
        server_id: server_id(host),
        address: settings.endpoint(host, PROXY),
        listen: settings.any(PROXY),
        relay: settings.loopback(7307),
        metrics: settings.any(9104),
        socket: None,
        passwords_dir: config_dir("agent").into(),
    });
    MariadbCluster {
        name: settings.name.clone(),
        id: None,
        nodes: nodes.collect(),
        sizes: roles::mariadb_sizes(mariadb.buffer_pool_mib),
        include: mariadb.include.as_ref().map(PathBuf::from),
    }
}

/// A router's listener. The other components of its host must follow one that `router` moves.
fn listener(settings: &Settings, section: &str, key: &str, standard: u16) -> SocketAddr {
    let given = settings
        .router
        .get(section)
        .and_then(|it| it[key].as_str()?.parse().ok());
    given.unwrap_or_else(|| settings.loopback(standard))
}

/// Where a process reaches MariaDB, Redis and S3 through the router of its host.
pub(crate) fn endpoints(settings: &Settings, (mariadb_key, mariadb_port): (&str, u16)) -> [Option<Endpoint>; 3] {
    let at = |cluster: &str, section, key, port| Endpoint {
        cluster: cluster.to_owned(),
        address: site::reachable(listener(settings, section, key, port)).to_string(),
    };
    [
        (settings.mariadb.as_ref()).map(|_| at(&settings.name, "listen", mariadb_key, mariadb_port)),
        (settings.redis.as_ref()).map(|_| at(Settings::REDIS, "redis", "listen", 6379)),
        (settings.seaweedfs.as_ref()).map(|_| at(Settings::SEAWEEDFS, "s3", "listen", 8333)),
    ]
}

/// The declared accounts.
pub(crate) fn accounts(settings: &Settings) -> impl Iterator<Item = Account> {
    let declared = settings.accounts.iter();
    declared.map(|(name, rights)| Account::new(name, rights, endpoints(settings, ("rw", 3306))))
}

fn router(settings: &Settings, host: &str) -> Router {
    let listener = |section, key, standard| listener(settings, section, key, standard);
    let mut listen = Listen {
        admin: Some(settings.any(9105)),
        ..Listen::default()
    };
    if settings.mariadb.is_some() {
        (listen.rw, listen.ro) = (settings.loopback(3306), settings.loopback(3307));
        listen.tunnel = Some(listener("listen", "tunnel", 3308));
    }
    let redis = settings.redis.iter().map(|it| RedisListener {
        cluster: Settings::REDIS.to_owned(),
        listen: listener("redis", "listen", 6379),
        cache: Some(settings.loopback(6380)),
        durability: it.durability,
    });
    let s3 = settings.seaweedfs.iter().map(|_| S3Listener {
        cluster: Settings::SEAWEEDFS.to_owned(),
        listen: listener("s3", "listen", 8333),
        cache: None,
        spool_dir: None,
        refuse_sse: false,
    });
    let password = settings.mariadb.iter().map(|_| (Secret::MariadbRouter, "mariadb"));
    Router {
        member: member("router", host, password.chain(redis_password(settings, REDIS_PASSWORD))),
        cluster: settings.name.clone(),
        is_sidecar: false,
        listen,
        self_signed_tls: settings.mariadb.is_some(),
        enrolment: None,
        redis: redis.collect(),
        s3: s3.collect(),
        inference: names::inference(settings),
    }
}

/// The repository as the worker sees it.
pub(super) fn repository(settings: &Settings, backup: &Backup, has_ca: bool) -> RepositoryConfig {
    RepositoryConfig {
        location: backup.repository.clone(),
        key_file: Some(saved_secret(BACKUP_KEY).into()),
        endpoint: backup.endpoint.as_ref().map(|url| names::url(settings, url)),
        region: backup.region.clone(),
        credentials_file: backup.is_s3().then(|| saved_secret(BACKUP_CREDENTIALS).into()),
        ca_file: (backup.is_s3() && has_ca).then(|| saved_secret(BACKUP_CA).into()),
    }
}

/// The worker saves the input and `secrets`, from which `quorate init` regenerates every host. The CA is left out, so
/// its key stays off the servers, and a restored tier rejects the survivors of the old one.
fn worker(settings: &Settings, backup: &Backup, has_ca: bool) -> site::Backup {
    let admin = (Secret::MariadbAdmin(settings.name.clone()), "secrets/mariadb/admin");
    let s3 = (Secret::S3(Settings::SEAWEEDFS.to_owned()), "s3.env");
    let secrets = [
        settings.mariadb.as_ref().map(|_| admin),
        redis_password(settings, "secrets/redis"),
        settings.seaweedfs.as_ref().map(|_| s3),
    ];
    let dir = PathBuf::from(config_dir("backup"));
    let include = settings
        .mariadb
        .as_ref()
        .and_then(|it| it.include.as_ref())
        .map(PathBuf::from);
    site::Backup {
        member: member("backup", &backup.host, secrets.into_iter().flatten()),
        routers: vec![router(settings, &backup.host)],
        schedule: backup.schedule.clone(),
        repository: repository(settings, backup, has_ca),
        scratch_mib: None,
        redis_sidecar_dir: None,
        files: Files {
            configs: vec![dir.join(FILE), dir.join(LOCK_FILE)],
            secrets: [dir.join("secrets")].into_iter().chain(include.clone()).collect(),
        },
        mariadb_include: include,
        metrics: Some(settings.any(9111)),
    }
}
