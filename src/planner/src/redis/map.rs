//! Derives the members of the committed map from a poll, and validates the map's addresses.

use quorate_model::redis::{Member, Members, NodeId, NodeLine, Role, Sight};

use super::picture::Picture;

/// Every node that the cluster knows, as most see it.
pub(super) fn members(picture: &Picture<'_>) -> Option<Members> {
    let members: Members = picture.known().filter_map(|id| member(picture, id)).collect();
    // If all servers restarted empty, keep the map of their earlier state.
    let has_slots = members.values().any(|member| !member.slots.is_empty());
    has_slots.then_some(members)
}

fn member(picture: &Picture<'_>, id: &NodeId) -> Option<(NodeId, Member)> {
    let slots = picture.slots_of(Some(id));
    let line = match picture.views.get(id) {
        Some(view) => view.own()?,
        None => newest(picture, id)?,
    };
    let member = Member {
        address: picture.address(id).map(str::to_owned),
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

/// The line with the highest config epoch that other nodes report for an unreachable node.
fn newest<'a>(picture: &Picture<'a>, id: &NodeId) -> Option<&'a NodeLine> {
    let lines = picture.others(id).map(|(_, line)| line);
    lines.max_by_key(|line| line.config_epoch)
}

/// Whether the map's node `id` is still at its address. A server of another cluster may have received that address
/// since.
#[must_use]
pub fn is_still_there(id: &NodeId, sight: &Sight) -> bool {
    matches!(sight, Sight::Answers(view) if view.id == *id)
}
