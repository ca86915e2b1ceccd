//! Handles a lost shard: its master is dead and no replica is known to have all of its data.
//!
//! Rule: under `store`, wait for the data and bar the replicas from Redis's elections. Under `cache`, promote the most
//! advanced replica, or else reassign the slots without their keys. Invariant: steps that lose data are proposed only
//! under `cache`.

use quorate_model::redis::{NodeId, Observation, Policy, RedisFinding, Repair, Shard, Step, View};
use quorate_model::{FindingCode, Severity};

use super::candidate;
use super::cluster_view::ClusterView;
use super::finding::{named, new_finding};
use super::members::idle_masters;

/// The `shard.lost` finding. `found` describes the dead master, and `why` the reason that no replica is eligible.
pub(super) fn shard(cluster: &ClusterView<'_>, shard: &Shard, policy: Policy, found: &str, why: &str) -> RedisFinding {
    let given_up = match policy {
        Policy::Store => None,
        Policy::Cache => give_up(cluster, shard),
    };
    let (problem, repair) = match given_up {
        Some((step, loss)) => (
            format!("{found}, and no node has all of its data ({why}); the policy is `cache`, and {loss}"),
            Repair::Steps(vec![step]),
        ),
        None => (found.to_owned(), wait_for_data(cluster, &shard.master, why)),
    };
    new_finding(FindingCode::ShardLost, Severity::Critical, problem, repair)
}

/// Bars the replicas of a lost shard. Redis would elect one after its node timeout, however much data it lacks.
pub(super) fn bar(cluster: &ClusterView<'_>, shard: &Shard) -> Option<RedisFinding> {
    // An empty shard also appears lost, and Redis's election is the right recovery for it.
    bar_if(cluster, shard, |view| {
        view.keys > 0 || view.replication.behind_bytes > Some(0)
    })
}

/// Bars the stale replicas of an unresponsive master. A frozen master counts as dead only when Redis is about to elect,
/// which is too late for a bar.
pub(super) fn bar_stale(cluster: &ClusterView<'_>, shard: &Shard) -> Option<RedisFinding> {
    bar_if(cluster, shard, |view| candidate::is_stale(cluster, &shard.master, view))
}

fn bar_if(cluster: &ClusterView<'_>, shard: &Shard, may_lack: impl Fn(&View) -> bool) -> Option<RedisFinding> {
    let replicas = shard.replicas.iter().map(|(node, _)| node);
    let electable = replicas.filter(|node| {
        cluster
            .views
            .get(node)
            .is_some_and(|view| may_lack(view) && !view.replication.barred)
    });
    let steps: Vec<Step> = electable
        .map(|node| Step::Bar {
            node: node.clone(),
            barred: true,
        })
        .collect();
    let problem = format!(
        "Redis would elect a replica of {} that lacks data",
        named(cluster, &shard.master)
    );
    (!steps.is_empty()).then(|| {
        new_finding(
            FindingCode::ReplicaStale,
            Severity::Critical,
            problem,
            Repair::Steps(steps),
        )
    })
}

/// Readmits one barred replica that has caught up with its reachable master.
pub(super) fn unbar(cluster: &ClusterView<'_>, shard: &Shard) -> Option<RedisFinding> {
    // A link that drops all packets is still reported as up. A healthy one is acknowledged every second.
    let receives = |view: &View| view.replication.is_in_sync() && cluster.unacknowledged_s(view) <= 1;
    // An awaited offset beyond the master's own belongs to an earlier replication ID and is ignored.
    let written = cluster.views.get(&shard.master)?.replication.offset;
    let awaits =
        |view: &View| (1..=written.saturating_sub(view.replication.offset)).contains(&view.replication.awaited_bytes);
    let is_fit = |node: &&NodeId| {
        cluster.views.get(node).is_some_and(|view| {
            view.replication.barred && !candidate::is_in_maintenance(view) && receives(view) && !awaits(view)
        })
    };
    let node = shard.replicas.iter().map(|(node, _)| node).find(is_fit)?;
    let problem = format!(
        "{} is in sync again, and still barred from elections",
        named(cluster, node)
    );
    let step = Step::Bar {
        node: node.clone(),
        barred: false,
    };
    Some(new_finding(
        FindingCode::ReplicaBarred,
        Severity::Notice,
        problem,
        Repair::Steps(vec![step]),
    ))
}

/// Describes the loss if this replica takes over. Redis acknowledges writes before a replica has them, so the figure is
/// a lower bound.
pub(super) fn describe_loss(cluster: &ClusterView<'_>, replica: &NodeId) -> String {
    let behind = cluster
        .views
        .get(replica)
        .and_then(|view| view.replication.behind_bytes);
    match behind {
        Some(bytes @ 1..) => format!("{replica} lacks at least {bytes} bytes of its writes"),
        Some(0) => format!("{replica} has reached its last known offset; later writes may be lost"),
        None => format!("writes that had not reached {replica} are lost"),
    }
}

/// The step that makes the slots available again, and a description of the data that it loses.
fn give_up(cluster: &ClusterView<'_>, shard: &Shard) -> Option<(Step, String)> {
    let from = shard.master.clone();
    if let Some(node) = candidate::most_advanced(cluster, &from) {
        let loss = describe_loss(cluster, node);
        let node = node.clone();
        return Some((Step::TakeOverLossy { node, from }, loss));
    }
    let step = Step::Reassign {
        node: new_owner(cluster, shard)?.clone(),
        from,
        slots: shard.slots.clone(),
    };
    Some((step, "all of its keys are lost".to_owned()))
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

fn wait_for_data(cluster: &ClusterView<'_>, master: &NodeId, why: &str) -> Repair {
    let name = named(cluster, master);
    let first = match cluster.observation(master) {
        Some(Observation::Unresponsive) => {
            format!("resume the stopped process of {name} (`kill -CONT`), or restart it with its data")
        }
        None | Some(Observation::Reachable(_)) => {
            format!(
                "a different node answers at the address of {name}, as after a disk loss. If its data still exists, start it with that data (see any `node.stray` finding)"
            )
        }
        _ => format!(
            "restart {name} with its data (if `quorate redis serve` delays the start or the server exits, see its log: a damaged AOF can be repaired, see runbooks/redis-shard-lost.md)"
        ),
    };
    let remedy = format!(
        "{first}: no other node is known to have all of it ({why}). If that data is gone, `quorate redis fix --policy cache` serves the slots \
         with the remaining data. Avoid `redis-cli --cluster fix`: it scatters the slots, and data that returns is deleted"
    );
    Repair::Operator { remedy }
}
