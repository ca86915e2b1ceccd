//! One line of `CLUSTER NODES`: what a node says of another one, or of itself.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::SlotSet;

/// The name that a node gave itself at its first start: 40 hexadecimal digits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(String);

impl NodeId {
    /// Wraps a name; the text is not checked here.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self(name.into())
    }

    /// The whole name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The first eight digits: enough for people.
impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.get(..8).unwrap_or(&self.0))
    }
}

/// What a node is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Serves its slots.
    Master,
    /// Follows a master.
    Replica {
        /// Which.
        of: NodeId,
    },
}

/// Whether a node is taken for dead.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Failing {
    /// No.
    #[default]
    No,
    /// By whoever says so alone (`fail?`).
    Suspected,
    /// By most masters (`fail`).
    Agreed,
}

/// What one node says of another one, or of itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLine {
    /// Whom it is about.
    pub id: NodeId,
    /// `host:port` for clients; none while it is not known (`noaddr`).
    pub address: Option<String>,
    /// The name that it announces (`cluster-announce-hostname`): that of its machine, or of itself.
    #[serde(default)]
    pub host: Option<String>,
    /// The port on which the nodes talk to each other.
    pub bus_port: u16,
    /// Whether it is about the speaker itself.
    pub myself: bool,
    /// What it is.
    pub role: Role,
    /// Whether it is taken for dead.
    pub failing: Failing,
    /// It was met and has not said its name yet.
    pub handshake: bool,
    /// When it last answered the speaker, in milliseconds since 1970 on the speaker's clock; 0 for the speaker itself.
    pub heard_unix_ms: u64,
    /// When the speaker sent it a ping that is still unanswered, on the same clock; 0 if there is none.
    #[serde(default)]
    pub pinged_unix_ms: u64,
    /// The epoch of its claim on its slots: the higher one wins.
    pub config_epoch: u64,
    /// Whether the speaker has a connection to it.
    pub connected: bool,
    /// The slots that it serves.
    pub slots: SlotSet,
    /// Slots that leave it, and where to; known of the speaker only.
    pub migrating: BTreeMap<u16, NodeId>,
    /// Slots that come to it, and where from; known of the speaker only.
    pub importing: BTreeMap<u16, NodeId>,
}

impl NodeLine {
    /// The master that it follows, as the speaker knows it.
    #[must_use]
    pub fn master(&self) -> Option<&NodeId> {
        match &self.role {
            Role::Master => None,
            Role::Replica { of } => Some(of),
        }
    }
}
