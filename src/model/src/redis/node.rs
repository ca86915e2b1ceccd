//! One line of `CLUSTER NODES`: a node's view of another node or of itself.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::SlotSet;

/// The ID that a node generates at its first start: 40 hexadecimal digits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(String);

impl NodeId {
    /// Wraps an ID without validating it.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self(name.into())
    }

    /// The full ID.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Shows the first eight digits, which are enough for messages.
impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.get(..8).unwrap_or(&self.0))
    }
}

/// A node's replication role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Serves its slots.
    Master,
    /// Replicates a master.
    Replica {
        /// The master.
        of: NodeId,
    },
}

/// A node's failure flag.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureFlag {
    /// Not flagged.
    #[default]
    No,
    /// Suspected by the reporting node alone (`fail?`).
    Suspected,
    /// Confirmed by a majority of the masters (`fail`).
    #[serde(rename = "agreed")]
    Confirmed,
}

/// The reporting node's view of another node or of itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLine {
    /// The node that this line describes.
    pub id: NodeId,
    /// `host:port` for clients; none while it is not known (`noaddr`).
    pub address: Option<String>,
    /// The name that it announces (`cluster-announce-hostname`), either its machine's or its own.
    #[serde(default)]
    pub host: Option<String>,
    /// The cluster bus port.
    pub bus_port: u16,
    /// Whether this line describes the reporting node.
    pub myself: bool,
    /// Its replication role.
    pub role: Role,
    /// Its failure flag.
    pub failing: FailureFlag,
    /// Whether its handshake is unfinished, so that its real ID is not known yet.
    pub handshake: bool,
    /// The time of its last pong, in Unix milliseconds on the reporting node's clock; 0 for the reporting node itself.
    #[serde(rename = "heard_unix_ms")]
    pub pong_unix_ms: u64,
    /// The time of a ping to it that is still unanswered, on the same clock; 0 if there is none.
    #[serde(default)]
    pub pinged_unix_ms: u64,
    /// The epoch of its claim on its slots. The higher epoch wins a conflict.
    pub config_epoch: u64,
    /// Whether the reporting node has a cluster bus connection to it.
    pub connected: bool,
    /// The slots that it serves.
    pub slots: SlotSet,
    /// Slots migrating from it, with their targets. Only set for the reporting node.
    pub migrating: BTreeMap<u16, NodeId>,
    /// Slots migrating to it, with their sources. Only set for the reporting node.
    pub importing: BTreeMap<u16, NodeId>,
}

impl NodeLine {
    /// The master that it replicates, according to the reporting node.
    #[must_use]
    pub fn master(&self) -> Option<&NodeId> {
        match &self.role {
            Role::Master => None,
            Role::Replica { of } => Some(of),
        }
    }
}
