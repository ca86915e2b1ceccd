//! Volumes for which counting copies is not enough.
//!
//! Inputs: the topology. Rule: copies that disagree on their replication get the highest one, and copies that share a
//! failure domain are spread out. Invariant: no step is planned for a volume whose id two buckets share, or that is
//! being erasure-coded.

use std::collections::BTreeSet;

use quorate_model::seaweedfs::{ServerLocation, Step, StorageFinding, Topology, VolumeId};

use super::copies::{FreeSlots, reserve_slot, source};
use super::problems::{Irregular, VolumeProblem, finding_with_steps};

impl Irregular {
    pub(super) fn of(topology: &Topology, id: VolumeId) -> Option<Self> {
        let copies: Vec<_> = topology.copies(id).collect();
        let (_, _, first) = copies.first()?;
        let places: Vec<&ServerLocation> = copies.iter().map(|(_, server, _)| &server.place).collect();
        let (centers, racks, _) = first.placement.digits();
        let in_centers: BTreeSet<_> = places.iter().map(|place| &place.center).collect();
        let in_racks: BTreeSet<_> = places.iter().map(|place| (&place.center, &place.rack)).collect();
        // Copies that are further apart than required are harmless.
        let too_close = in_centers.len() <= centers || in_racks.len() <= centers + racks;
        if copies.iter().any(|(_, _, copy)| copy.collection != first.collection) {
            Some(Self::Duplicate)
        } else if topology.servers.values().any(|server| server.shards.contains_key(&id)) {
            Some(Self::Encoded)
        } else if copies.iter().any(|(_, _, copy)| copy.placement != first.placement) {
            Some(Self::ReplicationMismatch)
        } else {
            // A torn copy is replaced first, by a correctly placed one.
            let is_intact = copies.iter().all(|(_, _, copy)| !copy.is_torn());
            (copies.len() == first.placement.copies() && too_close && is_intact).then_some(Self::Misplaced)
        }
    }

    /// The finding and repair steps for `volumes`, which all have this irregularity.
    pub(super) fn finding<'a>(
        self,
        topology: &'a Topology,
        volumes: &[VolumeId],
        free: &mut FreeSlots<'a>,
    ) -> StorageFinding {
        let step = |id: &VolumeId| match self {
            Self::Duplicate | Self::Encoded => None,
            Self::ReplicationMismatch => unify_replication(topology, *id),
            Self::Misplaced => spread(topology, *id, free),
        };
        let steps: Vec<Step> = volumes.iter().filter_map(step).collect();
        let example = volumes.first().copied().unwrap_or_default();
        let problem = VolumeProblem::Irregular {
            kind: self,
            volumes: volumes.len(),
            unrepairable: volumes.len() - steps.len(),
            example,
            at: topology.holders(example),
        };
        finding_with_steps(problem, steps)
    }
}

/// Gives all copies the highest of their replications, since a volume's replication is never lowered. One that no
/// servers can satisfy is not applied, as it may be a flipped bit. The next poll finds the missing copies.
fn unify_replication(topology: &Topology, id: VolumeId) -> Option<Step> {
    let placements = topology.copies(id).map(|(_, _, copy)| copy.placement);
    let placement = placements.max_by_key(|it| (it.copies(), it.digits()))?;
    super::policy::can_place_volume(topology, placement, |_| true).then(|| Step::RaiseReplication {
        volume: id,
        placement,
        holders: topology.holders(id),
        to: Vec::new(),
        size: 0,
    })
}

/// Plans an additional copy that makes a misplaced one surplus. The next poll quarantines that one.
fn spread<'a>(topology: &'a Topology, id: VolumeId, free: &mut FreeSlots<'a>) -> Option<Step> {
    let (from, volume) = source(topology, id)?;
    let fixes_placement = |new: &ServerLocation| {
        topology.copies(id).any(|(without, _, _)| {
            let others = topology.copies(id).filter(|(address, _, _)| *address != without);
            let places: Vec<&ServerLocation> = others.map(|(_, server, _)| &server.place).chain([new]).collect();
            volume.placement.allows(&places)
        })
    };
    let fit = topology
        .servers
        .iter()
        .filter(|(_, it)| !it.volumes.contains_key(&id) && fixes_placement(&it.place));
    let to = reserve_slot(free, fit.map(|(address, _)| address))?;
    Some(Step::Copy {
        volume: id,
        from: from.clone(),
        to: to.clone(),
        size: volume.size,
    })
}
