//! Chooses the source of a rebuild.
//!
//! Rule: a source must be healthy, without errant GTIDs and of the same major version. The least important replica
//! is preferred to the primary, and a node in maintenance comes last.

use std::time::Duration;

use quorate_model::NodeId;
use quorate_model::mariadb::{Phase, Progress, ServerState};

use super::explain::IneligibleSource;
use super::forecast;
use super::needs::rebuild_need;
use super::stream::is_streaming;
use super::versions::version_mismatch;
use super::view::{ClusterView, server_facts};

/// A replica with more lag would provide a stale copy.
const LAG_MAX_MS: u64 = 5_000;
/// A running copy waits this long for a silent source before it restarts from another one.
const LOST_AFTER: Duration = Duration::from_secs(10);

/// The node to copy from. `named` is the operator's choice, and is binding. `current` is the source of a running copy,
/// which is kept if possible. The error has the reason against each node that was considered.
pub(crate) fn choose_source<'a>(
    view: &ClusterView<'a>,
    node: &'a NodeId,
    named: Option<&'a NodeId>,
    current: Option<&'a NodeId>,
) -> Result<&'a NodeId, Vec<IneligibleSource<'a>>> {
    let declared = |node: &NodeId| view.spec.nodes.get_key_value(node).map(|(node, _)| node);
    if let Some(current) = current.filter(|current| named.is_none_or(|named| named == *current))
        && let Some(current) = declared(current)
        && can_continue(view, current)
    {
        return Ok(current);
    }
    if let Some(named) = named {
        let source = declared(named).ok_or_else(|| vec![IneligibleSource::NotDeclared(named)])?;
        return check_source(view, node, source)
            .map(|()| source)
            .map_err(|why| vec![why]);
    }
    let mut reasons = Vec::new();
    let mut sources = Vec::new();
    for source in view.spec.nodes.keys().filter(|source| *source != node) {
        match check_source(view, node, source) {
            Ok(()) => sources.push(source),
            Err(why) => reasons.push(why),
        }
    }
    let successor = forecast::base_forecast(view).successor;
    sources.sort_by_key(|source| {
        let priority = view
            .spec
            .nodes
            .get(*source)
            .map(|spec| spec.priority)
            .unwrap_or_default();
        (
            view.in_maintenance(source),
            view.state.primary.as_ref() == Some(*source),
            view.state.ack_set.contains_key(*source),
            successor == Some(*source),
            priority,
            *source,
        )
    });
    sources.first().copied().ok_or(reasons)
}

/// Whether a running copy may continue from `source`, even if its role has changed.
fn can_continue(view: &ClusterView<'_>, source: &NodeId) -> bool {
    let Some(report) = view.report(source).filter(|report| view.is_registered(report)) else {
        return false;
    };
    let alive = match &report.server {
        ServerState::Running { facts, .. } => view.errant_gtids(facts).is_empty(),
        ServerState::Starting | ServerState::Down { .. } => false,
    };
    alive && view.silence(source) <= LOST_AFTER && !view.state.rebuilds.contains_key(source)
}

/// Checks that a new copy may start from `source`.
fn check_source<'a>(view: &ClusterView<'a>, node: &'a NodeId, source: &'a NodeId) -> Result<(), IneligibleSource<'a>> {
    if source == node {
        return Err(IneligibleSource::SameNode(node));
    }
    let Some(report) = view.fresh_report(source) else {
        return Err(IneligibleSource::Silent(source, view.silence(source)));
    };
    let Some(facts) = server_facts(report) else {
        return Err(IneligibleSource::ServerDown(source));
    };
    if !view.is_registered(report) || !view.errant_gtids(facts).is_empty() {
        return Err(IneligibleSource::UnregisteredOrErrant(source));
    }
    if let Some(why) = version_mismatch(view, node, source) {
        return Err(IneligibleSource::OtherVersion(why));
    }
    if view.state.phase != Phase::Open {
        return Err(IneligibleSource::EpochNotOpen(view.epoch()));
    }
    if view.state.primary.as_ref() == Some(source) {
        let is_serving = matches!(report.progress, Progress::Serving { epoch } if epoch == view.epoch());
        return is_serving.then_some(()).ok_or(IneligibleSource::NotServing(source));
    }
    if view.state.rebuilds.contains_key(source) || rebuild_need(view, source).is_some() {
        return Err(IneligibleSource::NeedsRebuild(source));
    }
    if let Some(why) = view.server_hang(source) {
        return Err(IneligibleSource::Hangs(source, why));
    }
    if !is_streaming(view, source) || !facts.applier_running {
        return Err(IneligibleSource::NotReplicating(source));
    }
    match facts.lag_ms {
        Some(lag) if lag > LAG_MAX_MS => Err(IneligibleSource::Lagging(source, Duration::from_millis(lag))),
        _ => Ok(()),
    }
}
