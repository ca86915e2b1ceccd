//! Which replicas must not be promoted, whatever a single poll shows.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::NodeId;

/// The committed restrictions on promotions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Eligibility {
    /// Replicas that fell behind their master and have not been seen to catch up.
    pub lagging: BTreeSet<NodeId>,
    /// Nodes in maintenance mode.
    pub maintenance: BTreeSet<NodeId>,
}

/// Why [`Eligibility`] rules a node out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Exclusion {
    /// It is recorded as lagging, and the observer cannot tell by how much.
    Lagging,
    /// It is in maintenance mode.
    Maintenance,
}
