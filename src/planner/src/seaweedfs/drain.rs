//! Plans the draining of a volume server.
//!
//! Inputs: the topology and the draining servers. Rule: each volume first gets an additional copy, which makes the one
//! on the draining server surplus. Invariant: draining never takes a volume below its required copies.
//!
//! A server that has shards of erasure-coded volumes cannot be drained.

use std::collections::BTreeSet;

use quorate_model::seaweedfs::{ServerLocation, Step, StorageFinding, Topology, VolumeId};

use super::copies::{FreeSlots, reserve_slot, source};
use super::problems::{VolumeProblem, finding_with_steps};
use super::refusal::{Refusal, Rejection};

/// Volume servers that get no new copies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Restrictions {
    /// Servers in maintenance mode. Their copies are not replaced while they are down.
    pub maintenance: BTreeSet<String>,
    /// Servers whose copies are being moved elsewhere.
    pub draining: BTreeSet<String>,
}

impl Restrictions {
    pub(super) fn slots<'a>(&self, topology: &'a Topology) -> FreeSlots<'a> {
        let is_unrestricted = |server: &String| !self.maintenance.contains(server) && !self.draining.contains(server);
        let unrestricted = topology.servers.iter().filter(|(address, _)| is_unrestricted(address));
        unrestricted.map(|(address, server)| (address, server.free)).collect()
    }

    /// A draining server with a copy of this volume.
    #[must_use]
    pub fn draining_server(&self, topology: &Topology, id: VolumeId) -> Option<&String> {
        self.draining.iter().find(|server| {
            topology
                .servers
                .get(*server)
                .is_some_and(|it| it.volumes.contains_key(&id))
        })
    }
}

/// Plans new copies for fully replicated volumes. `draining_server` pairs each volume with its draining server.
pub(super) fn examine<'a>(
    topology: &'a Topology,
    draining_server: &[(VolumeId, &String)],
    free_slots: &mut FreeSlots<'a>,
) -> Option<StorageFinding> {
    let (_, example) = draining_server.first()?;
    let steps: Vec<Step> = draining_server
        .iter()
        .filter_map(|(id, server)| relocate(topology, *id, server, free_slots))
        .collect();
    let problem = VolumeProblem::OnDrainingServer {
        volumes: draining_server.len(),
        unrepairable: draining_server.len() - steps.len(),
        server: example,
    };
    Some(finding_with_steps(problem, steps))
}

fn relocate<'a>(
    topology: &'a Topology,
    id: VolumeId,
    draining_server: &str,
    free_slots: &mut FreeSlots<'a>,
) -> Option<Step> {
    let (from, volume) = source(topology, id)?;
    let fits = |new: &ServerLocation| {
        let staying = topology
            .copies(id)
            .filter(|(address, _, _)| *address != draining_server);
        volume.placement.allows(
            &staying
                .map(|(_, server, _)| &server.place)
                .chain([new])
                .collect::<Vec<_>>(),
        )
    };
    let candidates = topology
        .servers
        .iter()
        .filter(|(_, it)| !it.volumes.contains_key(&id) && fits(&it.place));
    let to = reserve_slot(free_slots, candidates.map(|(address, _)| address))?;
    Some(Step::Copy {
        volume: id,
        from: from.clone(),
        to: to.clone(),
        size: volume.size,
    })
}

/// The copy steps needed to drain `server`.
pub fn drain_steps(topology: &Topology, server: &str, restrictions: &Restrictions) -> Result<Vec<Step>, Rejection> {
    let Some(drained) = topology.servers.get(server) else {
        return Err(Refusal::ServerNotRunning { server }.into());
    };
    if !drained.shards.is_empty() {
        let volumes = drained.shards.len();
        return Err(Refusal::ServerHasShards { server, volumes }.into());
    }
    let (mut free_slots, mut steps) = (restrictions.slots(topology), Vec::new());
    let needed = drained
        .volumes
        .iter()
        .filter(|(id, copy)| topology.copies(**id).count() <= copy.placement.copies());
    for (id, copy) in needed {
        let Some(step) = relocate(topology, *id, server, &mut free_slots) else {
            let (volume, placement) = (*id, copy.placement);
            return Err(Refusal::NoTargetForVolume {
                server,
                volume,
                placement,
            }
            .into());
        };
        steps.push(step);
    }
    Ok(steps)
}
