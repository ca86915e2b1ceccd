//! The contents of the backup worker's ConfigMap and Secret.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use quorate_api::pki::{CA_CERT, CA_KEY, ROUTERS_CERT, ROUTERS_KEY};
use quorate_backup::config::{Files, MariadbAccess, Metrics, RedisAccess};
use quorate_backup::seaweedfs::GatewayConfig;
use serde_json::{Value, json};

use super::{CONFIG, REDIS_DIR, SAVED, WORK};
use crate::manifests::configs::{self, SECRETS};
use crate::manifests::databases::METRICS;
use crate::manifests::files::{ADMIN_TOKEN, ADMIN_TOKENS, PASSWORDS};
use crate::manifests::routers::TUNNEL;
use crate::manifests::values::{Backup, FILE, SecretStorage, Values};
use crate::manifests::{redis, seaweedfs, supervisors};

/// The worker's login at a SeaweedFS cluster.
pub(in crate::manifests) const S3_CREDENTIALS: &str = "s3.env";

/// The routers in the worker's pod: one per MariaDB cluster, or else the tier's.
pub(in crate::manifests) fn router_groups(values: &Values) -> impl Iterator<Item = (u32, &str)> {
    let groups = values.router_groups();
    (0..).zip(groups.filter(|group| values.clusters.is_empty() || values.clusters.contains_key(*group)))
}

pub(in crate::manifests) fn router_file(group: &str) -> String {
    format!("backup.{group}.yaml")
}

/// Each router has its own loopback address, so their ports cannot clash.
fn loopback(index: u32, port: u16) -> SocketAddr {
    (Ipv4Addr::from_bits(Ipv4Addr::LOCALHOST.to_bits() + index), port).into()
}

/// Only the first router serves Redis and S3.
pub(in crate::manifests) fn router(values: &Values, index: u32, group: &str) -> quorate_router::Config {
    let mut own = values.clone();
    if index > 0 {
        (own.redis, own.seaweedfs) = Default::default();
    }
    let mut config = configs::router(&own, group, true);
    // During an outage a cache would return old objects, and the backup would store them as current.
    config.s3 = config
        .s3
        .iter()
        .map(|side| quorate_router::S3Side {
            cache: None,
            // A restore must bring back every object.
            refuse_sse: false,
            ..side.clone()
        })
        .collect();
    let listen = &mut config.listen;
    listen.rw = loopback(index, listen.rw.port());
    listen.ro = loopback(index, listen.ro.port());
    listen.tunnel = Some(loopback(index, TUNNEL));
    listen.admin = listen.admin.filter(|_| index == 0);
    config
}

pub(in crate::manifests) fn worker(values: &Values, backup: &Backup) -> quorate_backup::Config {
    let mounted = |file: String| Path::new(SECRETS).join(key(&file));
    let tls = configs::tls(Backup::NAME);
    let mariadb = (0..).zip(values.clusters.keys()).map(|(index, name)| {
        let access = MariadbAccess {
            router: loopback(index, TUNNEL).to_string(),
            user: "admin".to_owned(),
            password_file: mounted(format!("secrets/{name}/admin")),
        };
        (name.clone(), access)
    });
    let redis = values.redis.iter().map(|cluster| {
        let access = RedisAccess {
            router: loopback(0, cluster.port).to_string(),
            user: None,
            password_file: Some(mounted(cluster.secret_file(redis::PASSWORD))),
            tls: Some(redis::tls(tls.ca.clone(), &tls.cert, &tls.key)),
            router_tls: None,
        };
        (cluster.name.clone(), access)
    });
    let seaweedfs = values.seaweedfs.iter().map(|store| {
        let [_, filers] = seaweedfs::gateways(values, store);
        let gateway = GatewayConfig {
            filers,
            filers_tls: store.tls,
            endpoint: format!("http://{}", loopback(0, store.port)),
            credentials_file: Some(mounted(store.secret_file(S3_CREDENTIALS))),
        };
        (store.name.clone(), gateway)
    });
    quorate_backup::Config {
        id: Backup::NAME.to_owned(),
        tier: values.router_groups().next().unwrap_or_default().to_owned(),
        supervisors: supervisors::names()
            .map(|name| supervisors::address(values, &name, supervisors::LINK))
            .collect(),
        tls: configs::tls(Backup::NAME),
        repository: backup.repository(),
        work_dir: WORK.into(),
        work_dir_mib: std::num::NonZeroU64::new(backup.scratch.mib()),
        mariadb: mariadb.collect(),
        mariadb_include: None,
        redis: redis.collect(),
        redis_sidecar_dir: values.redis.first().map(|_| REDIS_DIR.into()),
        seaweedfs: seaweedfs.collect(),
        files: Files {
            configs: vec![Path::new(CONFIG).join(FILE)],
            secrets: backup.key_secret.iter().map(|_| PathBuf::from(SAVED)).collect(),
        },
        metrics: Some(Metrics {
            listen: (Ipv4Addr::UNSPECIFIED, METRICS).into(),
        }),
    }
}

/// The files of the ConfigMap.
pub(in crate::manifests) fn config_entries(values: &Values) -> Vec<String> {
    let routers = router_groups(values).map(|(_, group)| format!("config/{}", router_file(group)));
    routers.chain([FILE, "config/backup.yaml"].map(str::to_owned)).collect()
}

/// The files of the Secret as `KEY=PATH`, apart from the worker's certificate.
pub(in crate::manifests) fn secret_entries(values: &Values, backup: &Backup) -> Vec<String> {
    let logins = values.seaweedfs.iter().map(|store| store.secret_file(S3_CREDENTIALS));
    let files = saved(values, backup).into_iter().chain(logins);
    files.map(|file| format!("{}={file}", key(&file))).collect()
}

/// A volume that lays the Secret out as the tier's `secrets` directory.
pub(super) fn saved_volume(values: &Values, backup: &Backup) -> Value {
    let items: Value = saved(values, backup)
        .iter()
        .map(|file| json!({"key": key(file), "path": relative(file)}))
        .collect();
    json!({"name": "saved", "secret": {"secretName": Backup::FILES, "items": items, "defaultMode": 0o440}})
}

/// The secrets from which all others are derived.
fn saved(values: &Values, backup: &Backup) -> Vec<String> {
    let mut files = Vec::new();
    for cluster in values.clusters.keys() {
        files.extend(PASSWORDS.map(|account| format!("secrets/{cluster}/{account}")));
    }
    files.extend(values.redis.iter().map(|it| it.secret_file(redis::PASSWORD)));
    for store in values.seaweedfs.iter() {
        files.extend([seaweedfs::PASSWORD, seaweedfs::KEY].map(|file| store.secret_file(file)));
    }
    if backup.key_secret.is_some() {
        files.extend([ADMIN_TOKEN, ADMIN_TOKENS].map(|file| format!("secrets/{file}")));
        files.extend(crate::manifests::platform::secrets::originals(values));
        // `secrets: folder` promises that the CA key stays off the cluster; such a tier is restored with a new CA.
        if values.secrets == SecretStorage::Cluster {
            files.extend([CA_CERT, CA_KEY, ROUTERS_CERT, ROUTERS_KEY].map(|file| format!("secrets/pki/{file}")));
        }
    }
    files
}

fn relative(file: &str) -> &str {
    file.strip_prefix("secrets/").unwrap_or(file)
}

/// A Secret's keys cannot contain a slash.
fn key(file: &str) -> String {
    relative(file).replace('/', "_")
}
