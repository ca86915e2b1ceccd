//! Decides whether a node may replicate from the primary.
//!
//! Rule: it must be fenced or already a replica, and have no errant transaction. A node with a local change or an older
//! major version replicates only while no other replica can acknowledge.

use quorate_model::NodeId;
use quorate_model::mariadb::{AgentReport, Progress, ServerFacts, ServerState};

use super::explain::{Divergence, Reason, VersionConflict};
use super::stream::is_only_acknowledger;
use super::versions::outdated;
use super::view::{ClusterView, server_facts};

/// The next step for a node that should become a replica.
pub(crate) enum RejoinStep<'a> {
    /// It must first restart behind the boot gate.
    RestartBehindBootGate(Reason<'a>),
    Follow,
    /// It stays behind the boot gate until its major version matches the primary's.
    Outdated(VersionConflict<'a>),
    /// It stays behind the boot gate until it is rebuilt.
    Diverged(Divergence<'a>),
}

pub(crate) fn rejoin_step<'a>(view: &ClusterView<'a>, node: &'a NodeId, report: &'a AgentReport) -> RejoinStep<'a> {
    let Some(facts) = server_facts(report) else {
        return RejoinStep::RestartBehindBootGate(match &report.server {
            ServerState::Down { exit: Some(exit) } => Reason::RestartsAfterExit(exit),
            _ => Reason::StartsReadOnly,
        });
    };
    let is_following = matches!(report.progress, Progress::Following { .. });
    // Until it is fenced, a former primary may have a tail that is truncated at restart, so its errant GTIDs are not
    // final.
    if report.fenced < view.epoch() && !is_following {
        return RejoinStep::RestartBehindBootGate(Reason::NotFenced(view.epoch()));
    }
    if let Some(gtid) = view.errant_gtids(facts).first() {
        return RejoinStep::Diverged(Divergence::Errant(node, *gtid));
    }
    if let Some(why) = outdated(view, node) {
        return RejoinStep::Outdated(why);
    }
    match local_change(node, facts) {
        Some(why) if !is_only_acknowledger(view, node) => RejoinStep::Diverged(why),
        Some(_) | None => RejoinStep::Follow,
    }
}

/// A change that makes the node's data differ although its positions match.
pub(crate) fn local_change<'a>(node: &'a NodeId, facts: &'a ServerFacts) -> Option<Divergence<'a>> {
    let local_change = facts.local_change.as_ref()?;
    Some(Divergence::LocalChange(node, local_change))
}

/// Why the node needs a rebuild, if it is known to have diverged.
pub(crate) fn diverged<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> Option<Divergence<'a>> {
    let report = view.report(node)?;
    let facts = server_facts(report);
    match rejoin_step(view, node, report) {
        RejoinStep::Diverged(why) => Some(why),
        RejoinStep::RestartBehindBootGate(_) | RejoinStep::Outdated(_) => None,
        RejoinStep::Follow => facts.and_then(|facts| local_change(node, facts).or_else(|| apply_failure(node, facts))),
    }
}

/// A permanent applier failure.
pub(crate) fn apply_failure<'a>(node: &'a NodeId, facts: &'a ServerFacts) -> Option<Divergence<'a>> {
    let error = facts.apply_failure.as_ref()?;
    Some(Divergence::ApplierFailed(node, error))
}
