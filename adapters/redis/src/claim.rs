//! Repair steps that change slot ownership without moving keys.

use quorate_model::redis::{NodeId, Observation, Observations, SlotSet, View};
use redis::cmd;

use crate::node_connection::{NodeConnection, find, views};
use crate::timeouts::STEP_TIMEOUT;
use crate::uncoded::ErrReplyKind;
use crate::{Client, StepError};

impl Client {
    /// Assigns the slots of the dead master `from` to `node`.
    pub(crate) async fn reassign(
        &self,
        node: &NodeId,
        from: &NodeId,
        slots: &SlotSet,
        observations: &Observations,
    ) -> Result<(), StepError> {
        let mut peer = self.connection(node, observations, STEP_TIMEOUT).await?;
        let node_table = peer.nodes().await?;
        let Some(dead) = node_table.get(from).filter(|dead| dead.slots == *slots) else {
            return Err(StepError::Changed(format!("the slots of {from} have changed")));
        };
        if let Some(address) = &dead.address
            && matches!(self.poll_address(address).await, Observation::Reachable(view) if view.id == *from)
        {
            return Err(StepError::Changed(format!("{from} is back")));
        }
        // Use one transaction: between the commands, a message from a node that still lists the dead master could undo
        // the change.
        let mut transaction = redis::pipe();
        transaction.atomic();
        transaction.cmd("CLUSTER").arg("DELSLOTSRANGE").arg(bounds(slots));
        transaction.cmd("CLUSTER").arg("ADDSLOTSRANGE").arg(bounds(slots));
        transaction.cmd("CLUSTER").arg("BUMPEPOCH");
        peer.execute_pipeline(&transaction, "CLUSTER ADDSLOTSRANGE").await?;
        // `CLUSTER MEET` announces the claim immediately, whereas the next ping may be seconds away.
        for other in views(observations).filter(|other| other.id != *node && node_table.contains_key(&other.id)) {
            self.meet(node, &other.id, find(&other.id, observations)?.0, observations)
                .await?;
        }
        Ok(())
    }

    /// Withdraws the claim of `node`, provided that only `owner` has keys in the slots. Otherwise they may have been
    /// migrated legitimately.
    pub(crate) async fn withdraw(
        &self,
        node: &NodeId,
        owner: &NodeId,
        slots: &SlotSet,
        observations: &Observations,
    ) -> Result<(), StepError> {
        let slots: Vec<u16> = slots.iter().collect();
        let mut claimant = self.connection(node, observations, STEP_TIMEOUT).await?;
        let mut holder = self.connection(owner, observations, STEP_TIMEOUT).await?;
        if claimant.keys_in(&slots).await? > 0 || holder.keys_in(&slots).await? == 0 {
            return Err(StepError::Changed(format!(
                "nodes other than {owner} have keys of these slots"
            )));
        }
        claimant.set_slots(&slots, "NODE", owner).await?;
        // Gossip does not announce the end of a claim, so update each master directly.
        let others = views(observations).filter(|view| view.master().is_none() && view.nodes.contains_key(owner));
        let others = others.filter(|view| ![node, owner].contains(&&view.id));
        for other in others {
            let mut peer = self.connection(&other.id, observations, STEP_TIMEOUT).await?;
            peer.set_slots(&slots, "NODE", owner).await?;
        }
        holder.cluster(&["BUMPEPOCH"]).await.map(drop)
    }

    /// The slots that a node currently reports as its own.
    pub(crate) async fn claimed_by(&self, node: &NodeId, observations: &Observations) -> Result<SlotSet, StepError> {
        let mut node_table = self.connection(node, observations, STEP_TIMEOUT).await?.nodes().await?;
        Ok(node_table.remove(node).map(|own| own.slots).unwrap_or_default())
    }

    /// Fails if another node now owns one of the slots. A poll is not atomic: it may have seen a migration's target
    /// before the move and its source after it. A claim would then delete the migrated keys.
    async fn ensure_unclaimed(
        &self,
        node: &NodeId,
        slots: &SlotSet,
        observations: &Observations,
    ) -> Result<(), StepError> {
        let overlaps = |other: &SlotSet| slots.iter().any(|slot| other.contains(slot));
        let node_table = self.connection(node, observations, STEP_TIMEOUT).await?.nodes().await?;
        let receivers = node_table.values().filter(|peer| !peer.myself && overlaps(&peer.slots));
        for receiver in receivers.filter(|peer| find(&peer.id, observations).is_ok()) {
            if overlaps(&self.claimed_by(&receiver.id, observations).await?) {
                return Err(StepError::Changed(format!(
                    "{} now owns some of these slots",
                    receiver.id
                )));
            }
        }
        Ok(())
    }

    /// Makes `node` claim the slots.
    ///
    /// Redis up to 7.0 remembers indefinitely that a master once did not claim a slot. A replica that takes over would
    /// then give the slot to any claimant, most likely the former master, and delete its keys. The replicas therefore
    /// unassign these slots first and learn them again from the claim.
    pub(crate) async fn claim(
        &self,
        node: &NodeId,
        slots: &SlotSet,
        observations: &Observations,
    ) -> Result<(), StepError> {
        self.ensure_unclaimed(node, slots, observations).await?;
        let views = || views(observations).filter(|view| !view.valkey);
        for replica in views().filter(|view| view.master() == Some(node)) {
            self.connection(&replica.id, observations, STEP_TIMEOUT)
                .await?
                .unassign(slots)
                .await?;
        }
        let mut peer = self.connection(node, observations, STEP_TIMEOUT).await?;
        // A node that finishes importing a slot broadcasts its slots immediately, so claim the last one that way.
        let is_peer = |view: &&View| view.id != *node && view.nodes.contains_key(node);
        let other = views().filter(is_peer).find(|view| view.master().is_none());
        if let Some((other, last)) = other.zip(slots.iter().last()) {
            peer.add_slots(&slots.iter().filter(|slot| *slot != last).collect(), node)
                .await?;
            let imported = peer.set_slots(&[last], "IMPORTING", &other.id).await;
            if imported.is_ok() {
                return peer.set_slots(&[last], "NODE", node).await;
            }
        }
        peer.add_slots(slots, node).await?;
        // The claim wins only with a config epoch above all others.
        peer.cluster(&["BUMPEPOCH"]).await.map(drop)
    }
}

impl NodeConnection {
    /// Assigns the slots to this server, even if its node table lists another owner.
    async fn add_slots(&mut self, slots: &SlotSet, own: &NodeId) -> Result<(), StepError> {
        if slots.is_empty() {
            return Ok(());
        }
        let mut add = cmd("CLUSTER");
        add.arg("ADDSLOTSRANGE").arg(bounds(slots));
        match self.execute(&add, "CLUSTER ADDSLOTSRANGE").await {
            // Its node table assigns some of them to another node.
            Err(error) if error.is(ErrReplyKind::SlotAssigned) => {
                let slots: Vec<u16> = slots.iter().collect();
                self.set_slots(&slots, "NODE", own).await
            }
            claimed => claimed.map(drop),
        }
    }

    async fn keys_in(&mut self, slots: &[u16]) -> Result<u64, StepError> {
        let mut keys = 0_u64;
        for slot in slots {
            let counted = self
                .query(
                    cmd("CLUSTER").arg("COUNTKEYSINSLOT").arg(slot),
                    "CLUSTER COUNTKEYSINSLOT",
                )
                .await?;
            keys = keys.saturating_add(counted);
        }
        Ok(keys)
    }

    /// Unassigns these slots with `CLUSTER DELSLOTS`.
    async fn unassign(&mut self, slots: &SlotSet) -> Result<(), StepError> {
        for slot in slots.iter() {
            match self.cluster(&["DELSLOTS", &slot.to_string()]).await {
                Err(error) if error.is(ErrReplyKind::SlotUnassigned) => {}
                outcome => drop(outcome?),
            }
        }
        Ok(())
    }
}

/// The first and last slot of each range.
fn bounds(slots: &SlotSet) -> Vec<u16> {
    slots
        .ranges()
        .flat_map(|range| [*range.start(), *range.end()])
        .collect()
}
