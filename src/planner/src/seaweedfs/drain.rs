//! Plans the draining of a volume server.
//!
//! Inputs: the topology and the draining servers. Rule: each volume first gets an additional copy, which makes the one
//! on the draining server surplus. Invariant: draining never takes a volume below its required copies.

use std::collections::BTreeSet;

use quorate_model::seaweedfs::{Place, Step, StorageFinding, Topology, VolumeId};

use super::copies::{Slots, reserve, source};
use super::problems::{VolumeProblem, repairable};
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
    pub(super) fn slots<'a>(&self, topology: &'a Topology) -> Slots<'a> {
        let is_open = |server: &String| !self.maintenance.contains(server) && !self.draining.contains(server);
        let open = topology.servers.iter().filter(|(address, _)| is_open(address));
        open.map(|(address, server)| (address, server.free)).collect()
    }

    /// A draining server with a copy of this volume.
    #[must_use]
    pub fn leaving(&self, topology: &Topology, id: VolumeId) -> Option<&String> {
        self.draining.iter().find(|server| {
            topology
                .servers
                .get(*server)
                .is_some_and(|it| it.volumes.contains_key(&id))
        })
    }
}

/// Plans new copies for fully replicated volumes. `leaving` pairs each volume with its draining server.
pub(super) fn examine<'a>(
    topology: &'a Topology,
    leaving: &[(VolumeId, &String)],
    free: &mut Slots<'a>,
) -> Option<StorageFinding> {
    let (_, example) = leaving.first()?;
    let steps: Vec<Step> = leaving
        .iter()
        .filter_map(|(id, server)| relocate(topology, *id, server, free))
        .collect();
    let problem = VolumeProblem::OnDrainingServer {
        volumes: leaving.len(),
        stuck: leaving.len() - steps.len(),
        server: example,
    };
    Some(repairable(problem, steps))
}

fn relocate<'a>(topology: &'a Topology, id: VolumeId, leaving: &str, free: &mut Slots<'a>) -> Option<Step> {
    let (from, volume) = source(topology, id)?;
    let fits = |new: &Place| {
        let staying = topology.copies(id).filter(|(address, _, _)| *address != leaving);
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
    let to = reserve(free, candidates.map(|(address, _)| address))?;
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
    let (mut free, mut steps) = (restrictions.slots(topology), Vec::new());
    let needed = drained
        .volumes
        .iter()
        .filter(|(id, copy)| topology.copies(**id).count() <= copy.placement.copies());
    for (id, copy) in needed {
        let Some(step) = relocate(topology, *id, server, &mut free) else {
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
