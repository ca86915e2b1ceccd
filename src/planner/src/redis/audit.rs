//! Checks each automatic step against the safety rules.
//!
//! Inputs: only the committed record and the nodes' own replies. It shares no rule with the planner, so a defect there
//! is refused here. Invariant: no automatic step breaks a rule listed in `Violation`.
//!
//! A `quorate redis fix` job permits failovers despite a pause or `repair: manual`.

use quorate_model::cluster::Record;
use quorate_model::redis::{NodeId, Observations, Policy, Redis, Step, View};

use super::offsets::reachable_views;

/// The documented limit on the lag of a promoted replica.
const LAG_MAX_MS: u64 = 3000;

/// The rule that a step would break.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Violation {
    /// The cluster is paused or has `repair: manual`, and no operator requested the step.
    AutomationDisabled,
    /// It promotes or forgets a node in maintenance mode.
    Maintenance,
    /// It replaces a reachable master without a handover.
    MasterAlive,
    /// It promotes a node that is not a fully synchronized replica of that master.
    NoCopy,
    /// It promotes a replica that may be too far behind.
    Stale,
    /// Another replica has more data.
    NotBest,
    /// It loses data without both the `cache` policy and a committed approval.
    UnapprovedLoss,
    /// It erases data that may have no other copy.
    OnlyCopy,
}

/// Checks a step that the supervisor is about to execute.
///
/// # Errors
/// The first rule that it breaks.
pub fn audit(record: &Record<Redis>, observations: &Observations, step: &Step) -> Result<(), Violation> {
    let in_maintenance = |node: &NodeId| record.maintenance.contains_key(node.as_str());
    let is_exempt = match step {
        Step::SetBarred { node, barred } => !barred || record.spec.automatic || in_maintenance(node),
        Step::HandOver { from, .. } => in_maintenance(from),
        _ => false,
    };
    let is_automatic = record.spec.automatic && record.paused.is_none();
    require(
        is_automatic || is_exempt || record.running_fix_policy().is_some(),
        Violation::AutomationDisabled,
    )?;
    require(!step.promoted().is_some_and(in_maintenance), Violation::Maintenance)?;
    match step {
        Step::TakeOver { node, from } => {
            require(member(observations, from).is_none(), Violation::MasterAlive)?;
            check_takeover(record, observations, replica(observations, node, from)?, from)
        }
        Step::TakeOverLossy { from, .. } | Step::Reassign { from, .. } => {
            require(member(observations, from).is_none(), Violation::MasterAlive)?;
            require(
                record.policy() == Policy::Cache && record.state.approved.contains(step),
                Violation::UnapprovedLoss,
            )
        }
        Step::HandOver { node, from } => require(
            replica(observations, node, from)?.replication.link_up,
            Violation::NoCopy,
        ),
        Step::Replicate { node, master } => {
            let moved = member(observations, node).filter(|view| view.master() != Some(master));
            require(
                moved.is_none_or(|view| is_redundant(observations, view)),
                Violation::OnlyCopy,
            )
        }
        Step::Forget { node, .. } => require(
            !in_maintenance(node) || member(observations, node).is_some(),
            Violation::Maintenance,
        ),
        Step::Reset { .. } => Err(Violation::OnlyCopy),
        // These keep every key, and check ownership again at the servers.
        Step::SetBarred { .. }
        | Step::Meet { .. }
        | Step::WithdrawClaim { .. }
        | Step::SetStable { .. }
        | Step::ReopenMigration { .. }
        | Step::FinishMigration { .. }
        | Step::ReturnKeys { .. }
        | Step::CopyFunctions { .. }
        | Step::Claim { .. } => Ok(()),
    }
}

/// Checks that the candidate has at least the data of a replica that is recent enough, and that no promotable replica
/// is ahead of it.
fn check_takeover(
    record: &Record<Redis>,
    observations: &Observations,
    candidate: &View,
    master: &NodeId,
) -> Result<(), Violation> {
    let own = &candidate.replication;
    let comparable = || {
        reachable_views(observations).filter(|it| {
            it.master() == Some(master) && it.replication.replication_id == own.replication_id && has_copy(it)
        })
    };
    let is_recent = |view: &View| {
        let replication = &view.replication;
        let is_measured = replication.behind_ms.is_some() && replication.excluded.is_none();
        replication.behind_ms <= Some(LAG_MAX_MS) && (is_measured || !record.state.lagging.contains(&view.id))
    };
    require(
        comparable().any(|it| is_recent(it) && it.replication.offset <= own.offset),
        Violation::Stale,
    )?;
    let is_promotable = |view: &&View| {
        !record.maintenance.contains_key(view.id.as_str())
            && view.nodes.get(master).is_some_and(|it| !it.slots.is_empty())
    };
    require(
        comparable()
            .filter(is_promotable)
            .all(|it| it.replication.offset <= own.offset),
        Violation::NotBest,
    )
}

/// Whether a node's data can be overwritten: it is an empty master, or its master or another complete replica is
/// reachable.
fn is_redundant(observations: &Observations, node: &View) -> bool {
    let Some(master) = node.master() else {
        return node.keys == 0;
    };
    member(observations, master).is_some()
        || reachable_views(observations).any(|it| it.id != node.id && it.master() == Some(master) && has_copy(it))
}

fn replica<'a>(observations: &'a Observations, node: &NodeId, master: &NodeId) -> Result<&'a View, Violation> {
    member(observations, node)
        .filter(|view| view.master() == Some(master) && has_copy(view))
        .ok_or(Violation::NoCopy)
}

/// Whether a replica has completed a synchronization since it started and is not in another full one.
const fn has_copy(replica: &View) -> bool {
    let replication = &replica.replication;
    !replication.syncing && (replication.link_up || replication.down_ms.is_some())
}

fn member<'a>(observations: &'a Observations, node: &NodeId) -> Option<&'a View> {
    reachable_views(observations).find(|view| view.id == *node)
}

const fn require(condition: bool, otherwise: Violation) -> Result<(), Violation> {
    if condition { Ok(()) } else { Err(otherwise) }
}
