//! The `redis` section of the router's configuration. Each entry is parsed into a `RedisSide`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use quorate_api::redis::RedisTls;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::memory;

/// Bounds of the default total. The upper one leaves room for Redis's largest value, 512 MiB, in both directions.
const TOTAL_BUFFER_MIN_MIB: usize = 64;
const TOTAL_BUFFER_MAX_MIB: usize = 2048;
/// The first replicated write to a master waits while the router connects to its replicas.
const REPLICATED_WAIT_MIN_MS: u64 = 100;

/// A Redis or Valkey cluster, presented to clients as a single server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisSide {
    /// `host:port` of seed nodes; one reachable node is enough to discover the others.
    pub nodes: Vec<String>,
    /// The cluster's name in the supervisors' configuration. With it the router finds the cluster even if all of `nodes` were replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Listener for persistent data: during a failover, commands wait for the new master.
    #[serde(default = "default_listen")]
    pub listen: SocketAddr,
    /// When a write at `listen` is acknowledged. It does not apply to `cache`.
    #[serde(default, skip_serializing_if = "Durability::is_default")]
    pub durability: Durability,
    /// Listener for cache data: while a master is down, commands return a miss immediately. None unless set.
    #[serde(default)]
    pub cache: Option<SocketAddr>,
    /// ACL user for topology discovery; `default` unless set. It needs `CLUSTER NODES`, `COMMAND` and `INFO`. Clients log in themselves.
    #[serde(default)]
    pub user: Option<String>,
    /// File with its password on one line.
    #[serde(default)]
    pub password_file: Option<PathBuf>,
    /// Encrypted connections to the nodes. Clients may encrypt theirs if the router has `client_tls`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<RedisTls>,
    /// Longest wait of a command for a master. With `durability: replicated`, also for an eligible replica and for its confirmation.
    #[serde(default = "default_wait_ms")]
    pub wait_ms: u64,
    /// Timeout after which a command at `cache` returns a miss.
    #[serde(default = "default_cache_wait_ms")]
    #[schemars(range(min = 1))]
    pub cache_wait_ms: u64,
    /// TTL in seconds for keys that are created through `cache` without one; 0: none.
    #[serde(default)]
    pub cache_keep_s: u64,
    /// Most MiB of requests, replies and messages buffered for one client, and so the largest value. A client beyond it is
    /// disconnected. Default: three quarters of `total_buffer_mib`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub client_buffer_mib: Option<usize>,
    /// Most MiB buffered for all Redis clients together. Beyond it, the clients that hold the most are disconnected. Default: half of
    /// the router's memory limit, from 64 to 2048, and at least `client_buffer_mib`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub total_buffer_mib: Option<usize>,
    /// Which clients of `listen` read from replicas.
    #[serde(default, skip_serializing_if = "ReplicaReads::is_default")]
    pub replica_reads: ReplicaReads,
    /// Which clients of `cache` read from replicas.
    #[serde(default, skip_serializing_if = "ReplicaReads::is_default")]
    pub cache_replica_reads: ReplicaReads,
    /// What happens to a script that declares no keys.
    #[serde(default, skip_serializing_if = "KeylessScripts::is_default")]
    pub keyless_scripts: KeylessScripts,
}

/// What happens to a script or function that declares no keys. It runs on one master, which has only part of the keys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeylessScripts {
    /// It may use that master's keys.
    #[default]
    Allow,
    /// It fails as soon as it tries to read or write a key.
    Guard,
}

impl KeylessScripts {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// When a write is acknowledged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Durability {
    /// When the master has executed it. A failover can lose it. The default.
    #[default]
    Asynchronous,
    /// When the replica that would be promoted has it too. Writes fail while a master has no eligible replica.
    Replicated,
}

impl Durability {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Which clients read from replicas. These reads may miss the last half second of writes, including the client's own.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReplicaReads {
    /// No client.
    Never,
    /// Clients that have sent `READONLY`. The default.
    #[default]
    OptIn,
    /// All clients that have not sent `READWRITE`.
    OptOut,
}

impl ReplicaReads {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Whether a client may read from replicas, given whether it last sent `READONLY` (true), `READWRITE` (false), or
    /// neither.
    pub fn allows(self, read_only: Option<bool>) -> bool {
        self != Self::Never && read_only.unwrap_or(self == Self::OptOut)
    }
}

const fn default_listen() -> SocketAddr {
    SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 6379)
}

const fn default_wait_ms() -> u64 {
    3000
}

const fn default_cache_wait_ms() -> u64 {
    50
}

impl RedisSide {
    /// The default settings for these nodes.
    #[must_use]
    pub const fn with_defaults(nodes: Vec<String>, listen: SocketAddr) -> Self {
        Self {
            nodes,
            cluster: None,
            listen,
            durability: Durability::Asynchronous,
            cache: None,
            user: None,
            password_file: None,
            tls: None,
            wait_ms: default_wait_ms(),
            cache_wait_ms: default_cache_wait_ms(),
            cache_keep_s: 0,
            client_buffer_mib: None,
            total_buffer_mib: None,
            replica_reads: ReplicaReads::OptIn,
            cache_replica_reads: ReplicaReads::OptIn,
            keyless_scripts: KeylessScripts::Allow,
        }
    }

    /// How long a command may wait for a master.
    pub const fn wait(&self) -> Duration {
        Duration::from_millis(self.wait_ms)
    }

    /// How long a command on the cache listener may wait before it returns a miss.
    pub const fn cache_wait(&self) -> Duration {
        Duration::from_millis(self.cache_wait_ms)
    }

    /// The TTL that the cache listener gives to keys, if any.
    pub const fn cache_default_ttl(&self) -> Option<Duration> {
        match self.cache_keep_s {
            0 => None,
            seconds => Some(Duration::from_secs(seconds)),
        }
    }

    /// The buffer limits for one client and for all, in MiB.
    pub fn buffer_limits(&self) -> (usize, usize) {
        self.buffer_limits_for(*memory::LIMIT_MIB)
    }

    fn buffer_limits_for(&self, memory_mib: usize) -> (usize, usize) {
        let share = (memory_mib / 2).clamp(TOTAL_BUFFER_MIN_MIB, TOTAL_BUFFER_MAX_MIB);
        let default = share.max(self.client_buffer_mib.unwrap_or_default());
        let total = self.total_buffer_mib.unwrap_or(default);
        (self.client_buffer_mib.unwrap_or(total - total / 4), total)
    }

    /// The first invalid field, and its problem.
    pub fn invalid_field(&self) -> Option<(&'static str, String)> {
        if self.nodes.is_empty() {
            return Some(("redis.nodes", "is empty; name `host:port` of some nodes".to_owned()));
        }
        let is_host_port = |node: &&String| {
            let (host, port) = node.rsplit_once(':').unwrap_or_default();
            !host.is_empty() && port.parse::<u16>().is_ok()
        };
        if let Some(node) = self.nodes.iter().find(|node| !is_host_port(node)) {
            return Some(("redis.nodes", format!("has `{node}`, which is not `host:port`")));
        }
        if self.cache == Some(self.listen) && self.listen.port() != 0 {
            return Some((
                "redis.cache",
                format!("{} is `redis.listen` too; give each a port", self.listen),
            ));
        }
        if self.durability == Durability::Replicated && self.wait_ms < REPLICATED_WAIT_MIN_MS {
            let problem = format!(
                "is {}; `durability: replicated` needs at least {REPLICATED_WAIT_MIN_MS}",
                self.wait_ms
            );
            return Some(("redis.wait_ms", problem));
        }
        let (client, total) = self.buffer_limits();
        if total == 0 {
            return Some(("redis.total_buffer_mib", "is 0; it must be at least 1".to_owned()));
        }
        if !(1..=total).contains(&client) {
            let problem = format!("is {client}; it must be between 1 and `redis.total_buffer_mib`, which is {total}");
            return Some(("redis.client_buffer_mib", problem));
        }
        (self.cache_wait_ms == 0).then(|| {
            let problem = "is 0; every cache request would time out".to_owned();
            ("redis.cache_wait_ms", problem)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_buffer_limits_follow_the_memory_limit() {
        let mut side = RedisSide::with_defaults(Vec::new(), default_listen());
        let limits = [0, 256, 65_536].map(|mib| side.buffer_limits_for(mib));
        assert_eq!(limits, [(48, 64), (96, 128), (1536, 2048)]);
        side.client_buffer_mib = Some(200);
        assert_eq!(side.buffer_limits_for(256), (200, 200));
    }

    #[test]
    fn invalid_settings_are_named() {
        let side = |nodes: &[&str]| {
            let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
            RedisSide::with_defaults(nodes, default_listen())
        };
        assert_eq!(side(&["db1:6379"]).invalid_field(), None);
        assert_eq!(side(&[]).invalid_field().unwrap().0, "redis.nodes");
        assert_eq!(side(&["db1"]).invalid_field().unwrap().0, "redis.nodes");
        for client_buffer_mib in [Some(0), Some(129)] {
            let side = RedisSide {
                client_buffer_mib,
                total_buffer_mib: Some(128),
                ..side(&["db1:6379"])
            };
            assert_eq!(side.invalid_field().unwrap().0, "redis.client_buffer_mib");
        }
        let mut no_wait = side(&["db1:6379"]);
        (no_wait.durability, no_wait.wait_ms) = (Durability::Replicated, 0);
        assert_eq!(no_wait.invalid_field().unwrap().0, "redis.wait_ms");
        let mut twice = side(&["db1:6379"]);
        twice.cache = Some(twice.listen);
        assert_eq!(twice.invalid_field().unwrap().0, "redis.cache");
    }
}
