//! What an examination found.

use serde::{Deserialize, Serialize};

use super::{Members, NodeId, SlotSet, Step, Trouble};

/// A master and those that follow it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The master, as most say.
    pub master: NodeId,
    /// `host:port` of it; none if nobody knows.
    pub address: Option<String>,
    /// Whether it answers.
    pub answers: bool,
    /// Whether it answers clients too, and does not take the cluster for down.
    pub serves: bool,
    /// Its slots.
    pub slots: SlotSet,
    /// Its replicas that answer, with their addresses.
    pub replicas: Vec<(NodeId, String)>,
    /// The replica that would take over if the master died now.
    #[serde(default)]
    pub successor: Option<NodeId>,
}

/// What an examination found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Examination {
    /// Who serves what.
    pub shards: Vec<Shard>,
    /// Slots whose master serves clients.
    pub served: usize,
    /// What is wrong, worst first.
    pub troubles: Vec<Trouble>,
    /// Every node, for the committed map. None from a view that nothing may be concluded from.
    #[serde(skip)]
    pub members: Option<Members>,
}

impl Examination {
    /// Everything that can be done now, in order.
    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        self.troubles.iter().flat_map(Trouble::steps)
    }
}
