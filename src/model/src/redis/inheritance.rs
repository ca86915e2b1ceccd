//! Computes the slots and open migrations that a replica inherits from its master.
//!
//! A replica does not know its master's open migrations, and for some milliseconds it does not know of slots that have
//! just moved. After a plain takeover it would claim its outdated slots: a master that has received one of them would
//! delete those keys, and keys that have already migrated would read as missing.
//!
//! Inputs: `CLUSTER NODES` of the replica and of the reachable masters. Rule: the claim with the highest config epoch
//! owns a slot, and open migrations are read from the master at their other end.

use std::collections::{BTreeMap, BTreeSet};

use super::{NodeId, NodeLine, SLOTS, SlotSet};

/// One server's `CLUSTER NODES`, by node ID.
pub type NodeTable = BTreeMap<NodeId, NodeLine>;

/// The slots and open migrations that a replica must adopt when it takes over.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inheritance {
    /// The slots that its master owned last.
    pub slots: SlotSet,
    /// Slots that the replica still attributes to its master, by their current owner.
    pub owned_elsewhere: BTreeMap<NodeId, SlotSet>,
    /// Slots migrating from its master, with their targets.
    pub migrating: BTreeMap<u16, NodeId>,
    /// Slots migrating to its master, with their sources. The replica has the keys that had arrived, but no other
    /// record of the migration.
    pub importing: BTreeMap<u16, NodeId>,
}

/// Computes the inheritance of `replica` from `master`, using the views of the reachable `masters`. A reachable master
/// is the authority on its own slots; for any other node, the reported claim with the highest config epoch counts.
#[must_use]
pub fn inherit(replica: &NodeTable, masters: &[NodeTable], master: &NodeId) -> Inheritance {
    let own_lines = || masters.iter().flat_map(BTreeMap::values).filter(|line| line.myself);
    let reporters: BTreeSet<&NodeId> = own_lines().map(|line| &line.id).collect();
    let mut owners: Vec<Option<(u64, &NodeId)>> = vec![None; usize::from(SLOTS)];
    for line in masters.iter().chain([replica]).flat_map(BTreeMap::values) {
        if !line.myself && reporters.contains(&line.id) {
            continue;
        }
        for slot in line.slots.iter() {
            if let Some(owner) = owners.get_mut(usize::from(slot)) {
                *owner = (*owner).max(Some((line.config_epoch, &line.id)));
            }
        }
    }
    let mut inheritance = Inheritance::default();
    let assumed = replica.get(master).map(|line| &line.slots);
    for (slot, owner) in (0..SLOTS).zip(&owners) {
        match owner {
            Some((_, owner)) if *owner == master => inheritance.slots.insert(slot..=slot),
            Some((_, owner)) if assumed.is_some_and(|slots| slots.contains(slot)) => {
                inheritance
                    .owned_elsewhere
                    .entry((*owner).clone())
                    .or_default()
                    .insert(slot..=slot);
            }
            _ => {}
        }
    }
    for line in own_lines() {
        let outgoing = line
            .importing
            .iter()
            .filter(|(slot, from)| *from == master && inheritance.slots.contains(**slot));
        inheritance
            .migrating
            .extend(outgoing.map(|(slot, _)| (*slot, line.id.clone())));
        let incoming = line
            .migrating
            .iter()
            .filter(|(slot, to)| *to == master && !inheritance.slots.contains(**slot));
        inheritance
            .importing
            .extend(incoming.map(|(slot, _)| (*slot, line.id.clone())));
    }
    inheritance
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::redis::{FailureFlag, Role};

    fn id(name: &str) -> NodeId {
        NodeId::new(name)
    }

    /// The view of `reporter`: each node with its slots and config epoch.
    fn view_of(reporter: &str, lines: &[(&str, &str, u64)]) -> NodeTable {
        let line = |(name, slots, config_epoch): &(&str, &str, u64)| NodeLine {
            id: id(name),
            address: None,
            host: None,
            bus_port: 0,
            myself: *name == reporter,
            role: Role::Master,
            failing: FailureFlag::No,
            handshake: false,
            pinged_unix_ms: 0,
            pong_unix_ms: 0,
            config_epoch: *config_epoch,
            connected: true,
            slots: slots.parse().unwrap(),
            migrating: BTreeMap::new(),
            importing: BTreeMap::new(),
        };
        lines.iter().map(|it| (id(it.0), line(it))).collect()
    }

    #[test]
    fn a_replica_inherits_the_last_slots_of_its_master() {
        // `r` replicates `a` and has not yet learnt of three moves: slot 1 to `b`, 5 to `a`, and 2 to `c`, which hangs.
        let replica = view_of("r", &[("r", "", 1), ("a", "0-3", 1), ("b", "4-5", 2), ("c", "6", 3)]);
        let mut b = view_of("b", &[("a", "0 3 5", 4), ("b", "1 4", 6), ("c", "2 6", 5)]);
        b.get_mut(&id("b")).unwrap().importing.insert(3, id("a"));
        // Of these two migrations, only the first is still open.
        b.get_mut(&id("b")).unwrap().migrating = [(4, id("a")), (5, id("a"))].into();
        let inheritance = inherit(&replica, &[b], &id("a"));
        assert_eq!(inheritance.slots.to_string(), "0 3 5");
        let owned_elsewhere = [("b", "1"), ("c", "2")].map(|(node, slots)| (id(node), slots.parse().unwrap()));
        assert_eq!(inheritance.owned_elsewhere, owned_elsewhere.into());
        assert_eq!(inheritance.migrating, [(3, id("b"))].into());
        assert_eq!(inheritance.importing, [(4, id("b"))].into());
    }

    #[test]
    fn without_other_views_the_replicas_own_view_counts() {
        let replica = view_of("r", &[("a", "0-99", 1)]);
        let inheritance = inherit(&replica, &[], &id("a"));
        assert_eq!(
            (
                inheritance.slots.len(),
                inheritance.owned_elsewhere.len(),
                inheritance.migrating.len()
            ),
            (100, 0, 0)
        );
    }
}
