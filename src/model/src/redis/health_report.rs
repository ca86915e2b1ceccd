//! The result of checking a cluster's health from one poll.

use serde::{Deserialize, Serialize};

use super::{Members, NodeId, RedisFinding, SlotSet, Step};

/// A master with its slots and replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The master, according to most nodes.
    pub master: NodeId,
    /// The master's `host:port`, if any node knows it.
    pub address: Option<String>,
    /// Whether the master answered the poll.
    #[serde(rename = "answers")]
    pub reachable: bool,
    /// Whether the master also serves clients (`cluster_state:ok`).
    pub serves: bool,
    /// Its slots.
    pub slots: SlotSet,
    /// Its reachable replicas, with their addresses.
    pub replicas: Vec<(NodeId, String)>,
    /// The replica that would take over if the master died now.
    #[serde(default)]
    pub successor: Option<NodeId>,
}

/// The result of checking a cluster's health from one poll.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthReport {
    /// The shards, in slot order.
    pub shards: Vec<Shard>,
    /// Slots whose master serves clients.
    #[serde(rename = "served")]
    pub served_slots: usize,
    /// The findings, most severe first.
    #[serde(rename = "troubles")]
    pub findings: Vec<RedisFinding>,
    /// Every node, for the topology that is stored in Raft. `None` if the poll is too incomplete or inconsistent to
    /// draw conclusions from.
    #[serde(skip)]
    pub members: Option<Members>,
}

impl HealthReport {
    /// The steps of all findings, in order.
    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        self.findings.iter().flat_map(RedisFinding::steps)
    }
}
