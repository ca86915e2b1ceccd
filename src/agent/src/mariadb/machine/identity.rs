//! The identity under which an agent reports.

use quorate_model::{Incarnation, NodeId};

/// The identity of the node and its data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The node.
    pub node: NodeId,
    /// Its data directory.
    pub incarnation: Incarnation,
    /// The `server_id` it writes under.
    pub server_id: u32,
}
