//! Begins the first epoch.
//!
//! Rule: every declared node must report, and either all are empty or all hold the same [seed](super::seed). Invariant:
//! supervisors with empty logs never elect a primary over existing data (I4 in docs/protocol.md).

use quorate_model::mariadb::{Evidence, Task};
use quorate_model::{Cause, Change, Epoch, NodeId};

use super::draft::Draft;
use super::explain::{Action, EpochFact, FormingWait, Reason, Wait};
use super::seed;
use super::view::{ClusterView, server_facts};

/// Starts all nodes behind the boot gate, and begins the first epoch once each is empty or holds the seed.
pub(crate) fn form(view: &ClusterView<'_>, draft: &mut Draft) {
    let mut evidence = Vec::new();
    let mut missing = Vec::new();
    let found = seed::find(view);
    match &found {
        Ok(Some((seed, _))) => seed::distribute(view, *seed, draft),
        Ok(None) => {}
        Err(why) => missing.push(FormingWait::Seed(*why)),
    }
    let is_seeded = found != Ok(None);
    for node in view.spec.nodes.keys() {
        // Any other order would cancel a copy, for example while a new leader has no report from its source yet.
        if view.report(node).is_some() && view.rebuild_progress(node).is_none() && !draft.orders.contains_key(node) {
            draft.order(node, Task::Revoke, Reason::AwaitsFirstPrimary);
        }
        match check_initial_state(view, node, is_seeded) {
            Ok(initial_state) => evidence.push(initial_state),
            Err(why) => missing.push(why),
        }
    }
    let has_eligible_node = view.spec.nodes.values().any(|spec| spec.priority > 0);
    if !has_eligible_node {
        missing.push(FormingWait::AllPriorityZero);
    }
    if view.spec.nodes.len() < 2 && !view.allows_unprotected() {
        missing.push(FormingWait::SingleNode);
    }
    if !missing.is_empty() {
        draft.wait_for(Action::FirstPrimary, Wait::Forming(missing), None);
        return;
    }
    let reason = if is_seeded {
        Reason::AllNodesSeeded
    } else {
        Reason::AllNodesEmpty
    };
    draft.because("cluster", reason);
    draft.change(Change::Begin {
        epoch: Epoch::ZERO.next(),
        cause: Cause::Bootstrap,
        evidence,
    });
}

fn check_initial_state<'a>(
    view: &ClusterView<'a>,
    node: &'a NodeId,
    is_seeded: bool,
) -> Result<Evidence, FormingWait<'a>> {
    let Some(report) = view.fresh_report(node) else {
        return Err(if view.report(node).is_some() {
            FormingWait::Silent(node, view.silence(node))
        } else {
            FormingWait::NeverReported(node)
        });
    };
    if is_seeded && (report.pristine || view.state.rebuilds.contains_key(node)) {
        return Err(FormingWait::SeedCopy(node));
    }
    let Some(facts) = server_facts(report) else {
        return Err(FormingWait::ServerStart(node));
    };
    let is_empty = report.pristine && facts.binlog_state.is_empty() && facts.applied.is_empty();
    if !is_empty && seed::seed_of(view, node).is_none() {
        return Err(FormingWait::UnexpectedData(node, &facts.applied));
    }
    if !view.is_registered(report) {
        return Err(FormingWait::Registration(node));
    }
    let fact = if is_empty {
        EpochFact::StartedEmpty
    } else {
        EpochFact::StartedWithSeed
    };
    Ok(Evidence::new(node, fact))
}
