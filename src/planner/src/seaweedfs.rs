//! Checks the copies of SeaweedFS volumes, and derives findings with their repair steps.
//!
//! Inputs: the topology, the policies, the comparison state, and the servers in maintenance or draining.
//!
//! Rule: SeaweedFS writes to a volume only while it has exactly its required copies, so missing copies are created, the
//! most endangered volume first, and surplus ones are quarantined.
//!
//! Invariant: no step deletes a volume. A new copy goes only to a server without one, and a copy is quarantined only
//! while enough others exist.
//!
//! `coverage` checks that writes survive the loss of any one server, and `withheld` chooses the volumes that must get
//! no writes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_model::seaweedfs::{HealthReport, Policies, Step, StorageFinding, Topology, Volume, VolumeId};

mod anti_entropy;
mod audit;
mod copies;
mod coverage;
mod damage;
mod deltas;
mod disk_detector;
mod drain;
mod failover;
mod filer_rules;
mod filer_stops;
mod forecast;
mod grace;
mod hang_detector;
mod incidents;
mod irregular;
mod last_copies;
mod locations;
mod lost;
mod operations;
mod outliers;
mod outlook;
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

use copies::{FreeSlots, copy};
use problems::{Irregular, ServerProblem, VolumeProblem, finding_with_steps, finding_without_steps};

pub use anti_entropy::{AntiEntropyState, copies_differ_finding};
pub use audit::{Violation, audit, audit_fence, audit_rules};
pub use coverage::plan_growth;
pub use deltas::{DELTA_BYTES_MAX, VolumeFacts, deltas};
pub use drain::{Restrictions, drain_steps};
pub use failover::{FailureDetector, masters_to_disconnect};
pub use filer_rules::{RuleAdjustment, effective_policies, policy_gaps, rule_changes};
pub use forecast::Forecast;
pub use grace::{GraceTimers, RepairLimits};
pub use hang_detector::HangDetector;
pub use incidents::{Change, OpenIncidents};
pub use last_copies::keep_only_last_copies;
pub use lost::{VolumeInventory, direct_allocation_id, resume_id};
pub use operations::{Compliance, compliance, forecast, policy_edit};
pub use outliers::{Outlier, OutlierFences, OutlierInput};
pub use outlook::{Outlook, outlooks};
pub use plan::{Plan, PlanInput, PlannerState, RETRY_AFTER, SpaceBudget, WaitReason, plan};
pub use policy::{are_all_writable, default_rule, rules};
pub use refusal::Rejection;
pub use schedule::{Estimate, duration, estimate};
pub use scrub::{Check, CheckDepth, ScrubState};
pub use servers::{
    FilerReadError, FrontendKind, filers_finding, gateways_finding, gone_servers_finding, hung_servers_finding,
    mark_full_disks, masters_finding, new_leader_finding, out_of_space, refused_servers_finding, scripts_finding,
    single_frontend_finding, unregistered_finding,
};
pub use shards::is_erasure_coded;
pub use text::describe_rules;
pub use withheld::{volumes_to_fence, volumes_to_unfence};

/// Checks all volumes, and whether each bucket meets its policy. `anti_entropy_state` must have been updated with the
/// same topology.
#[must_use]
pub fn examine(topology: &Topology, policies: &Policies, anti_entropy_state: &AntiEntropyState) -> HealthReport {
    examine_with(topology, policies, anti_entropy_state, &Restrictions::default())
}

/// As [`examine`], with servers in maintenance or draining.
#[must_use]
pub fn examine_with(
    topology: &Topology,
    policies: &Policies,
    anti_entropy_state: &AntiEntropyState,
    restrictions: &Restrictions,
) -> HealthReport {
    if topology.servers.is_empty() {
        return HealthReport {
            findings: vec![finding_without_steps(ServerProblem::NoneRegistered)],
            ..HealthReport::default()
        };
    }
    let volumes = topology.volumes();
    let mut report = HealthReport {
        volumes: volumes.len(),
        ..HealthReport::default()
    };
    let (mut under_replicated, mut surplus, mut torn, mut on_draining) =
        (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    // Volumes with a problem other than their number of copies: a duplicate id, erasure coding, or a wrong placement.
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
            std::cmp::Ordering::Less => under_replicated.push((copies.len(), id)),
            std::cmp::Ordering::Equal => {
                report.fully_replicated += 1;
                on_draining.extend(restrictions.draining_server(topology, id).map(|server| (id, server)));
            }
            std::cmp::Ordering::Greater => surplus.push(id),
        }
    }
    // Volumes with the fewest copies go first, since they are closest to data loss, and among these the smallest, which
    // finish soonest. Empty volumes go last, or they would take slots that data needs.
    under_replicated.sort_by_cached_key(|(copies, id)| {
        let size = topology.copies(*id).map(|(_, _, copy)| copy.size).max();
        (size <= Some(coverage::EMPTY_VOLUME_BYTES), *copies, size)
    });
    let mut free_slots = restrictions.slots(topology);
    report.findings.extend(damage::corrupt_objects_finding(topology));
    report
        .findings
        .extend(missing_copies(topology, &under_replicated, &mut free_slots));
    report
        .findings
        .extend(damage::torn(topology, &torn, anti_entropy_state, &mut free_slots));
    report
        .findings
        .extend(surplus_copies(topology, &surplus, anti_entropy_state, restrictions));
    report.findings.extend(
        irregular
            .iter()
            .map(|(kind, volumes)| kind.finding(topology, volumes, &mut free_slots)),
    );
    report
        .findings
        .extend(policy::examine(topology, policies, &mut free_slots));
    report
        .findings
        .extend(drain::examine(topology, &on_draining, &mut free_slots));
    report.findings.extend(coverage::examine(topology, policies));
    report.findings.extend(shards::examine(topology));
    report.findings.sort_by_key(|finding| Reverse(finding.severity));
    report
}

fn missing_copies<'a>(
    topology: &'a Topology,
    under_replicated: &[(usize, VolumeId)],
    free_slots: &mut FreeSlots<'a>,
) -> Option<StorageFinding> {
    let (fewest, _) = under_replicated.iter().min()?;
    let (mut steps, mut unrepairable) = (Vec::new(), Vec::new());
    for (_, id) in under_replicated {
        match copy(topology, *id, free_slots) {
            Some(step) => steps.push(step),
            None => unrepairable.extend(topology.volume(*id).map(|volume| (*id, volume.placement))),
        }
    }
    let (volumes, fewest) = (under_replicated.len(), *fewest);
    Some(finding_with_steps(
        VolumeProblem::TooFewCopies {
            volumes,
            fewest,
            unrepairable,
        },
        steps,
    ))
}

fn surplus_copies(
    topology: &Topology,
    surplus: &[VolumeId],
    anti_entropy_state: &AntiEntropyState,
    restrictions: &Restrictions,
) -> Option<StorageFinding> {
    let steps = surplus
        .iter()
        .filter_map(|id| quarantine_step(topology, *id, anti_entropy_state, restrictions));
    let steps: Vec<Step> = steps.collect();
    (!surplus.is_empty()).then(|| finding_with_steps(VolumeProblem::TooManyCopies { volumes: surplus.len() }, steps))
}

/// Plans to quarantine one surplus copy whose removal leaves a valid placement. It prefers a draining server, then the
/// one with the fewest free slots.
fn quarantine_step(
    topology: &Topology,
    id: VolumeId,
    anti_entropy_state: &AntiEntropyState,
    restrictions: &Restrictions,
) -> Option<Step> {
    let copies: Vec<_> = topology.copies(id).collect();
    // A damaged copy's index lists objects that may be unreadable, so the others would wrongly seem complete. Corrupt
    // objects are restored first.
    if copies.iter().any(|(_, _, copy)| copy.damage.is_some()) {
        return None;
    }
    let keeps_placement = |removed: &String, volume: &Volume| {
        let others = copies.iter().filter(|(address, _, _)| *address != removed);
        let others: Vec<_> = others.map(|(_, server, _)| &server.place).collect();
        volume.placement.allows(&others)
    };
    // With more than one surplus copy any may go, and the next poll finds the next one.
    let required_copies = copies.first()?.2.placement.copies();
    let has_several_surplus = copies.len() > required_copies + 1;
    let candidates = copies
        .iter()
        .filter(|(address, _, volume)| has_several_surplus || keeps_placement(address, volume));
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
        protected: anti_entropy_state.protected_servers(id).into_iter().cloned().collect(),
    })
}
