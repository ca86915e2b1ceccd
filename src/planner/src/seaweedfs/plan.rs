//! One planning round: decides which repairs are due, and why the others wait.
//!
//! Inputs: a [`PlanInput`] and the [`PlannerState`] of earlier rounds. Rule: required comparisons of copies go first,
//! then repairs by severity, then periodic (`routine`) comparisons. A step is due unless a [`WaitReason`] applies.
//! Invariant: no step is due for a volume that has a running one, no copy of an unverified volume is removed, and the
//! due copies fit on their targets' disks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::seaweedfs::{Disk, HealthReport, Policies, Removal, Step, Topology, VolumeId};

use super::{AntiEntropyState, GraceTimers, RepairLimits, Restrictions, VolumeInventory, examine_with};

/// The delay after a failed repair.
pub const RETRY_AFTER: Duration = Duration::from_secs(10);
/// The delay doubles up to this, because each attempt reads the indexes of all copies.
const RETRY_MAX: Duration = Duration::from_mins(10);

/// The inputs of a round.
#[derive(Debug, Clone, Copy)]
pub struct PlanInput<'a> {
    /// The responsive servers, with known damage and full disks marked.
    pub topology: &'a Topology,
    /// Their disks.
    pub disks: &'a BTreeMap<String, Disk>,
    /// The policies in force.
    pub policies: &'a Policies,
    /// The cluster's grace period and rate.
    pub limits: RepairLimits,
    /// Servers that get no copies.
    pub restrictions: &'a Restrictions,
    /// Steps whose result the topology may not show yet.
    pub running: &'a BTreeMap<VolumeId, Step>,
    /// Volumes with a corrupt copy whose location is unknown.
    pub unverified: &'a BTreeSet<VolumeId>,
    /// No server has joined or left recently.
    pub is_stable: bool,
    /// An operator has requested the repairs, so they do not wait for servers to return.
    pub is_forced: bool,
    /// The time.
    pub now: Moment,
}

/// The state that is carried from one round to the next.
#[derive(Debug, Clone, Default)]
pub struct PlannerState {
    /// Which copies are known to be equal.
    pub anti_entropy: AntiEntropyState,
    /// The last known location of each volume.
    pub inventory: VolumeInventory,
    grace: GraceTimers,
    retries: BTreeMap<RetryKey, Retry>,
}

/// The volume, whether the step only compares or restores, and its number of servers. A failed comparison thus delays
/// no new copy, and is retried as soon as the volume has one.
type RetryKey = (VolumeId, bool, usize);

fn retry_key(step: &Step) -> RetryKey {
    (
        step.volume(),
        matches!(step, Step::Reconcile { .. } | Step::Restore { .. }),
        step.servers().len(),
    )
}

#[derive(Debug, Clone)]
struct Retry {
    at: Moment,
    delay: Duration,
    why: String,
}

/// Why a step is not due.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitReason {
    /// Its server may only be restarting.
    Grace,
    /// Servers have just joined or left.
    Stability,
    /// The missing copy is on a server in maintenance.
    Maintenance,
    /// Earlier steps take the target's usable disk space.
    Space,
    /// The volume must be scrubbed first.
    Verification,
    /// Its last attempt failed.
    Failed {
        /// The error.
        why: String,
        /// Whether the attempt before failed too.
        is_repeated: bool,
    },
}

/// The result of a round.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// The findings.
    pub report: HealthReport,
    /// The steps that may start, most urgent first, each with its limit in bytes a second.
    pub due: Vec<(Step, u64)>,
    /// Volumes whose only step is a routine comparison. These never end while clients write.
    pub routine: BTreeSet<VolumeId>,
    /// The other steps, with the remaining delay if it is known.
    pub waiting: Vec<(Step, WaitReason, Option<Duration>)>,
}

/// Plans the repairs. The cost is linear in the number of volumes.
pub fn plan(planner_state: &mut PlannerState, input: &PlanInput<'_>) -> Plan {
    let PlanInput {
        topology,
        policies,
        now,
        ..
    } = *input;
    // Copies that may differ go first, because objects can be unreadable until they are compared.
    let mut steps = planner_state.anti_entropy.required_comparisons(topology, now);
    let doubted = planner_state.anti_entropy.doubted_finding(&steps);
    let mut report = examine_with(topology, policies, &planner_state.anti_entropy, input.restrictions);
    steps.extend(report.findings.iter().flat_map(|finding| &finding.steps).cloned());
    report.findings.extend(doubted);
    let routine_steps = planner_state.anti_entropy.routine_comparisons(topology, now);
    let mut routine: BTreeSet<VolumeId> = routine_steps.iter().map(Step::volume).collect();
    for step in &steps {
        routine.remove(&step.volume());
    }
    planner_state.grace.record(&report, topology, now);
    planner_state.retries.retain(|_, retry| now < retry.at.after(RETRY_MAX));

    let mut space = SpaceBudget::of(input.disks);
    input.running.values().for_each(|step| space.take(step));
    let mut plan = Plan {
        report,
        routine,
        ..Plan::default()
    };
    for step in steps
        .into_iter()
        .chain(routine_steps)
        .filter(|step| !input.running.contains_key(&step.volume()))
    {
        let limits = input.limits.of(&step, topology, policies);
        match planner_state.wait_reason(&step, limits.grace, input) {
            Some((wait, left)) => plan.waiting.push((step, wait, left)),
            None if space.admit(&step) => plan.due.push((step, limits.bytes_per_second)),
            None => plan.waiting.push((step, WaitReason::Space, None)),
        }
    }
    plan
}

impl PlannerState {
    /// Records a completed step, with the topology on which it was planned.
    pub fn record_success(&mut self, step: &Step, topology: &Topology, now: Moment) {
        self.retries.remove(&retry_key(step));
        self.anti_entropy.record(step, topology, now);
    }

    /// Delays the next attempt of a step.
    pub fn record_failure(&mut self, step: &Step, why: String, now: Moment) {
        let delay = self
            .retries
            .get(&retry_key(step))
            .map_or(RETRY_AFTER, |last| (last.delay * 2).min(RETRY_MAX));
        self.retries.insert(
            retry_key(step),
            Retry {
                at: now.after(delay),
                delay,
                why,
            },
        );
    }

    /// Makes failed steps and postponed comparisons due.
    pub fn expedite(&mut self) {
        self.retries.clear();
        self.anti_entropy.expedite();
    }

    fn wait_reason(
        &self,
        step: &Step,
        grace: Duration,
        input: &PlanInput<'_>,
    ) -> Option<(WaitReason, Option<Duration>)> {
        let (
            id,
            PlanInput {
                topology,
                restrictions,
                now,
                ..
            },
        ) = (step.volume(), *input);
        if let Some(retry) = self.retries.get(&retry_key(step)).filter(|retry| now < retry.at) {
            let wait = WaitReason::Failed {
                why: retry.why.clone(),
                is_repeated: retry.delay > RETRY_AFTER,
            };
            return Some((wait, Some(now.until(retry.at))));
        }
        if input.unverified.contains(&id) && Removal::of(step).is_some() {
            return Some((WaitReason::Verification, None));
        }
        let lacking = topology
            .volume(id)?
            .placement
            .copies()
            .saturating_sub(topology.copies(id).count());
        let is_absent_holder = |server: &&String| {
            self.inventory.has_held(id, server) && topology.copies(id).all(|(at, _, _)| at != *server)
        };
        if matches!(step, Step::Copy { .. })
            && (1..=restrictions.maintenance.iter().filter(is_absent_holder).count()).contains(&lacking)
        {
            return Some((WaitReason::Maintenance, None));
        }
        if input.is_forced || restrictions.draining_server(topology, id).is_some() {
            return None;
        }
        let left = self.grace.remaining(step, grace, now);
        if !left.is_zero() {
            return Some((WaitReason::Grace, Some(left)));
        }
        (matches!(step, Step::RaiseReplication { .. }) && !input.is_stable).then_some((WaitReason::Stability, None))
    }
}

/// The bytes that each server can still receive without falling below its minimum free space.
#[derive(Debug)]
pub struct SpaceBudget<'a>(BTreeMap<&'a str, u64>);

impl<'a> SpaceBudget<'a> {
    /// The budget of these disks. Other servers have no limit.
    #[must_use]
    pub fn of(disks: &'a BTreeMap<String, Disk>) -> Self {
        Self(
            disks
                .iter()
                .map(|(server, disk)| (server.as_str(), disk.usable()))
                .collect(),
        )
    }

    /// Deducts a step if it fits, and returns whether it does.
    pub fn admit(&mut self, step: &Step) -> bool {
        let (targets, size) = step.new_copies();
        let fits = targets
            .iter()
            .all(|to| self.0.get(to.as_str()).is_none_or(|left| size <= *left));
        if fits {
            self.take(step);
        }
        fits
    }

    fn take(&mut self, step: &Step) {
        let (targets, size) = step.new_copies();
        for to in targets {
            if let Some(left) = self.0.get_mut(to.as_str()) {
                *left = left.saturating_sub(size);
            }
        }
    }
}
