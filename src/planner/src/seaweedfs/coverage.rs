//! Checks that writes survive the loss of any one server, and plans volumes so that they do.
//!
//! Inputs: the topology and the policies. Rule: a bucket needs a writable volume without a copy on that server, or free
//! slots for one on the others. The masters take up to 20 s to create a volume while they still list a hung server, so
//! it is created in advance ([`plan_growth`]), or else without the masters ([`allocations`]). Invariant: neither takes the
//! slots that are reserved for repairs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{
    Allocation, GrowRequest, Placement, Policies, StorageFinding, Topology, VolumeId, VolumeServer,
};

use super::copies::FreeSlots;
use super::policy::{can_place_volume, rules};
use super::problems::{ServerProblem, finding_without_steps};

/// A bucket with this many writable volumes gets no more. The masters choose servers at random, and may pick the wrong
/// one every time.
const WRITABLE_MAX: usize = 12;
/// Size of a volume without objects, in bytes.
pub(super) const EMPTY_VOLUME_BYTES: u64 = 8;

/// The volumes that take a bucket's new data.
#[derive(Debug, Default)]
struct Bucket {
    placement: Placement,
    has_data: bool,
    /// The servers of each writable volume.
    writable: BTreeMap<VolumeId, Vec<String>>,
}

impl Bucket {
    fn depends_on(&self, server: &String) -> bool {
        self.writable.values().all(|holders| holders.contains(server))
    }
}

fn buckets<'a>(topology: &'a Topology, policies: &Policies) -> BTreeMap<&'a str, Bucket> {
    let rules = rules(topology, policies);
    let mut buckets: BTreeMap<&str, Bucket> = BTreeMap::new();
    // Without a policy, the newest volume shows the replication of new data.
    for id in topology.volumes().into_iter().rev() {
        let Some(volume) = topology.volume(id).filter(|volume| !volume.has_ttl_or_disk_type) else {
            continue;
        };
        let bucket = buckets.entry(&volume.collection).or_insert_with(|| Bucket {
            placement: rules.get(&volume.collection).copied().unwrap_or(volume.placement),
            ..Bucket::default()
        });
        bucket.has_data |= volume.size > EMPTY_VOLUME_BYTES;
        if volume.placement == bucket.placement && topology.takes_writes(id) {
            bucket.writable.insert(id, topology.holders(id));
        }
    }
    buckets
}

/// The next volume to create in advance. The slots that a repair would need stay free.
#[must_use]
pub fn plan_growth(topology: &Topology, policies: &Policies) -> Option<GrowRequest> {
    let servers = || topology.servers.values();
    let largest = servers()
        .map(|server| server.free + server.volumes.len() as u64)
        .max()?;
    let spare_slots = servers().map(|server| server.free).sum::<u64>().saturating_sub(largest);
    buckets(topology, policies)
        .into_iter()
        .find_map(|(collection, bucket)| {
            let is_in_use = bucket.has_data && (1..WRITABLE_MAX).contains(&bucket.writable.len());
            if !is_in_use || spare_slots < bucket.placement.copies() as u64 {
                return None;
            }
            let critical_servers: BTreeSet<&String> =
                topology.servers.keys().filter(|it| bucket.depends_on(it)).collect();
            let critical_server = critical_servers
                .iter()
                .find(|lost| can_place_volume(topology, bucket.placement, |server| server != **lost))?;
            let others = topology
                .servers
                .iter()
                .filter(|(address, server)| address != critical_server && server.free > 0);
            let (at, _) = others.max_by_key(|(address, server)| (!critical_servers.contains(address), server.free))?;
            Some(GrowRequest {
                collection: collection.to_owned(),
                placement: bucket.placement,
                critical_server: (*critical_server).clone(),
                server_addr: at.clone(),
            })
        })
}

/// Plans a volume for each bucket whose writable volumes are all `fenced_volumes` or on `silent` servers. That includes
/// buckets that seem empty, because the masters learn of the first objects only after some seconds.
///
/// `topology` includes the unresponsive servers for as long as the filer rules count them. `reserved` slots stay free
/// for repairs. `fenced_volumes` may refuse writes, because their servers may have cached a stale list of the copies.
pub(super) fn allocations(
    topology: &Topology,
    policies: &Policies,
    (silent, fenced_volumes): (&BTreeSet<String>, &BTreeSet<VolumeId>),
    reserved: u64,
) -> Vec<Allocation> {
    let responsive = topology
        .servers
        .iter()
        .filter(|(address, _)| !silent.contains(*address));
    let mut free: FreeSlots<'_> = responsive.map(|(address, server)| (address, server.free)).collect();
    let is_usable = |(id, holders): (&VolumeId, &Vec<String>)| {
        !fenced_volumes.contains(id) && !holders.iter().any(|server| silent.contains(server))
    };
    let uncovered = buckets(topology, policies)
        .into_iter()
        .filter(|(_, bucket)| !bucket.writable.iter().any(is_usable));
    let allocate = |(collection, Bucket { placement, .. }): (&str, Bucket)| {
        if free.values().sum::<u64>() < reserved + placement.copies() as u64 {
            return None;
        }
        let servers = choose(topology, placement, &free)?;
        let chosen = free.iter_mut().filter(|(address, _)| servers.contains(address));
        chosen.for_each(|(_, slots)| *slots -= 1);
        Some(Allocation {
            collection: collection.to_owned(),
            placement,
            servers,
        })
    };
    uncovered.filter_map(allocate).collect()
}

/// Chooses a server for each copy, preferring those with the most free slots. Each is tried as the first, since the
/// first server's rack may have to take several copies.
fn choose(topology: &Topology, placement: Placement, free: &FreeSlots<'_>) -> Option<Vec<String>> {
    let mut with_free_slots: Vec<_> = topology
        .servers
        .iter()
        .filter(|(it, _)| free.get(it) > Some(&0))
        .collect();
    with_free_slots.sort_by_key(|(address, _)| Reverse(free.get(address)));
    with_free_slots.iter().find_map(|(first, server)| {
        let (mut servers, mut places) = (vec![(*first).clone()], vec![&server.place]);
        for (address, server) in with_free_slots.iter().filter(|(address, _)| address != first) {
            if placement.allows(&[&places[..], &[&server.place]].concat()) {
                servers.push((*address).clone());
                places.push(&server.place);
            }
        }
        (servers.len() == placement.copies()).then_some(servers)
    })
}

/// Reports a lack of slots for new volumes, now or after the loss of a server, or else for repairs.
pub(super) fn examine(topology: &Topology, policies: &Policies) -> Option<StorageFinding> {
    let for_writes = servers_full_finding(topology, policies).or_else(|| write_redundancy_finding(topology, policies));
    for_writes.or_else(|| repair_slots_finding(topology))
}

/// Reports if the loss of one server could not be repaired for lack of slots. Racks are ignored, so the real shortage
/// may be greater.
fn repair_slots_finding(topology: &Topology) -> Option<StorageFinding> {
    let unrepairable_after_loss = |(address, lost): (&String, &VolumeServer)| {
        let others = || {
            topology
                .servers
                .iter()
                .filter(|(other, _)| *other != address)
                .map(|(_, server)| server)
        };
        let with_data = lost
            .volumes
            .iter()
            .filter(|(_, copy)| copy.size > EMPTY_VOLUME_BYTES && copy.placement.copies() > 1);
        let has_target = |id: &&VolumeId| others().any(|server| !server.volumes.contains_key(id));
        let uncovered: Vec<&VolumeId> = with_data.map(|(id, _)| id).filter(has_target).collect();
        let mut left = uncovered.len();
        for server in others() {
            let can_take = uncovered.iter().filter(|id| !server.volumes.contains_key(id));
            left -= can_take
                .take(usize::try_from(server.free).unwrap_or(left).min(left))
                .count();
        }
        (left, address.clone())
    };
    let (count, server) = topology
        .servers
        .iter()
        .map(unrepairable_after_loss)
        .max()
        .filter(|(count, _)| *count > 0)?;
    Some(finding_without_steps(ServerProblem::NoSlotsForRepair {
        server: &server,
        volumes: count,
    }))
}

/// Reports if a new bucket could not be written to: its first volumes need a server with a free slot for each copy.
fn servers_full_finding(topology: &Topology, policies: &Policies) -> Option<StorageFinding> {
    // The masters' default replication is inferred from the buckets without a policy.
    let mut counts: BTreeMap<(bool, usize), usize> = BTreeMap::new();
    for volume in topology.servers.values().flat_map(|server| server.volumes.values()) {
        *counts
            .entry((
                !policies.by_collection.contains_key(&volume.collection),
                volume.placement.copies(),
            ))
            .or_default() += 1;
    }
    let ((_, default_copies), _) = counts
        .into_iter()
        .max_by_key(|((is_default, _), volumes)| (*is_default, *volumes))?;
    let default_copies = policies.default.map_or(default_copies, |policy| policy.minimum);
    let with_free_slots = topology.servers.values().filter(|server| server.free > 0).count();
    (with_free_slots < default_copies).then(|| {
        finding_without_steps(ServerProblem::NoSlotsForNewBuckets {
            with_free_slots,
            servers: topology.servers.len(),
            copies: default_copies,
        })
    })
}

/// Reports the buckets that could not be written to after the loss of one server.
fn write_redundancy_finding(topology: &Topology, policies: &Policies) -> Option<StorageFinding> {
    let fatal_loss = |collection: &str, bucket: &Bucket| {
        // Under a policy, new volumes may fall back to its minimum.
        let lowest = policies.get(collection).map(|policy| policy.placements(policy.minimum));
        let placements: Vec<Placement> = lowest.into_iter().flatten().chain([bucket.placement]).collect();
        let can_grow_without = |lost: &String| {
            placements
                .iter()
                .any(|it| can_place_volume(topology, *it, |server| server != lost))
        };
        topology
            .servers
            .keys()
            .find(|lost| bucket.depends_on(lost) && !can_grow_without(lost))
    };
    let at_risk: Vec<_> = buckets(topology, policies)
        .into_iter()
        .filter_map(|(collection, bucket)| Some((collection, fatal_loss(collection, &bucket)?)))
        .collect();
    let (collection, server) = at_risk.first()?;
    Some(finding_without_steps(ServerProblem::WritesDependOnServer {
        buckets: at_risk.len(),
        collection,
        server,
    }))
}
