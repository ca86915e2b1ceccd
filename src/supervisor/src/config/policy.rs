//! The `policy` section of a MariaDB cluster. A setting with `patience` in its name is a timeout.

use std::time::Duration;

use quorate_model::mariadb::{EmptyAckSet, Policy, ReadFence, RebuildPolicy};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ConfigError;

/// Failover policy. The defaults suit one site with local disks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PolicyConfig {
    /// Duration of the primary's lease to serve clients.
    pub lease_ttl_ms: u64,
    /// Lower bound of the primary's failure detection timeout.
    pub silence_floor_ms: u64,
    /// Upper bound of the primary's failure detection timeout.
    pub silence_cap_ms: u64,
    /// How long the commit path may be stuck, with the replicas cut off, before a failover.
    pub stuck_commit_ms: u64,
    /// How long writes to the primary's disk may stall before a failover.
    pub stalled_disk_ms: u64,
    /// How long a replica may be unavailable before it leaves the ack set.
    pub replica_patience_ms: u64,
    /// Longest freeze of commits in a switchover, after which the switchover is aborted.
    pub freeze_limit_ms: u64,
    /// How long a router may be disconnected before it is removed.
    pub router_patience_ms: u64,
    /// Maximum number of routers tracked by name, whose confirmations a new primary can wait for. With more routers,
    /// a failover from an unreachable primary waits for its lease to expire.
    pub routers_named_max: u32,
    /// Immediate failovers allowed in ten minutes without a confirmed crash; further ones wait until the outage has lasted a few seconds.
    pub flap_budget: u32,
    /// When no replica can acknowledge: `block` commits, or `degrade` to unprotected ones.
    pub empty_ack_set: EmptyAckSetConfig,
    /// When a new primary may serve: `strict` waits for proof that no client can read from the old one; `bounded` does
    /// not.
    pub read_fence: ReadFenceConfig,
    /// What happens to a node that cannot recover by itself (it has diverged, its replication has failed permanently,
    /// or its server does not start): `auto` replaces its data directory with a copy of another node's; `manual` only
    /// reports that a rebuild is needed.
    pub rebuild: RebuildConfig,
}

/// Whether rebuilds start automatically.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RebuildConfig {
    /// The supervisors start them.
    Auto,
    /// An operator starts them with `quorate rebuild`.
    Manual,
}

/// The behaviour when no replica can acknowledge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum EmptyAckSetConfig {
    /// Commits wait: nothing acknowledged can be lost.
    Block,
    /// Commits continue without protection.
    Degrade,
}

/// When a new primary may serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReadFenceConfig {
    /// After proof that no client can read from the old primary.
    Strict,
    /// At once: a reader of the old primary may see data up to one lease old.
    Bounded,
}

impl Default for PolicyConfig {
    fn default() -> Self {
        let policy = Policy::default();
        Self {
            lease_ttl_ms: millis(policy.lease_ttl),
            silence_floor_ms: millis(policy.silence_floor),
            silence_cap_ms: millis(policy.silence_cap),
            stuck_commit_ms: millis(policy.stuck_commit),
            stalled_disk_ms: millis(policy.stalled_disk),
            replica_patience_ms: millis(policy.replica_patience),
            freeze_limit_ms: millis(policy.freeze_limit),
            router_patience_ms: millis(policy.router_patience),
            routers_named_max: policy.routers_named_max,
            flap_budget: policy.flap_budget,
            empty_ack_set: EmptyAckSetConfig::Block,
            read_fence: ReadFenceConfig::Strict,
            rebuild: RebuildConfig::Auto,
        }
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

impl PolicyConfig {
    pub(super) fn policy(&self) -> Policy {
        Policy {
            lease_ttl: Duration::from_millis(self.lease_ttl_ms),
            silence_floor: Duration::from_millis(self.silence_floor_ms),
            silence_cap: Duration::from_millis(self.silence_cap_ms),
            stuck_commit: Duration::from_millis(self.stuck_commit_ms),
            stalled_disk: Duration::from_millis(self.stalled_disk_ms),
            replica_patience: Duration::from_millis(self.replica_patience_ms),
            freeze_limit: Duration::from_millis(self.freeze_limit_ms),
            router_patience: Duration::from_millis(self.router_patience_ms),
            routers_named_max: self.routers_named_max,
            flap_budget: self.flap_budget,
            empty_ack_set: match self.empty_ack_set {
                EmptyAckSetConfig::Block => EmptyAckSet::Block,
                EmptyAckSetConfig::Degrade => EmptyAckSet::Degrade,
            },
            read_fence: match self.read_fence {
                ReadFenceConfig::Strict => ReadFence::Strict,
                ReadFenceConfig::Bounded => ReadFence::Bounded,
            },
            rebuild: match self.rebuild {
                RebuildConfig::Auto => RebuildPolicy::Auto,
                RebuildConfig::Manual => RebuildPolicy::Manual,
            },
        }
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let at_least = |field, value, least, rule| {
            if value < least {
                Err(ConfigError::Policy { field, value, rule })
            } else {
                Ok(())
            }
        };
        at_least(
            "lease_ttl_ms",
            self.lease_ttl_ms,
            500,
            "use at least 500, or short stalls expire the primary's lease",
        )?;
        at_least(
            "silence_floor_ms",
            self.silence_floor_ms,
            300,
            "use at least 300, or short stalls cause failovers",
        )?;
        at_least(
            "silence_cap_ms",
            self.silence_cap_ms,
            self.silence_floor_ms,
            "use at least silence_floor_ms",
        )?;
        at_least(
            "freeze_limit_ms",
            self.freeze_limit_ms,
            50,
            "use at least 50, or no switchover succeeds",
        )?;
        at_least("replica_patience_ms", self.replica_patience_ms, 200, "use at least 200")
    }
}
