//! Orders the other nodes to replicate from the elected primary. Unfenced nodes pass the boot gate first, and diverged
//! ones stay behind it.

use quorate_model::mariadb::Task;

use super::diverged::{RejoinStep, rejoin_step};
use super::draft::Draft;
use super::rebuild;
use super::view::{View, facts};

/// Orders for all nodes but the primary.
pub(crate) fn orders(view: &View<'_>, draft: &mut Draft) {
    let Some(primary) = view.state.primary.as_ref() else {
        return;
    };
    let Some(address) = view.spec.nodes.get(primary).map(|spec| spec.door.clone()) else {
        draft.hold(
            format!("replication from {primary}"),
            format!("{primary} to be declared: its `door` address is not known"),
            None,
        );
        return;
    };
    for node in view.others() {
        let Some(report) = view.report(node) else {
            draft.hold(
                format!("{node} as a replica"),
                "its agent, which has not reported yet",
                None,
            );
            continue;
        };
        if rebuild::order(view, node, draft) {
            continue;
        }
        match rejoin_step(view, node, report) {
            RejoinStep::Gate(why) => draft.order(node, Task::Revoke, why),
            RejoinStep::Follow => {
                let task = Task::Follow {
                    source: primary.clone(),
                    source_door: address.clone(),
                    source_local: view
                        .report(primary)
                        .and_then(facts)
                        .map(|facts| facts.local.clone())
                        .unwrap_or_default(),
                    source_holds: view.state.required.clone(),
                };
                draft.order(
                    node,
                    task,
                    format!("replicates from {primary} under epoch {}", view.epoch()),
                );
            }
            RejoinStep::Outdated(why) => {
                draft.hold(format!("{node} as a replica"), format!("its upgrade: {why}"), None);
                draft.order(node, Task::Revoke, why);
            }
            RejoinStep::Diverged(why) => {
                draft.hold(format!("{node} as a replica"), format!("a rebuild: {why}"), None);
                draft.order(node, Task::Revoke, why);
            }
        }
    }
}
