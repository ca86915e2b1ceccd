//! Slot migrations.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{NodeId, SlotSet};

/// A migration of slots and their keys from one master to another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotMigration {
    /// The source master.
    pub from: NodeId,
    /// The target master.
    pub to: NodeId,
    /// The slots to migrate.
    pub slots: SlotSet,
}

impl fmt::Display for SlotMigration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, slots } = self;
        write!(f, "{} slots go from {from} to {to}: {slots}", slots.len())
    }
}
