//! What keeps a node from replicating: a history or data of its own, a server that is too old, or a gate that it has to pass first.

use quorate_model::NodeId;
use quorate_model::mariadb::{AgentReport, Progress, ServerFacts, ServerState};

use super::stream::needed;
use super::versions::outdated;
use super::view::{View, facts};

pub(crate) enum Step {
    /// Behind the gate first.
    Gate(String),
    Follow,
    /// Stays behind the gate until its server is as new as the primary's.
    Outdated(String),
    /// Stays behind the gate.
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
    // Until it is known harmless, a former primary may hold a tail that truncation at boot takes away.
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

/// Its positions are in order and its data are not.
pub(crate) fn strayed(node: &NodeId, facts: &ServerFacts) -> Option<String> {
    let strayed = facts.strayed.as_ref()?;
    Some(format!("{node} alone {strayed}"))
}

/// Why only a rebuild makes a node right again, as far as is known: its condition in the plan.
pub(crate) fn diverged(view: &View<'_>, node: &NodeId) -> Option<String> {
    let report = view.report(node)?;
    let facts = facts(report);
    match step(view, node, report) {
        Step::Diverged(why) => Some(why),
        Step::Gate(_) | Step::Outdated(_) => None,
        Step::Follow => facts.and_then(|facts| strayed(node, facts).or_else(|| unappliable(node, facts))),
    }
}

/// It receives everything and can never apply it.
pub(crate) fn unappliable(node: &NodeId, facts: &ServerFacts) -> Option<String> {
    let error = facts.unappliable.as_ref()?;
    Some(format!(
        "{node} is permanently stuck and needs a rebuild: it cannot apply the primary's changes: {error}"
    ))
}
