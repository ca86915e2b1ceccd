//! Detects torn slots: those whose source master was replaced during their migration (`slot.torn`).
//!
//! Redis does not replicate migration state. A successor that Redis elected reports already migrated keys as missing,
//! and accepts writes to them that the repair must drop. Only the target's `importing` flag reveals this.
//!
//! Inputs: each master's own line in `CLUSTER NODES`. Rule: a slot is torn if a node imports it from a master other
//! than its owner, and the owner is not migrating it. Invariant: no request is routed to a slot that is known to be
//! torn.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::redis::{NodeId, NodeLine};
use tokio::time::Instant;

use crate::map::{NodeReport, SlotMap};

/// How long the report of a node without slots stays valid. Such a node has no successor if it is lost, and must not
/// block slots forever.
const REPORT_TTL: Duration = Duration::from_secs(5);

/// The last self-report of each master that has open slots, and when it was received.
#[derive(Debug, Default)]
pub(super) struct Migrations(BTreeMap<NodeId, (Instant, NodeLine)>);

impl Migrations {
    pub(super) fn note(&mut self, report: &NodeReport, now: Instant) {
        let Some(own) = report.nodes.values().find(|line| line.myself) else {
            return;
        };
        if own.master().is_some() || (own.importing.is_empty() && own.migrating.is_empty()) {
            self.0.remove(&own.id);
        } else {
            self.0.insert(own.id.clone(), (now, own.clone()));
        }
    }

    /// Drops the reports of nodes that own no slots in `map` and have been silent for `REPORT_TTL`.
    pub(super) fn expire(&mut self, map: &SlotMap, now: Instant) {
        let has_slots = |id: &NodeId| map.masters().iter().any(|master| master.id == *id);
        self.0
            .retain(|id, (received_at, _)| has_slots(id) || now.duration_since(*received_at) < REPORT_TTL);
    }

    /// Whether a node had open slots in its last report.
    pub(super) fn has_open_slots(&self, node: &NodeId) -> bool {
        self.0.contains_key(node)
    }

    /// The torn slots of `map`. A slot that was torn in `before` stays torn until its owner reports the migration,
    /// because a repair updates the target first.
    pub(super) fn torn(&self, map: &SlotMap, before: &SlotMap) -> BTreeSet<u16> {
        let members = self
            .0
            .iter()
            .filter(|(id, _)| map.all_nodes().any(|node| node.id == **id));
        let imports =
            members.flat_map(|(to, (_, own))| own.importing.iter().map(move |(slot, from)| (*slot, from, to)));
        let torn = imports.filter(|(slot, from, to)| {
            map.owner(*slot).is_some_and(|owner| {
                let owner_is_migrating = self
                    .0
                    .get(&owner.id)
                    .is_some_and(|(_, own)| own.migrating.contains_key(slot));
                owner.id != **to && !owner_is_migrating && (owner.id != **from || before.is_torn(*slot))
            })
        });
        torn.map(|(slot, ..)| slot).collect()
    }
}
