//! Reopens a primary that crashed during a pause and recovered by itself.
//!
//! Rule: it was not stopped deliberately, has the same directory, and has everything that each ack set member received.
//! This is the only epoch that the planner begins during a pause (I19 in docs/protocol.md). It changes no role, and the
//! alternative is an outage until an operator acts.

use quorate_model::NodeId;
use quorate_model::mariadb::Evidence;

use super::view::{View, facts, ms};

/// Returns the evidence that the last primary may reopen, or why it may not.
pub(crate) fn check_recovered(view: &View<'_>) -> Result<Vec<Evidence>, String> {
    let Some(primary) = view.state.primary.as_ref() else {
        return Err("an election is in progress".to_owned());
    };
    if view.seen.stopped.contains(primary) {
        return Err(format!("{primary} was stopped on purpose"));
    }
    let Some(report) = view.fresh(primary) else {
        return Err(format!("{primary} is silent for {}", ms(view.silence(primary))));
    };
    let ours = facts(report)
        .filter(|facts| report.vouch && !facts.semi_sync_armed)
        .ok_or_else(|| format!("the server of {primary} has not restarted read-only"))?;
    if !view.known_directory(report) {
        return Err(format!("{primary} has another data directory"));
    }
    if let Some(gtid) = view.errant(ours).first() {
        return Err(format!("{primary} holds {gtid}, an errant transaction"));
    }
    if !ours.received.covers(&view.state.required) {
        return Err(format!("{primary} lacks a part of the agreed {}", view.state.required));
    }
    let mut evidence = vec![Evidence::new(
        primary,
        format!("recovered during a pause, with everything up to {}", ours.received),
    )];
    for (member, incarnation) in &view.state.ack_set {
        let theirs = view
            .fresh(member)
            .filter(|report| report.incarnation == *incarnation && report.vouch)
            .and_then(facts)
            .ok_or_else(|| {
                format!("{member} may have received more than {primary} holds, and has not reported its position")
            })?;
        if !ours.received.covers(&theirs.received) {
            return Err(format!("{member} has received more than {primary} holds"));
        }
        evidence.push(Evidence::new(
            member,
            format!("has received no more than {}", theirs.received),
        ));
    }
    Ok(evidence)
}

/// The only node that may be elected, if the epoch began during a pause that is still in force.
pub(crate) fn sole_candidate_in_pause<'a>(view: &View<'a>) -> Option<&'a NodeId> {
    let operation = view.state.operation.as_ref()?;
    let last = view.state.timeline.terms().last()?;
    (operation.in_pause && view.state.paused.is_some()).then_some(&last.node)
}
