//! The desired configuration of a MariaDB cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{ClusterId, NodeId};

/// The declared cluster: its nodes and its policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSpec {
    /// Deployment id; foreign peers are refused.
    pub cluster: ClusterId,
    /// The display name.
    pub name: String,
    /// The MariaDB nodes.
    pub nodes: BTreeMap<NodeId, NodeSpec>,
    /// The failover and repair policy.
    #[serde(default)]
    pub policy: Policy,
}

impl ClusterSpec {
    /// Describes the differences from the declaration `before`, for the event log.
    pub(crate) fn describe_change(&self, before: Option<&Self>) -> String {
        let mut parts = vec![format!("{} nodes declared", self.nodes.len())];
        if let Some(before) = before {
            let changed = self
                .nodes
                .iter()
                .filter(|(id, node)| before.nodes.get(id) != Some(node));
            parts.extend(changed.map(|(id, node)| format!("{id} at {} with priority {}", node.door, node.priority)));
            let removed = before.nodes.keys().filter(|id| !self.nodes.contains_key(id));
            parts.extend(removed.map(|id| format!("{id} removed")));
            parts.extend((before.name != self.name).then(|| format!("renamed to {}", self.name)));
            parts.extend((before.policy != self.policy).then(|| "new policy".to_owned()));
        }
        parts.join("; ")
    }
}

/// One MariaDB node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeSpec {
    /// `host:port` of its agent's proxy port.
    pub door: String,
    /// Higher is preferred among equally advanced candidates. A node with 0 is never promoted.
    #[serde(default = "default_priority")]
    pub priority: u32,
}

const fn default_priority() -> u32 {
    100
}

/// What to do when the last replica able to acknowledge is lost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EmptyAckSet {
    /// Commits wait: nothing acknowledged can be lost.
    #[default]
    Block,
    /// Commits continue unprotected. Until a replica joins the ack set again, no replica is promoted automatically.
    Degrade,
}

/// What a new primary waits for before it serves clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReadFence {
    /// The old agent's confirmation, or every router's, or the end of the lease.
    #[default]
    Strict,
    /// Nothing: a reader of the old primary may see data up to one lease old.
    Bounded,
}

/// Whether a node that cannot recover by itself is rebuilt automatically.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RebuildPolicy {
    /// The supervisors start the rebuild.
    #[default]
    Auto,
    /// An operator starts the rebuild; the supervisors only report that it is needed.
    Manual,
}

impl RebuildPolicy {
    /// The default is not serialised, because supervisors that predate this field reject unknown fields.
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The cluster's declared policy. Durations are written in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Policy {
    /// The duration of a primary's lease to serve clients.
    #[serde(rename = "lease_ttl_ms", with = "millis")]
    pub lease_ttl: Duration,
    /// The lower bound of the adaptive timeout after which a silent primary is suspected.
    #[serde(rename = "silence_floor_ms", with = "millis")]
    pub silence_floor: Duration,
    /// The upper bound of that timeout.
    #[serde(rename = "silence_cap_ms", with = "millis")]
    pub silence_cap: Duration,
    /// How long the commit path may be stuck, with replicas cut off, before a failover.
    #[serde(rename = "stuck_commit_ms", with = "millis")]
    pub stuck_commit: Duration,
    /// How long the primary's disk may not take a write before a failover.
    #[serde(rename = "stalled_disk_ms", with = "millis")]
    pub stalled_disk: Duration,
    /// How long a replica may be unavailable before it leaves the ack set.
    #[serde(rename = "replica_patience_ms", with = "millis")]
    pub replica_patience: Duration,
    /// The longest that a switchover may freeze commits before it is aborted.
    #[serde(rename = "freeze_limit_ms", with = "millis")]
    pub freeze_limit: Duration,
    /// How long a router may be silent before it is no longer admitted.
    #[serde(rename = "router_patience_ms", with = "millis")]
    pub router_patience: Duration,
    /// The most routers that are admitted by name, so that a new primary can wait for each. With more, router changes
    /// are not committed, and a new primary waits for the old lease to expire unless the old primary is known to be
    /// dead.
    #[serde(skip_serializing_if = "is_default_named_max")]
    pub routers_named_max: u32,
    /// The failovers without proof of death that start immediately, per ten minutes. Beyond this, an outage must first
    /// last a few seconds. Failovers after a proven death are never delayed.
    pub flap_budget: u32,
    /// The behaviour when no replica can acknowledge.
    pub empty_ack_set: EmptyAckSet,
    /// The condition that a new primary waits for before it serves.
    pub read_fence: ReadFence,
    /// The behaviour when a node cannot recover by itself.
    #[serde(skip_serializing_if = "RebuildPolicy::is_default")]
    pub rebuild: RebuildPolicy,
}

/// Default of [`Policy::routers_named_max`].
const DEFAULT_ROUTERS_NAMED_MAX: u32 = 64;

/// The default is not serialised, for older supervisors: see [`FORMAT`](crate::FORMAT).
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_default_named_max(max: &u32) -> bool {
    *max == DEFAULT_ROUTERS_NAMED_MAX
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            lease_ttl: Duration::from_millis(1500),
            silence_floor: Duration::from_millis(450),
            silence_cap: Duration::from_millis(2000),
            stuck_commit: Duration::from_millis(1000),
            stalled_disk: Duration::from_millis(1500),
            replica_patience: Duration::from_millis(1000),
            freeze_limit: Duration::from_millis(500),
            router_patience: Duration::from_secs(60),
            routers_named_max: DEFAULT_ROUTERS_NAMED_MAX,
            flap_budget: 10,
            empty_ack_set: EmptyAckSet::Block,
            read_fence: ReadFence::Strict,
            rebuild: RebuildPolicy::Auto,
        }
    }
}

impl Policy {
    /// How long a grantor waits until every lease that it granted has ended on the holder's clock, given clocks
    /// that drift by at most 1 %: `TTL·(1+ρ)/(1−ρ) + 50 ms`.
    #[must_use]
    pub fn lease_wait(&self) -> Duration {
        let micros = self.lease_ttl.as_micros().saturating_mul(101).div_ceil(99);
        Duration::from_micros(u64::try_from(micros).unwrap_or(u64::MAX)).saturating_add(Duration::from_millis(50))
    }
}

mod millis {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(span: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u64(u64::try_from(span.as_millis()).unwrap_or(u64::MAX))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        u64::deserialize(from).map(Duration::from_millis)
    }
}
