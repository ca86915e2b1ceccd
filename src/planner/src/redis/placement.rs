//! Checks the placement of servers on machines, their agents, and their coverage setting.

use quorate_model::redis::{NodeId, Shard, Step};

use super::cluster_view::ClusterView;
use super::diagnosis::{Awaited, Diagnosis, Remedy, Response};
use super::problem::{MasterProblem, NodeProblem, Problem};

pub(super) fn examine(cluster: &ClusterView<'_>, shards: &[Shard], findings: &mut Vec<Diagnosis>) {
    // Two shards have no second copy while their replicas swap, so only one swap runs at a time, and only in a healthy
    // cluster.
    let mut may_swap = shards.iter().all(|shard| shard.serves && shard.successor.is_some());
    for shard in shards.iter().filter(|shard| is_on_one_machine(cluster, shard)) {
        let slots = shard.slots.clone();
        let problem = Problem::Master(
            cluster.named(&shard.master),
            MasterProblem::AllCopiesOnOneMachine { slots },
        );
        let response = match swap(cluster, shards, shard) {
            Some(steps) if std::mem::take(&mut may_swap) => Response::Steps(steps),
            Some(_) => Response::Wait(Awaited::AllShardsReplicated),
            None => Response::Operator(Remedy::AddReplicaOnOtherMachine),
        };
        findings.push(Diagnosis::new(problem, response));
    }
    findings.extend(without_agent(cluster));
    findings.extend(requiring_coverage(cluster));
}

/// Whether a master and all its replicas share one machine although the cluster has other machines.
fn is_on_one_machine(cluster: &ClusterView<'_>, shard: &Shard) -> bool {
    let on_master_machine = |node: &NodeId| cluster.share_a_machine(node, &shard.master);
    let all_colocated = !shard.replicas.is_empty() && shard.replicas.iter().all(|(node, _)| on_master_machine(node));
    shard.reachable && all_colocated && cluster.views.keys().any(|node| !on_master_machine(node))
}

/// The steps that swap one of the shard's replicas with one of another shard, so that neither shares a machine with its
/// master.
fn swap(cluster: &ClusterView<'_>, shards: &[Shard], shard: &Shard) -> Option<Vec<Step>> {
    let (own, _) = shard.replicas.first()?;
    let others = shards
        .iter()
        .filter(|other| !cluster.share_a_machine(own, &other.master));
    let mut replicas = others.flat_map(|other| other.replicas.iter().map(move |(node, _)| (node, other)));
    let (other_replica, other) = replicas.find(|(node, _)| !cluster.share_a_machine(node, &shard.master))?;
    let follow = |node: &NodeId, shard: &Shard| Step::Replicate {
        node: node.clone(),
        master: shard.master.clone(),
    };
    Some(vec![follow(own, other), follow(other_replica, shard)])
}

/// The finding for servers that were not started by `quorate redis serve`.
fn without_agent(cluster: &ClusterView<'_>) -> Option<Diagnosis> {
    let servers = cluster.views.iter().filter(|(_, view)| view.without_agent);
    let addresses: Vec<String> = servers.map(|(id, _)| cluster.addresses[id].to_owned()).collect();
    (!addresses.is_empty()).then(|| {
        let problem = Problem::Node(NodeProblem::WithoutAgent { addresses });
        Diagnosis::new(problem, Response::Operator(Remedy::RunUnderAgent))
    })
}

/// The finding for servers with Redis's default `cluster-require-full-coverage yes`, with which one failed shard stops
/// all others.
fn requiring_coverage(cluster: &ClusterView<'_>) -> Option<Diagnosis> {
    let servers = cluster.views.iter().filter(|(_, view)| view.requires_coverage);
    let addresses: Vec<String> = servers.map(|(id, _)| cluster.addresses[id].to_owned()).collect();
    (!addresses.is_empty()).then(|| {
        let problem = Problem::Node(NodeProblem::RequiresFullCoverage { addresses });
        Diagnosis::new(problem, Response::Operator(Remedy::DisableFullCoverage))
    })
}
