//! Decides which repairs run now, and what each of the others waits for.
//!
//! Inputs: the committed record, a health report, and the other supervisors' votes. Rule: a repair is deferred, in this
//! order, by `repair: manual` or a pause, by its grace period, by missing votes, and by a missing approval. Invariant:
//! a step that loses data runs only after it is committed in the record.
//!
//! A `quorate redis fix` job permits failovers despite a pause.

use quorate_model::cluster::Record;
use quorate_model::redis::{
    Exclusion, HealthReport, NodeId, Observations, PendingRepairs, Policy, Redis, RedisFinding, RepairVote, Step, View,
};
use quorate_model::{FindingCode, Moment};

use super::agreement::{due_at, has_enough_votes};
use super::candidate::STALE_MAX_MS;
use super::cluster_view::ClusterView;
use super::diagnosis::{Awaited, Response};
use super::examine::examine_declared;
use super::maintenance::respect_maintenance;
use super::offsets::reachable_views;

/// A finding that has a repair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedRepair<'a> {
    /// The finding.
    pub finding: &'a RedisFinding,
    /// The end of its grace period. From then on this supervisor votes for the repair.
    pub due_at: Moment,
    /// None if the leader executes it now.
    pub wait_for: Option<WaitReason>,
}

/// The condition that a repair waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitReason {
    /// The end of the cluster's pause.
    Paused,
    /// An operator, because of `repair: manual`.
    Manual,
    /// The end of its grace period.
    Grace,
    /// The votes of a majority.
    Votes,
    /// The commit that must precede a loss of data.
    Commit,
}

impl WaitReason {
    /// Whether the record forbids the automatic repair of `finding`.
    #[must_use]
    pub fn by_record(record: &Record<Redis>, finding: &RedisFinding) -> Option<Self> {
        let all = |is: fn(&Step) -> bool| finding.steps().iter().all(is);
        let is_requested = finding.code == FindingCode::MaintenancePending
            || (record.running_fix_policy().is_some() && all(Step::is_failover));
        if is_requested || all(|step| matches!(step, Step::SetBarred { barred: false, .. })) {
            None
        } else if !record.spec.automatic {
            Some(Self::Manual)
        } else {
            // Redis runs its own elections during a pause, so replicas must still be barred from them.
            (record.paused.is_some() && !all(|step| matches!(step, Step::SetBarred { .. }))).then_some(Self::Paused)
        }
    }
}

/// Examines a poll under the record's policy. [`Offsets::exclude`](super::Offsets::exclude) must have marked it.
#[must_use]
pub fn assess(record: &Record<Redis>, observations: &Observations) -> HealthReport {
    let mut report = examine_declared(observations, record.spec.nodes, record.policy());
    for finding in &mut report.findings {
        if matches!(finding.steps(), [Step::SetBarred { node, barred: false }] if record.state.lagging.contains(node)) {
            finding.repair = Response::Wait(Awaited::ReplicaCatchUp).into();
        }
    }
    respect_maintenance(&mut report, observations, &record.eligibility().maintenance);
    report
}

/// The repairs for a poll made at `polled`, the most urgent first. Each needs `needed` of the other supervisors' `votes`.
#[must_use]
pub fn plan<'a>(
    record: &Record<Redis>,
    report: &'a HealthReport,
    pending: &PendingRepairs,
    votes: &[RepairVote],
    needed: usize,
    polled: Moment,
) -> Vec<PlannedRepair<'a>> {
    let planned = report.findings.iter().filter_map(|finding| {
        let due_at = due_at(report, pending, record.spec.grace, finding)?;
        let is_uncommitted = |step: &Step| step.loses_data() && !record.state.approved.contains(step);
        let wait_for = WaitReason::by_record(record, finding)
            .or_else(|| (polled < due_at).then_some(WaitReason::Grace))
            .or_else(|| (!has_enough_votes(finding, votes, needed)).then_some(WaitReason::Votes))
            .or_else(|| finding.steps().iter().any(is_uncommitted).then_some(WaitReason::Commit));
        Some(PlannedRepair {
            finding,
            due_at,
            wait_for,
        })
    });
    planned.collect()
}

/// Replicas that are recorded as lagging and that Redis might elect. Any supervisor bars them at once, without a vote: the decision is
/// committed, and a replica that wakes up can start an election within half a second.
#[must_use]
pub fn urgent_bars(record: &Record<Redis>, observations: &Observations) -> Vec<NodeId> {
    if !record.spec.automatic || record.spec.policy != Policy::Store || record.state.lagging.is_empty() {
        return Vec::new();
    }
    let cluster = ClusterView::new(observations);
    let is_at_risk = |view: &&View| {
        let replication = &view.replication;
        match view
            .master()
            .filter(|_| record.state.lagging.contains(&view.id) && !replication.barred && !replication.syncing)
        {
            None => false,
            // A link that drops all packets is reported as up, and the masters on the replica's side may be a majority.
            Some(master) if cluster.views.contains_key(master) => {
                (!replication.link_up && replication.down_ms.is_some())
                    || cluster.unacknowledged_s(view) * 1000 >= STALE_MAX_MS
            }
            Some(_) => replication.excluded == Some(Exclusion::Lagging) || replication.behind_ms > Some(STALE_MAX_MS),
        }
    };
    reachable_views(observations)
        .filter(is_at_risk)
        .map(|view| view.id.clone())
        .collect()
}
