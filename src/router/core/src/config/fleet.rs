//! Settings of the read/write splitting port (`rw`): read routing and connection pooling.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where reads go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Reads {
    /// Maximum replication lag of a replica that serves reads; read consistency still applies.
    /// Lag is measured to within twice `monitor_ms`, so a lower limit may exclude every replica.
    #[schemars(range(min = 1, max = 3_600_000))]
    pub max_lag_ms: u64,
    /// Whether the primary takes reads.
    pub primary: ReadPrimary,
    /// How often each server's position is read.
    #[schemars(range(min = 10, max = 60_000))]
    pub monitor_ms: u64,
    /// Read consistency level; a session overrides it with `SET @quorate_causal_reads`. The default is `cluster`.
    #[serde(skip_serializing_if = "is_default_level")]
    pub causal: CausalLevel,
    /// Longest wait of a read for a replica to catch up with the session; then it goes to the primary. Also how long a read
    /// at level `cluster` waits for a failover.
    #[schemars(range(min = 1, max = 60_000))]
    pub causal_wait_ms: u64,
    /// At the levels `cluster` and `strict`, statements that usually take less than this run on the primary, which is faster than
    /// waiting for a replica. The default is 2; 0 sends them to replicas too.
    #[serde(skip_serializing_if = "is_default_light")]
    pub light_ms: u64,
}

const LIGHT_MS: u64 = 2;

// Generated files omit these defaults, so that the previous release can still read them after a rollback.
fn is_default_level(level: &CausalLevel) -> bool {
    *level == CausalLevel::default()
}

const fn is_default_light(light_ms: &u64) -> bool {
    *light_ms == LIGHT_MS
}

/// Read consistency level.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CausalLevel {
    /// No guarantee: reads may be stale.
    None,
    /// Reads see the session's acknowledged writes and everything it has already read.
    Session,
    /// Reads see every write acknowledged through this router.
    Global,
    /// Every write acknowledged before the read began, through any router. Falls back to `session` while there is no primary.
    #[default]
    Cluster,
    /// As `cluster`, but reads wait while there is no primary.
    Strict,
}

/// Whether the primary takes reads outside of transactions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReadPrimary {
    /// Only when the route table has no replica. Otherwise a read is held until a replica is eligible, for up to
    /// `limits.hold_wait_ms`.
    Never,
    /// When no replica is eligible.
    #[default]
    Fallback,
    /// Like a replica.
    Share,
}

impl Default for Reads {
    fn default() -> Self {
        Self {
            max_lag_ms: 1000,
            primary: ReadPrimary::Fallback,
            monitor_ms: 100,
            causal: CausalLevel::default(),
            causal_wait_ms: 1000,
            light_ms: LIGHT_MS,
        }
    }
}

impl Reads {
    /// The lag beyond which a replica gets no reads.
    pub const fn max_lag(&self) -> Duration {
        Duration::from_millis(self.max_lag_ms)
    }

    /// The interval between polls of a server.
    pub const fn monitor_interval(&self) -> Duration {
        Duration::from_millis(self.monitor_ms)
    }

    /// How long a read waits for a replica to catch up.
    pub const fn causal_wait(&self) -> Duration {
        Duration::from_millis(self.causal_wait_ms)
    }

    /// Reads that usually take less than this run on the primary instead of waiting for a replica.
    pub const fn light_read_threshold(&self) -> Duration {
        Duration::from_millis(self.light_ms)
    }

    /// The first invalid field, and its problem.
    pub fn invalid_field(&self) -> Option<(&'static str, String)> {
        if !(1..=3_600_000).contains(&self.max_lag_ms) {
            let problem = format!("is {}; it must be 1 to 3600000", self.max_lag_ms);
            return Some(("reads.max_lag_ms", problem));
        }
        if !(10..=60_000).contains(&self.monitor_ms) {
            let problem = format!("is {}; it must be 10 to 60000", self.monitor_ms);
            return Some(("reads.monitor_ms", problem));
        }
        if !(1..=60_000).contains(&self.causal_wait_ms) {
            let problem = format!("is {}; it must be 1 to 60000", self.causal_wait_ms);
            return Some(("reads.causal_wait_ms", problem));
        }
        None
    }
}

/// How connections to servers are shared between sessions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Pooling {
    /// Maximum number of connections per server, idle ones included. Beyond it, sessions share them per statement.
    #[schemars(range(min = 1, max = 100_000))]
    pub max_backends: usize,
    /// Maximum number of sessions that wait for a connection to one server.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub waiters_max: usize,
    /// Longest wait for a connection to a server.
    #[schemars(range(min = 1))]
    pub wait_ms: u64,
    /// Maximum number of idle connections per server; 0 disables pooling.
    #[schemars(range(max = 100_000))]
    pub idle_max: usize,
    /// Maximum number of idle connections in total.
    #[schemars(range(max = 1_000_000))]
    pub idle_total: usize,
    /// How long an idle connection is kept.
    #[schemars(range(min = 1))]
    pub keep_ms: u64,
    /// How long an unpinned session keeps its connection after a statement while no other session needs one.
    pub idle_ms: u64,
}

impl Default for Pooling {
    fn default() -> Self {
        Self {
            max_backends: 512,
            waiters_max: 4096,
            wait_ms: 10_000,
            idle_max: 64,
            idle_total: 256,
            keep_ms: 60_000,
            idle_ms: 5_000,
        }
    }
}

impl Pooling {
    /// How long a session waits for a pooled connection.
    pub const fn wait(&self) -> Duration {
        Duration::from_millis(self.wait_ms)
    }

    /// How long an idle connection is kept.
    pub const fn idle_connection_ttl(&self) -> Duration {
        Duration::from_millis(self.keep_ms)
    }

    /// How long an unpinned session keeps its connection after a statement while no other session needs one.
    pub const fn idle(&self) -> Duration {
        Duration::from_millis(self.idle_ms)
    }

    /// The first invalid field, and its problem.
    pub fn invalid_field(&self) -> Option<(&'static str, String)> {
        if !(1..=100_000).contains(&self.max_backends) {
            let problem = format!("is {}; it must be 1 to 100000", self.max_backends);
            return Some(("pool.max_backends", problem));
        }
        if !(1..=1_000_000).contains(&self.waiters_max) {
            let problem = format!("is {}; it must be 1 to 1000000", self.waiters_max);
            return Some(("pool.waiters_max", problem));
        }
        for (field, value) in [("pool.wait_ms", self.wait_ms), ("pool.keep_ms", self.keep_ms)] {
            if value == 0 {
                return Some((field, "is 0; no session could ever get a connection".to_owned()));
            }
        }
        None
    }
}
