//! Reports erasure-coded volumes that are unreadable, or would be after the loss of one server. They are never
//! repaired.

use std::collections::BTreeMap;

use quorate_model::seaweedfs::{StorageFinding, Topology, VolumeId};

use super::problems::{VolumeProblem, finding_without_steps};

/// Of its 14 shards a volume needs any 10.
const NEEDED: u32 = 10;

/// Whether a volume can be read from its shards alone.
#[must_use]
pub fn is_erasure_coded(topology: &Topology, id: VolumeId) -> bool {
    let shards = topology.servers.values().filter_map(|server| server.shards.get(&id));
    shards.fold(0, |all, shards| all | shards).count_ones() >= NEEDED
}

pub(super) fn examine(topology: &Topology) -> Option<StorageFinding> {
    let mut volumes: BTreeMap<VolumeId, Vec<(&String, u32)>> = BTreeMap::new();
    for (address, server) in &topology.servers {
        for (id, shards) in &server.shards {
            volumes.entry(*id).or_default().push((address, *shards));
        }
    }
    // A volume that is still being encoded also has its ordinary copies.
    volumes.retain(|id, _| topology.volume(*id).is_none());
    let remaining_shards = |holders: &[(&String, u32)], lost: Option<&String>| {
        let others = holders.iter().filter(|(address, _)| Some(*address) != lost);
        others.fold(0, |all, (_, shards)| all | shards).count_ones()
    };
    let unreadable: Vec<_> = volumes
        .iter()
        .filter(|(_, holders)| remaining_shards(holders, None) < NEEDED)
        .collect();
    if let Some((example, holders)) = unreadable.first() {
        return Some(finding_without_steps(VolumeProblem::TooFewShards {
            volumes: unreadable.len(),
            example: **example,
            shards: remaining_shards(holders, None),
            needed: NEEDED,
        }));
    }
    let at_risk = volumes.iter().filter_map(|(id, holders)| {
        let (lost, _) = holders
            .iter()
            .find(|(lost, _)| remaining_shards(holders, Some(lost)) < NEEDED)?;
        Some((id, lost))
    });
    let at_risk: Vec<_> = at_risk.collect();
    let (example, lost) = at_risk.first()?;
    Some(finding_without_steps(VolumeProblem::ShardsDependOnServer {
        volumes: at_risk.len(),
        example: **example,
        server: lost,
    }))
}
