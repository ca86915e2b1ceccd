//! Finds keys on a master that does not own their slot. Redis reveals them only when queried slot by slot.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use quorate_model::redis::{NodeId, NodeTable, Observation, Observations, Role, SLOTS, SlotSet};

use crate::node_connection::{NodeConnection, views};
use crate::timeouts::REPLY_TIMEOUT;
use crate::{Client, StepError};

/// The slots in one pipeline, which must finish within one reply timeout. A thousand took longer on a busy machine.
const SLOTS_AT_ONCE: usize = 256;

impl Client {
    /// Adds to each master's `stranded_slots` the slots of interrupted migrations in which it has keys. A master that
    /// does not reply gets none.
    pub(crate) async fn find_stranded_keys(&self, observations: &mut Observations) {
        let slots = interrupted_slots(observations);
        if slots.is_empty() {
            return;
        }
        let polled = &*observations;
        let masters = views(polled).filter(|view| view.master().is_none());
        let queries = masters.map(async |view| {
            let own = &view.own_line()?.slots;
            let slots: Vec<u16> = slots.iter().filter(|slot| !own.contains(*slot)).collect();
            let mut peer = self.connection(&view.id, polled, REPLY_TIMEOUT).await.ok()?;
            Some((view.id.clone(), peer.non_empty_slots(&slots).await.ok()?))
        });
        for (id, found) in join_all(queries).await.into_iter().flatten() {
            for observation in observations.values_mut() {
                if let Observation::Reachable(view) = observation
                    && view.id == id
                {
                    found.ranges().for_each(|range| view.stranded_slots.insert(range));
                }
            }
        }
    }

    /// On a master that owns `slots`, marks as importing every other slot in which it has keys, so that the next poll
    /// finds them.
    ///
    /// # Errors
    /// The master refuses a command or is unreachable.
    pub async fn mark_stranded_slots(
        &self,
        master: &NodeId,
        slots: &SlotSet,
        observations: &Observations,
    ) -> Result<(), StepError> {
        self.connection(master, observations, REPLY_TIMEOUT)
            .await?
            .mark_stranded_slots(slots)
            .await
    }

    /// Finds the `slots` of the dead master `from` that were migrating to a master that has died too, each with that
    /// target or its successor. `known` is the node table of the replica that will take over.
    ///
    /// The migration flags were lost with the two masters, so the keys on the target's replica are the only evidence.
    pub(crate) async fn unflagged_migrations(
        &self,
        (from, slots): (&NodeId, &SlotSet),
        known: &NodeTable,
        observations: &Observations,
    ) -> BTreeMap<u16, NodeId> {
        let is_master = |id: &NodeId| known.get(id).is_some_and(|peer| peer.role == Role::Master);
        let is_gone = |id: &NodeId| id != from && is_master(id) && views(observations).all(|view| view.id != *id);
        if !known.keys().any(is_gone) {
            return BTreeMap::new();
        }
        let replicas = views(observations).filter_map(|view| Some((&view.id, view.master().filter(|id| is_gone(id))?)));
        // The master with the highest config epoch may have just taken over from the target, and not have marked the
        // slots as importing yet.
        let masters =
            views(observations).filter(|view| view.master().is_none() && view.id != *from && is_master(&view.id));
        let latest = masters.max_by_key(|view| view.own_line().map(|own| own.config_epoch));
        let slots: Vec<u16> = slots.iter().collect();
        let mut queries = Vec::new();
        for (holder, receiver) in replicas.chain(latest.map(|view| (&view.id, &view.id))) {
            let slots = &slots;
            queries.push(async move {
                let mut peer = self.connection(holder, observations, REPLY_TIMEOUT).await.ok()?;
                Some((peer.non_empty_slots(slots).await.ok()?, receiver))
            });
        }
        let mut moves = BTreeMap::new();
        for (non_empty, receiver) in join_all(queries).await.into_iter().flatten() {
            moves.extend(non_empty.iter().map(|slot| (slot, receiver.clone())));
        }
        moves
    }
}

/// The slots of interrupted migrations: those migrating to an unreachable node, and those importing without a migrating
/// source.
fn interrupted_slots(observations: &Observations) -> SlotSet {
    if views(observations).any(|view| view.migration_active) {
        return SlotSet::default();
    }
    let masters = || views(observations).filter_map(|view| view.own_line().filter(|own| own.role == Role::Master));
    let is_reachable = |node: &NodeId| views(observations).any(|view| view.id == *node);
    let leaving = masters().flat_map(|own| &own.migrating);
    let leaving = leaving.filter(|(_, to)| !is_reachable(to)).map(|(slot, _)| slot);
    let expected = masters().flat_map(|own| own.importing.keys());
    let expected = expected.filter(|slot| masters().all(|own| !own.migrating.contains_key(slot)));
    leaving.chain(expected).copied().collect()
}

impl NodeConnection {
    /// Marks as importing the slots of other masters in which a new master has keys, as Redis does at a start. `slots`
    /// are its own.
    ///
    /// If both masters of a migration are replaced, these keys are the only trace of it.
    pub(crate) async fn mark_stranded_slots(&mut self, slots: &SlotSet) -> Result<(), StepError> {
        let others: Vec<u16> = (0..SLOTS).filter(|slot| !slots.contains(*slot)).collect();
        let mut found = SlotSet::default();
        for chunk in others.chunks(SLOTS_AT_ONCE) {
            self.non_empty_slots(chunk)
                .await?
                .ranges()
                .for_each(|range| found.insert(range));
        }
        if found.is_empty() {
            return Ok(());
        }
        let known = self.nodes().await?;
        let own = known.values().find(|peer| peer.myself);
        let is_marked = |slot: &u16| own.is_some_and(|own| own.importing.contains_key(slot));
        for owner in known.values().filter(|peer| !peer.myself) {
            let owner_slots = found
                .iter()
                .filter(|slot| owner.slots.contains(*slot) && !is_marked(slot));
            let owner_slots: Vec<u16> = owner_slots.collect();
            if !owner_slots.is_empty() {
                self.set_slots(&owner_slots, "IMPORTING", &owner.id).await?;
            }
        }
        Ok(())
    }
}
