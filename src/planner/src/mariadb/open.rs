//! Promotes the elected node and opens its epoch.
//!
//! Rule: the epoch opens once the epoch row is acknowledged, an ack set member has it, and reads from the old primary
//! are fenced. Invariants: clients are served only after the ack set is proven to work (I15 in docs/protocol.md), and
//! with a strict read fence none still reads from the old primary (I9).
//!
//! A `Bounded` read fence does not wait, so readers of the old primary may see data up to one lease old.

use std::time::Duration;

use quorate_model::mariadb::{Admission, Evidence, Gtid, GtidSet, Phase, Progress, ReadFence, Task};
use quorate_model::{Change, Moment, NodeId, OperationId, RouterId};

use super::ackset;
use super::draft::Draft;
use super::explain::{Action, EpochFact, Reason, RebuildCause, Wait};
use super::view::{ClusterView, server_facts};

/// The order for the elected node.
pub(crate) fn promote(view: &ClusterView<'_>, draft: &mut Draft) {
    let Some(primary) = view.state.primary.as_ref() else {
        return;
    };
    let operation = view.state.operation.as_ref().map_or_else(
        || OperationId::new(format!("epoch-{}", view.epoch())),
        |operation| operation.id.clone(),
    );
    let task = Task::Promote {
        operation,
        ack_set: ackset::desired_members(view),
        required: view.state.required.clone(),
    };
    let reason = match view.fresh_report(primary) {
        Some(_) => Reason::Promotes(view.epoch()),
        None => Reason::PromotesOnReconnect(view.epoch()),
    };
    draft.order(primary, task, reason);
}

/// Opens the epoch once its first transaction is acknowledged and no reader of the old primary is left.
pub(crate) fn open(view: &ClusterView<'_>, draft: &mut Draft) {
    let Some(primary) = view
        .state
        .primary
        .as_ref()
        .filter(|_| view.state.phase == Phase::Elected)
    else {
        return;
    };
    let what = Action::Opening(view.epoch(), primary);
    let progress = view.report(primary).map(|report| &report.progress);
    let Some(Progress::Ready { epoch, epoch_row }) = progress else {
        let waiting = match progress {
            Some(Progress::Busy { activity, .. }) => Wait::EpochRowWhileBusy(primary, activity),
            Some(Progress::Stuck { why, .. }) => Wait::EpochRowWhileStuck(primary, why),
            _ => Wait::EpochRow(primary),
        };
        draft.wait_for(what, waiting, None);
        return;
    };
    if *epoch != view.epoch() {
        draft.wait_for(what, Wait::CurrentEpochRow(view.epoch()), None);
        return;
    }
    if !epoch_row_is_replicated(view, epoch_row) {
        draft.wait_for(what, Wait::EpochRowReplicated(*epoch_row), None);
        return;
    }
    match read_fence(view, primary) {
        Ok(fence) => {
            rebuild_replicas_after_local_change(view, primary, draft);
            let row = Evidence::new(primary, EpochFact::EpochRowAcknowledged(*epoch_row));
            draft.because(primary, Reason::Opens(*epoch_row, &fence));
            draft.change(Change::Open {
                epoch: view.epoch(),
                epoch_row: *epoch_row,
                evidence: vec![row, fence],
            });
        }
        Err((waiting, until)) => draft.wait_for(what, waiting, Some(until)),
    }
}

/// Whether an ack set member has the epoch row, or the set is empty. An acknowledgement does not prove this: replicas
/// also acknowledge events that they are configured to ignore.
fn epoch_row_is_replicated(view: &ClusterView<'_>, epoch_row: &Gtid) -> bool {
    let row: GtidSet = [*epoch_row].into_iter().collect();
    let has_epoch_row = |node: &NodeId| {
        view.report(node)
            .and_then(server_facts)
            .is_some_and(|facts| facts.received.covers(&row))
    };
    view.state.ack_set.is_empty() || view.state.ack_set.keys().any(has_epoch_row)
}

/// Rebuilds all other nodes if the primary was elected as a last resort with a local change. Once it opens, its data is
/// authoritative.
fn rebuild_replicas_after_local_change(view: &ClusterView<'_>, primary: &NodeId, draft: &mut Draft) {
    let Some(local_change) = view
        .report(primary)
        .and_then(server_facts)
        .and_then(|facts| facts.local_change.as_ref())
    else {
        return;
    };
    for (node, record) in &view.state.nodes {
        if node != primary && !view.state.rebuilds.contains_key(node) {
            let why = RebuildCause::PrimaryHasLocalChange(primary, local_change);
            draft.because(node, Reason::RebuildRequired(why));
            draft.change(Change::RebuildBegan {
                node: node.clone(),
                incarnation: record.incarnation.clone(),
                source: Some(primary.clone()),
                unprotected: false,
                accept_loss: false,
                why: why.into(),
            });
        }
    }
}

/// Returns evidence that no router can still read from the old primary, or the missing condition and its deadline.
fn read_fence<'a>(view: &ClusterView<'a>, primary: &'a NodeId) -> Result<Evidence, (Wait<'a>, Moment)> {
    let Some(old) = view.state.deposed.as_ref() else {
        return Ok(Evidence::new("planner", EpochFact::NoOldPrimary));
    };
    if old == primary {
        return Ok(Evidence::new(old, EpochFact::SamePrimary));
    }
    if view.policy().read_fence == ReadFence::Bounded {
        return Ok(Evidence::new("planner", EpochFact::BoundedReadFence));
    }
    if let Some(report) = view.report(old)
        && report.fenced >= view.epoch()
        && report.promised >= view.epoch()
    {
        return Ok(Evidence::new(old, EpochFact::Fenced(report.fenced)));
    }
    let unconfirmed = unconfirmed(view);
    if unconfirmed.as_ref().is_some_and(Vec::is_empty) {
        return Ok(Evidence::new("routers", EpochFact::RoutersConfirmed(view.epoch())));
    }
    // A previous leader may have granted a lease until this one took over.
    let granted = view
        .observed
        .last_grant
        .map_or(view.observed.leader_since, |(_, at)| at.max(view.observed.leader_since));
    let until = granted.after(view.policy().lease_wait());
    if view.now >= until {
        return Ok(Evidence::new(
            &view.observed.observer,
            EpochFact::LeasesExpired(view.now.since(granted)),
        ));
    }
    Err((Wait::ReadFence(old, unconfirmed.unwrap_or_default()), until))
}

/// The routers that may still have connections of a lower epoch; none if routers are not admitted by name. A reporting
/// router counts even if it is not admitted, because its removal may have raced with its return.
fn unconfirmed<'a>(view: &ClusterView<'a>) -> Option<Vec<&'a RouterId>> {
    let Admission::Named(committed) = &view.state.routers else {
        return None;
    };
    // `router_patience` is how long a router may be silent before it is no longer admitted.
    let recent = |at: Moment| view.now.since(at) <= view.policy().router_patience.max(Duration::from_secs(1));
    let reporting = view
        .observed
        .routers
        .iter()
        .filter(|(router, observed)| recent(observed.at) && !committed.contains(*router))
        .map(|(router, _)| router);
    let unconfirmed = committed
        .iter()
        .chain(reporting)
        .filter(|router| {
            view.observed
                .routers
                .get(*router)
                .is_none_or(|observed| observed.value.confirmed < view.epoch())
        })
        .collect();
    Some(unconfirmed)
}
