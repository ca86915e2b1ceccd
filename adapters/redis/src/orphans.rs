//! Keys at a master that does not own their slot. Redis tells of them only when it is asked, slot by slot.

use futures_util::future::join_all;
use quorate_model::redis::{NodeId, Role, SLOTS, Sight, Sights, SlotSet};

use crate::client::ANSWER_MAX;
use crate::line::{Line, views};
use crate::{Client, StepError};

impl Client {
    /// Adds to each master's `orphans` the slots of [broken moves](broken) that it has keys of. One that does not tell has none.
    pub(crate) async fn find_orphans(&self, sights: &mut Sights) {
        let slots = broken(sights);
        if slots.is_empty() {
            return;
        }
        let seen = &*sights;
        let masters = views(seen).filter(|view| view.master().is_none());
        let asked = masters.map(async |view| {
            let own = &view.own()?.slots;
            let slots: Vec<u16> = slots.iter().filter(|slot| !own.contains(*slot)).collect();
            let mut line = self.line(&view.id, seen, ANSWER_MAX).await.ok()?;
            Some((view.id.clone(), line.filled(&slots).await.ok()?))
        });
        for (id, found) in join_all(asked).await.into_iter().flatten() {
            for sight in sights.values_mut() {
                if let Sight::Answers(view) = sight
                    && view.id == id
                {
                    found.ranges().for_each(|range| view.orphans.insert(range));
                }
            }
        }
    }
}

/// Slots that leave for a node that does not answer, or are expected from nobody who sends them.
fn broken(sights: &Sights) -> SlotSet {
    if views(sights).any(|view| view.moving) {
        return SlotSet::default();
    }
    let masters = || views(sights).filter_map(|view| view.own().filter(|own| own.role == Role::Master));
    let answers = |node: &NodeId| views(sights).any(|view| view.id == *node);
    let leaving = masters().flat_map(|own| &own.migrating);
    let leaving = leaving.filter(|(_, to)| !answers(to)).map(|(slot, _)| slot);
    let expected = masters().flat_map(|own| own.importing.keys());
    let expected = expected.filter(|slot| masters().all(|own| !own.migrating.contains_key(slot)));
    leaving.chain(expected).copied().collect()
}

impl Line {
    /// Marks the slots of others that a new master has keys of as arriving, as Redis does at a start. `slots` are its own.
    ///
    /// If both masters of a move are replaced, these keys are all that is left of it.
    pub(crate) async fn mark_orphans(&mut self, slots: &SlotSet) -> Result<(), StepError> {
        let others: Vec<u16> = (0..SLOTS).filter(|slot| !slots.contains(*slot)).collect();
        let found = self.filled(&others).await?;
        if found.is_empty() {
            return Ok(());
        }
        let known = self.nodes().await?;
        let own = known.values().find(|line| line.myself);
        let is_marked = |slot: &u16| own.is_some_and(|own| own.importing.contains_key(slot));
        for owner in known.values().filter(|line| !line.myself) {
            let theirs = found
                .iter()
                .filter(|slot| owner.slots.contains(*slot) && !is_marked(slot));
            let theirs: Vec<u16> = theirs.collect();
            if !theirs.is_empty() {
                self.set_slots(&theirs, "IMPORTING", &owner.id).await?;
            }
        }
        Ok(())
    }
}
