//! The agent's configuration.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use quorate_api::tls::TlsFiles;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::mariadb::machine::Settings;

/// Configuration of `quorate agent`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The node, for example `m1`; also the name in its certificate.
    pub node: String,
    /// The cluster id; peers and data directories of another cluster are refused.
    pub cluster: String,
    /// Every supervisor.
    pub supervisors: Vec<Supervisor>,
    /// The proxy port, for routers, other agents and (if allowed) plain clients.
    pub door: Door,
    /// The loopback relay to which this node's replica I/O thread connects.
    pub relay: Relay,
    /// The server and its files.
    pub server: Server,
    /// Certificates of this agent.
    pub tls: TlsFiles,
    /// Folder with the password files `agent`, `replication`, `admin`, `app` and `router`, the same on every node. Without
    /// `router`, routers carry connections through `tunnel` only.
    pub secrets_dir: PathBuf,
    /// Health and metrics over plain HTTP; none unless set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<Metrics>,
    /// Intervals and limits.
    #[serde(default)]
    pub timing: Timing,
    /// Copies of whole data directories, from and to other nodes.
    #[serde(default)]
    pub rebuild: Rebuild,
}

/// A supervisor's address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Supervisor {
    /// `host:port` of its link listener.
    pub address: String,
}

/// The agent's proxy port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Door {
    /// Address to listen on.
    pub listen: SocketAddr,
    /// Admit MySQL clients directly, without TLS or a router. For labs: read guarantees do not cover these clients.
    #[serde(default)]
    pub direct_clients: bool,
    /// Let clients set `sql_log_bin=0`. Their writes reach no replica and are lost at the next change of primary; `doctor` reports
    /// the nodes on which it was used.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_unlogged_writes: bool,
    /// The routers that may connect. By default, any router with a certificate for this cluster. The supervisors have
    /// the same setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routers: Option<BTreeSet<String>>,
    /// Maximum number of connections of all kinds.
    #[serde(default = "default_connections")]
    pub connections_max: u32,
}

const fn default_connections() -> u32 {
    4096
}

/// The loopback replication relay.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Relay {
    /// Loopback address to listen on.
    pub listen: SocketAddr,
}

/// The MariaDB server and its files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Server {
    /// Directory for this node's `data/`, configuration, logs and agent state.
    /// Put it on the data volume; do not use the mount point's own `data`.
    pub home: PathBuf,
    /// The server's unix socket; `mariadbd.sock` in `home` unless set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub socket: Option<PathBuf>,
    /// `server_id` for a new data directory; unique in the cluster, and never used again after a rebuild.
    pub server_id: u32,
    /// Path of `mariadbd`; by default it is searched for in the standard locations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mariadbd: Option<PathBuf>,
    /// Path of `mariadb-install-db`; by default it is searched for in the standard locations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub install_db: Option<PathBuf>,
    /// The system user that runs the server; the agent's own unless set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_as: Option<String>,
    /// A MariaDB option file, absolute or relative to `home`. Its values apply unless they conflict with `sizes`, the memory limit or
    /// an option that failover depends on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub include: Option<PathBuf>,
    /// A freshly initialised data directory (same secrets, never started) to copy instead of initialising again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<PathBuf>,
    /// Sizes.
    #[serde(default)]
    pub sizes: Sizes,
}

/// Sizes of the server. One that is not set comes from `include`, or else has its default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Sizes {
    /// `innodb_buffer_pool_size` in MiB. Default: 48.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buffer_pool_mib: Option<u32>,
    /// `innodb_log_file_size` in MiB. Default: 32.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redo_log_mib: Option<u32>,
    /// `max_connections`. Default: 500.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections_max: Option<u32>,
    /// `max_binlog_size` in MiB. Default: 64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binlog_mib: Option<u32>,
    /// Binlog retention in days, for disconnected replicas. Default: 7.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binlog_days: Option<u32>,
}

/// Copies of whole data directories, from and to other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Rebuild {
    /// Rate limit as the source of a rebuild, in MiB/s after compression. 0: no limit.
    pub bandwidth_mib: u32,
    /// Days that a replaced data directory is kept in `quarantine` below `home`. One with errant transactions is never deleted.
    pub quarantine_days: u32,
    /// GiB that replaced data directories may take together; the oldest are deleted first, with the same exception.
    pub quarantine_gib: u32,
}

impl Default for Rebuild {
    fn default() -> Self {
        Self {
            bandwidth_mib: 64,
            quarantine_days: 14,
            quarantine_gib: 200,
        }
    }
}

/// Health and metrics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Metrics {
    /// Address to listen on.
    pub listen: SocketAddr,
}

/// Intervals and limits, in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Timing {
    /// Longest time between two reports.
    pub report_ms: u64,
    /// Duration of the failsafe lease that this node grants its primary while the supervisors are unreachable. Use the
    /// policy's `lease_ttl_ms`.
    pub failsafe_ttl_ms: u64,
    /// Time without contact from the supervisors after which a primary requests a failsafe lease from its replicas.
    pub failsafe_after_ms: u64,
    /// How long a planned stop waits for another node to take over.
    pub handover_wait_ms: u64,
    /// Delay before the agent restarts a crashed server without an order from the supervisors.
    pub restart_after_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            report_ms: 100,
            failsafe_ttl_ms: 1500,
            failsafe_after_ms: 500,
            handover_wait_ms: 10_000,
            restart_after_ms: 5_000,
        }
    }
}

impl Timing {
    /// Converts these values to the state machine's settings.
    #[must_use]
    pub fn settings(&self) -> Settings {
        let failsafe_ttl = Duration::from_millis(self.failsafe_ttl_ms);
        let policy = quorate_model::mariadb::Policy {
            lease_ttl: failsafe_ttl,
            ..quorate_model::mariadb::Policy::default()
        };
        Settings {
            report_every: Duration::from_millis(self.report_ms),
            failsafe_ttl,
            failsafe_wait: policy.lease_wait(),
            failsafe_after: Duration::from_millis(self.failsafe_after_ms),
            handover_wait: Duration::from_millis(self.handover_wait_ms),
            restart_after: Duration::from_millis(self.restart_after_ms),
            ..Settings::default()
        }
    }
}

impl Config {
    /// Validates the configuration beyond parsing. Each message names the invalid field.
    #[must_use]
    pub fn validation_errors(&self) -> Vec<String> {
        let mut found = Vec::new();
        let label = |text: &str| {
            !text.is_empty() && text.len() <= 63 && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        };
        for (field, value) in [("node", &self.node), ("cluster", &self.cluster)] {
            if !label(value) {
                found.push(format!("{field}: `{value}` must be 1 to 63 letters, digits or `-`"));
            }
        }
        if self.supervisors.is_empty() {
            found.push("supervisors: name at least one".to_owned());
        }
        for (i, supervisor) in self.supervisors.iter().enumerate() {
            if !supervisor.address.contains(':') {
                let address = &supervisor.address;
                found.push(format!("supervisors[{i}].address: `{address}` must be `host:port`"));
            }
        }
        if !self.relay.listen.ip().is_loopback() {
            let listen = self.relay.listen;
            found.push(format!(
                "relay.listen: {listen} is not a loopback address; only this node's server may dial it"
            ));
        }
        if self.server.server_id == 0 {
            found.push("server.server_id: must not be 0".to_owned());
        }
        for (field, value) in [
            ("timing.report_ms", self.timing.report_ms),
            ("timing.failsafe_ttl_ms", self.timing.failsafe_ttl_ms),
            ("timing.failsafe_after_ms", self.timing.failsafe_after_ms),
        ] {
            if value == 0 {
                found.push(format!("{field}: must not be 0"));
            }
        }
        found
    }
}
