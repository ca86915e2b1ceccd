//! Plans the repair of damaged copies (docs/decisions/seaweedfs-repair.md).
//!
//! Inputs: the topology with the damage that scrubs have found. Rule: SeaweedFS counts a torn copy, which blocks writes
//! to its volume forever, so it is replaced from an intact one. Corrupt objects are rewritten in place. Invariant: a
//! torn copy is removed only if a copy that is not torn exists.

use quorate_model::seaweedfs::{Damage, Step, StorageFinding, Topology, VolumeId};

use super::AntiEntropyState;
use super::anti_entropy::is_unrepairable;
use super::copies::{FreeSlots, copy, source};
use super::problems::{VolumeProblem, finding_with_steps};

pub(super) fn has_intact_copy(topology: &Topology, id: VolumeId) -> bool {
    topology.copies(id).any(|(_, _, copy)| !copy.is_torn())
}

fn torn_copies(topology: &Topology, id: VolumeId) -> Vec<String> {
    let torn = topology.copies(id).filter(|(_, _, copy)| copy.is_torn());
    torn.map(|(address, _, _)| address.clone()).collect()
}

/// The finding and repair steps for `volumes`, which have torn copies.
pub(super) fn torn<'a>(
    topology: &'a Topology,
    volumes: &[VolumeId],
    anti_entropy_state: &AntiEntropyState,
    free_slots: &mut FreeSlots<'a>,
) -> Option<StorageFinding> {
    let (replaceable, unrepairable): (Vec<VolumeId>, Vec<VolumeId>) =
        volumes.iter().partition(|id| has_intact_copy(topology, **id));
    let example = *unrepairable.first().or_else(|| replaceable.first())?;
    let problem = VolumeProblem::TornCopies {
        volumes: volumes.len(),
        unrepairable: unrepairable.len(),
        example,
        at: torn_copies(topology, example),
    };
    let steps = replaceable
        .into_iter()
        .filter_map(|id| replace(topology, id, anti_entropy_state, free_slots));
    Some(finding_with_steps(problem, steps.collect()))
}

/// The next step for a torn copy: first an additional copy, then quarantine of the torn one. If no other server can
/// take a copy, it is recreated in place.
fn replace<'a>(
    topology: &'a Topology,
    volume: VolumeId,
    anti_entropy_state: &AntiEntropyState,
    free_slots: &mut FreeSlots<'a>,
) -> Option<Step> {
    let (from, intact) = source(topology, volume)?;
    let (holders, torn) = (topology.holders(volume), torn_copies(topology, volume));
    if holders.len() > intact.placement.copies() {
        return Some(Step::Quarantine {
            volume,
            holders,
            protected: anti_entropy_state
                .protected_servers(volume)
                .into_iter()
                .chain(&torn)
                .cloned()
                .collect(),
            candidate_servers: torn,
        });
    }
    copy(topology, volume, free_slots).or_else(|| {
        Some(Step::Replace {
            volume,
            server_addr: torn.first()?.clone(),
            from: from.clone(),
            holders,
            size: intact.size,
        })
    })
}

/// The finding and repair steps for objects that do not match their checksums.
pub(super) fn corrupt_objects_finding(topology: &Topology) -> Option<StorageFinding> {
    let copies = topology
        .servers
        .iter()
        .flat_map(|(at, server)| server.volumes.iter().map(move |it| (at, it)));
    let found = copies.filter_map(|(at, (volume, copy))| match &copy.damage {
        Some(Damage::Corrupt(objects)) => Some((*volume, at, objects)),
        Some(Damage::Torn) | None => None,
    });
    let found: Vec<_> = found.collect();
    let (example, at, _) = found.first()?;
    let steps = found.iter().filter_map(|(volume, at, objects)| {
        let holders = topology.holders(*volume);
        (holders.len() > 1 && !is_unrepairable(topology, *volume)).then(|| Step::Restore {
            volume: *volume,
            server_addr: (*at).clone(),
            objects: (*objects).clone(),
            holders,
        })
    });
    let problem = VolumeProblem::CorruptObjects {
        objects: found.iter().map(|(_, _, objects)| objects.len()).sum(),
        example: *example,
        at,
    };
    Some(finding_with_steps(problem, steps.collect()))
}
