//! Volumes in which the masters should give out no places for now.
//!
//! A volume server that is frozen keeps its connections, and whoever writes through it waits for up to two minutes. And a server that has had
//! a volume for long knows for ten minutes where the other copies were: after a repair it fails to write to them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{Topology, VolumeId};

use super::policy::has_room;

/// For each such volume a server that has it. `silent` are servers that nobody reaches, `repaired` volumes whose copies have moved of late.
///
/// A bucket that could not be written to at all then keeps its repaired volumes, and if need be the others: slow is better than not at all.
#[must_use]
pub fn withheld(
    topology: &Topology,
    silent: &BTreeSet<String>,
    repaired: &BTreeSet<VolumeId>,
) -> BTreeMap<VolumeId, String> {
    let mut withheld = as_far_as_possible(topology, silent, &BTreeSet::new());
    withheld.extend(as_far_as_possible(topology, silent, repaired));
    withheld
}

/// Whether these servers are believed to be silent. More than half of them at once: rather our own network.
pub(super) fn are_few(topology: &Topology, silent: &BTreeSet<String>) -> bool {
    silent.len() * 2 <= topology.servers.len()
}

/// All such volumes of the buckets that can do without them.
fn as_far_as_possible(
    topology: &Topology,
    silent: &BTreeSet<String>,
    repaired: &BTreeSet<VolumeId>,
) -> BTreeMap<VolumeId, String> {
    if silent.is_empty() && repaired.is_empty() {
        return BTreeMap::new();
    }
    let few = are_few(topology, silent);
    let is_silent = |server: &String| few && silent.contains(server);
    let held = |id: VolumeId| {
        let mut copies = topology.copies(id);
        copies.find(|(server, _, _)| is_silent(server) || repaired.contains(&id))
    };
    let (mut able, mut room, mut candidates) = (BTreeSet::new(), BTreeMap::new(), Vec::new());
    for id in topology.volumes() {
        let Some(volume) = topology.volume(id) else { continue };
        let can_grow = *room
            .entry(volume.placement)
            .or_insert_with(|| has_room(topology, volume.placement, |it| !is_silent(it)));
        let held = held(id);
        if can_grow || held.is_none() && topology.takes_writes(id) {
            able.insert(&volume.collection);
        }
        candidates.extend(held.map(|(server, _, copy)| (id, server, &copy.collection)));
    }
    candidates.retain(|(_, _, collection)| able.contains(collection));
    candidates
        .into_iter()
        .map(|(id, server, _)| (id, server.clone()))
        .collect()
}

/// The volumes whose mark is to be lifted. `marked`: those that may have one. The masters would give out places in a volume with a read-only
/// copy too, so that one waits.
#[must_use]
pub fn released(
    topology: &Topology,
    marked: &BTreeSet<VolumeId>,
    withheld: &BTreeMap<VolumeId, String>,
) -> BTreeSet<VolumeId> {
    let is_free =
        |id: &&VolumeId| !withheld.contains_key(id) && topology.copies(**id).all(|(_, _, copy)| !copy.read_only);
    marked.iter().filter(is_free).copied().collect()
}
