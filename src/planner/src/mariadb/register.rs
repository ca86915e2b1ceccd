//! Registers each node's data directory and `server_id`, which must be unique in the cluster.

use quorate_model::mariadb::AgentReport;
use quorate_model::{Change, NodeId};

use super::draft::Draft;
use super::explain::{Action, ProofDependency, Reason, Wait};
use super::view::ClusterView;

/// Registers new directories. A replacement is registered only when no safety proof depends on the old one: the node
/// must not be the primary, the deposed primary or an ack set member.
pub(crate) fn register(view: &ClusterView<'_>, draft: &mut Draft) {
    for node in view.spec.nodes.keys() {
        let Some(report) = view.fresh_report(node) else {
            continue;
        };
        let known = view.state.nodes.get(node);
        if known.is_some_and(|known| known.incarnation == report.incarnation && known.server_id == report.server_id) {
            continue;
        }
        let what = Action::Registration(&report.incarnation, node);
        if let Some(other) = conflicting_node(view, node, report) {
            draft.wait_for(
                what,
                Wait::UniqueIdentity {
                    other,
                    server_id: report.server_id,
                },
                None,
            );
            continue;
        }
        if known.is_some_and(|known| known.incarnation != report.incarnation)
            && let Some(why) = proof_dependency(view, node)
        {
            draft.wait_for(what, Wait::ProofDependency(why), None);
            continue;
        }
        draft.because(
            node,
            Reason::Registers {
                incarnation: &report.incarnation,
                server_id: report.server_id,
            },
        );
        draft.change(Change::NodeRegistered {
            node: node.clone(),
            incarnation: report.incarnation.clone(),
            server_id: report.server_id,
        });
    }
}

/// Another node that has the same directory or `server_id`.
fn conflicting_node<'a>(view: &ClusterView<'a>, node: &NodeId, report: &AgentReport) -> Option<&'a NodeId> {
    let registered = view.state.nodes.iter().find(|(other, record)| {
        *other != node && (record.incarnation == report.incarnation || record.server_id == report.server_id)
    });
    let reported = || {
        view.spec.nodes.keys().find(|other| {
            // Of two unregistered duplicates, the node with the lower name is registered.
            *other < node
                && view.fresh_report(other).is_some_and(|other_report| {
                    other_report.incarnation == report.incarnation || other_report.server_id == report.server_id
                })
        })
    };
    registered.map(|(other, _)| other).or_else(reported)
}

/// Why a safety proof may still depend on the node's directory. Until none does, the directory is neither rebuilt nor
/// registered as replaced.
pub(crate) fn proof_dependency<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> Option<ProofDependency<'a>> {
    if view.state.primary.as_ref() == Some(node) {
        return Some(ProofDependency::IsPrimary(node));
    }
    if view.state.deposed.as_ref() == Some(node) {
        return Some(ProofDependency::WasPrimary(view.epoch(), node));
    }
    if view.state.ack_set.contains_key(node) {
        return Some(ProofDependency::InAckSet(node));
    }
    None
}
