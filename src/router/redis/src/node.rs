//! The identity of a Redis process, as the slot map records it.

use quorate_model::redis::NodeId;

/// A node that requests can be sent to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) address: String,
    /// The config epoch of its claim on its slots.
    pub(crate) epoch: u64,
    /// Its run ID; empty if the node itself has not been polled.
    pub(crate) run_id: String,
}
