//! Checks that every master has a working replica.
//!
//! Rule: a replica that uses an outdated address is pointed at its master again. A master without a replica gets a
//! spare one, but only from a shard that keeps another replica in sync.
//!
//! A replica counts as stalled once it stops acknowledging its master's stream, even if the link is reported as up.

use quorate_model::redis::{Denial, NodeId, Observation, Shard, Step, View};

use super::candidate::is_in_maintenance;
use super::cluster_view::ClusterView;
use super::diagnosis::{Diagnosis, Remedy, Response};
use super::problem::{MasterProblem, Problem, ReplicaProblem};

/// A replication link that is down for longer than this is reported.
const DOWN_MAX_MS: u64 = 3_000;

pub(super) fn examine(cluster: &ClusterView<'_>, shards: &[Shard], findings: &mut Vec<Diagnosis>) {
    for (node, view) in &cluster.views {
        if let Some(master) = view.master() {
            findings.extend(check_replication(cluster, node, view, master));
        }
    }
    let denial = |id| match cluster.observation(id) {
        Some(Observation::Denied { why, cause }) => Some((id, why.as_str(), *cause)),
        _ => None,
    };
    let denying: Vec<(&NodeId, &str, Denial)> = cluster.known_nodes().filter_map(denial).collect();
    for shard in shards.iter().filter(|shard| shard.reachable) {
        let access_denied = check_access_denied(cluster, &denying, shard);
        if access_denied.is_none() {
            findings.extend(without_replica(cluster, shards, shard));
        }
        findings.extend(access_denied);
    }
}

/// The finding for a replica that is not receiving its master's stream.
fn check_replication(cluster: &ClusterView<'_>, node: &NodeId, view: &View, master: &NodeId) -> Option<Diagnosis> {
    let replication = &view.replication;
    let master_address = cluster.addresses.get(master)?;
    if (replication.link_up && !cluster.is_stalled(view)) || replication.syncing {
        return None;
    }
    let source = replication.source.as_deref();
    if !replication.link_up && source != Some(*master_address) {
        let outdated = ReplicaProblem::OutdatedSource {
            master: cluster.named(master),
            source: source.map(str::to_owned),
        };
        let problem = Problem::Replica(cluster.named(node), outdated);
        let step = Step::Replicate {
            node: node.clone(),
            master: master.clone(),
        };
        return Some(Diagnosis::new(problem, Response::Steps(vec![step])));
    }
    let down = replication.down_ms.unwrap_or(DOWN_MAX_MS + 1);
    (down > DOWN_MAX_MS).then(|| {
        let master = cluster.named(master);
        let problem = Problem::Replica(cluster.named(node), ReplicaProblem::NotReplicating { master });
        Diagnosis::new(problem, Response::Operator(Remedy::CheckReplication))
    })
}

/// The finding for a replica that rejects this client. Its state is unknown, and after a failover it would reject
/// applications too.
fn check_access_denied(
    cluster: &ClusterView<'_>,
    denying: &[(&NodeId, &str, Denial)],
    shard: &Shard,
) -> Option<Diagnosis> {
    let follows = |id: &NodeId| {
        cluster
            .peer_reports(id)
            .any(|(_, line)| line.master() == Some(&shard.master))
    };
    let &(node, why, cause) = denying.iter().find(|(id, ..)| follows(id))?;
    let (master, error) = (cluster.named(&shard.master), why.to_owned());
    let problem = Problem::Replica(
        cluster.named(node),
        ReplicaProblem::DeniesClient { master, error, cause },
    );
    Some(Diagnosis::new(
        problem,
        Response::Operator(Remedy::for_denial(cause, Remedy::AlignReplicaCredentials)),
    ))
}

fn without_replica(cluster: &ClusterView<'_>, shards: &[Shard], shard: &Shard) -> Option<Diagnosis> {
    shard.replicas.is_empty().then(|| {
        let slots = shard.slots.clone();
        let problem = Problem::Master(cluster.named(&shard.master), MasterProblem::NoReplica { slots });
        let response = match spare(cluster, shards, &shard.master) {
            Some(node) => Response::Steps(vec![Step::Replicate {
                node: node.clone(),
                master: shard.master.clone(),
            }]),
            None => Response::Operator(Remedy::RestartOrAddReplica),
        };
        Diagnosis::new(problem, response)
    })
}

/// A replica in sync whose master has another one in sync, preferably on a different machine than `master`. Such spares
/// arise when a former master follows the node that took its last slot.
fn spare<'a>(cluster: &ClusterView<'_>, shards: &'a [Shard], master: &NodeId) -> Option<&'a NodeId> {
    let is_replicating = |(node, _): &&(NodeId, String)| {
        let view = cluster.views.get(node);
        view.is_some_and(|view| view.replication.is_in_sync() && !cluster.is_stalled(view) && !is_in_maintenance(view))
    };
    let spares = shards.iter().filter_map(|shard| {
        let mut replicas: Vec<&NodeId> = shard
            .replicas
            .iter()
            .filter(is_replicating)
            .map(|(node, _)| node)
            .collect();
        replicas.sort_by_key(|node| cluster.share_a_machine(node, master));
        replicas.first().copied().filter(|_| replicas.len() > 1)
    });
    spares.min_by_key(|node| cluster.share_a_machine(node, master))
}
