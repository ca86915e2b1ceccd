//! Chooses the replication of new data under each policy, and raises volumes that were written with fewer copies.
//!
//! Inputs: the topology and the policies. Rule: SeaweedFS refuses writes that cannot get all copies of their bucket's
//! filer rule, so that rule follows the available servers: down while some are missing, and up when they return.
//! Invariant: a rule stays between the policy's minimum and target, and existing volumes are never lowered.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{
    Placement, Policies, Policy, ServerLocation, Step, StorageFinding, Topology, VolumeId, VolumeServer,
};

use super::copies::{FreeSlots, reserve_slot};
use super::problems::{Irregular, PolicyProblem, Shortfall, VolumeProblem, finding_with_steps, finding_without_steps};

/// The placements in which each collection has a writable volume.
pub(super) struct WritableLayouts<'a> {
    topology: &'a Topology,
    collections: BTreeMap<&'a str, BTreeSet<Placement>>,
}

impl<'a> WritableLayouts<'a> {
    pub(super) fn of(topology: &'a Topology) -> Self {
        let mut collections: BTreeMap<&str, BTreeSet<Placement>> = BTreeMap::new();
        for id in topology.volumes() {
            let Some(volume) = topology.volume(id) else { continue };
            collections
                .entry(&volume.collection)
                .or_default()
                .extend(topology.takes_writes(id).then_some(volume.placement));
        }
        Self { topology, collections }
    }

    /// Whether a collection can be written with this placement, to an existing volume or a new one.
    pub(super) fn accepts(&self, collection: &str, placement: Placement) -> bool {
        self.collections
            .get(collection)
            .is_some_and(|it| it.contains(&placement))
            || can_place_volume(self.topology, placement, |_| true)
    }

    fn rules(&self, policies: &Policies) -> BTreeMap<String, Placement> {
        let own = policies
            .by_collection
            .iter()
            .map(|(bucket, policy)| (bucket.clone(), rule(self, bucket, policy)));
        let default = self.default_rule(policies);
        let inheriting = self.collections.keys().filter(|it| policies.inherits(it));
        own.chain(inheriting.filter_map(|it| Some(((*it).to_owned(), default?))))
            .collect()
    }

    /// One rule serves many buckets: the best placement in which all can be written, or else the one that suits most of them.
    fn default_rule(&self, policies: &Policies) -> Option<Placement> {
        let policy = policies.default?;
        let mut candidates: Vec<Placement> = (policy.minimum..=policy.copies)
            .flat_map(|copies| policy.placements(copies))
            .collect();
        candidates.sort_by_key(|it| (Reverse(it.copies()), *it != policies.base_replication));
        let inheriting: Vec<_> = self
            .collections
            .iter()
            .filter(|(name, _)| policies.inherits(name))
            .collect();
        let unwritable_count = |placement: &Placement| {
            if can_place_volume(self.topology, *placement, |_| true) {
                return 0;
            }
            inheriting
                .iter()
                .filter(|(_, writable)| !writable.contains(placement))
                .count()
                + usize::from(inheriting.is_empty())
        };
        let best = candidates.iter().copied().min_by_key(unwritable_count)?;
        if unwritable_count(&best) < inheriting.len().max(1) {
            return Some(best);
        }
        // Nothing can be written. With the minimum, writes resume as soon as enough servers are back.
        let (centers, racks, _) = policies.base_replication.digits();
        candidates
            .into_iter()
            .min_by_key(|it| (it.copies(), it.digits().0 > centers || it.digits().1 > racks))
    }
}

/// The replication for new data in each collection that has a policy, its own or the default.
#[must_use]
pub fn rules(topology: &Topology, policies: &Policies) -> BTreeMap<String, Placement> {
    WritableLayouts::of(topology).rules(policies)
}

/// The replication for new data under the default policy, if that is enabled.
#[must_use]
pub fn default_rule(topology: &Topology, policies: &Policies) -> Option<Placement> {
    WritableLayouts::of(topology).default_rule(policies)
}

/// Whether every collection can be written with its replication in `rules`.
#[must_use]
pub fn are_all_writable(topology: &Topology, rules: &BTreeMap<String, Placement>) -> bool {
    let layouts = WritableLayouts::of(topology);
    rules.iter().all(|(bucket, rule)| layouts.accepts(bucket, *rule))
}

fn rule(layouts: &WritableLayouts<'_>, bucket: &str, policy: &Policy) -> Placement {
    let copies = (policy.minimum..=policy.copies).rev();
    let mut placements = copies.flat_map(|copies| policy.placements(copies));
    let possible = placements.find(|placement| layouts.accepts(bucket, *placement));
    // No placement is possible. With the minimum, writes wait for as few servers as the policy allows.
    possible.unwrap_or_else(|| {
        policy
            .placements(policy.minimum)
            .next()
            .unwrap_or(Placement::from_number(0))
    })
}

/// Whether a new volume with this placement fits on the servers that pass the filter `is_available`.
pub(super) fn can_place_volume(
    topology: &Topology,
    placement: Placement,
    is_available: impl Fn(&String) -> bool,
) -> bool {
    let (centers, racks, servers) = placement.digits();
    let mut free: BTreeMap<&str, BTreeMap<&str, usize>> = BTreeMap::new();
    for (_, server) in topology
        .servers
        .iter()
        .filter(|(address, server)| server.free > 0 && is_available(address))
    {
        let ServerLocation { center, rack } = &server.place;
        *free.entry(center).or_default().entry(rack).or_default() += 1;
    }
    let can_be_main_center = |of: &BTreeMap<&str, usize>| of.len() > racks && of.values().any(|count| *count > servers);
    free.len() > centers && free.values().any(can_be_main_center)
}

/// Reports buckets whose new data gets fewer copies than the target, and volumes below the target although there are
/// enough servers.
pub(super) fn examine<'a>(
    topology: &'a Topology,
    policies: &Policies,
    free: &mut FreeSlots<'a>,
) -> Vec<StorageFinding> {
    let layouts = WritableLayouts::of(topology);
    let rules = layouts.rules(policies);
    let mut findings = degraded(&layouts, &rules, policies);
    findings.extend(below_policy(topology, &rules, policies, free));
    findings
}

fn degraded(
    layouts: &WritableLayouts<'_>,
    rules: &BTreeMap<String, Placement>,
    policies: &Policies,
) -> Vec<StorageFinding> {
    let lowered = rules.iter().filter_map(|(collection, rule)| {
        let (copies, target) = (rule.copies(), policies.get(collection)?.copies);
        (copies < target).then_some(Shortfall {
            collection,
            copies,
            target,
        })
    });
    let lowered: Vec<_> = lowered.collect();
    let unwritable = rules.iter().filter(|(bucket, rule)| !layouts.accepts(bucket, **rule));
    let unwritable: Vec<&str> = unwritable.map(|(bucket, _)| bucket.as_str()).collect();
    let mut findings = Vec::new();
    if !unwritable.is_empty() {
        findings.push(finding_without_steps(PolicyProblem::Unwritable(unwritable)));
    }
    if !lowered.is_empty() {
        findings.push(finding_without_steps(PolicyProblem::NewDataBelowTarget(lowered)));
    }
    findings
}

fn below_policy<'a>(
    topology: &'a Topology,
    rules: &BTreeMap<String, Placement>,
    policies: &Policies,
    free: &mut FreeSlots<'a>,
) -> Option<StorageFinding> {
    let mut lacking: Vec<(usize, VolumeId, Placement)> = Vec::new();
    for id in topology.volumes() {
        let copies: Vec<_> = topology.copies(id).collect();
        let Some((_, _, volume)) = copies.first() else { continue };
        let Some((rule, policy)) = rules.get(&volume.collection).zip(policies.get(&volume.collection)) else {
            continue;
        };
        // A volume that lacks copies under its own replication gets those first.
        let is_intact = copies.iter().all(|(_, _, copy)| copy.damage.is_none()) || copies.len() == 1;
        let is_healthy =
            copies.len() == volume.placement.copies() && is_intact && Irregular::of(topology, id).is_none();
        // Data with a single copy does not wait until the whole target can be met.
        if is_healthy
            && (rule.copies() == policy.copies || copies.len() == 1 && policies.inherits(&volume.collection))
            && volume.placement.copies() < rule.copies()
        {
            lacking.push((copies.len(), id, *rule));
        }
    }
    lacking.sort_unstable();
    let steps: Vec<Step> = lacking
        .iter()
        .filter_map(|(_, id, rule)| raise(topology, *id, *rule, free))
        .collect();
    let (volumes, unrepairable) = (lacking.len(), lacking.len() - steps.len());
    (volumes > 0).then(|| finding_with_steps(VolumeProblem::BelowPolicy { volumes, unrepairable }, steps))
}

/// Plans all additional copies in one step, because the volume takes no writes from its start until all of them exist.
fn raise<'a>(topology: &'a Topology, id: VolumeId, placement: Placement, free: &mut FreeSlots<'a>) -> Option<Step> {
    let holders: Vec<_> = topology.copies(id).collect();
    let size = holders.iter().map(|(_, _, volume)| volume.size).max()?;
    let mut places: Vec<&ServerLocation> = holders.iter().map(|(_, server, _)| &server.place).collect();
    let mut taken: BTreeSet<&String> = holders.iter().map(|(address, _, _)| *address).collect();
    let (mut to, mut left) = (Vec::new(), free.clone());
    while places.len() < placement.copies() {
        let fits = |(address, server): &(&String, &VolumeServer)| {
            let with: Vec<&ServerLocation> = places.iter().copied().chain([&server.place]).collect();
            !taken.contains(*address) && placement.allows(&with)
        };
        let address = reserve_slot(
            &mut left,
            topology.servers.iter().filter(fits).map(|(address, _)| address),
        )?;
        places.push(&topology.servers.get(address)?.place);
        taken.insert(address);
        to.push(address.clone());
    }
    *free = left;
    Some(Step::RaiseReplication {
        volume: id,
        placement,
        holders: holders.iter().map(|(address, _, _)| (*address).clone()).collect(),
        to,
        size,
    })
}
