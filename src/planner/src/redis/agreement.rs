//! Grace periods and votes for automatic repairs.
//!
//! Inputs: a health report, the time since which each repair has been proposed, and the other supervisors' votes. Rule:
//! a repair is due after a grace period that depends on its finding, and agreed once enough other supervisors propose
//! the same steps. Invariant: neither a single poll nor a single supervisor's view triggers a repair.

use std::time::Duration;

use quorate_model::redis::{Grace, HealthReport, PendingRepairs, RedisFinding, RepairVote, SLOTS};
use quorate_model::{FindingCode, Moment, Severity};

/// An outage is repaired once two consecutive polls have shown it.
const OUTAGE_GRACE: Duration = Duration::from_millis(150);
/// Tools that remove a node reset it within milliseconds after the others have forgotten it.
const FORGOTTEN_NODE_GRACE: Duration = Duration::from_secs(1);
/// A restarted replica is usually back within this time, whereas a spare one needs a full synchronization.
const SPARE_REPLICA_GRACE: Duration = Duration::from_secs(2);
/// Writes with `durability: replicated` wait while the only replica is barred.
const READMISSION_GRACE: Duration = Duration::from_millis(500);
/// A master that is restarted with its data is usually back within this time.
const LOST_SHARD_GRACE: Duration = Duration::from_secs(5);
/// Replicas that were just added may still be reassigned to other masters.
const MISPLACED_REPLICA_GRACE: Duration = Duration::from_secs(5);
/// An operator who empties a node on purpose makes the others forget it immediately.
const REPLACED_NODE_GRACE: Duration = Duration::from_secs(5);

/// The findings that have repair steps and whose grace period has ended.
pub fn due<'a>(
    report: &'a HealthReport,
    due: &'a PendingRepairs,
    grace: Grace,
    now: Moment,
) -> impl Iterator<Item = &'a RedisFinding> {
    let is_due = move |finding: &&RedisFinding| due_at(report, due, grace, finding).is_some_and(|at| at <= now);
    report.findings.iter().filter(is_due)
}

/// The end of a finding's grace period; `None` if it has no repair steps.
#[must_use]
pub fn due_at(report: &HealthReport, due: &PendingRepairs, grace: Grace, finding: &RedisFinding) -> Option<Moment> {
    Some(due.since(finding.steps())?.after(grace_period(report, grace, finding)))
}

/// Whether at least `needed` other supervisors vote for the finding's next steps.
#[must_use]
pub fn has_enough_votes(finding: &RedisFinding, others: &[RepairVote], needed: usize) -> bool {
    let steps = finding.next_steps();
    let agreeing = others
        .iter()
        .filter(|other| steps.iter().all(|step| other.steps.contains(step)));
    agreeing.count() >= needed
}

/// How long a finding must persist before it is repaired.
fn grace_period(report: &HealthReport, grace: Grace, finding: &RedisFinding) -> Duration {
    let all_served = report.served_slots == usize::from(SLOTS);
    let lacks_replica = report.shards.iter().any(|shard| shard.replicas.is_empty());
    match finding.code {
        // A cluster that is being formed receives its slots one master at a time.
        FindingCode::SlotsUnowned => grace.unassigned,
        FindingCode::NodeReplaced => REPLACED_NODE_GRACE,
        // A stale node ID (`NodeGhost`) is the evidence for admitting the empty server that replaces it, so it is
        // forgotten early only if no replacement is pending.
        FindingCode::NodeGhost
            if !lacks_replica && report.findings.iter().all(|it| it.code != FindingCode::NodeReplaced) =>
        {
            REPLACED_NODE_GRACE
        }
        // A master without slots or keys, which can become the missing replica.
        FindingCode::MasterEmpty if all_served && lacks_replica => grace.unassigned,
        // Running nodes do not know or cannot reach each other.
        FindingCode::NodeUnknown if all_served => FORGOTTEN_NODE_GRACE,
        // A master has no replica.
        FindingCode::MasterAlone => SPARE_REPLICA_GRACE,
        FindingCode::ReplicaBarred => READMISSION_GRACE,
        FindingCode::SlotOpen => grace.open_slot,
        FindingCode::ShardLost => LOST_SHARD_GRACE,
        FindingCode::ShardOneHost => MISPLACED_REPLICA_GRACE,
        // A replica uses an outdated address of its master, which has no second copy until it learns the new one. Or a
        // node in maintenance mode still serves or can be elected. A bad disk or link has a delay of its own.
        FindingCode::ReplicaAstray
        | FindingCode::MaintenancePending
        | FindingCode::MasterLink
        | FindingCode::DiskStalled
        | FindingCode::DiskRefuses => OUTAGE_GRACE,
        _ if finding.severity == Severity::Critical => OUTAGE_GRACE,
        _ => grace.harmless,
    }
}
