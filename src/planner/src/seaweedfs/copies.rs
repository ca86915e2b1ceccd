//! Chooses the source and the target server for a new copy of a volume.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_model::seaweedfs::{Step, Topology, Volume, VolumeId, VolumeServer};

/// The free volume slots of each server, less those reserved by planned steps.
pub(super) type FreeSlots<'a> = BTreeMap<&'a String, u64>;

/// Reserves a slot on the server in `candidates` that has the most free slots.
pub(super) fn reserve_slot<'a>(
    free_slots: &mut FreeSlots<'a>,
    candidates: impl Iterator<Item = &'a String>,
) -> Option<&'a String> {
    let server = candidates.max_by_key(|address| (free_slots.get(address).copied(), Reverse(*address)))?;
    let slots = free_slots.get_mut(server)?;
    *slots = slots.checked_sub(1)?;
    Some(server)
}

/// Chooses the source for a new copy. A damaged copy is used only if there is no other.
pub(super) fn source(topology: &Topology, id: VolumeId) -> Option<(&String, &Volume)> {
    let copies = topology.copies(id).map(|(address, _, copy)| (address, copy));
    // Hashing the id spreads ties over the servers. Otherwise one server would send most copies while the others are
    // idle.
    let tie_break_index = (id.wrapping_mul(0x9E37_79B9) >> 16) as usize % topology.copies(id).count().max(1);
    let best = copies.enumerate().max_by_key(|(nth, (_, copy))| {
        (
            !copy.is_torn(),
            copy.damage.is_none(),
            !copy.read_only,
            copy.size,
            *nth == tie_break_index,
        )
    });
    best.map(|(_, copy)| copy)
}

/// Plans the next copy of a volume, on the server with the most free slots that has no copy and satisfies the
/// placement.
pub(super) fn copy<'a>(topology: &'a Topology, id: VolumeId, free_slots: &mut FreeSlots<'a>) -> Option<Step> {
    let (from, volume) = source(topology, id)?;
    // Torn copies will be removed, so they do not count for the placement unless there are no others.
    let copies: Vec<_> = topology
        .copies(id)
        .filter(|(_, _, copy)| volume.is_torn() || !copy.is_torn())
        .collect();
    let fits = |server: &VolumeServer| {
        let places = copies.iter().map(|(_, server, _)| &server.place);
        let places: Vec<_> = places.chain([&server.place]).collect();
        !server.volumes.contains_key(&id) && volume.placement.allows(&places)
    };
    let candidates = topology.servers.iter().filter(|(_, server)| fits(server));
    let to = reserve_slot(free_slots, candidates.map(|(address, _)| address))?;
    Some(Step::Copy {
        volume: id,
        from: from.clone(),
        to: to.clone(),
        size: volume.size,
    })
}
