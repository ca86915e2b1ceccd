//! Handles a lost shard: its master is dead and no replica is known to have all of its data.
//!
//! Rule: under `store`, wait for the data and bar the replicas from Redis's elections. Under `cache`, promote the most
//! advanced replica, or else reassign the slots without their keys. Invariant: steps that lose data are proposed only
//! under `cache`.

use quorate_model::redis::{NodeId, Observation, Policy, Shard, Step, View};

use super::candidate;
use super::cluster_view::ClusterView;
use super::diagnosis::{Diagnosis, LostMaster, Remedy, Response};
use super::ineligibility::NoCandidate;
use super::members::idle_masters;
use super::problem::{Loss, MasterProblem, Problem, ReplicaProblem};

/// The `shard.lost` finding. `why` is the reason that no replica is eligible.
pub(super) fn shard(cluster: &ClusterView<'_>, shard: &Shard, policy: Policy, why: NoCandidate) -> Diagnosis {
    let lossy_recovery = match policy {
        Policy::Store => None,
        Policy::Cache => plan_lossy_recovery(cluster, shard),
    };
    let slots = shard.slots.clone();
    let (problem, response) = match lossy_recovery {
        Some((step, loss)) => (
            MasterProblem::LostUnderCachePolicy { slots, why, loss },
            Response::Steps(vec![step]),
        ),
        None => (
            MasterProblem::Lost { slots },
            Response::Operator(recovery_remedy(cluster, &shard.master, why)),
        ),
    };
    Diagnosis::new(Problem::Master(cluster.named(&shard.master), problem), response)
}

/// Bars the replicas of a lost shard. Redis would elect one after its node timeout, however much data it lacks.
pub(super) fn bar(cluster: &ClusterView<'_>, shard: &Shard) -> Option<Diagnosis> {
    // An empty shard also appears lost, and Redis's election is the right recovery for it.
    bar_if(cluster, shard, |view| {
        view.keys > 0 || view.replication.behind_bytes > Some(0)
    })
}

/// Bars the stale replicas of an unresponsive master. A frozen master counts as dead only when Redis is about to elect,
/// which is too late for a bar.
pub(super) fn bar_stale(cluster: &ClusterView<'_>, shard: &Shard) -> Option<Diagnosis> {
    bar_if(cluster, shard, |view| candidate::is_stale(cluster, &shard.master, view))
}

fn bar_if(cluster: &ClusterView<'_>, shard: &Shard, may_lack: impl Fn(&View) -> bool) -> Option<Diagnosis> {
    let replicas = shard.replicas.iter().map(|(node, _)| node);
    let electable = replicas.filter(|node| {
        cluster
            .views
            .get(node)
            .is_some_and(|view| may_lack(view) && !view.replication.barred)
    });
    let steps: Vec<Step> = electable
        .map(|node| Step::SetBarred {
            node: node.clone(),
            barred: true,
        })
        .collect();
    let problem = Problem::Master(cluster.named(&shard.master), MasterProblem::StaleReplicaElectable);
    (!steps.is_empty()).then(|| Diagnosis::new(problem, Response::Steps(steps)))
}

/// Readmits one barred replica that has caught up with its reachable master.
pub(super) fn unbar(cluster: &ClusterView<'_>, shard: &Shard) -> Option<Diagnosis> {
    // A link that drops all packets is still reported as up. A healthy one is acknowledged every second.
    let is_replicating = |view: &View| view.replication.is_in_sync() && cluster.unacknowledged_s(view) <= 1;
    // `awaited_bytes` is what the replica must still receive before it may be readmitted. An offset beyond the master's
    // own belongs to an earlier replication ID and is ignored.
    let master_offset = cluster.views.get(&shard.master)?.replication.offset;
    let is_below_required_offset = |view: &View| {
        (1..=master_offset.saturating_sub(view.replication.offset)).contains(&view.replication.awaited_bytes)
    };
    let is_readmittable = |node: &&NodeId| {
        cluster.views.get(node).is_some_and(|view| {
            view.replication.barred
                && !candidate::is_in_maintenance(view)
                && is_replicating(view)
                && !is_below_required_offset(view)
        })
    };
    let node = shard.replicas.iter().map(|(node, _)| node).find(is_readmittable)?;
    let problem = Problem::Replica(cluster.named(node), ReplicaProblem::BarredButInSync);
    let step = Step::SetBarred {
        node: node.clone(),
        barred: false,
    };
    Some(Diagnosis::new(problem, Response::Steps(vec![step])))
}

/// The loss if this replica takes over.
pub(super) fn takeover_loss(cluster: &ClusterView<'_>, replica: &NodeId) -> Loss {
    let view = cluster.views.get(replica);
    Loss::UnreplicatedWrites {
        replica: replica.clone(),
        bytes: view.and_then(|view| view.replication.behind_bytes),
    }
}

/// The step that makes the slots available again, and the data that it loses.
fn plan_lossy_recovery(cluster: &ClusterView<'_>, shard: &Shard) -> Option<(Step, Loss)> {
    let from = shard.master.clone();
    if let Some(node) = candidate::most_advanced(cluster, &from) {
        let loss = takeover_loss(cluster, node);
        let node = node.clone();
        return Some((Step::TakeOverLossy { node, from }, loss));
    }
    let step = Step::Reassign {
        node: new_owner(cluster, shard)?.clone(),
        from,
        slots: shard.slots.clone(),
    };
    Some((step, Loss::AllKeys))
}

/// The master that takes a lost shard's slots: an empty one, or else the nearest owner before or after these slots, so
/// that ranges stay contiguous.
fn new_owner<'a>(cluster: &ClusterView<'a>, shard: &Shard) -> Option<&'a NodeId> {
    let first = shard.slots.iter().next()?;
    let neighbours = (0..first).rev().chain(first..quorate_model::redis::SLOTS);
    let mut owners = neighbours.filter_map(|slot| cluster.owner(slot));
    let spare = idle_masters(cluster).first().copied();
    spare.or_else(|| owners.find(|owner| cluster.views.contains_key(owner)))
}

fn recovery_remedy(cluster: &ClusterView<'_>, master: &NodeId, why: NoCandidate) -> Remedy {
    let state = match cluster.observation(master) {
        Some(Observation::Unresponsive) => LostMaster::Frozen,
        None | Some(Observation::Reachable(_)) => LostMaster::Displaced,
        _ => LostMaster::Down,
    };
    Remedy::RecoverMaster {
        master: cluster.named(master),
        state,
        why,
    }
}
