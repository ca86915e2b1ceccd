//! Plans the draining of a volume server.
//!
//! Inputs: the topology and the draining servers. Rule: each volume first gets an additional copy, which makes the one
//! on the draining server surplus. Invariant: draining never takes a volume below its required copies.

use std::collections::BTreeSet;

use quorate_model::seaweedfs::{Place, Step, StorageFinding, Topology, VolumeId};
use quorate_model::{Finding, FindingCode, Severity};

use super::operations::{Rejection, reject};
use super::{Slots, reserve, source, volumes_have};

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
    let problem = format!(
        "{} a copy on a draining server, for example on {example}",
        volumes_have(leaving.len())
    );
    let (severity, remedy) = match leaving.len() - steps.len() {
        0 => (Severity::Notice, String::new()),
        stuck => (
            Severity::Warning,
            format!("{stuck} of them fit on no other server: add one, or raise `-max`"),
        ),
    };
    Some(StorageFinding {
        finding: Finding::new(FindingCode::ServersDraining, severity, problem, remedy),
        steps,
    })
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
        return reject(
            format!("`{}` is not a running volume server", server.escape_debug()),
            "`quorate explain` lists the servers; `quorate storage repair` replaces the copies of a dead one",
        );
    };
    if !drained.shards.is_empty() {
        return reject(
            format!(
                "{server} has shards of {} erasure-coded volumes, which Quorate does not move",
                drained.shards.len()
            ),
            "move them with `volumeServer.evacuate` in `weed shell`",
        );
    }
    let (mut free, mut steps) = (restrictions.slots(topology), Vec::new());
    let needed = drained
        .volumes
        .iter()
        .filter(|(id, copy)| topology.copies(**id).count() <= copy.placement.copies());
    for (id, copy) in needed {
        let Some(step) = relocate(topology, *id, server, &mut free) else {
            return reject(
                format!(
                    "{server} cannot be drained: no other server can take volume {id} with replication {}",
                    copy.placement
                ),
                "add a volume server, free disk space, or raise `-max`",
            );
        };
        steps.push(step);
    }
    Ok(steps)
}
