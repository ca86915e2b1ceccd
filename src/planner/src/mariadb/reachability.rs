//! Determines whether routers and other nodes can reach a node's proxy port.
//!
//! An agent connects outwards to the supervisors, so it appears healthy even behind a firewall or with a wrong address.
//! Inputs: the connection failures that routers and agents report. The results replace an unreachable primary, rank
//! candidates that are already safe, and inform operators. No safety proof depends on them.

use std::time::Duration;

use quorate_model::mariadb::{Admission, EpochRecord, EvidenceCode, RouterReport};
use quorate_model::{Moment, NodeId, RouterId};

use super::explain::Partition;
use super::view::ClusterView;

/// The number of routers whose reports are sampled; there may be thousands.
const ROUTER_SAMPLE_SIZE: usize = 16;
/// Every agent has retried a returning node's proxy port within this time; one round takes up to three seconds. A real
/// partition is hidden for as long, even if only the link to this supervisor is new.
const RECONNECT_GRACE: Duration = Duration::from_secs(5);
/// Routers report a node after three seconds of failed connections, and clear it eight seconds after the last failure.
/// Reports that last this long cannot come from a single stall.
pub(crate) const UNREACHABLE_GRACE: Duration = Duration::from_secs(10);

/// Why `from` cannot connect to `to`, if both are reporting.
pub(crate) fn partition_between<'a>(view: &ClusterView<'a>, from: &'a NodeId, to: &'a NodeId) -> Option<Partition<'a>> {
    let error = view.fresh_report(from)?.unreachable.get(to)?;
    let link = view.fresh_report(to).and_then(|_| view.observed.links.get(to))?;
    (view.now.since(link.since) > RECONNECT_GRACE).then(|| Partition { from, to, error })
}

/// The fresh reports of the sampled routers.
fn sampled_reports<'a>(view: &ClusterView<'a>) -> impl Iterator<Item = &'a RouterReport> {
    let (routers, now) = (view.observed.routers.values(), view.now);
    let reporting = routers.filter(move |observed| now.since(observed.at) <= RouterReport::AGE_MAX);
    reporting.take(ROUTER_SAMPLE_SIZE).map(|observed| &observed.value)
}

/// How many routers cannot reach the node.
pub(crate) fn failing_router_count(view: &ClusterView<'_>, node: &NodeId) -> usize {
    sampled_reports(view)
        .filter(|it| it.unreachable.contains_key(node))
        .count()
}

/// Why most routers cannot reach the node, if so.
pub(crate) fn router_connect_error<'a>(view: &ClusterView<'a>, node: &NodeId) -> Option<&'a str> {
    let why = sampled_reports(view).find_map(|it| it.unreachable.get(node))?;
    (failing_router_count(view, node) * 2 > sampled_reports(view).count()).then_some(why)
}

/// Whether at least half of the routers have connected to the node while the primary is unreachable.
///
/// The absence of a failure is no evidence, since a router may not have dialled the node. It counts only for routers too old to probe.
pub(crate) fn is_reachable_alternative(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let reaches = |report: &&RouterReport| {
        !report.unreachable.contains_key(node)
            && report
                .reachable_alternatives
                .as_ref()
                .is_none_or(|nodes| nodes.contains(node))
    };
    sampled_reports(view).filter(reaches).count() * 2 >= sampled_reports(view).count()
}

/// Whether there is at least one router, and every router has a fresh report that lists the node as unreachable.
pub(crate) fn is_unreachable_for_all_routers(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let mut routers = view.observed.routers.values();
    !view.observed.routers.is_empty()
        && routers.all(|observed| {
            view.now.since(observed.at) <= RouterReport::AGE_MAX && observed.value.unreachable.contains_key(node)
        })
}

/// Since when, in this phase, no router has been able to connect to the node.
pub(crate) fn unreachable_since(view: &ClusterView<'_>, node: &NodeId) -> Option<Moment> {
    // A router that has not reported to this leader may still be writing.
    let all_reported = match &view.state.routers {
        Admission::Named(names) => names.iter().all(|name| view.observed.routers.contains_key(name)),
        Admission::Any => true,
    };
    let since = view.observed.unreachable_since.get(node)?;
    (all_reported && is_unreachable_for_all_routers(view, node)).then(|| view.observed.phase_since.max(*since))
}

/// A silent router, if all reporting ones cannot connect to the node. It may still be writing there.
pub(crate) fn silent_router<'a>(view: &ClusterView<'a>, node: &NodeId) -> Option<&'a RouterId> {
    let routers = view.observed.routers.iter().take(ROUTER_SAMPLE_SIZE);
    let (reporting, silent): (Vec<_>, Vec<_>) =
        routers.partition(|(_, observed)| view.now.since(observed.at) <= RouterReport::AGE_MAX);
    if reporting.is_empty()
        || !reporting
            .iter()
            .all(|(_, observed)| observed.value.unreachable.contains_key(node))
    {
        return None;
    }
    let never_reported = match &view.state.routers {
        Admission::Named(names) => names.iter().find(|name| !view.observed.routers.contains_key(*name)),
        Admission::Any => None,
    };
    silent.first().map(|(router, _)| *router).or(never_reported)
}

/// How often the node was elected and then abandoned as unreachable by replicas, since an epoch was last open.
pub(crate) fn failed_elections(view: &ClusterView<'_>, node: &NodeId) -> usize {
    let unopened = || {
        view.state
            .history
            .iter()
            .rev()
            .take_while(|record| record.opened_at.is_none())
    };
    // The reason for abandoning a candidate is recorded in the evidence of the next epoch.
    let failed = |(next, own): &(&EpochRecord, &EpochRecord)| {
        own.primary.as_ref() == Some(node)
            && next
                .evidence
                .iter()
                .any(|it| it.code() == Some(EvidenceCode::CandidateUnreachable))
    };
    unopened().zip(unopened().skip(1)).filter(failed).count()
}
