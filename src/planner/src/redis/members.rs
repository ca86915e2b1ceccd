//! Checks cluster membership.
//!
//! Rule: running members that have lost contact meet again, empty servers replace lost nodes, stale node IDs are
//! forgotten, and idle masters become replicas of masters that have none. Invariant: a node that owns slots or is the
//! target of an open migration is never forgotten here.

use quorate_model::redis::{NodeId, Role, Shard, Step, View};

use super::cluster_view::ClusterView;
use super::diagnosis::{Diagnosis, Remedy, Response};
use super::following::attach;
use super::migrations::migrating_to;
use super::problem::{MasterProblem, NodeProblem, Problem};

/// Adds the findings about membership. `declared` is the number of configured servers.
pub(super) fn examine(cluster: &ClusterView<'_>, shards: &[Shard], declared: usize, findings: &mut Vec<Diagnosis>) {
    let members = cluster
        .views
        .keys()
        .filter(|id| cluster.peer_reports(id).next().is_some());
    let are_all_reachable = members.count() >= declared;
    findings.extend(disconnected_pairs(cluster));
    findings.extend(
        cluster
            .non_members
            .iter()
            .map(|(address, view)| non_member(address, view, shards)),
    );
    findings.extend(find_replacement(cluster, shards));
    findings.extend(
        cluster
            .known_nodes()
            .filter_map(|node| dead_member(cluster, shards, are_all_reachable, node)),
    );
    findings.extend(idle(cluster, shards));
}

/// The finding for running nodes that cannot reach each other, because some have forgotten them or their addresses
/// changed.
///
/// Every such pair gets a `CLUSTER MEET`. Gossip from one node is not enough, because others ignore a node that they
/// were recently told to forget.
fn disconnected_pairs(cluster: &ClusterView<'_>) -> Option<Diagnosis> {
    let mut meet_steps = Vec::new();
    for on in cluster.views.keys() {
        for node in cluster.disconnected_from(on) {
            let address = cluster.addresses[node].to_owned();
            meet_steps.push(Step::Meet {
                on: (*on).clone(),
                node: node.clone(),
                address,
            });
        }
    }
    let first = meet_steps.first()?;
    let Step::Meet { on, node, .. } = first else {
        return None;
    };
    let problem = Problem::Node(NodeProblem::Disconnected {
        from: cluster.named(on),
        to: cluster.named(node),
        more_pairs: meet_steps.len() - 1,
    });
    Some(Diagnosis::new(problem, Response::Steps(meet_steps)))
}

/// The finding for a node that lost its `nodes.conf` but kept its data, or that belongs to another cluster.
fn non_member(address: &str, view: &View, shards: &[Shard]) -> Diagnosis {
    let problem = Problem::Node(NodeProblem::NonMember {
        address: address.to_owned(),
        keys: view.keys,
    });
    let remedy = match shards.iter().find(|shard| !shard.reachable && view.keys > 0) {
        Some(Shard { master, slots, .. }) => Remedy::PreserveNonMember {
            master: master.clone(),
            slots: slots.clone(),
        },
        None => Remedy::EmptyAndAddNonMember {
            address: address.to_owned(),
        },
    };
    Diagnosis::new(problem, Response::Operator(remedy))
}

/// The finding for an empty server that can replace a lost node, as after a disk replacement. It joins and replicates
/// the master with the fewest replicas. If its address is new, as a pod's is, it is admitted only when some master has
/// no replica.
fn find_replacement(cluster: &ClusterView<'_>, shards: &[Shard]) -> Option<Diagnosis> {
    let is_needed = shards.iter().any(|shard| shard.reachable && shard.replicas.is_empty());
    let needs_replacement =
        |node: &&NodeId| is_stale_id(cluster, shards, node) || is_needed && is_gone(cluster, shards, node);
    let gone = cluster.known_nodes().find(needs_replacement)?;
    let empty = |view: &View| {
        let own = view.own_line();
        view.keys == 0 && own.is_some_and(|own| own.role == Role::Master && own.slots.is_empty())
    };
    let (new, view) = cluster.views.iter().find(|(_, view)| empty(view))?;
    let node_address = *cluster.addresses.get(new)?;
    let step = if view.nodes.len() > 1 {
        attach(cluster, new, None).ok()?
    } else {
        Step::Meet {
            on: shards.iter().find(|shard| shard.reachable)?.master.clone(),
            node: (*new).clone(),
            address: node_address.to_owned(),
        }
    };
    let problem = Problem::Node(NodeProblem::Replaceable {
        gone: gone.clone(),
        address: node_address.to_owned(),
    });
    Some(Diagnosis::new(problem, Response::Steps(vec![step])))
}

/// Whether a node is dead, owns no slots and is not the target of a migration.
fn is_gone(cluster: &ClusterView<'_>, shards: &[Shard], node: &NodeId) -> bool {
    // Forgetting the target ends a migration, which would lose the keys that have already moved.
    cluster.is_dead(node)
        && shards.iter().all(|shard| shard.master != *node)
        && migrating_to(cluster, node).next().is_none()
}

/// Whether a node ID is stale: the node is gone, and its address is unknown or used by another node.
fn is_stale_id(cluster: &ClusterView<'_>, shards: &[Shard], node: &NodeId) -> bool {
    let taken = |address: &str| {
        cluster.addresses.values().any(|node_address| *node_address == address)
            || cluster.non_members.contains_key(address)
    };
    is_gone(cluster, shards, node) && cluster.address(node).is_none_or(taken)
}

/// The finding for a dead node without slots. It is forgotten if its ID is stale or all configured servers are
/// reachable.
fn dead_member(
    cluster: &ClusterView<'_>,
    shards: &[Shard],
    are_all_reachable: bool,
    node: &NodeId,
) -> Option<Diagnosis> {
    if !is_gone(cluster, shards, node) {
        return None;
    }
    let has_stale_id = is_stale_id(cluster, shards, node);
    if are_all_reachable || has_stale_id {
        let forget_steps = cluster.peer_reports(node).map(|(on, _)| Step::Forget {
            on: on.clone(),
            node: node.clone(),
        });
        let problem = Problem::Node(if has_stale_id {
            NodeProblem::StaleId(node.clone())
        } else {
            NodeProblem::DownAndSurplus(cluster.named(node))
        });
        let response = Response::Steps(forget_steps.collect());
        return Some(Diagnosis::new(problem, response));
    }
    let problem = Problem::Node(NodeProblem::Down(cluster.named(node)));
    Some(Diagnosis::new(problem, Response::Operator(Remedy::RestartOrRemoveNode)))
}

/// Members that are masters without slots and keys.
pub(super) fn idle_masters<'a>(cluster: &ClusterView<'a>) -> Vec<&'a NodeId> {
    let idle = cluster.views.iter().filter(|(_, view)| {
        view.keys == 0
            && view
                .own_line()
                .is_some_and(|own| own.role == Role::Master && own.slots.is_empty() && own.importing.is_empty())
    });
    // A node that no other node knows was removed from the cluster.
    let idle = idle.filter(|(id, _)| cluster.peer_reports(id).next().is_some());
    let idle = idle.filter(|(id, _)| cluster.slots_of(Some(id)).is_empty());
    idle.map(|(id, _)| *id).collect()
}

/// The findings for masters without slots. Each becomes a replica of a master that has none, if there is one.
fn idle(cluster: &ClusterView<'_>, shards: &[Shard]) -> Vec<Diagnosis> {
    let idle = idle_masters(cluster);
    let unreplicated = shards
        .iter()
        .filter(|shard| shard.reachable && shard.replicas.is_empty());
    let mut unreplicated =
        order_by_anti_affinity(cluster, &idle, unreplicated.map(|shard| &shard.master).collect()).into_iter();
    idle.into_iter()
        .map(|node| {
            let problem = Problem::Master(cluster.named(node), MasterProblem::NoSlotsOrKeys);
            let response = match unreplicated.next() {
                Some(master) => Response::Steps(vec![Step::Replicate {
                    node: node.clone(),
                    master: master.clone(),
                }]),
                None => Response::Operator(Remedy::AssignSlotsOrRemove),
            };
            Diagnosis::new(problem, response)
        })
        .collect()
}

/// Orders the masters so that as few as possible share a machine with the node at the same index in `nodes`.
fn order_by_anti_affinity<'a>(
    cluster: &ClusterView<'_>,
    nodes: &[&NodeId],
    mut masters: Vec<&'a NodeId>,
) -> Vec<&'a NodeId> {
    // A swap is kept only if it reduces the number of pairs that share a machine.
    let shares_machine = |masters: &[&NodeId], nth: usize| {
        let pair = nodes.get(nth).zip(masters.get(nth));
        pair.is_some_and(|(node, master)| cluster.share_a_machine(node, master))
    };
    for one in 0..masters.len().min(nodes.len()) {
        for other in 0..masters.len() {
            if !shares_machine(&masters, one) {
                break;
            }
            let before = usize::from(shares_machine(&masters, other)) + 1;
            masters.swap(one, other);
            if usize::from(shares_machine(&masters, one)) + usize::from(shares_machine(&masters, other)) >= before {
                masters.swap(one, other);
            }
        }
    }
    masters
}
