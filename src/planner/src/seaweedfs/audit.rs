//! An independent check of plans against the safety rules. It shares no logic with the planner.
//!
//! Inputs: the planner's inputs, including the running steps, and the planned steps, fences or `filer.conf` changes.
//! Rule: each is checked against every [`Violation`]; running steps only count towards disk space. Invariant: no
//! accepted step overwrites an intact copy, removes the last intact one, or quarantines a copy that the replication requires.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::seaweedfs::{Damage, Policies, PolicyEdit, RuleChanges, Step, Topology, Volume, VolumeId};

use super::PlanInput;

/// A safety rule that a plan would break.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Violation {
    /// A step names a server or copy that does not exist, or omits a copy.
    StaleTopology,
    /// The id belongs to two collections, or the volume is being erasure-coded.
    ForeignData,
    /// A copy would replace a mounted one.
    Overwrite,
    /// The target is in maintenance, is draining, or has no free slot.
    UnavailableTarget,
    /// The target would fall below its minimum free space.
    DiskSpace,
    /// A torn copy would be copied although an intact one exists.
    TornSource,
    /// A volume would be left with fewer copies than it needs.
    TooFewCopies,
    /// The copy that is removed may be the only intact one.
    LastIntactCopy,
    /// New data would get fewer copies than its policy's minimum.
    BelowMinimum,
    /// More than half of the volume servers would get no writes.
    MajorityFenced,
}

fn require(condition: bool, otherwise: Violation) -> Result<(), Violation> {
    if condition { Ok(()) } else { Err(otherwise) }
}

/// The volumes for which one of `steps` is unsafe.
#[must_use]
pub fn audit(input: &PlanInput<'_>, steps: &[(Step, u64)]) -> BTreeMap<VolumeId, Violation> {
    let mut incoming: BTreeMap<&String, u64> = BTreeMap::new();
    let mut violations = BTreeMap::new();
    let running = input.running.values().map(|step| (step, false));
    for (step, is_planned) in running.chain(steps.iter().map(|(step, _)| (step, true))) {
        let (targets, size) = step.new_copies();
        let mut result = check_copies(input, step);
        for target in targets {
            let bytes = incoming.entry(target).or_default();
            *bytes = bytes.saturating_add(size);
            result = result.and_then(|()| check_target(input, step.volume(), target, *bytes));
        }
        if is_planned && let Err(violation) = result {
            violations.insert(step.volume(), violation);
        }
    }
    violations
}

fn check_target(input: &PlanInput<'_>, id: VolumeId, target: &str, bytes: u64) -> Result<(), Violation> {
    let server = input.topology.servers.get(target).ok_or(Violation::StaleTopology)?;
    require(!server.volumes.contains_key(&id), Violation::Overwrite)?;
    let restrictions = input.restrictions;
    let is_restricted = restrictions.maintenance.contains(target) || restrictions.draining.contains(target);
    require(server.free > 0 && !is_restricted, Violation::UnavailableTarget)?;
    // Below `reserve` bytes of free space, a server makes all its volumes read-only.
    let disk = input.disks.get(target);
    require(
        disk.is_none_or(|disk| disk.free.checked_sub(bytes) >= Some(disk.reserve)),
        Violation::DiskSpace,
    )
}

fn copy_at<'a>(topology: &'a Topology, id: VolumeId, server: &str) -> Result<&'a Volume, Violation> {
    topology
        .servers
        .get(server)
        .and_then(|it| it.volumes.get(&id))
        .ok_or(Violation::StaleTopology)
}

fn check_copies(input: &PlanInput<'_>, step: &Step) -> Result<(), Violation> {
    let (topology, id) = (input.topology, step.volume());
    let copies: Vec<&Volume> = topology.copies(id).map(|(_, _, copy)| copy).collect();
    let required_copies = copies
        .iter()
        .map(|copy| copy.placement.copies())
        .max()
        .ok_or(Violation::StaleTopology)?;
    let is_shared = copies.windows(2).any(|pair| pair[0].collection != pair[1].collection);
    let is_encoded = topology.servers.values().any(|server| server.shards.contains_key(&id));
    require(!is_shared && !is_encoded, Violation::ForeignData)?;
    let all_torn = copies.iter().all(|copy| copy.is_torn());
    let is_verified = !input.unverified.contains(&id);
    let holders = match step {
        Step::Copy { from, .. } => {
            return require(
                !copy_at(topology, id, from)?.is_torn() || all_torn,
                Violation::TornSource,
            );
        }
        Step::RaiseReplication { placement, holders, .. } => {
            require(placement.copies() >= required_copies, Violation::TooFewCopies)?;
            holders
        }
        Step::Quarantine {
            holders,
            candidate_servers,
            ..
        } => {
            require(copies.len() > required_copies, Violation::TooFewCopies)?;
            let all_intact = copies.iter().all(|copy| copy.damage.is_none());
            for server in candidate_servers {
                let is_expendable = copy_at(topology, id, server)?.damage == Some(Damage::Torn) && !all_torn;
                require(is_verified && (all_intact || is_expendable), Violation::LastIntactCopy)?;
            }
            holders
        }
        Step::Replace {
            server_addr,
            from,
            holders,
            ..
        } => {
            require(copy_at(topology, id, server_addr)?.is_torn(), Violation::Overwrite)?;
            require(!copy_at(topology, id, from)?.is_torn(), Violation::TornSource)?;
            require(is_verified, Violation::LastIntactCopy)?;
            holders
        }
        Step::Reconcile { holders, .. } | Step::Restore { holders, .. } => holders,
    };
    require(
        topology.copies(id).map(|(server_addr, _, _)| server_addr).eq(holders),
        Violation::StaleTopology,
    )
}

/// Checks the volumes that are fenced for a bad disk or network, each given with the server to avoid.
///
/// # Errors
/// Most servers would be avoided, or a bucket would be left with fewer servers than its minimum number of copies.
pub fn audit_fence(
    topology: &Topology,
    policies: &Policies,
    volumes: &BTreeMap<VolumeId, String>,
) -> Result<(), Violation> {
    let all = topology.servers.len();
    let avoided: BTreeSet<&String> = volumes.values().collect();
    require(avoided.len() <= all / 2, Violation::MajorityFenced)?;
    let mut by_bucket: BTreeMap<&String, (usize, BTreeSet<&String>)> = BTreeMap::new();
    for (id, server) in volumes {
        let copy = copy_at(topology, *id, server)?;
        let policy = policies.get(&copy.collection);
        let (needed, avoided) = by_bucket.entry(&copy.collection).or_default();
        *needed = policy
            .map_or_else(|| copy.placement.copies(), |it| it.minimum)
            .max(*needed);
        avoided.insert(server);
    }
    let has_enough = by_bucket
        .values()
        .all(|(needed, avoided)| needed + avoided.len() <= all);
    require(has_enough, Violation::BelowMinimum)
}

/// Checks changes of `filer.conf`.
///
/// # Errors
/// A rule has fewer copies than its policy's minimum, or has no policy.
pub fn audit_rules(policies: &Policies, changes: &RuleChanges) -> Result<(), Violation> {
    changes.set.iter().try_for_each(|(key, rule)| {
        let is_default = key == PolicyEdit::DEFAULT_KEY;
        let policy = if is_default {
            policies.default.as_ref()
        } else {
            policies.by_collection.get(key)
        };
        let is_safe = match (policy, rule) {
            (Some(policy), Some(rule)) => rule.copies() >= policy.minimum,
            (Some(policy), None) => is_default && policies.base_replication.copies() >= policy.minimum,
            (None, rule) => rule.is_none(),
        };
        require(is_safe, Violation::BelowMinimum)
    })
}
