//! The backup worker's configuration. The schedule and the retention are in the supervisors'.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use quorate_api::redis::RedisTls;
use quorate_api::tls::TlsFiles;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::repository::RepositoryConfig;
use crate::seaweedfs::GatewayConfig;

/// The configuration of `quorate backup serve`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The name in the worker's certificate.
    pub id: String,
    /// The supervisors' `tier`, or else the id of their first MariaDB cluster.
    pub tier: String,
    /// `host:port` of each supervisor's link port.
    pub supervisors: Vec<String>,
    /// The worker's certificate, which must name every MariaDB cluster.
    pub tls: TlsFiles,
    /// Where backups are stored.
    pub repository: RepositoryConfig,
    /// Scratch space for restores and drills: one uncompressed base backup and its binlogs.
    pub work_dir: PathBuf,
    /// A limit on `work_dir` that its file system does not show, such as the `sizeLimit` of an `emptyDir`, in MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub work_dir_mib: Option<NonZeroU64>,
    /// Where to restore tables, by the cluster's name in the supervisors' configuration. Backups need no entry.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mariadb: BTreeMap<String, MariadbAccess>,
    /// An option file for scratch servers, with settings that the data depends on, such as `lower_case_table_names`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mariadb_include: Option<PathBuf>,
    /// Access to each Redis cluster, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub redis: BTreeMap<String, RedisAccess>,
    /// The directory of a running scratch `redis-server`, with its `redis.sock`. Unless set, the worker starts one when needed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redis_sidecar_dir: Option<PathBuf>,
    /// Access to each SeaweedFS cluster, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub seaweedfs: BTreeMap<String, GatewayConfig>,
    /// Local files to save with every backup.
    #[serde(default)]
    pub files: Files,
    /// Serves `/healthz`, `/readyz` and `/metrics`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<Metrics>,
}

/// How the worker writes to a MariaDB cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MariadbAccess {
    /// `host:port` of a router's `tunnel` port.
    pub router: String,
    /// An account that may create any database and set definers.
    #[serde(default = "admin")]
    pub user: String,
    /// A file with its password.
    pub password_file: PathBuf,
}

/// How the worker reads and writes a Redis cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisAccess {
    /// `host:port` of a router's Redis port, for restores.
    pub router: String,
    /// An ACL user with access to all commands and keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// A file with its password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PathBuf>,
    /// TLS to the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<RedisTls>,
    /// TLS to the router.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub router_tls: Option<RedisTls>,
}

/// Files and directories. Each is stored under the last component of its path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Files {
    /// Saved in any repository.
    pub configs: Vec<PathBuf>,
    /// Saved only in an encrypted repository.
    pub secrets: Vec<PathBuf>,
}

/// The health and metrics listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Metrics {
    /// Its address; plain HTTP without authentication.
    pub listen: SocketAddr,
}

fn admin() -> String {
    "admin".to_owned()
}

fn is_host_and_port(address: &str) -> bool {
    address
        .rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok())
}

impl Config {
    /// What is wrong, each beginning with its field. Reads no files.
    #[must_use]
    pub fn complaints(&self) -> Vec<String> {
        let mut found = Vec::new();
        for (field, is_empty) in [
            ("id", self.id.is_empty()),
            ("tier", self.tier.is_empty()),
            ("supervisors", self.supervisors.is_empty()),
            ("work_dir", self.work_dir.as_os_str().is_empty()),
        ] {
            if is_empty {
                found.push(format!("{field}: must not be empty"));
            }
        }
        for (cluster, access) in &self.seaweedfs {
            for address in access.filers.iter().filter(|it| !is_host_and_port(it)) {
                found.push(format!("seaweedfs.{cluster}.filers: `{address}` is not HOST:PORT"));
            }
        }
        if let Err(error) = self.repository.validate() {
            found.push(format!("repository: {error}"));
        }
        if Path::new(&self.repository.location).starts_with(self.scratch_dir()) {
            found.push(format!(
                "repository.location: is inside `{}`, which is emptied at every start. Choose another folder",
                self.scratch_dir().display()
            ));
        }
        found
    }

    /// What jobs may use of `work_dir_mib`, in bytes. The rest is for the archiver, and for writes between two measurements.
    pub(crate) fn scratch_limit(&self) -> Option<u64> {
        self.work_dir_mib.map(|mib| mib.get().saturating_mul(1 << 20) / 10 * 9)
    }

    /// The part of `work_dir` that is emptied at every start.
    pub(crate) fn scratch_dir(&self) -> PathBuf {
        self.work_dir.join("quorate-scratch")
    }
}
