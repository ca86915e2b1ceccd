//! The options of `lab up`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use quorate_model::UnixMillis;
use quorate_supervisor::config::RaftProfile;

use super::platform::TRITONS_MAX;
use super::redis::REDIS_MAX;
use super::seaweedfs::VOLUMES_MAX;
use super::spec::{EngineOptions, MARIADB_MAX, RestartDelay};

/// The lab to start.
#[derive(Debug, Clone, clap::Args)]
pub struct UpOptions {
    /// First of the ports to use on 127.0.0.1 [default: a free block is found]
    #[arg(long, value_name = "N")]
    pub(crate) base_port: Option<u16>,
    /// A MariaDB cluster with its own servers and routers; repeat it for several
    #[arg(long, value_name = "NAME")]
    pub cluster: Vec<String>,
    /// How many MariaDB servers each cluster has: 0, or 2 to 9
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = mariadb_count)]
    pub mariadb: u16,
    /// How many routers each cluster has
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=4))]
    pub routers: u16,
    /// How many servers each Redis Cluster has: 0, or 6 to 12
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=i64::from(REDIS_MAX)))]
    pub redis: u16,
    /// Encrypt all connections to and between the Redis servers
    #[arg(long, requires = "redis")]
    pub(crate) redis_tls: bool,
    /// How many volume servers each SeaweedFS cluster has, besides masters, filers and S3 gateways: 0, or 3 to 9
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=i64::from(VOLUMES_MAX)))]
    pub seaweedfs: u16,
    /// Mutual TLS for all calls to and between the servers of SeaweedFS
    #[arg(long, requires = "seaweedfs")]
    pub(crate) seaweedfs_tls: bool,
    /// The same for the content of objects, at gateways and volume servers
    #[arg(long, requires = "seaweedfs_tls")]
    pub encrypt_content: bool,
    /// Run a model registry; adds --seaweedfs 3 if the lab has no SeaweedFS
    #[arg(long)]
    pub registry: bool,
    /// How many Triton servers to run, each with a syncer: 0 to 4; implies --registry
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=i64::from(TRITONS_MAX)))]
    pub(crate) triton: u16,
    #[command(flatten)]
    pub(crate) engines: EngineOptions,
    #[command(flatten)]
    pub(crate) backup: BackupOptions,
    /// When a process that died is started again: a delay such as 1s or 250ms, or never
    #[arg(long, value_name = "DELAY", default_value = "1s")]
    pub(crate) restart_delay: RestartDelay,
    /// The supervisors' election timeouts; tolerant avoids needless elections on a busy machine
    #[arg(long, value_name = "PROFILE", default_value = "balanced", value_parser = raft_profile())]
    #[arg(env = "QUORATE_LAB_RAFT_PROFILE", hide_env_values = true)]
    pub(crate) raft_profile: RaftProfile,
    /// How long to wait for the tier to open, such as 90s or 5m; a bare number is seconds
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = quorate_output::timeout::seconds)]
    pub timeout: Duration,
}

/// The lab's backups, and the data that it starts with.
#[derive(Debug, Clone, Default, clap::Args)]
#[command(group = clap::ArgGroup::new("repository").args(["backup", "restore"]))]
pub(crate) struct BackupOptions {
    /// Back up the lab into this folder or s3://BUCKET/PREFIX
    #[arg(long, value_name = "DIR")]
    pub(crate) backup: Option<String>,
    /// Create the lab from this repository, with the clusters that it holds, and continue to back up there
    #[arg(long, value_name = "DIR")]
    pub(crate) restore: Option<String>,
    /// The repository's encryption key, from `quorate backup keygen`
    #[arg(long, visible_alias = "key", value_name = "FILE", requires = "repository")]
    pub(crate) backup_key: Option<PathBuf>,
    /// Seconds between backups; 0 turns the schedule off [default: 86400]
    #[arg(long, value_name = "SECONDS", requires = "repository")]
    pub(crate) backup_interval: Option<u32>,
    /// Seconds between restore drills; 0 turns them off [default: 604800]
    #[arg(long, value_name = "SECONDS", requires = "repository")]
    pub(crate) drill_interval: Option<u32>,
    /// Restore the state at this time (RFC 3339) instead of the latest
    #[arg(
        long,
        visible_alias = "to-time",
        value_name = "TIME",
        requires = "restore",
        conflicts_with = "backup"
    )]
    #[arg(value_parser = quorate_output::time::parse_time)]
    pub(crate) restore_to_time: Option<UnixMillis>,
    /// Restore this lineage instead of the newest; see `quorate backup list`
    #[arg(long, value_name = "ID", requires = "restore", conflicts_with = "backup")]
    pub(crate) lineage: Option<String>,
    /// Create the first MariaDB cluster from a stopped server's data directory or a prepared backup
    #[arg(long, value_name = "DATADIR", conflicts_with = "restore")]
    pub(crate) adopt: Option<PathBuf>,
}

fn mariadb_count(text: &str) -> Result<u16, String> {
    match text.parse() {
        Ok(count @ (0 | 2..=MARIADB_MAX)) => Ok(count),
        _ => Err(format!("use 2 to {MARIADB_MAX}, or 0 for a lab without MariaDB")),
    }
}

fn raft_profile() -> impl TypedValueParser<Value = RaftProfile> {
    PossibleValuesParser::new(["fast", "balanced", "tolerant"]).try_map(|name| serde_json::from_value(name.into()))
}
