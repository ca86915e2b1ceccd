//! Chooses the master for a replica.

use quorate_model::redis::{NodeId, Step};

use super::cluster_view::ClusterView;
use super::refusal::Refusal;

/// The step that makes `node` a replica of `master`, or else of the reachable master with the fewest replicas. Ties
/// prefer a master on another machine, then one without a replica on this node's machine, then the one with the most
/// slots.
pub(super) fn attach(cluster: &ClusterView<'_>, node: &NodeId, master: Option<&NodeId>) -> Result<Step, Refusal> {
    let mut shards = cluster.shards();
    shards.retain(|shard| {
        shard.reachable && shard.master != *node && master.is_none_or(|master| *master == shard.master)
    });
    let best = shards.into_iter().min_by_key(|shard| {
        let replicas = shard.replicas.iter().filter(|(id, _)| id != node).count();
        let on_master_machine = cluster.share_a_machine(node, &shard.master);
        let on_replica_machine = shard
            .replicas
            .iter()
            .any(|(id, _)| id != node && cluster.share_a_machine(node, id));
        (
            replicas,
            on_master_machine,
            on_replica_machine,
            std::cmp::Reverse(shard.slots.len()),
        )
    });
    let best = best.ok_or_else(|| match master {
        Some(master) => Refusal::CannotReplicateFrom(master.clone()),
        None => Refusal::NoMasterToReplicate,
    })?;
    Ok(Step::Replicate {
        node: node.clone(),
        master: best.master,
    })
}
