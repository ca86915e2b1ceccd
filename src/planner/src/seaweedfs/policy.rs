//! Buckets with a policy: how many copies new data gets now, and what was written with fewer.
//!
//! SeaweedFS refuses writes that cannot have all copies that the rule of their bucket asks for. So the rule follows the servers: down to the
//! minimum while some are away, and up again after them. Existing volumes are never lowered.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::Severity;
use quorate_model::seaweedfs::{
    Place, Placement, Policies, Policy, Step, Topology, Trouble, Volume, VolumeId, VolumeServer, label,
};

use super::irregular::Irregular;
use super::{Slots, reserve, volumes_have};

/// What new data of each bucket with a policy shall get now.
#[must_use]
pub fn rules(topology: &Topology, policies: &Policies) -> BTreeMap<String, Placement> {
    let rule = |(bucket, policy): (&String, &Policy)| (bucket.clone(), rule(topology, bucket, policy));
    policies.iter().map(rule).collect()
}

fn rule(topology: &Topology, bucket: &str, policy: &Policy) -> Placement {
    let copies = (policy.minimum..=policy.copies).rev();
    let mut placements = copies.flat_map(|copies| policy.placements(copies));
    let possible = placements.find(|placement| writable(topology, bucket, *placement));
    // Nothing will do: writes wait for the servers that are missing, and not for one more.
    possible.unwrap_or_else(|| {
        policy
            .placements(policy.minimum)
            .next()
            .unwrap_or(Placement::from_number(0))
    })
}

/// Whether data of a bucket can be written with these copies: to a volume that is whole, or to a new one.
#[must_use]
pub fn writable(topology: &Topology, bucket: &str, placement: Placement) -> bool {
    let mut own = topology.servers.values().flat_map(|server| &server.volumes);
    let takes_writes = |(id, volume): (&VolumeId, &Volume)| {
        volume.collection == bucket && volume.placement == placement && topology.takes_writes(*id)
    };
    own.any(takes_writes) || has_room(topology, placement, |_| true)
}

/// Whether a new volume has a place on the servers that are `there`.
pub(super) fn has_room(topology: &Topology, placement: Placement, there: impl Fn(&String) -> bool) -> bool {
    let (centers, racks, servers) = placement.digits();
    let mut free: BTreeMap<&str, BTreeMap<&str, usize>> = BTreeMap::new();
    for (_, server) in topology
        .servers
        .iter()
        .filter(|(address, server)| server.free > 0 && there(address))
    {
        let Place { center, rack } = &server.place;
        *free.entry(center).or_default().entry(rack).or_default() += 1;
    }
    let main = |of: &BTreeMap<&str, usize>| of.len() > racks && of.values().any(|count| *count > servers);
    free.len() > centers && free.values().any(main)
}

/// Buckets that get fewer copies than wanted, and volumes that have fewer although there are servers for them.
pub(super) fn examine<'a>(topology: &'a Topology, policies: &Policies, free: &mut Slots<'a>) -> Vec<Trouble> {
    let rules = rules(topology, policies);
    let fewer = |(bucket, policy): (&String, &Policy)| {
        let copies = rules.get(bucket)?.copies();
        (copies < policy.copies).then(|| format!("{} {copies} instead of {}", label(bucket), policy.copies))
    };
    let lowered: Vec<String> = policies.iter().filter_map(fewer).collect();
    let mut troubles = Vec::new();
    let shut = rules
        .iter()
        .filter(|(bucket, rule)| !writable(topology, bucket, **rule));
    let shut: Vec<String> = shut.map(|(bucket, _)| label(bucket)).collect();
    if !shut.is_empty() {
        troubles.push(Trouble {
            code: "bucket.unwritable",
            severity: Severity::Critical,
            problem: format!(
                "nothing can be written to {}: not even the fewest copies have a place",
                shut.join(", ")
            ),
            remedy: "start the volume servers that are missing, raise `-max` of those without free slots, or lower `--minimum` or `--apart` of its policy"
                .to_owned(),
            steps: Vec::new(),
        });
    }
    if !lowered.is_empty() {
        troubles.push(Trouble {
            code: "bucket.fewer_copies",
            severity: Severity::Warning,
            problem: format!("new data gets fewer copies than wanted: {}", lowered.join(", ")),
            remedy: "start the volume servers that are missing, or give them room; what is written meanwhile is completed then".to_owned(),
            steps: Vec::new(),
        });
    }
    let mut lacking: Vec<(usize, VolumeId, Placement)> = Vec::new();
    for id in topology.volumes() {
        let copies: Vec<_> = topology.copies(id).collect();
        let Some((_, _, volume)) = copies.first() else { continue };
        let Some((rule, policy)) = rules.get(&volume.collection).zip(policies.get(&volume.collection)) else {
            continue;
        };
        // One that lacks copies by its own measure gets those first.
        let is_sound = copies.iter().all(|(_, _, copy)| copy.damage.is_none()) || copies.len() == 1;
        let whole = copies.len() == volume.placement.copies() && is_sound && Irregular::of(topology, id).is_none();
        if whole && rule.copies() == policy.copies && volume.placement.copies() < rule.copies() {
            lacking.push((copies.len(), id, *rule));
        }
    }
    lacking.sort_unstable();
    let steps: Vec<Step> = lacking
        .iter()
        .filter_map(|(_, id, rule)| raise(topology, *id, *rule, free))
        .collect();
    if !lacking.is_empty() {
        troubles.push(Trouble {
            code: "volumes.below_policy",
            severity: Severity::Warning,
            problem: format!(
                "{} fewer copies than the policy wants",
                volumes_have(lacking.len())
            ),
            remedy: if steps.len() < lacking.len() {
                "for some there is no server with room in the right place: add one, free space where a disk is nearly full, or raise `-max`".to_owned()
            } else {
                String::new()
            },
            steps,
        });
    }
    troubles
}

/// All missing copies at once: from the first moment on until they are there the volume takes no writes.
fn raise<'a>(topology: &'a Topology, id: VolumeId, placement: Placement, free: &mut Slots<'a>) -> Option<Step> {
    let holders: Vec<_> = topology.copies(id).collect();
    let size = holders.iter().map(|(_, _, volume)| volume.size).max()?;
    let mut places: Vec<&Place> = holders.iter().map(|(_, server, _)| &server.place).collect();
    let mut taken: BTreeSet<&String> = holders.iter().map(|(address, _, _)| *address).collect();
    let (mut to, mut left) = (Vec::new(), free.clone());
    while places.len() < placement.copies() {
        let fits = |(address, server): &(&String, &VolumeServer)| {
            let with: Vec<&Place> = places.iter().copied().chain([&server.place]).collect();
            !taken.contains(*address) && placement.allows(&with)
        };
        let address = reserve(
            &mut left,
            topology.servers.iter().filter(fits).map(|(address, _)| address),
        )?;
        places.push(&topology.servers.get(address)?.place);
        taken.insert(address);
        to.push(address.clone());
    }
    *free = left;
    Some(Step::Raise {
        volume: id,
        placement,
        holders: holders.iter().map(|(address, _, _)| (*address).clone()).collect(),
        to,
        size,
    })
}
