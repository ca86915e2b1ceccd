//! Decides whether a node may replicate from the primary.
//!
//! Rule: it must be fenced or already a replica, and have no errant transaction. A node with a local change or an older
//! major version replicates only while no other replica can acknowledge.

use quorate_model::NodeId;
use quorate_model::mariadb::{AgentReport, Progress, ServerFacts, ServerState};

use super::stream::needed;
use super::versions::outdated;
use super::view::{View, facts};

/// The next step for a node that should become a replica.
pub(crate) enum Step {
    /// It must first restart behind the boot gate.
    Gate(String),
    Follow,
    /// It stays behind the boot gate until its major version matches the primary's.
    Outdated(String),
    /// It stays behind the boot gate until it is rebuilt.
    Diverged(String),
}

pub(crate) fn step(view: &View<'_>, node: &NodeId, report: &AgentReport) -> Step {
    let Some(facts) = facts(report) else {
        return Step::Gate(match &report.server {
            ServerState::Down { exit: Some(exit) } => format!("its server exited ({exit}): restarts read-only"),
            _ => "starts read-only".to_owned(),
        });
    };
    let replicates = matches!(report.progress, Progress::Following { .. });
    // Until it is fenced, a former primary may have a tail that is truncated at restart, so its errant GTIDs are not
    // final.
    if report.fenced < view.epoch() && !replicates {
        return Step::Gate(format!(
            "not known to be fenced for epoch {}: restarts read-only first",
            view.epoch()
        ));
    }
    if let Some(gtid) = view.errant(facts).first() {
        return Step::Diverged(format!("{node} holds {gtid}, an errant transaction"));
    }
    if let Some(why) = outdated(view, node) {
        return Step::Outdated(why);
    }
    match strayed(node, facts) {
        Some(why) if !needed(view, node) => Step::Diverged(why),
        Some(_) | None => Step::Follow,
    }
}

/// Describes a change that makes the node's data differ although its positions match.
pub(crate) fn strayed(node: &NodeId, facts: &ServerFacts) -> Option<String> {
    let strayed = facts.strayed.as_ref()?;
    Some(format!("{node} alone {strayed}"))
}

/// Why the node needs a rebuild, if it is known to have diverged.
pub(crate) fn diverged(view: &View<'_>, node: &NodeId) -> Option<String> {
    let report = view.report(node)?;
    let facts = facts(report);
    match step(view, node, report) {
        Step::Diverged(why) => Some(why),
        Step::Gate(_) | Step::Outdated(_) => None,
        Step::Follow => facts.and_then(|facts| strayed(node, facts).or_else(|| unappliable(node, facts))),
    }
}

/// Describes a permanent applier failure.
pub(crate) fn unappliable(node: &NodeId, facts: &ServerFacts) -> Option<String> {
    let error = facts.unappliable.as_ref()?;
    Some(format!(
        "{node} is permanently stuck and needs a rebuild: it cannot apply the primary's changes: {error}"
    ))
}
