//! Checks the placement of servers on machines, their agents, and their coverage setting.

use quorate_model::redis::{NodeId, RedisFinding, Repair, Shard, Step};
use quorate_model::{FindingCode, Severity};

use super::cluster_view::ClusterView;
use super::finding::{abridged, named, new_finding};

pub(super) fn examine(cluster: &ClusterView<'_>, shards: &[Shard], findings: &mut Vec<RedisFinding>) {
    // Two shards have no second copy while their replicas swap, so only one swap runs at a time, and only in a healthy
    // cluster.
    let mut may_swap = shards.iter().all(|shard| shard.serves && shard.successor.is_some());
    for shard in shards.iter().filter(|shard| is_on_one_machine(cluster, shard)) {
        let problem = format!(
            "{} and all its replicas are on one machine: slots {} have no copy elsewhere",
            named(cluster, &shard.master),
            shard.slots
        );
        let repair = match swap(cluster, shards, shard) {
            Some(steps) if std::mem::take(&mut may_swap) => Repair::Steps(steps),
            Some(_) => Repair::Wait {
                why: "every master to have a replica in sync; then two replicas swap their masters".to_owned(),
            },
            None => Repair::Operator {
                remedy: "add a replica on another machine with `quorate redis add`".to_owned(),
            },
        };
        findings.push(new_finding(
            FindingCode::ShardOneHost,
            Severity::Warning,
            problem,
            repair,
        ));
    }
    findings.extend(without_agent(cluster));
    findings.extend(requiring_coverage(cluster));
}

/// Whether a master and all its replicas share one machine although the cluster has other machines.
fn is_on_one_machine(cluster: &ClusterView<'_>, shard: &Shard) -> bool {
    let beside = |node: &NodeId| cluster.share_a_machine(node, &shard.master);
    let together = !shard.replicas.is_empty() && shard.replicas.iter().all(|(node, _)| beside(node));
    shard.reachable && together && cluster.views.keys().any(|node| !beside(node))
}

/// The steps that swap one of the shard's replicas with one of another shard, so that neither shares a machine with its
/// master.
fn swap(cluster: &ClusterView<'_>, shards: &[Shard], shard: &Shard) -> Option<Vec<Step>> {
    let (own, _) = shard.replicas.first()?;
    let others = shards
        .iter()
        .filter(|other| !cluster.share_a_machine(own, &other.master));
    let mut replicas = others.flat_map(|other| other.replicas.iter().map(move |(node, _)| (node, other)));
    let (theirs, other) = replicas.find(|(node, _)| !cluster.share_a_machine(node, &shard.master))?;
    let follow = |node: &NodeId, shard: &Shard| Step::Replicate {
        node: node.clone(),
        master: shard.master.clone(),
    };
    Some(vec![follow(own, other), follow(theirs, shard)])
}

/// The finding for servers that were not started by `quorate redis serve`.
fn without_agent(cluster: &ClusterView<'_>) -> Option<RedisFinding> {
    let servers = cluster.views.iter().filter(|(_, view)| view.without_agent);
    let all: Vec<&str> = servers.map(|(id, _)| cluster.addresses[id]).collect();
    let names = abridged(&all);
    let problem = format!(
        "not started by `quorate redis serve`: {names}. A master that restarts empty wipes its replicas. A frozen \
         master is replaced only after `cluster-node-timeout`; when it resumes, it acknowledges and then loses writes \
         of directly connected clients"
    );
    let remedy =
        "start each server with `quorate redis serve --fence-writes -- redis-server …`, and let clients use a router"
            .to_owned();
    (!all.is_empty()).then(|| {
        new_finding(
            FindingCode::NodeUnattended,
            Severity::Notice,
            problem,
            Repair::Operator { remedy },
        )
    })
}

/// The finding for servers with Redis's default `cluster-require-full-coverage yes`, with which one failed shard stops
/// all others.
fn requiring_coverage(cluster: &ClusterView<'_>) -> Option<RedisFinding> {
    let servers = cluster.views.iter().filter(|(_, view)| view.requires_coverage);
    let all: Vec<&str> = servers.map(|(id, _)| cluster.addresses[id]).collect();
    let problem = format!(
        "`cluster-require-full-coverage` is `yes` at {}: these nodes refuse all keys while any shard has no master",
        abridged(&all)
    );
    let remedy = "set it to `no` with `CONFIG SET`, and in each server's configuration".to_owned();
    (!all.is_empty()).then(|| {
        new_finding(
            FindingCode::NodeCoverage,
            Severity::Notice,
            problem,
            Repair::Operator { remedy },
        )
    })
}
