//! Decides whether a node may replicate from the primary.
//!
//! Rule: it must be fenced or already a replica, and have no errant transaction. A node with a local change or an older
//! major version replicates only while no other replica can acknowledge.

use quorate_model::NodeId;
use quorate_model::mariadb::{AgentReport, Progress, ServerFacts, ServerState};

use super::stream::is_only_acknowledger;
use super::versions::outdated;
use super::view::{View, facts};

/// The next step for a node that should become a replica.
pub(crate) enum RejoinStep {
    /// It must first restart behind the boot gate.
    Gate(String),
    Follow,
    /// It stays behind the boot gate until its major version matches the primary's.
    Outdated(String),
    /// It stays behind the boot gate until it is rebuilt.
    Diverged(String),
}

pub(crate) fn rejoin_step(view: &View<'_>, node: &NodeId, report: &AgentReport) -> RejoinStep {
    let Some(facts) = facts(report) else {
        return RejoinStep::Gate(match &report.server {
            ServerState::Down { exit: Some(exit) } => format!("its server exited ({exit}): restarts read-only"),
            _ => "starts read-only".to_owned(),
        });
    };
    let replicates = matches!(report.progress, Progress::Following { .. });
    // Until it is fenced, a former primary may have a tail that is truncated at restart, so its errant GTIDs are not
    // final.
    if report.fenced < view.epoch() && !replicates {
        return RejoinStep::Gate(format!(
            "not known to be fenced for epoch {}: restarts read-only first",
            view.epoch()
        ));
    }
    if let Some(gtid) = view.errant(facts).first() {
        return RejoinStep::Diverged(format!("{node} holds {gtid}, an errant transaction"));
    }
    if let Some(why) = outdated(view, node) {
        return RejoinStep::Outdated(why);
    }
    match local_change(node, facts) {
        Some(why) if !is_only_acknowledger(view, node) => RejoinStep::Diverged(why),
        Some(_) | None => RejoinStep::Follow,
    }
}

/// Describes a change that makes the node's data differ although its positions match.
pub(crate) fn local_change(node: &NodeId, facts: &ServerFacts) -> Option<String> {
    let local_change = facts.local_change.as_ref()?;
    Some(format!("{node} alone {local_change}"))
}

/// Why the node needs a rebuild, if it is known to have diverged.
pub(crate) fn diverged(view: &View<'_>, node: &NodeId) -> Option<String> {
    let report = view.report(node)?;
    let facts = facts(report);
    match rejoin_step(view, node, report) {
        RejoinStep::Diverged(why) => Some(why),
        RejoinStep::Gate(_) | RejoinStep::Outdated(_) => None,
        RejoinStep::Follow => {
            facts.and_then(|facts| local_change(node, facts).or_else(|| describe_apply_failure(node, facts)))
        }
    }
}

/// Describes a permanent applier failure.
pub(crate) fn describe_apply_failure(node: &NodeId, facts: &ServerFacts) -> Option<String> {
    let error = facts.apply_failure.as_ref()?;
    Some(format!(
        "{node} is permanently stuck and needs a rebuild: it cannot apply the primary's changes: {error}"
    ))
}
