//! Orders the other nodes to replicate from the elected primary. Unfenced nodes pass the boot gate first, and diverged
//! ones stay behind it.
//!
//! `Task::Revoke` also serves for nodes outside the ack set: it stops a replica's replication, and restarts a former
//! primary behind the boot gate.

use quorate_model::mariadb::Task;

use super::diverged::{RejoinStep, rejoin_step};
use super::draft::Draft;
use super::explain::{Action, Reason, Wait};
use super::rebuild;
use super::view::{ClusterView, server_facts};

/// Orders for all nodes but the primary.
pub(crate) fn orders(view: &ClusterView<'_>, draft: &mut Draft) {
    let Some(primary) = view.state.primary.as_ref() else {
        return;
    };
    let Some(address) = view.spec.nodes.get(primary).map(|spec| spec.door.clone()) else {
        draft.wait_for(Action::ReplicationFrom(primary), Wait::NodeDeclaration(primary), None);
        return;
    };
    for node in view.non_primaries() {
        let Some(report) = view.report(node) else {
            draft.wait_for(Action::Rejoin(node), Wait::FirstReport, None);
            continue;
        };
        if rebuild::order(view, node, draft) {
            continue;
        }
        match rejoin_step(view, node, report) {
            RejoinStep::RestartBehindBootGate(why) => draft.order(node, Task::Revoke, why),
            RejoinStep::Follow => {
                let task = Task::Follow {
                    source: primary.clone(),
                    source_door: address.clone(),
                    source_local_position: view
                        .report(primary)
                        .and_then(server_facts)
                        .map(|facts| facts.local_position.clone())
                        .unwrap_or_default(),
                    source_min_position: view.state.required.clone(),
                };
                draft.order(node, task, Reason::Follows(primary, view.epoch()));
            }
            RejoinStep::Outdated(why) => {
                draft.wait_for(Action::Rejoin(node), Wait::Upgrade(why), None);
                draft.order(node, Task::Revoke, Reason::Outdated(why));
            }
            RejoinStep::Diverged(why) => {
                draft.wait_for(Action::Rejoin(node), Wait::RebuildOfDiverged(why), None);
                draft.order(node, Task::Revoke, Reason::Diverged(why));
            }
        }
    }
}
