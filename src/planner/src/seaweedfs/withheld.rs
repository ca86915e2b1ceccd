//! Chooses the volumes to fence, so that the masters assign no writes to them.
//!
//! A frozen volume server keeps its connections open and stalls writes for up to two minutes. After a repair, a server
//! writes to cached copy locations for ten minutes, and fails.
//!
//! Inputs: the topology, the silent servers and the recently repaired volumes. Rule: their volumes are fenced.
//! Invariant: a bucket's volumes are fenced only if it has another writable volume, or room for one.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{Policies, Topology, VolumeId};

use super::policy::can_place_volume;

/// The volumes to fence, each with a server that has it. `silent` are unreachable servers, and `repaired` are volumes
/// whose copies have moved recently.
///
/// If that would leave a bucket unwritable, its repaired volumes stay open, and if necessary the others too: slow
/// writes are better than none.
#[must_use]
pub fn volumes_to_fence(
    topology: &Topology,
    silent: &BTreeSet<String>,
    repaired: &BTreeSet<VolumeId>,
) -> BTreeMap<VolumeId, String> {
    let mut volumes_to_fence = fence_where_writable(topology, silent, &BTreeSet::new());
    volumes_to_fence.extend(fence_where_writable(topology, silent, repaired));
    volumes_to_fence
}

/// The volumes to fence for servers that still answer, each with one of these `outliers`. `unusable` servers take no
/// writes either. A bucket keeps the outliers if the other servers are too few for its minimum number of copies. With
/// `keeps_replication`, so does every volume whose own replication needs them.
pub(super) fn volumes_to_avoid(
    topology: &Topology,
    policies: &Policies,
    outliers: &BTreeSet<String>,
    unusable: &BTreeSet<String>,
    keeps_replication: bool,
) -> BTreeMap<VolumeId, String> {
    if outliers.is_empty() {
        return BTreeMap::new();
    }
    let excluded = outliers | unusable;
    let remaining = topology.servers.keys().filter(|it| !excluded.contains(*it)).count();
    let mut can_place = BTreeMap::new();
    let avoid = |id: VolumeId| {
        let (server, _, copy) = topology.copies(id).find(|(at, _, _)| outliers.contains(*at))?;
        let policy = policies.get(&copy.collection);
        let minimum = policy.map_or_else(|| copy.placement.copies(), |it| it.minimum);
        let is_placeable = *can_place
            .entry(copy.placement)
            .or_insert_with(|| can_place_volume(topology, copy.placement, |it| !excluded.contains(it)));
        (remaining >= minimum && (is_placeable || !keeps_replication)).then(|| (id, server.clone()))
    };
    let candidates = fence_where_writable(topology, &excluded, &BTreeSet::new());
    candidates.into_keys().filter_map(avoid).collect()
}

/// Whether at most half of the servers are silent. If more are, the supervisors' own network is the likelier cause.
pub(super) fn is_minority(topology: &Topology, silent: &BTreeSet<String>) -> bool {
    silent.len() * 2 <= topology.servers.len()
}

/// The volumes to fence in those buckets that stay writable without them.
fn fence_where_writable(
    topology: &Topology,
    silent: &BTreeSet<String>,
    repaired: &BTreeSet<VolumeId>,
) -> BTreeMap<VolumeId, String> {
    if silent.is_empty() && repaired.is_empty() {
        return BTreeMap::new();
    }
    let is_minority_silent = is_minority(topology, silent);
    let is_silent = |server: &String| is_minority_silent && silent.contains(server);
    let copy_to_fence = |id: VolumeId| {
        let mut copies = topology.copies(id);
        copies.find(|(server, _, _)| is_silent(server) || repaired.contains(&id))
    };
    let (mut writable_buckets, mut can_grow_by_placement, mut candidates) =
        (BTreeSet::new(), BTreeMap::new(), Vec::new());
    for id in topology.volumes() {
        let Some(volume) = topology.volume(id) else { continue };
        let can_grow = *can_grow_by_placement
            .entry(volume.placement)
            .or_insert_with(|| can_place_volume(topology, volume.placement, |it| !is_silent(it)));
        let copy_to_fence = copy_to_fence(id);
        if can_grow || copy_to_fence.is_none() && topology.takes_writes(id) {
            writable_buckets.insert(&volume.collection);
        }
        candidates.extend(copy_to_fence.map(|(server, _, copy)| (id, server, &copy.collection)));
    }
    candidates.retain(|(_, _, collection)| writable_buckets.contains(collection));
    candidates
        .into_iter()
        .map(|(id, server, _)| (id, server.clone()))
        .collect()
}

/// The volumes whose read-only mark is to be lifted, out of those that may be `marked`. A volume with a read-only copy
/// keeps its mark, or the masters would assign writes to it.
#[must_use]
pub fn volumes_to_unfence(
    topology: &Topology,
    marked: &BTreeSet<VolumeId>,
    volumes_to_fence: &BTreeMap<VolumeId, String>,
) -> BTreeSet<VolumeId> {
    let can_unfence = |id: &&VolumeId| {
        !volumes_to_fence.contains_key(id) && topology.copies(**id).all(|(_, _, copy)| !copy.read_only)
    };
    marked.iter().filter(can_unfence).copied().collect()
}
