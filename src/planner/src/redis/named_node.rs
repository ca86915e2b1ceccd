//! A node as findings and refusals identify it.

use quorate_model::redis::NodeId;

/// A node with its address at the time of the poll.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedNode {
    /// Its ID.
    pub id: NodeId,
    /// Its `host:port`, if any node knows it.
    pub address: Option<String>,
}
