//! Maintenance mode: the node hands its slots over, is never promoted, and is not replaced while it is away.

use std::collections::BTreeSet;

use quorate_model::redis::{HealthReport, NodeId, Observations, RedisFinding, Repair, Step};
use quorate_model::{FindingCode, Severity};

use super::candidate::is_in_maintenance;
use super::cluster_view::ClusterView;
use super::finding::{named, new_finding};

/// Adapts a health report to the `nodes` in maintenance mode.
pub fn respect_maintenance(found: &mut HealthReport, observations: &Observations, nodes: &BTreeSet<NodeId>) {
    if nodes.is_empty() || found.members.is_none() {
        return;
    }
    let cluster = ClusterView::new(observations);
    for node in nodes {
        for held in &mut found.findings {
            if held
                .steps()
                .iter()
                .any(|step| displaces(&cluster, &held.code, step, node))
            {
                let why = format!("the maintenance of {} to end", named(&cluster, node));
                held.repair = Repair::Wait { why };
            }
        }
    }
    let pending: Vec<RedisFinding> = nodes.iter().filter_map(|node| pending(&cluster, found, node)).collect();
    found.findings.extend(pending);
    found
        .findings
        .sort_by_key(|finding| std::cmp::Reverse(finding.severity));
}

/// Whether a step gives `node` another role, makes up for its absence, or gives up data that it has.
fn displaces(cluster: &ClusterView<'_>, code: &FindingCode, step: &Step, node: &NodeId) -> bool {
    let is_away = !cluster.views.contains_key(node);
    let follows = |master: &NodeId| cluster.others(node).any(|(_, line)| line.master() == Some(master));
    match step {
        Step::Forget { node: forgotten, .. } => forgotten == node && is_away,
        Step::Replicate { node: moved, master } if moved == node => !follows(master),
        Step::Replicate { master, .. } => is_away && follows(master) && *code != FindingCode::ReplicaAstray,
        Step::Meet { .. } => is_away && *code == FindingCode::NodeReplaced,
        Step::TakeOverLossy { node: heir, from } | Step::Reassign { node: heir, from, .. } => {
            heir == node || from == node || follows(from)
        }
        _ => false,
    }
}

fn pending(cluster: &ClusterView<'_>, found: &HealthReport, node: &NodeId) -> Option<RedisFinding> {
    let view = cluster.views.get(node)?;
    let (state, repair) = match found.shards.iter().find(|shard| shard.master == *node) {
        Some(shard) => {
            let repair = match &shard.successor {
                Some(successor) => Repair::Steps(vec![Step::HandOver {
                    node: successor.clone(),
                    from: node.clone(),
                }]),
                None => Repair::Wait {
                    why: "a replica that is in sync and not in maintenance; do not stop the master yet".to_owned(),
                },
            };
            (format!("still serves slots {}", shard.slots), repair)
        }
        None if view.master().is_some() && !view.replication.barred => (
            "can still be elected".to_owned(),
            Repair::Steps(vec![Step::Bar {
                node: node.clone(),
                barred: true,
            }]),
        ),
        None => return None,
    };
    let problem = format!("{} is in maintenance mode and {state}", named(cluster, node));
    Some(new_finding(
        FindingCode::MaintenancePending,
        Severity::Warning,
        problem,
        repair,
    ))
}

/// The replica that takes over from `master` in a switchover: `to`, or else the most advanced one.
///
/// # Errors
/// If `master` is no reachable master with slots, or the replica cannot take over without loss.
pub fn switchover_target(observations: &Observations, master: &NodeId, to: Option<&NodeId>) -> Result<NodeId, String> {
    let cluster = ClusterView::new(observations);
    let name = named(&cluster, master);
    let shard = cluster
        .shards()
        .into_iter()
        .find(|shard| shard.master == *master && shard.reachable);
    let shard = shard.ok_or_else(|| format!("{name} is not a reachable master with slots"))?;
    let Some(to) = to else {
        return shard
            .successor
            .ok_or_else(|| format!("{name} has no replica that is in sync and not in maintenance"));
    };
    let objection = match cluster.views.get(to) {
        None => "does not answer",
        Some(view) if view.master() != Some(master) => "is not its replica",
        Some(view) if is_in_maintenance(view) => "is in maintenance mode",
        Some(view) if !view.replication.is_in_sync() || cluster.is_stalled(view) => "is not in sync",
        Some(_) => return Ok(to.clone()),
    };
    Err(format!(
        "{name} cannot hand over to {}, which {objection}",
        named(&cluster, to)
    ))
}
