//! SeaweedFS: what is wrong with the copies of its volumes, and what mends it.
//!
//! SeaweedFS writes to a volume only while it has exactly the copies that it should have: one too few or too many, and it is out of use.
//! Nothing here deletes anything. A copy is made only on a server that has none of that volume, and one is put aside only while enough
//! others are there.

use std::collections::BTreeMap;

use quorate_model::Severity;
use quorate_model::seaweedfs::{Examination, Policies, Step, Topology, Trouble, Volume, VolumeId, VolumeServer};

mod compared;
mod grace;
mod irregular;
mod lost;
mod policy;
mod servers;
mod withheld;

pub use compared::{Compared, differ};
pub use grace::Grace;
use irregular::Irregular;
pub use lost::Memory;
pub use policy::{rules, writable};
pub use servers::{Unread, disks, filers, gateways, gone_servers, hangs, masters, unheard};
pub use withheld::withheld;

/// What gives new volumes a place.
const MORE_ROOM: &str = "start volume servers that are down, add one, free space where a disk is nearly full, raise their `-max`, or lower the masters' `-volumeSizeLimitMB`";

/// Examines all volumes, and whether the buckets with a policy get what it says. `compared` has taken in the same topology.
#[must_use]
pub fn examine(topology: &Topology, policies: &Policies, compared: &Compared) -> Examination {
    if topology.servers.is_empty() {
        return Examination {
            troubles: vec![Trouble {
                code: "servers.unheard",
                severity: Severity::Critical,
                problem: "the masters' leader knows no volume server".to_owned(),
                remedy: "after an election it hears of them within seconds; if not, start them".to_owned(),
                steps: Vec::new(),
            }],
            ..Examination::default()
        };
    }
    let volumes = topology.volumes();
    let mut found = Examination {
        volumes: volumes.len(),
        ..Examination::default()
    };
    let (mut lacking, mut surplus) = (Vec::new(), Vec::new());
    let mut irregular: BTreeMap<Irregular, Vec<VolumeId>> = BTreeMap::new();
    for id in volumes {
        if let Some(kind) = Irregular::of(topology, id) {
            irregular.entry(kind).or_default().push(id);
            continue;
        }
        let copies: Vec<_> = topology.copies(id).collect();
        let Some((_, _, volume)) = copies.first() else { continue };
        match copies.len().cmp(&volume.placement.copies()) {
            std::cmp::Ordering::Less => lacking.push((copies.len(), id)),
            std::cmp::Ordering::Equal => found.complete += 1,
            std::cmp::Ordering::Greater => surplus.push(id),
        }
    }
    // The fewest copies first: one more loss would be the last. Of these the smallest, which are safe soonest.
    lacking.sort_by_cached_key(|(copies, id)| (*copies, topology.copies(*id).map(|(_, _, copy)| copy.size).max()));
    found.troubles.extend(missing(topology, &lacking));
    found.troubles.extend(too_many(topology, &surplus, compared));
    found
        .troubles
        .extend(irregular.iter().map(|(kind, volumes)| kind.trouble(topology, volumes)));
    found.troubles.extend(policy::examine(topology, policies));
    let full = full(topology);
    let room = if full.is_none() { room(topology, policies) } else { None };
    found.troubles.extend(full.into_iter().chain(room));
    found
        .troubles
        .sort_by_key(|trouble| std::cmp::Reverse(trouble.severity));
    found
}

fn missing(topology: &Topology, lacking: &[(usize, VolumeId)]) -> Option<Trouble> {
    let (fewest, _) = lacking.first()?;
    let mut free: BTreeMap<&String, u64> = topology
        .servers
        .iter()
        .map(|(address, server)| (address, server.free))
        .collect();
    let steps: Vec<Step> = lacking
        .iter()
        .filter_map(|(_, id)| copy(topology, *id, &mut free))
        .collect();
    let stuck = lacking.len() - steps.len();
    let problem = match fewest {
        1 => format!("{} volumes lack copies, some have a single one", lacking.len()),
        fewest => format!("{} volumes lack copies; each has {fewest} at least", lacking.len()),
    };
    let remedy = if stuck > 0 {
        format!(
            "for {stuck} of them no server has room in the right place: start the lost one, add another, free space where a disk is nearly full, \
             or raise `-max`"
        )
    } else {
        String::new()
    };
    Some(Trouble {
        code: "volumes.copies",
        severity: if *fewest == 1 {
            Severity::Critical
        } else {
            Severity::Warning
        },
        problem,
        remedy,
        steps,
    })
}

/// The next copy of a volume: on the server with the most room that has none, where it belongs.
fn copy<'a>(topology: &'a Topology, id: VolumeId, free: &mut BTreeMap<&'a String, u64>) -> Option<Step> {
    let copies: Vec<_> = topology.copies(id).collect();
    let (from, _, volume) = copies.iter().max_by_key(|(_, _, volume)| volume.size)?;
    let fits = |address: &String, server: &VolumeServer| {
        let places = copies.iter().map(|(_, server, _)| &server.place);
        let places: Vec<_> = places.chain([&server.place]).collect();
        !server.volumes.contains_key(&id)
            && free.get(address).is_some_and(|free| *free > 0)
            && volume.placement.allows(&places)
    };
    let candidates = topology
        .servers
        .iter()
        .filter(|(address, server)| fits(address, server));
    let (to, _) = candidates.max_by_key(|(address, _)| (free.get(address).copied(), std::cmp::Reverse(*address)))?;
    if let Some(free) = free.get_mut(to) {
        *free -= 1;
    }
    Some(Step::Copy {
        volume: id,
        from: (*from).clone(),
        to: to.clone(),
        size: volume.size,
    })
}

fn too_many(topology: &Topology, surplus: &[VolumeId], compared: &Compared) -> Option<Trouble> {
    let steps = surplus.iter().filter_map(|id| put_aside(topology, *id, compared));
    let steps: Vec<Step> = steps.collect();
    (!surplus.is_empty()).then(|| Trouble {
        code: "volumes.surplus",
        severity: Severity::Warning,
        problem: format!(
            "{} volumes have more copies than they should and take no writes",
            surplus.len()
        ),
        remedy: String::new(),
        steps,
    })
}

/// One copy too many, where the others still stand as they should: preferably on the server with the least room.
fn put_aside(topology: &Topology, id: VolumeId, compared: &Compared) -> Option<Step> {
    let copies: Vec<_> = topology.copies(id).collect();
    let stands = |without: &String, volume: &Volume| {
        let others = copies.iter().filter(|(address, _, _)| *address != without);
        let others: Vec<_> = others.map(|(_, server, _)| &server.place).collect();
        volume.placement.allows(&others)
    };
    // More than one too many: any will do, and the next look finds the next one.
    let wanted = copies.first()?.2.placement.copies();
    let several = copies.len() > wanted + 1;
    let candidates = copies
        .iter()
        .filter(|(address, _, volume)| several || stands(address, volume));
    let mut candidates: Vec<_> = candidates.map(|(address, server, _)| (server.free, *address)).collect();
    candidates.sort_unstable();
    (!candidates.is_empty()).then(|| Step::PutAside {
        volume: id,
        holders: copies.iter().map(|(address, _, _)| (*address).clone()).collect(),
        any_of: candidates.into_iter().map(|(_, address)| address.clone()).collect(),
        valued: compared.valued(id).into_iter().cloned().collect(),
    })
}

/// Whether a new bucket could be written to: its first volumes need a server for each copy.
fn full(topology: &Topology) -> Option<Trouble> {
    let mut counts: BTreeMap<usize, usize> = BTreeMap::new();
    for volume in topology.servers.values().flat_map(|server| server.volumes.values()) {
        *counts.entry(volume.placement.copies()).or_default() += 1;
    }
    let (usual, _) = counts.into_iter().max_by_key(|(_, volumes)| *volumes)?;
    let roomy = topology.servers.values().filter(|server| server.free > 0).count();
    (roomy < usual).then(|| Trouble {
        code: "servers.full",
        severity: Severity::Critical,
        problem: format!(
            "{roomy} of {} volume servers have room for further volumes, and {usual} copies need {usual}: new buckets cannot be written to",
            topology.servers.len()
        ),
        remedy: format!("{MORE_ROOM}, or delete buckets"),
        steps: Vec::new(),
    })
}

/// Whether every bucket could still be written to after the loss of any one server.
fn room(topology: &Topology, policies: &Policies) -> Option<Trouble> {
    let mut at_risk: BTreeMap<&str, &str> = BTreeMap::new();
    let collections: BTreeMap<&str, &Volume> = topology
        .servers
        .values()
        .flat_map(|server| server.volumes.values())
        .map(|volume| (volume.collection.as_str(), volume))
        .collect();
    for (collection, volume) in collections {
        // With a policy new volumes get what can be had.
        let copies = policies
            .get(collection)
            .map_or_else(|| volume.placement.copies(), |policy| policy.minimum);
        for lost in topology.servers.keys() {
            let rest = || topology.servers.iter().filter(|(address, _)| *address != lost);
            let whole = |id: &VolumeId| {
                let copies: Vec<_> = topology.copies(*id).collect();
                copies.len() == volume.placement.copies() && copies.iter().all(|(address, _, _)| *address != lost)
            };
            let mut own = rest().flat_map(|(_, server)| server.volumes.iter());
            let writable = own.any(|(id, other)| other.collection == collection && !other.read_only && whole(id));
            let free = rest().filter(|(_, server)| server.free > 0).count();
            if !writable && free < copies {
                at_risk.insert(collection, lost);
            }
        }
    }
    let (collection, lost) = at_risk.iter().next()?;
    let name = if collection.is_empty() {
        "whatever is in no bucket"
    } else {
        collection
    };
    Some(Trouble {
        code: "servers.room",
        severity: Severity::Warning,
        problem: format!(
            "if one more server were lost, {} buckets could not be written to: {name}, for example, without {lost}",
            at_risk.len()
        ),
        remedy: MORE_ROOM.to_owned(),
        steps: Vec::new(),
    })
}

/// Volumes of which a server can put a copy aside at the same time: that reads indexes and moves nothing.
const ASIDE_AT_ONCE: usize = 8;

/// What can be done at the same time: each server is busy with one copy, since that takes all that its disk gives.
#[must_use]
pub fn together<'a>(steps: impl Iterator<Item = &'a Step>) -> Vec<&'a Step> {
    let mut busy: BTreeMap<&str, usize> = BTreeMap::new();
    let mut chosen = Vec::new();
    for step in steps {
        let share = match step {
            Step::PutAside { .. } => 1,
            Step::Copy { .. } | Step::Raise { .. } | Step::Reconcile { .. } => ASIDE_AT_ONCE,
        };
        let servers = step.servers();
        let has_time = |server: &&str| busy.get(server).copied().unwrap_or_default() + share <= ASIDE_AT_ONCE;
        if servers.iter().all(has_time) {
            for server in servers {
                *busy.entry(server).or_default() += share;
            }
            chosen.push(step);
        }
    }
    chosen
}
