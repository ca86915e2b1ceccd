//! The Redis and SeaweedFS clusters of a lab, as flags of `lab up` and as part of `spec.json`.

use std::path::PathBuf;
use std::str::FromStr;

use quorate_supervisor::config::RedisPolicy;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[serde(default)]
pub(crate) struct EngineOptions {
    /// A Redis Cluster with --redis servers; repeat it for several. POLICY is store (the default) or cache, which evicts keys
    #[arg(long = "redis-cluster", value_name = "NAME[:POLICY]", requires = "redis")]
    pub(crate) redis_clusters: Vec<RedisCluster>,
    /// How many shards a new Redis Cluster has; the other servers are replicas [default: 3]
    #[arg(long, value_name = "N", requires = "redis", value_parser = clap::value_parser!(u16).range(3..=6))]
    pub(crate) redis_shards: Option<u16>,
    /// Add a listener with `durability: replicated` for each Redis Cluster
    #[arg(long, requires = "redis")]
    pub(crate) redis_replicated: bool,
    /// The Redis servers' `appendfsync`; `always` keeps acknowledged writes in a power cut [default: everysec]
    #[arg(long, value_name = "WHEN", requires = "redis", value_parser = ["everysec", "always"])]
    pub(crate) redis_fsync: Option<String>,
    /// A SeaweedFS cluster with --seaweedfs volume servers; repeat it for several
    #[arg(long = "seaweedfs-cluster", value_name = "NAME", requires = "seaweedfs")]
    pub(crate) seaweedfs_clusters: Vec<String>,
    /// The default replication of SeaweedFS [default: 010]
    #[arg(long, value_name = "CODE", requires = "seaweedfs", value_parser = ["001", "002", "010", "020"])]
    pub(crate) seaweedfs_replication: Option<String>,
    /// A filer.toml with a shared store for the filers, instead of the lab's MariaDB
    #[arg(long, value_name = "FILE", requires = "seaweedfs")]
    pub(crate) filer_store: Option<PathBuf>,
    /// Do not enable the default storage policy
    #[arg(long, requires = "seaweedfs")]
    pub(crate) no_default_policy: bool,
}

/// One Redis Cluster of a lab.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RedisCluster {
    pub(crate) name: String,
    pub(crate) policy: RedisPolicy,
}

impl FromStr for RedisCluster {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, policy) = match text.split_once(':').unwrap_or((text, "store")) {
            (name, "store") => (name, RedisPolicy::Store),
            (name, "cache") => (name, RedisPolicy::Cache),
            _ => return Err("write NAME, NAME:store or NAME:cache".to_owned()),
        };
        Ok(Self {
            name: name.to_owned(),
            policy,
        })
    }
}
