//! Reports erasure-coded volumes that are unreadable, or would be after the loss of one server. They are never
//! repaired.

use std::collections::BTreeMap;

use quorate_model::seaweedfs::{StorageFinding, Topology, VolumeId};

use super::problems::{VolumeProblem, reported};

/// Of its 14 shards a volume needs any 10.
const NEEDED: u32 = 10;

pub(super) fn examine(topology: &Topology) -> Option<StorageFinding> {
    let mut volumes: BTreeMap<VolumeId, Vec<(&String, u32)>> = BTreeMap::new();
    for (address, server) in &topology.servers {
        for (id, shards) in &server.shards {
            volumes.entry(*id).or_default().push((address, *shards));
        }
    }
    // A volume that is still being encoded also has its ordinary copies.
    volumes.retain(|id, _| topology.volume(*id).is_none());
    let left = |holders: &[(&String, u32)], lost: Option<&String>| {
        let others = holders.iter().filter(|(address, _)| Some(*address) != lost);
        others.fold(0, |all, (_, shards)| all | shards).count_ones()
    };
    let unreadable: Vec<_> = volumes
        .iter()
        .filter(|(_, holders)| left(holders, None) < NEEDED)
        .collect();
    if let Some((example, holders)) = unreadable.first() {
        return Some(reported(VolumeProblem::TooFewShards {
            volumes: unreadable.len(),
            example: **example,
            shards: left(holders, None),
            needed: NEEDED,
        }));
    }
    let at_risk = volumes.iter().filter_map(|(id, holders)| {
        let (lost, _) = holders.iter().find(|(lost, _)| left(holders, Some(lost)) < NEEDED)?;
        Some((id, lost))
    });
    let at_risk: Vec<_> = at_risk.collect();
    let (example, lost) = at_risk.first()?;
    Some(reported(VolumeProblem::ShardsDependOnServer {
        volumes: at_risk.len(),
        example: **example,
        server: lost,
    }))
}
