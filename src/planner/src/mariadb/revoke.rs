//! The orders of the revoking phase: every node leaves the old epoch and reports its final position.
//!
//! In a switchover, only the old primary is frozen. Invariant: once its whole ack set is revoked, the old primary
//! cannot acknowledge a write (I7 in docs/protocol.md).

use std::collections::BTreeSet;

use quorate_model::NodeId;
use quorate_model::mariadb::Task;

use super::draft::Draft;
use super::explain::{Action, Reason, Wait};
use super::rebuild;
use super::switchover::{self, Stage};
use super::view::{ClusterView, is_revoked_for};

/// Revokes all nodes, except in a switchover whose old primary cooperates.
pub(crate) fn orders(view: &ClusterView<'_>, draft: &mut Draft) {
    match switchover::stage(view) {
        Some(Stage::Freezing { until }) => {
            if let Some(old) = view.state.deposed.as_ref() {
                let limit = view.policy().freeze_limit;
                draft.order(old, Task::Freeze { limit }, Reason::Freezes);
                draft.wait_for(Action::AbortOfFreeze(old), Wait::FreezeAndSuccessor, Some(until));
            }
        }
        Some(Stage::Aborting { until }) => {
            draft.wait_for(Action::AbortWithoutFreeze, Wait::OldPrimaryReplicated, Some(until));
        }
        // The old primary is re-elected immediately, so it must be neither frozen again nor killed.
        Some(Stage::Abort { .. }) => {}
        None => revoke_all(view, draft),
    }
}

fn revoke_all(view: &ClusterView<'_>, draft: &mut Draft) {
    let all_nodes: BTreeSet<&NodeId> = view
        .spec
        .nodes
        .keys()
        .chain(view.state.ack_set.keys())
        .chain(view.state.deposed.as_ref())
        .collect();
    for node in all_nodes {
        let Some(report) = view.report(node) else {
            draft.wait_for(Action::Revocation(node), Wait::FirstReport, None);
            continue;
        };
        // No proof depends on a node that is being rebuilt, so its copy continues during the election.
        if rebuild::order(view, node, draft) {
            continue;
        }
        let why = if is_revoked_for(report, view.epoch()) {
            Reason::IsRevoked(view.epoch())
        } else if view.state.deposed.as_ref() == Some(node) {
            Reason::FencesOldPrimary(view.epoch())
        } else {
            Reason::Revokes(view.epoch())
        };
        draft.order(node, Task::Revoke, why);
    }
}
