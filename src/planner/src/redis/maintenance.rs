//! Maintenance mode: the node hands its slots over, is never promoted, and is not replaced while it is away.

use std::collections::BTreeSet;

use quorate_model::FindingCode;
use quorate_model::redis::{HealthReport, NodeId, Observations, Step};

use super::candidate::is_in_maintenance;
use super::cluster_view::ClusterView;
use super::diagnosis::{Awaited, Diagnosis, Response};
use super::problem::{MasterProblem, Problem, ReplicaProblem};
use super::refusal::{Refusal, SuccessorIneligibility};

/// Adapts a health report to the `nodes` in maintenance mode.
pub fn respect_maintenance(report: &mut HealthReport, observations: &Observations, nodes: &BTreeSet<NodeId>) {
    if nodes.is_empty() || report.members.is_none() {
        return;
    }
    let cluster = ClusterView::new(observations);
    for node in nodes {
        for affected in &mut report.findings {
            if affected
                .steps()
                .iter()
                .any(|step| conflicts_with_maintenance(&cluster, &affected.code, step, node))
            {
                affected.repair = Response::Wait(Awaited::MaintenanceEnd(cluster.named(node))).into();
            }
        }
    }
    let pending: Vec<Diagnosis> = nodes
        .iter()
        .filter_map(|node| pending(&cluster, report, node))
        .collect();
    report.findings.extend(pending.into_iter().map(Into::into));
    report
        .findings
        .sort_by_key(|finding| std::cmp::Reverse(finding.severity));
}

/// Whether a step gives `node` another role, makes up for its absence, or gives up data that it has.
fn conflicts_with_maintenance(cluster: &ClusterView<'_>, code: &FindingCode, step: &Step, node: &NodeId) -> bool {
    let is_unreachable = !cluster.views.contains_key(node);
    let follows = |master: &NodeId| {
        cluster
            .peer_reports(node)
            .any(|(_, line)| line.master() == Some(master))
    };
    match step {
        Step::Forget { node: forgotten, .. } => forgotten == node && is_unreachable,
        Step::Replicate { node: moved, master } if moved == node => !follows(master),
        // `ReplicaAstray` only corrects the address from which an existing replica replicates.
        Step::Replicate { master, .. } => is_unreachable && follows(master) && *code != FindingCode::ReplicaAstray,
        Step::Meet { .. } => is_unreachable && *code == FindingCode::NodeReplaced,
        Step::TakeOverLossy { node: successor, from }
        | Step::Reassign {
            node: successor, from, ..
        } => successor == node || from == node || follows(from),
        _ => false,
    }
}

fn pending(cluster: &ClusterView<'_>, report: &HealthReport, node: &NodeId) -> Option<Diagnosis> {
    let view = cluster.views.get(node)?;
    let (problem, response) = match report.shards.iter().find(|shard| shard.master == *node) {
        Some(shard) => {
            let response = match &shard.successor {
                Some(successor) => Response::Steps(vec![Step::HandOver {
                    node: successor.clone(),
                    from: node.clone(),
                }]),
                None => Response::Wait(Awaited::EligibleSuccessor),
            };
            let serves = MasterProblem::ServesDuringMaintenance {
                slots: shard.slots.clone(),
            };
            (Problem::Master(cluster.named(node), serves), response)
        }
        None if view.master().is_some() && !view.replication.barred => (
            Problem::Replica(cluster.named(node), ReplicaProblem::ElectableDuringMaintenance),
            Response::Steps(vec![Step::SetBarred {
                node: node.clone(),
                barred: true,
            }]),
        ),
        None => return None,
    };
    Some(Diagnosis::new(problem, response))
}

/// The replica that takes over from `master` in a switchover: `to`, or else the most advanced one.
///
/// # Errors
/// If `master` is no reachable master with slots, or the replica cannot take over without loss.
pub fn switchover_target(observations: &Observations, master: &NodeId, to: Option<&NodeId>) -> Result<NodeId, Refusal> {
    let cluster = ClusterView::new(observations);
    let shard = cluster
        .shards()
        .into_iter()
        .find(|shard| shard.master == *master && shard.reachable);
    let shard = shard.ok_or_else(|| Refusal::NothingToHandOver(cluster.named(master)))?;
    let Some(to) = to else {
        return shard
            .successor
            .ok_or_else(|| Refusal::NoSuccessor(cluster.named(master)));
    };
    let why = match cluster.views.get(to) {
        None => SuccessorIneligibility::Unreachable,
        Some(view) if view.master() != Some(master) => SuccessorIneligibility::NotItsReplica,
        Some(view) if is_in_maintenance(view) => SuccessorIneligibility::InMaintenance,
        Some(view) if !view.replication.is_in_sync() || cluster.is_stalled(view) => SuccessorIneligibility::NotInSync,
        Some(_) => return Ok(to.clone()),
    };
    Err(Refusal::IneligibleSuccessor {
        master: cluster.named(master),
        successor: cluster.named(to),
        why,
    })
}
