//! What a lab shall be.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use quorate_supervisor::config::RaftProfile;

use super::redis::REDIS_MAX;
use super::seaweedfs::VOLUMES_MAX;
use super::spec::{EngineOptions, MARIADB_MAX, RestartDelay};

/// The lab to start.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct UpOptions {
    /// First of the ports to use on 127.0.0.1 [default: a free block is found]
    #[arg(long, value_name = "N")]
    pub(crate) base_port: Option<u16>,
    /// A MariaDB cluster with its own servers and routers; repeat it for several
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Vec<String>,
    /// How many MariaDB servers each cluster has: 0, or 2 to 9
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = mariadb_count)]
    pub(crate) mariadb: u16,
    /// How many routers each cluster has
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=4))]
    pub(crate) routers: u16,
    /// How many servers each Redis Cluster has: 0, or 6 to 12
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=i64::from(REDIS_MAX)))]
    pub(crate) redis: u16,
    /// Encrypt all connections to and between the Redis servers
    #[arg(long, requires = "redis")]
    pub(crate) redis_tls: bool,
    /// How many volume servers each SeaweedFS cluster has, besides masters, filers and S3 gateways: 0, or 3 to 9
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=i64::from(VOLUMES_MAX)))]
    pub(crate) seaweedfs: u16,
    /// Mutual TLS for all calls to and between the servers of SeaweedFS
    #[arg(long, requires = "seaweedfs")]
    pub(crate) seaweedfs_tls: bool,
    /// The same for the content of objects, at gateways and volume servers
    #[arg(long, requires = "seaweedfs_tls")]
    pub(crate) encrypt_content: bool,
    #[command(flatten)]
    pub(crate) engines: EngineOptions,
    /// When a process that died is started again: a delay such as 1s or 250ms, or never
    #[arg(long, value_name = "DELAY", default_value = "1s")]
    pub(crate) restart_delay: RestartDelay,
    /// The supervisors' election timeouts; tolerant avoids needless elections on a busy machine
    #[arg(long, value_name = "PROFILE", default_value = "balanced", value_parser = raft_profile())]
    #[arg(env = "QUORATE_LAB_RAFT_PROFILE", hide_env_values = true)]
    pub(crate) raft_profile: RaftProfile,
    /// How long to wait for the tier to open, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    pub(crate) timeout: u64,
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
