//! Orders the candidates of an election, a switchover or a forecast.
//!
//! Invariant: ranking only orders candidates that are already safe (I4 in docs/protocol.md).

use std::cmp::Reverse;

use quorate_model::NodeId;
use quorate_model::mariadb::ServerFacts;

use super::reachability::{failed_elections, failing_router_count, router_connect_error};
use super::readiness::readiness;
use super::versions::series;
use super::view::{ClusterView, max_seq};

/// The sort key of a candidate; lower is better. In order: writable disk, ready soonest, reachable by most routers,
/// fewest failed elections, not in maintenance, older major version, unreachable for the fewest routers, most received,
/// least to apply, not the deposed primary, not shutting down, priority, name.
pub(crate) fn rank<'a>(view: &ClusterView<'_>, node: &'a NodeId, facts: &ServerFacts) -> impl Ord + use<'a> {
    let is_stopping = view.report(node).is_some_and(|report| report.wants_handover);
    let priority = view.spec.nodes.get(node).map(|spec| spec.priority).unwrap_or_default();
    (
        view.disk_stall(node).is_some(),
        readiness(view, node, facts),
        router_connect_error(view, node).is_some(),
        (failed_elections(view, node), view.in_maintenance(node)),
        series(view, node),
        failing_router_count(view, node),
        Reverse(max_seq(&facts.received)),
        facts.applied.missing_count(&facts.received),
        Some(node) == view.state.deposed.as_ref(),
        is_stopping,
        Reverse(priority),
        node,
    )
}
