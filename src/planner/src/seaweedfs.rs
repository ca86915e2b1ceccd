//! Checks the copies of SeaweedFS volumes, and derives findings with their repair steps.
//!
//! Inputs: the topology, the policies, the comparison state, and the servers in maintenance or draining.
//!
//! Rule: SeaweedFS writes to a volume only while it has exactly its required copies, so missing copies are created, the
//! most endangered volume first, and surplus ones are quarantined.
//!
//! Invariant: no step deletes a volume. A new copy goes only to a server without one, and a copy is quarantined only
//! while enough others exist.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_model::seaweedfs::{HealthReport, Policies, Step, StorageFinding, Topology, Volume, VolumeId};

mod anti_entropy;
mod audit;
mod copies;
mod coverage;
mod damage;
mod deltas;
mod drain;
mod failover;
mod filer_rules;
mod forecast;
mod grace;
mod hang_detector;
mod incidents;
mod irregular;
mod locations;
mod lost;
mod operations;
mod plan;
mod policy;
mod problems;
mod refusal;
mod schedule;
mod scrub;
mod servers;
mod shards;
mod text;
mod withheld;

use copies::{Slots, copy};
use problems::{Irregular, ServerProblem, VolumeProblem, repairable, reported};

pub use anti_entropy::{AntiEntropyState, differ};
pub use audit::{Violation, audit, audit_rules};
pub use coverage::growth;
pub use deltas::{DELTA_BYTES_MAX, VolumeFacts, deltas};
pub use drain::{Restrictions, drain_steps};
pub use failover::{FailureDetector, abandoned};
pub use filer_rules::{RuleAdjustment, in_force, policy_gaps, rule_changes};
pub use forecast::Forecast;
pub use grace::{Grace, Limits};
pub use hang_detector::HangDetector;
pub use incidents::{Change, OpenIncidents};
pub use lost::{VolumeInventory, safe_id, spare_id};
pub use operations::{Compliance, compliance, forecast, policy_edit};
pub use plan::{History, Plan, RETRY_AFTER, Situation, SpaceBudget, Wait, plan};
pub use policy::{default_rule, rules};
pub use refusal::Rejection;
pub use schedule::{Estimate, duration, estimate};
pub use scrub::{Check, Depth, Scrub};
pub use servers::{
    FilerReadError, FrontendKind, disks, exhausted, filers, gateways, gone_servers, hangs, masters, new_leader,
    scripts, single_frontend, unregistered_finding,
};
pub use text::describe_rules;
pub use withheld::{released, withheld};

/// Checks all volumes, and whether each bucket meets its policy. `anti_entropy` must have been updated with the same
/// topology.
#[must_use]
pub fn examine(topology: &Topology, policies: &Policies, compared: &AntiEntropyState) -> HealthReport {
    examine_with(topology, policies, compared, &Restrictions::default())
}

/// As [`examine`], with servers in maintenance or draining.
#[must_use]
pub fn examine_with(
    topology: &Topology,
    policies: &Policies,
    compared: &AntiEntropyState,
    restrictions: &Restrictions,
) -> HealthReport {
    if topology.servers.is_empty() {
        return HealthReport {
            findings: vec![reported(ServerProblem::NoneRegistered)],
            ..HealthReport::default()
        };
    }
    let volumes = topology.volumes();
    let mut found = HealthReport {
        volumes: volumes.len(),
        ..HealthReport::default()
    };
    let (mut lacking, mut surplus, mut torn, mut leaving) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let mut irregular: BTreeMap<Irregular, Vec<VolumeId>> = BTreeMap::new();
    for id in volumes {
        if let Some(kind) = Irregular::of(topology, id) {
            irregular.entry(kind).or_default().push(id);
            continue;
        }
        let copies: Vec<_> = topology.copies(id).collect();
        let Some((_, _, volume)) = copies.first() else { continue };
        let is_torn = copies.iter().any(|(_, _, copy)| copy.is_torn());
        match copies.len().cmp(&volume.placement.copies()) {
            // Without an intact copy, a torn one is replicated as it is.
            order if is_torn && (order.is_ge() || damage::has_intact_copy(topology, id)) => torn.push(id),
            std::cmp::Ordering::Less => lacking.push((copies.len(), id)),
            std::cmp::Ordering::Equal => {
                found.complete += 1;
                leaving.extend(restrictions.leaving(topology, id).map(|server| (id, server)));
            }
            std::cmp::Ordering::Greater => surplus.push(id),
        }
    }
    // Volumes with the fewest copies go first, since they are closest to data loss, and among these the smallest, which
    // finish soonest. Empty volumes go last, or they would take slots that data needs.
    lacking.sort_by_cached_key(|(copies, id)| {
        let size = topology.copies(*id).map(|(_, _, copy)| copy.size).max();
        (size <= Some(coverage::EMPTY_VOLUME_BYTES), *copies, size)
    });
    let mut free = restrictions.slots(topology);
    found.findings.extend(damage::corrupt(topology));
    found.findings.extend(missing_copies(topology, &lacking, &mut free));
    found
        .findings
        .extend(damage::torn(topology, &torn, compared, &mut free));
    found
        .findings
        .extend(surplus_copies(topology, &surplus, compared, restrictions));
    found.findings.extend(
        irregular
            .iter()
            .map(|(kind, volumes)| kind.finding(topology, volumes, &mut free)),
    );
    found.findings.extend(policy::examine(topology, policies, &mut free));
    found.findings.extend(drain::examine(topology, &leaving, &mut free));
    found.findings.extend(coverage::examine(topology, policies));
    found.findings.extend(shards::examine(topology));
    found.findings.sort_by_key(|finding| Reverse(finding.severity));
    found
}

fn missing_copies<'a>(
    topology: &'a Topology,
    lacking: &[(usize, VolumeId)],
    free: &mut Slots<'a>,
) -> Option<StorageFinding> {
    let (fewest, _) = lacking.iter().min()?;
    let (mut steps, mut stuck) = (Vec::new(), Vec::new());
    for (_, id) in lacking {
        match copy(topology, *id, free) {
            Some(step) => steps.push(step),
            None => stuck.extend(topology.volume(*id).map(|volume| (*id, volume.placement))),
        }
    }
    let (volumes, fewest) = (lacking.len(), *fewest);
    Some(repairable(
        VolumeProblem::TooFewCopies { volumes, fewest, stuck },
        steps,
    ))
}

fn surplus_copies(
    topology: &Topology,
    surplus: &[VolumeId],
    compared: &AntiEntropyState,
    restrictions: &Restrictions,
) -> Option<StorageFinding> {
    let steps = surplus
        .iter()
        .filter_map(|id| quarantine_step(topology, *id, compared, restrictions));
    let steps: Vec<Step> = steps.collect();
    (!surplus.is_empty()).then(|| repairable(VolumeProblem::TooManyCopies { volumes: surplus.len() }, steps))
}

/// Plans to quarantine one surplus copy whose removal leaves a valid placement. It prefers a draining server, then the
/// one with the fewest free slots.
fn quarantine_step(
    topology: &Topology,
    id: VolumeId,
    compared: &AntiEntropyState,
    restrictions: &Restrictions,
) -> Option<Step> {
    let copies: Vec<_> = topology.copies(id).collect();
    // A damaged copy's index lists objects that may be unreadable, so the others would wrongly seem complete. Corrupt
    // objects are restored first.
    if copies.iter().any(|(_, _, copy)| copy.damage.is_some()) {
        return None;
    }
    let keeps_placement = |without: &String, volume: &Volume| {
        let others = copies.iter().filter(|(address, _, _)| *address != without);
        let others: Vec<_> = others.map(|(_, server, _)| &server.place).collect();
        volume.placement.allows(&others)
    };
    // With more than one surplus copy any may go, and the next poll finds the next one.
    let wanted = copies.first()?.2.placement.copies();
    let several = copies.len() > wanted + 1;
    let candidates = copies
        .iter()
        .filter(|(address, _, volume)| several || keeps_placement(address, volume));
    let mut candidates: Vec<_> = candidates.map(|(address, server, _)| (server.free, *address)).collect();
    candidates.sort_unstable();
    if candidates
        .iter()
        .any(|(_, server)| restrictions.draining.contains(*server))
    {
        candidates.retain(|(_, server)| restrictions.draining.contains(*server));
    }
    (!candidates.is_empty()).then(|| Step::Quarantine {
        volume: id,
        holders: topology.holders(id),
        candidate_servers: candidates.into_iter().map(|(_, address)| address.clone()).collect(),
        protected: compared.protected_servers(id).into_iter().cloned().collect(),
    })
}
