//! Keeps the data that exists only on fenced servers in the planner's view.

use std::collections::BTreeSet;

use quorate_model::seaweedfs::{Topology, VolumeId};

use super::coverage::EMPTY_VOLUME_BYTES;

/// Removes the `fenced` servers from `topology`, except for the copies of volumes that have no untorn copy elsewhere.
/// These stay as read-only sources of repairs, on a server without free slots.
pub fn keep_only_last_copies(topology: &mut Topology, fenced: &BTreeSet<String>) {
    let removed = Vec::from_iter(topology.servers.extract_if(.., |address, _| fenced.contains(address)));
    let has_copy = |id: VolumeId| topology.copies(id).any(|(_, _, copy)| !copy.is_torn());
    let sources = removed.into_iter().filter_map(|(address, mut server)| {
        server.volumes.retain(|id, _| !has_copy(*id));
        server.volumes.values_mut().for_each(|copy| copy.read_only = true);
        server.shards.clear();
        server.free = 0;
        (!server.volumes.is_empty()).then_some((address, server))
    });
    let sources = Vec::from_iter(sources);
    topology.servers.extend(sources);
}

/// Whether some data exists only on the servers that pass the filter.
pub(super) fn holds_last_copy(topology: &Topology, is_included: impl Fn(&str) -> bool) -> bool {
    let servers = topology.servers.iter().filter(|(address, _)| is_included(address));
    servers
        .flat_map(|(_, server)| server.volumes.iter())
        .any(|(id, copy)| copy.size > EMPTY_VOLUME_BYTES && topology.copies(*id).all(|(at, _, _)| is_included(at)))
}
