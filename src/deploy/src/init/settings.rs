//! The contents of `hosts.yaml`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::{Ipv4Addr, SocketAddr};

use quorate_output::Problem;
use quorate_supervisor::config::{BackupConfig, RaftProfile, RedisPolicy};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};

/// The name of the settings file.
pub const FILE: &str = "hosts.yaml";

/// The hosts of a tier and their roles.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    /// The name of the tier and of its MariaDB cluster.
    #[serde(default = "default_name")]
    pub(super) name: String,
    /// The address of each host.
    pub(super) hosts: BTreeMap<String, String>,
    pub(super) supervisors: Vec<String>,
    pub(super) raft_profile: Option<RaftProfile>,
    /// The application hosts.
    pub(super) routers: Vec<String>,
    /// Settings for every router's configuration.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub(super) router: Map<String, Value>,
    /// Added to every port, so that the tier can run beside other servers.
    #[serde(default)]
    pub(super) port_offset: u16,
    pub(super) mariadb: Option<Mariadb>,
    pub(super) redis: Option<Redis>,
    pub(super) seaweedfs: Option<Seaweedfs>,
    pub(super) backup: Option<Backup>,
    /// The routers' `inference` section. Triton itself is not installed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) inference: Option<quorate_router::InferenceSide>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Mariadb {
    pub(super) hosts: Vec<String>,
    #[serde(default = "one_gib")]
    pub(super) buffer_pool_mib: u32,
    /// An option file on the hosts with further server settings.
    pub(super) include: Option<String>,
}

/// A Redis Cluster with one master per host.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Redis {
    pub(super) hosts: Vec<String>,
    #[serde(default = "one_gib")]
    pub(super) maxmemory_mib: u32,
    #[serde(default)]
    pub(super) policy: RedisPolicy,
    /// Replicas per master of a new cluster.
    #[serde(default = "one")]
    pub(super) replicas: usize,
    #[serde(default)]
    pub(super) durability: quorate_router::Durability,
    /// Directives of `redis.conf`.
    #[serde(default)]
    pub(super) settings: BTreeMap<String, String>,
}

/// A SeaweedFS cluster with one volume server per host.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Seaweedfs {
    pub(super) hosts: Vec<String>,
    #[serde(default = "one_gib")]
    pub(super) volume_mib: u32,
    /// Sync volumes at this interval instead of at every write. Uploads are faster, and a power cut loses the latest ones.
    pub(super) fsync_interval_s: Option<u32>,
    /// The share of its disk that a volume server leaves to other programs. SeaweedFS's default is 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) min_free_percent: Option<u8>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Backup {
    pub(super) host: String,
    /// A directory on that host, or `s3://BUCKET/PREFIX`.
    pub(super) repository: String,
    pub(super) endpoint: Option<String>,
    pub(super) region: Option<String>,
    /// The supervisors' `backup` section.
    #[serde(default)]
    pub(super) schedule: BackupConfig,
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
    /// The address of a host that has passed validation.
    pub(super) fn address(&self, host: &str) -> &str {
        self.hosts.get(host).map_or("", String::as_str)
    }

    /// A standard port shifted by `port_offset`.
    pub(super) const fn port(&self, standard: u16) -> u16 {
        standard.saturating_add(self.port_offset)
    }

    pub(super) fn any(&self, port: u16) -> SocketAddr {
        (Ipv4Addr::UNSPECIFIED, self.port(port)).into()
    }

    pub(super) fn loopback(&self, port: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port(port)).into()
    }

    pub(super) fn endpoint(&self, host: &str, port: u16) -> String {
        format!("{}:{}", self.address(host), self.port(port))
    }

    pub(super) fn endpoints(&self, hosts: &[String], port: u16) -> Vec<String> {
        hosts.iter().map(|host| self.endpoint(host, port)).collect()
    }

    /// The host that creates the filers' database. It has the MariaDB client and the admin password anyway.
    pub(super) fn store_host(&self) -> Option<&String> {
        self.seaweedfs.as_ref().and(self.mariadb.as_ref())?.hosts.first()
    }

    /// Whether an application or another component on `host` needs a router.
    pub(super) fn has_router(&self, host: &str) -> bool {
        self.routers
            .iter()
            .chain(self.seaweedfs.iter().flat_map(Seaweedfs::filers))
            .chain(self.store_host())
            .chain(self.backup.iter().map(|backup| &backup.host))
            .any(|it| it == host)
    }
}

impl Seaweedfs {
    pub(super) fn masters(&self) -> &[String] {
        self.hosts.get(..3).unwrap_or_default()
    }

    pub(super) fn filers(&self) -> &[String] {
        self.hosts.get(..2).unwrap_or_default()
    }
}

impl Backup {
    pub(super) fn is_s3(&self) -> bool {
        self.repository.starts_with("s3://")
    }
}

/// The `server_id` of a host. It depends only on the name, so editing the host list never reassigns an id.
pub(super) fn server_id(host: &str) -> u32 {
    let digest = Sha256::digest(host);
    100_000 + u32::from_be_bytes([0, digest[0], digest[1], digest[2]]) % 900_000
}

/// A usage error about the settings file.
pub(super) fn invalid(what: impl Display, remedy: &str) -> Problem {
    Problem::usage(format!("{FILE}: {what}"), remedy)
}
