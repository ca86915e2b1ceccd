//! Redis Clusters in the configuration.

use std::path::PathBuf;
use std::time::Duration;

use quorate_api::redis::RedisTls;
use quorate_model::redis::{Grace, Policy, Spec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A supervised Redis or Valkey cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisConfig {
    /// `host:port` of its nodes. One reachable node is enough to discover the others.
    pub nodes: Vec<String>,
    /// User to log in as; unless set, `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// File with the password; re-read every few seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PathBuf>,
    /// Encrypted connections to its nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<RedisTls>,
    /// Whether supervisors and agents fail over and repair automatically.
    #[serde(default)]
    pub repair: RepairConfig,
    /// What happens when a master is dead and no replica has all of its data.
    #[serde(default, skip_serializing_if = "RedisPolicy::is_store")]
    pub policy: RedisPolicy,
    /// How long a repair waits when the finding may be an operator's work in progress.
    #[serde(default, skip_serializing_if = "RedisGrace::is_default")]
    pub grace: RedisGrace,
}

impl RedisConfig {
    /// The settings that are replicated.
    #[must_use]
    pub fn spec(&self) -> Spec {
        Spec {
            automatic: self.repair == RepairConfig::Automatic,
            policy: self.policy.into(),
            grace: self.grace.into(),
            nodes: self.nodes.len(),
        }
    }
}

/// How long automatic repairs wait after a finding appears, in seconds. Outages are repaired without waiting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RedisGrace {
    /// For a slot migration that has stopped.
    pub open_slot_s: u32,
    /// For slots without an owner, and for an empty master while another master has no replica.
    pub unassigned_s: u32,
    /// For findings that affect no client.
    pub harmless_s: u32,
}

impl RedisGrace {
    /// Earlier releases refuse the key, so defaults are not written.
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Default for RedisGrace {
    fn default() -> Self {
        let seconds = |period: Duration| u32::try_from(period.as_secs()).unwrap_or(u32::MAX);
        let grace = Grace::default();
        Self {
            open_slot_s: seconds(grace.open_slot),
            unassigned_s: seconds(grace.unassigned),
            harmless_s: seconds(grace.harmless),
        }
    }
}

impl From<RedisGrace> for Grace {
    fn from(grace: RedisGrace) -> Self {
        Self {
            open_slot: Duration::from_secs(grace.open_slot_s.into()),
            unassigned: Duration::from_secs(grace.unassigned_s.into()),
            harmless: Duration::from_secs(grace.harmless_s.into()),
        }
    }
}

/// Whether durability or availability takes priority when a shard is lost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RedisPolicy {
    /// Its slots stay unavailable until the data is back or an operator intervenes.
    #[default]
    Store,
    /// After five seconds its slots are served again with whatever is left, or empty.
    Cache,
}

impl RedisPolicy {
    /// Whether it is the default, which older versions have too.
    #[must_use]
    pub const fn is_store(&self) -> bool {
        matches!(self, Self::Store)
    }
}

impl From<RedisPolicy> for Policy {
    fn from(policy: RedisPolicy) -> Self {
        match policy {
            RedisPolicy::Store => Self::Store,
            RedisPolicy::Cache => Self::Cache,
        }
    }
}

/// Who repairs a cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RepairConfig {
    /// The leading supervisor, once another supervisor confirms the finding.
    #[default]
    Automatic,
    /// The operator; supervisors only report findings.
    Manual,
}
