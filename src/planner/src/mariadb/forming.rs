//! Begins the first epoch.
//!
//! Rule: every declared node must report, and either all are empty or all hold the same [seed](super::seed). Invariant:
//! supervisors with empty logs never elect a primary over existing data (I4 in docs/protocol.md).

use quorate_model::mariadb::{Evidence, Task};
use quorate_model::{Cause, Change, Epoch, NodeId};

use super::draft::Draft;
use super::seed;
use super::view::{View, facts, ms};

/// Starts all nodes behind the boot gate, and begins the first epoch once each is empty or holds the seed.
pub(crate) fn form(view: &View<'_>, draft: &mut Draft) {
    let mut evidence = Vec::new();
    let mut missing = Vec::new();
    let found = seed::find(view);
    match &found {
        Ok(Some((seed, _))) => seed::distribute(view, *seed, draft),
        Ok(None) => {}
        Err(why) => missing.push(why.clone()),
    }
    let is_seeded = found != Ok(None);
    for node in view.spec.nodes.keys() {
        // Any other order would cancel a copy, for example while a new leader has no report from its source yet.
        if view.report(node).is_some() && view.copying(node).is_none() && !draft.orders.contains_key(node) {
            draft.order(node, Task::Revoke, "no primary yet: starts read-only and waits");
        }
        match check_initial_state(view, node, is_seeded) {
            Ok(seen) => evidence.push(seen),
            Err(why) => missing.push(why),
        }
    }
    let has_eligible_node = view.spec.nodes.values().any(|spec| spec.priority > 0);
    if !has_eligible_node {
        missing.push("every declared node has priority 0: none can become primary".to_owned());
    }
    if view.spec.nodes.len() < 2 && !view.allows_unprotected() {
        missing.push("only one node is declared: no replica could acknowledge its writes".to_owned());
    }
    if !missing.is_empty() {
        draft.hold("first primary", missing.join("; "), None);
        return;
    }
    let content = if is_seeded { "has the adopted data" } else { "empty" };
    draft.because(
        "cluster",
        format!("every declared node is up and {content}: the first epoch begins"),
    );
    draft.change(Change::Begin {
        epoch: Epoch::ZERO.next(),
        cause: Cause::Bootstrap,
        evidence,
    });
}

fn check_initial_state(view: &View<'_>, node: &NodeId, is_seeded: bool) -> Result<Evidence, String> {
    let Some(report) = view.fresh(node) else {
        return Err(if view.report(node).is_some() {
            format!("{node}, silent for {}", ms(view.silence(node)))
        } else {
            format!("{node}, which has not reported yet")
        });
    };
    if is_seeded && (report.pristine || view.state.rebuilds.contains_key(node)) {
        return Err(format!("{node} to receive the adopted data"));
    }
    let Some(facts) = facts(report) else {
        return Err(format!("the server of {node} to start read-only"));
    };
    let is_empty = report.pristine && facts.binlog_state.is_empty() && facts.applied.is_empty();
    if !is_empty && seed::held_by(view, node).is_none() {
        return Err(format!(
            "an operator: supervisors with empty logs found data on {node} ({}); restore their Raft logs, or empty all nodes \
             and start from the newest data directory with `quorate adopt --datadir`",
            facts.applied
        ));
    }
    if !view.known_directory(report) {
        return Err(format!("the data directory of {node} to be registered"));
    }
    let content = if is_empty {
        "never written to"
    } else {
        "holds the adopted data"
    };
    Ok(Evidence::new(node, format!("running read-only, {content}")))
}
