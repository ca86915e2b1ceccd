//! The contents of `hosts.yaml`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::{Ipv4Addr, SocketAddr};

use quorate_output::Problem;
use quorate_supervisor::config::{BackupConfig, RaftProfile, RedisPolicy};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};

/// The name of the settings file.
pub const FILE: &str = "hosts.yaml";
/// The name of its lock file.
pub const LOCK_FILE: &str = "hosts.lock";

/// The hosts of a tier and their roles.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The name of the tier and of its MariaDB cluster.
    #[serde(default = "default_name")]
    pub(crate) name: String,
    /// The address of each host.
    pub(crate) hosts: BTreeMap<String, String>,
    /// The three hosts with a supervisor.
    pub(crate) supervisors: Vec<String>,
    /// The supervisors' election timeouts; `tolerant` unless set.
    pub(crate) raft_profile: Option<RaftProfile>,
    /// The application hosts.
    pub(crate) routers: Vec<String>,
    /// Settings for every router's configuration.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub(crate) router: Map<String, Value>,
    /// Added to every port, so that the tier can run beside other servers.
    #[serde(default)]
    pub(crate) port_offset: u16,
    /// The MariaDB cluster.
    pub(crate) mariadb: Option<Mariadb>,
    /// The Redis Cluster.
    pub(crate) redis: Option<Redis>,
    /// The SeaweedFS cluster. It needs `mariadb` for its metadata.
    pub(crate) seaweedfs: Option<Seaweedfs>,
    /// Backups of all clusters.
    pub(crate) backup: Option<Backup>,
    /// The applications' accounts, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) accounts: crate::site::accounts::Declarations,
    /// Whether the site has or had accounts, from the lock file.
    #[serde(skip)]
    pub(crate) has_accounts: bool,
    /// Who is told about failures. Put the files that it names on every supervisor's host, readable by the user `quorate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) notify: Option<quorate_supervisor::config::NotifyConfig>,
    /// The routers' `inference` section. A server's `host` is an address or a name from `hosts`. Triton itself is not installed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) inference: Option<quorate_router::InferenceSide>,
}

/// A MariaDB cluster with one server per host.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Mariadb {
    /// The hosts with its servers, by their names in `hosts`.
    pub(crate) hosts: Vec<String>,
    /// Each server's InnoDB buffer pool, in MiB.
    #[serde(default = "one_gib")]
    pub(crate) buffer_pool_mib: u32,
    /// An option file on the hosts with further server settings.
    pub(crate) include: Option<String>,
}

/// A Redis Cluster with one master per host.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Redis {
    /// The hosts with its servers, by their names in `hosts`.
    pub(crate) hosts: Vec<String>,
    /// Each server's memory for keys, in MiB.
    #[serde(default = "one_gib")]
    pub(crate) maxmemory_mib: u32,
    /// What happens when a master and all its replicas are lost: `store` waits for their data, `cache` gives it up.
    #[serde(default)]
    pub(crate) policy: RedisPolicy,
    /// Replicas per master of a new cluster.
    #[serde(default = "one")]
    pub(crate) replicas: usize,
    /// `replicated`: routers acknowledge a write only once a replica has it.
    #[serde(default)]
    pub(crate) durability: quorate_router::Durability,
    /// What routers do with a script that declares no keys. Unless set: `guard` for a new cluster, and else what
    /// `hosts.lock` records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) keyless_scripts: Option<quorate_router::KeylessScripts>,
    /// Directives of `redis.conf`.
    #[serde(default)]
    pub(crate) settings: BTreeMap<String, String>,
}

/// A SeaweedFS cluster with one volume server per host.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Seaweedfs {
    /// The hosts with its servers, by their names in `hosts`.
    pub(crate) hosts: Vec<String>,
    /// The size of a volume, in MiB.
    #[serde(default = "one_gib")]
    pub(crate) volume_mib: u32,
    /// Sync volumes at this interval instead of at every write. Uploads are faster, and a power cut loses the latest ones.
    pub(crate) fsync_interval_s: Option<u32>,
    /// The share of its disk that a volume server leaves to other programs. SeaweedFS's default is 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) min_free_percent: Option<u8>,
}

/// The backup worker and its repository.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Backup {
    /// The host with the backup worker.
    pub(crate) host: String,
    /// A directory on that host, or `s3://BUCKET/PREFIX`.
    pub(crate) repository: String,
    /// The URL of an S3 repository's store, unless it is Amazon S3. With `http://`, its host may be a name from `hosts`.
    pub(crate) endpoint: Option<String>,
    /// The bucket's region.
    pub(crate) region: Option<String>,
    /// The supervisors' `backup` section.
    #[serde(default)]
    pub(crate) schedule: BackupConfig,
}

fn default_name() -> String {
    "main".to_owned()
}

const fn one() -> usize {
    1
}

const fn one_gib() -> u32 {
    1024
}

impl Settings {
    /// The names of the Redis and SeaweedFS clusters at the supervisors.
    pub(crate) const REDIS: &str = "redis";
    pub(crate) const SEAWEEDFS: &str = "seaweedfs";

    /// The name of the routers, if there is no MariaDB cluster to name them after.
    pub(crate) fn tier(&self) -> Option<String> {
        self.mariadb.is_none().then(|| self.name.clone())
    }

    /// The address of a host that has passed validation.
    pub(crate) fn address(&self, host: &str) -> &str {
        self.hosts.get(host).map_or("", String::as_str)
    }

    /// A standard port shifted by `port_offset`.
    pub(crate) const fn port(&self, standard: u16) -> u16 {
        standard.saturating_add(self.port_offset)
    }

    pub(crate) fn any(&self, port: u16) -> SocketAddr {
        (Ipv4Addr::UNSPECIFIED, self.port(port)).into()
    }

    pub(crate) fn loopback(&self, port: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port(port)).into()
    }

    pub(crate) fn endpoint(&self, host: &str, port: u16) -> String {
        format!("{}:{}", self.address(host), self.port(port))
    }

    pub(crate) fn endpoints(&self, hosts: &[String], port: u16) -> Vec<String> {
        hosts.iter().map(|host| self.endpoint(host, port)).collect()
    }

    /// The host that creates the filers' database. It has the MariaDB client and the admin password anyway.
    pub(crate) fn store_host(&self) -> Option<&String> {
        self.seaweedfs.as_ref().and(self.mariadb.as_ref())?.hosts.first()
    }

    /// The host that creates the declared accounts when it is installed. It has the administrators' passwords anyway.
    pub(crate) fn accounts_host(&self) -> Option<&String> {
        let of_mariadb = self.mariadb.iter().flat_map(|it| &it.hosts);
        let mut hosts = of_mariadb.chain(self.redis.iter().flat_map(|it| &it.hosts));
        hosts.next().filter(|_| self.has_accounts)
    }

    /// Whether an application or another component on `host` needs a router.
    pub(crate) fn has_router(&self, host: &str) -> bool {
        self.routers
            .iter()
            .chain(self.seaweedfs.iter().flat_map(Seaweedfs::filers))
            .chain(self.store_host())
            .chain(self.accounts_host())
            .chain(self.backup.iter().map(|backup| &backup.host))
            .any(|it| it == host)
    }
}

impl Seaweedfs {
    pub(crate) fn masters(&self) -> &[String] {
        self.hosts.get(..3).unwrap_or_default()
    }

    pub(crate) fn filers(&self) -> &[String] {
        self.hosts.get(..2).unwrap_or_default()
    }
}

impl Backup {
    pub(crate) fn is_s3(&self) -> bool {
        self.repository.starts_with("s3://")
    }
}

/// The `server_id` of a host. It depends only on the name, so editing the host list never reassigns an id.
pub(crate) fn server_id(host: &str) -> u32 {
    let digest = Sha256::digest(host);
    100_000 + u32::from_be_bytes([0, digest[0], digest[1], digest[2]]) % 900_000
}

/// A usage error about the settings file.
pub(crate) fn invalid(what: impl Display, remedy: &str) -> Problem {
    Problem::usage(format!("{FILE}: {what}"), remedy)
}
