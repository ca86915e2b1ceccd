//! Promotes the elected node and opens its epoch.
//!
//! Rule: the epoch opens once the epoch row is acknowledged, an ack set member has it, and reads from the old primary
//! are fenced. Invariants: clients are served only after the ack set is proven to work (I15 in docs/protocol.md), and
//! with a strict read fence none still reads from the old primary (I9).

use std::time::Duration;

use quorate_model::mariadb::{Admission, Evidence, Gtid, GtidSet, Phase, Progress, ReadFence, Task};
use quorate_model::{Change, Moment, NodeId, OperationId, RouterId};

use super::ackset;
use super::draft::Draft;
use super::view::{View, facts, ms};

/// The order for the elected node.
pub(crate) fn promote(view: &View<'_>, draft: &mut Draft) {
    let Some(primary) = view.state.primary.as_ref() else {
        return;
    };
    let operation = view.state.operation.as_ref().map_or_else(
        || OperationId::new(format!("epoch-{}", view.epoch())),
        |operation| operation.id.clone(),
    );
    let task = Task::Promote {
        operation,
        ack_set: ackset::wanted(view),
        required: view.state.required.clone(),
    };
    let does = match view.fresh(primary) {
        Some(_) => "applies its relay log, enables semi-sync, writes the epoch row",
        None => "it is unreachable, and gets this order when it reconnects",
    };
    draft.order(primary, task, format!("elected for epoch {}: {does}", view.epoch()));
}

/// Opens the epoch once its first transaction is acknowledged and no reader of the old primary is left.
pub(crate) fn open(view: &View<'_>, draft: &mut Draft) {
    let Some(primary) = view
        .state
        .primary
        .as_ref()
        .filter(|_| view.state.phase == Phase::Elected)
    else {
        return;
    };
    let what = format!("opening of epoch {} on {primary}", view.epoch());
    let progress = view.report(primary).map(|report| &report.progress);
    let Some(Progress::Ready { epoch, barrier }) = progress else {
        let doing = match progress {
            Some(Progress::Busy { doing, .. }) => format!(": {doing}"),
            Some(Progress::Stuck { why, .. }) => format!(", which is stuck: {why}"),
            _ => String::new(),
        };
        draft.hold(what, format!("the acknowledged epoch row of {primary}{doing}"), None);
        return;
    };
    if *epoch != view.epoch() {
        draft.hold(what, format!("the epoch row of epoch {}", view.epoch()), None);
        return;
    }
    if !epoch_row_is_replicated(view, barrier) {
        draft.hold(
            what,
            format!("a member of the ack set to hold the epoch row {barrier}"),
            None,
        );
        return;
    }
    match read_fence(view, primary) {
        Ok(fence) => {
            rebuild_the_others(view, primary, draft);
            let row = Evidence::new(primary, format!("epoch row {barrier} is acknowledged"));
            draft.because(
                primary,
                format!(
                    "ready: epoch row {barrier} is acknowledged; reads are fenced: {}",
                    fence.fact
                ),
            );
            draft.change(Change::Open {
                epoch: view.epoch(),
                barrier: *barrier,
                evidence: vec![row, fence],
            });
        }
        Err((waiting, until)) => draft.hold(what, waiting, Some(until)),
    }
}

/// Whether an ack set member has the epoch row, or the set is empty. An acknowledgement does not prove this: replicas
/// also acknowledge events that they are configured to ignore.
fn epoch_row_is_replicated(view: &View<'_>, barrier: &Gtid) -> bool {
    let row: GtidSet = [*barrier].into_iter().collect();
    let has = |node: &NodeId| {
        view.report(node)
            .and_then(facts)
            .is_some_and(|facts| facts.received.covers(&row))
    };
    view.state.ack_set.is_empty() || view.state.ack_set.keys().any(has)
}

/// Rebuilds all other nodes if the primary was elected as a last resort with a local change. Once it opens, its data is
/// authoritative.
fn rebuild_the_others(view: &View<'_>, primary: &NodeId, draft: &mut Draft) {
    let Some(local_change) = view
        .report(primary)
        .and_then(facts)
        .and_then(|facts| facts.local_change.as_ref())
    else {
        return;
    };
    for (node, record) in &view.state.nodes {
        if node != primary && !view.state.rebuilds.contains_key(node) {
            let why = format!("{primary} is the primary and alone {local_change}");
            draft.because(node, why.clone());
            draft.change(Change::RebuildBegan {
                node: node.clone(),
                incarnation: record.incarnation.clone(),
                source: Some(primary.clone()),
                unprotected: false,
                accept_loss: false,
                why,
            });
        }
    }
}

/// Returns evidence that no router can still read from the old primary, or the missing condition and its deadline.
fn read_fence(view: &View<'_>, primary: &NodeId) -> Result<Evidence, (String, Moment)> {
    let Some(old) = view.state.deposed.as_ref() else {
        return Ok(Evidence::new("planner", "there was no previous primary"));
    };
    if old == primary {
        return Ok(Evidence::new(old, "it remains primary: there is no other old primary"));
    }
    if view.policy().read_fence == ReadFence::Bounded {
        return Ok(Evidence::new(
            "planner",
            "the policy does not wait for readers of the old primary",
        ));
    }
    if let Some(report) = view.report(old)
        && report.fenced >= view.epoch()
        && report.promised >= view.epoch()
    {
        return Ok(Evidence::new(old, format!("fenced for epoch {}", report.fenced)));
    }
    let unconfirmed = unconfirmed(view);
    if unconfirmed.as_ref().is_some_and(Vec::is_empty) {
        return Ok(Evidence::new(
            "routers",
            format!("no connection of an epoch below {} is left", view.epoch()),
        ));
    }
    // A previous leader may have granted a lease until this one took over.
    let granted = view
        .seen
        .last_grant
        .map_or(view.seen.leader_since, |(_, at)| at.max(view.seen.leader_since));
    let until = granted.after(view.policy().lease_wait());
    if view.now >= until {
        return Ok(Evidence::new(
            &view.seen.observer,
            format!(
                "every lease of the old primary has expired: none was granted for {}",
                ms(view.now.since(granted))
            ),
        ));
    }
    let routers = unconfirmed.map_or_else(String::new, |routers| {
        let names: Vec<&str> = routers.iter().map(|router| router.as_str()).collect();
        format!(", that of router {}", names.join(", "))
    });
    Err((
        format!("confirmation from {old} that it serves no client{routers}, or the end of the lease"),
        until,
    ))
}

/// The routers that may still have connections of a lower epoch; none if routers are not admitted by name. A reporting
/// router counts even if it is not admitted, because its removal may have raced with its return.
fn unconfirmed<'a>(view: &View<'a>) -> Option<Vec<&'a RouterId>> {
    let Admission::Named(agreed) = &view.state.routers else {
        return None;
    };
    let recent = |at: Moment| view.now.since(at) <= view.policy().router_patience.max(Duration::from_secs(1));
    let reporting = view
        .seen
        .routers
        .iter()
        .filter(|(router, seen)| recent(seen.at) && !agreed.contains(*router))
        .map(|(router, _)| router);
    let unconfirmed = agreed
        .iter()
        .chain(reporting)
        .filter(|router| {
            view.seen
                .routers
                .get(*router)
                .is_none_or(|seen| seen.value.confirmed < view.epoch())
        })
        .collect();
    Some(unconfirmed)
}
