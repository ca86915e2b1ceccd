//! Slots whose sender was replaced amid their move (`slot.torn`).
//!
//! Redis does not tell replicas of moves. A successor that Redis has elected answers that keys which have left do not exist, and takes
//! writes to them that the repair must drop. Only the receiver's flag shows it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::redis::{NodeId, NodeLine};
use tokio::time::Instant;

use crate::map::{Map, Said};

/// For so long the word of a node without slots counts. If it is gone it has no successor, and must not close slots for ever.
const BELIEVED: Duration = Duration::from_secs(5);

/// What masters with open slots last said of themselves, and when.
#[derive(Debug, Default)]
pub(super) struct Moves(BTreeMap<NodeId, (Instant, NodeLine)>);

impl Moves {
    pub(super) fn note(&mut self, said: &Said, now: Instant) {
        let Some(own) = said.nodes.values().find(|line| line.myself) else {
            return;
        };
        if own.master().is_some() || (own.importing.is_empty() && own.migrating.is_empty()) {
            self.0.remove(&own.id);
        } else {
            self.0.insert(own.id.clone(), (now, own.clone()));
        }
    }

    /// Forgets those who have no slots by `map`, and have not been heard for long.
    pub(super) fn expire(&mut self, map: &Map, now: Instant) {
        let has_slots = |id: &NodeId| map.masters().iter().any(|master| master.id == *id);
        self.0
            .retain(|id, (heard, _)| has_slots(id) || now.duration_since(*heard) < BELIEVED);
    }

    /// Whether a node had open slots when it last spoke.
    pub(super) fn involve(&self, node: &NodeId) -> bool {
        self.0.contains_key(node)
    }

    /// The torn slots of `map`. One that was torn `before` stays so until its owner knows of the move: a repair tells the receiver first.
    pub(super) fn torn(&self, map: &Map, before: &Map) -> BTreeSet<u16> {
        let members = self
            .0
            .iter()
            .filter(|(id, _)| map.everybody().any(|node| node.id == **id));
        let imports =
            members.flat_map(|(to, (_, own))| own.importing.iter().map(move |(slot, from)| (*slot, from, to)));
        let torn = imports.filter(|(slot, from, to)| {
            map.owner(*slot).is_some_and(|owner| {
                let knows = self
                    .0
                    .get(&owner.id)
                    .is_some_and(|(_, own)| own.migrating.contains_key(slot));
                owner.id != **to && !knows && (owner.id != **from || before.is_torn(*slot))
            })
        });
        torn.map(|(slot, ..)| slot).collect()
    }
}
