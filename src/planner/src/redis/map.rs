//! Derives the members of the committed map, the cluster topology that is stored in Raft, from a poll, and validates
//! the map's addresses.

use quorate_model::redis::{Member, Members, NodeId, NodeLine, Observation, Role};

use super::cluster_view::ClusterView;

/// Every node that the cluster knows, as most see it.
pub(super) fn members(cluster: &ClusterView<'_>) -> Option<Members> {
    let members: Members = cluster.known_nodes().filter_map(|id| member(cluster, id)).collect();
    // If all servers restarted empty, keep the map of their earlier state.
    let has_slots = members.values().any(|member| !member.slots.is_empty());
    has_slots.then_some(members)
}

fn member(cluster: &ClusterView<'_>, id: &NodeId) -> Option<(NodeId, Member)> {
    let slots = cluster.slots_of(Some(id));
    let line = match cluster.views.get(id) {
        Some(view) => view.own_line()?,
        None => newest(cluster, id)?,
    };
    let member = Member {
        address: cluster.address(id).map(str::to_owned),
        role: if slots.is_empty() {
            line.role.clone()
        } else {
            Role::Master
        },
        config_epoch: if slots.is_empty() { 0 } else { line.config_epoch },
        slots,
    };
    Some((id.clone(), member))
}

/// The line with the highest config epoch that other nodes report for an unreachable node. In a tie it is a replica:
/// a promotion raises the epoch but a demotion need not, and only a replica's lag is recorded.
fn newest<'a>(cluster: &ClusterView<'a>, id: &NodeId) -> Option<&'a NodeLine> {
    let lines = cluster.peer_reports(id).map(|(_, line)| line);
    lines.max_by_key(|line| (line.config_epoch, line.master().is_some()))
}

/// Whether the map's node `id` is still at its address. A server of another cluster may have received that address
/// since.
#[must_use]
pub fn is_at_address(id: &NodeId, observation: &Observation) -> bool {
    matches!(observation, Observation::Reachable(view) if view.id == *id)
}
