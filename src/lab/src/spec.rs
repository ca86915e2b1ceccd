//! A lab's layout: its processes and their ports. It is stored in `DIR/spec.json`, so that `lab up` can resume.

mod engines;

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use quorate_backup::repository::RepositoryConfig;
use quorate_supervisor::config::{BackupConfig, RaftProfile, RedisPolicy};
use serde::{Deserialize, Serialize};

pub(crate) use self::engines::{EngineOptions, RedisCluster};
pub(crate) use super::addresses::{LabCluster, ListenerKind, RouterPorts, WeedPorts, WeedRole};
use super::dir::LabDir;
use quorate_output::Problem;

/// Most MariaDB nodes in a lab: more would not teach anything new.
pub(crate) const MARIADB_MAX: u16 = 9;
/// The default number of Redis masters; the other servers are replicas.
pub(crate) const REDIS_SHARDS: u16 = 3;
/// The id of the backup worker.
pub(crate) const WORKER: &str = "b1";
/// The id of the model registry.
pub(crate) const REGISTRY: &str = "registry";

/// When a process that died is started again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RestartDelay {
    /// After this delay, which grows while the process keeps exiting.
    After(Duration),
    /// Only on request.
    Never,
}

impl FromStr for RestartDelay {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "never" {
            return Ok(Self::Never);
        }
        let wrong = || format!("`{text}` is not a valid delay: use for example 1s, 250ms or never");
        let (number, unit) = text.split_at(text.find(|c: char| c.is_ascii_alphabetic()).ok_or_else(wrong)?);
        let number: u64 = number.parse().map_err(|_| wrong())?;
        match unit {
            "ms" => Ok(Self::After(Duration::from_millis(number))),
            "s" => Ok(Self::After(Duration::from_secs(number))),
            _ => Err(wrong()),
        }
    }
}

/// The layout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LabSpec {
    /// Cluster id, unique to this lab: processes of another lab are refused.
    pub(crate) cluster: String,
    /// Names of the clusters, if there are several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) clusters: Vec<String>,
    /// First port.
    pub(crate) base_port: u16,
    /// How many MariaDB nodes each cluster has.
    pub(crate) mariadb: u16,
    /// How many routers each cluster has.
    pub(crate) routers: u16,
    /// How many servers each Redis Cluster has.
    #[serde(default)]
    pub(crate) redis: u16,
    /// Whether the Redis servers and their clients use TLS.
    #[serde(default)]
    pub(crate) redis_tls: bool,
    /// How many volume servers each SeaweedFS cluster has.
    #[serde(default)]
    pub(crate) seaweedfs: u16,
    /// Whether the SeaweedFS servers use mutual TLS.
    #[serde(default)]
    pub(crate) seaweedfs_tls: bool,
    /// Whether object content also uses mutual TLS.
    #[serde(default)]
    pub(crate) encrypt_content: bool,
    /// Whether it has a model registry.
    #[serde(default)]
    pub(crate) registry: bool,
    /// How many Triton servers it has.
    #[serde(default)]
    pub(crate) triton: u16,
    #[serde(flatten)]
    pub(crate) engines: EngineOptions,
    /// When a process that exited is restarted.
    pub(crate) restart: RestartDelay,
    /// The supervisors' election timeouts.
    #[serde(default)]
    pub(crate) raft_profile: RaftProfile,
    /// Its backups, if they are on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) backup: Option<LabBackup>,
    /// The repository or data directory that it was created from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) origin: Option<String>,
}

/// Where and when a lab is backed up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LabBackup {
    pub(crate) location: String,
    pub(crate) key_file: Option<PathBuf>,
    pub(crate) interval_s: Option<u32>,
    pub(crate) drill_interval_s: Option<u32>,
}

impl LabBackup {
    pub(crate) fn repository(&self) -> RepositoryConfig {
        RepositoryConfig {
            location: self.location.clone(),
            key_file: self.key_file.clone(),
            ..RepositoryConfig::default()
        }
    }

    /// The supervisors' `backup` section.
    pub(crate) fn schedule(&self) -> BackupConfig {
        let usual = BackupConfig::default();
        BackupConfig {
            interval_s: self.interval_s.unwrap_or(usual.interval_s),
            drill_interval_s: self.drill_interval_s.unwrap_or(usual.drill_interval_s),
            ..usual
        }
    }
}

/// The kind of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// `quorate supervise`
    Supervisor,
    /// `quorate agent`
    Agent,
    /// `quorate route`
    Router,
    /// `redis-server`
    Redis,
    /// `weed`
    Weed(WeedRole),
    /// `quorate backup serve`
    Backup,
    /// `quorate model serve`
    Registry,
    /// `tritonserver`
    Triton,
    /// `quorate model sync`
    Syncer,
}

impl LabSpec {
    /// The MariaDB clusters. A lab without MariaDB has one without nodes, whose id is the supervisors' `tier`.
    pub(crate) fn clusters(&self) -> Vec<LabCluster> {
        if self.clusters.is_empty() {
            return vec![LabCluster {
                name: "lab".to_owned(),
                id: self.cluster.clone(),
            }];
        }
        let cluster = |name: &String| LabCluster {
            name: name.clone(),
            id: format!("{}-{name}", self.cluster),
        };
        self.clusters.iter().map(cluster).collect()
    }

    pub(crate) fn redis_clusters(&self) -> Vec<RedisCluster> {
        match (self.redis, self.engines.redis_clusters.as_slice()) {
            (0, _) => Vec::new(),
            (_, []) => vec![RedisCluster {
                name: "cache".to_owned(),
                policy: RedisPolicy::Store,
            }],
            (_, named) => named.to_vec(),
        }
    }

    /// How many shards each Redis Cluster was formed with.
    pub(crate) fn redis_shards(&self) -> u16 {
        self.engines.redis_shards.unwrap_or(REDIS_SHARDS)
    }

    pub(crate) fn seaweedfs_clusters(&self) -> Vec<String> {
        match (self.seaweedfs, self.engines.seaweedfs_clusters.as_slice()) {
            (0, _) => Vec::new(),
            (_, []) => vec!["store".to_owned()],
            (_, named) => named.to_vec(),
        }
    }

    /// Reads the layout of an existing lab; none if there is none.
    pub(crate) fn load(dir: &LabDir) -> anyhow::Result<Option<Self>> {
        let path = dir.spec();
        match std::fs::read(&path) {
            Ok(bytes) => Ok(Some(serde_json::from_slice(&bytes).map_err(|error| {
                Problem::new(
                    format!("`{}` is damaged", path.display()),
                    "delete the lab's folder or choose another with --dir",
                )
                .because(error)
            })?)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Problem::new(
                format!("cannot read `{}`", path.display()),
                "check its permissions, or choose another folder with --dir",
            )
            .because(error)
            .into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_are_read() {
        assert_eq!("1s".parse(), Ok(RestartDelay::After(Duration::from_secs(1))));
        assert_eq!("250ms".parse(), Ok(RestartDelay::After(Duration::from_millis(250))));
        assert_eq!("never".parse(), Ok(RestartDelay::Never));
        assert!("1".parse::<RestartDelay>().is_err());
        assert!("1h".parse::<RestartDelay>().is_err());
    }
}
