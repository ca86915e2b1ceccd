//! Determines whether routers and other nodes can reach a node's proxy port.
//!
//! An agent connects outwards to the supervisors, so it appears healthy even behind a firewall or with a wrong address.
//! Inputs: the connection failures that routers and agents report. The results replace an unreachable primary, rank
//! candidates that are already safe, and inform operators. No safety proof depends on them.

use std::time::Duration;

use quorate_model::mariadb::{Admission, EpochRecord, EvidenceCode, RouterReport};
use quorate_model::{Moment, NodeId, RouterId};

use super::view::View;

/// The number of routers whose reports are sampled; there may be thousands.
const ROUTERS_ASKED: usize = 16;
/// Every agent has retried a returning node's proxy port within this time; one round takes up to three seconds. A real
/// partition is hidden for as long, even if only the link to this supervisor is new.
const TRIED_WITHIN: Duration = Duration::from_secs(5);
/// Routers report a node after three seconds of failed connections, and clear it eight seconds after the last failure.
/// Reports that last this long cannot come from a single stall.
pub(crate) const UNREACHED_FOR: Duration = Duration::from_secs(10);

/// Describes why `from` cannot connect to `to`, if both are reporting.
pub(crate) fn cut(view: &View<'_>, from: &NodeId, to: &NodeId) -> Option<String> {
    let why = view.fresh(from)?.unreachable.get(to)?;
    let link = view.fresh(to).and_then(|_| view.seen.links.get(to))?;
    (view.now.since(link.since) > TRIED_WITHIN).then(|| format!("{from} cannot connect to {to} at {why}"))
}

/// The fresh reports of the sampled routers.
fn asked<'a>(view: &View<'a>) -> impl Iterator<Item = &'a RouterReport> {
    let (routers, now) = (view.seen.routers.values(), view.now);
    let heard = routers.filter(move |seen| now.since(seen.at) <= RouterReport::AGE_MAX);
    heard.take(ROUTERS_ASKED).map(|seen| &seen.value)
}

/// How many routers cannot reach the node.
pub(crate) fn missed_by(view: &View<'_>, node: &NodeId) -> usize {
    asked(view).filter(|it| it.unreachable.contains_key(node)).count()
}

/// Why most routers cannot reach the node, if so.
pub(crate) fn unreachable<'a>(view: &View<'a>, node: &NodeId) -> Option<&'a str> {
    let why = asked(view).find_map(|it| it.unreachable.get(node))?;
    (missed_by(view, node) * 2 > asked(view).count()).then_some(why)
}

/// Whether at least half of the routers have connected to the node while the primary is unreachable.
///
/// The absence of a failure is no evidence, since a router may not have dialled the node. It counts only for routers too old to probe.
pub(crate) fn is_alternative(view: &View<'_>, node: &NodeId) -> bool {
    let reaches = |report: &&RouterReport| {
        !report.unreachable.contains_key(node) && report.alternatives.as_ref().is_none_or(|nodes| nodes.contains(node))
    };
    asked(view).filter(reaches).count() * 2 >= asked(view).count()
}

/// Whether there is at least one router, and every router has a fresh report that lists the node as unreachable.
pub(crate) fn is_beyond_all_routers(view: &View<'_>, node: &NodeId) -> bool {
    let mut routers = view.seen.routers.values();
    !view.seen.routers.is_empty()
        && routers
            .all(|seen| view.now.since(seen.at) <= RouterReport::AGE_MAX && seen.value.unreachable.contains_key(node))
}

/// Since when, in this phase, no router has been able to connect to the node.
pub(crate) fn unreached_since(view: &View<'_>, node: &NodeId) -> Option<Moment> {
    // A router that has not reported to this leader may still be writing.
    let all_heard = match &view.state.routers {
        Admission::Named(names) => names.iter().all(|name| view.seen.routers.contains_key(name)),
        Admission::Any => true,
    };
    let since = view.seen.unreachable.get(node)?;
    (all_heard && is_beyond_all_routers(view, node)).then(|| view.seen.phase_since.max(*since))
}

/// A silent router, if all reporting ones cannot connect to the node. It may still be writing there.
pub(crate) fn unheard_router<'a>(view: &View<'a>, node: &NodeId) -> Option<&'a RouterId> {
    let routers = view.seen.routers.iter().take(ROUTERS_ASKED);
    let (heard, silent): (Vec<_>, Vec<_>) =
        routers.partition(|(_, seen)| view.now.since(seen.at) <= RouterReport::AGE_MAX);
    if heard.is_empty() || !heard.iter().all(|(_, seen)| seen.value.unreachable.contains_key(node)) {
        return None;
    }
    let never_heard = match &view.state.routers {
        Admission::Named(names) => names.iter().find(|name| !view.seen.routers.contains_key(*name)),
        Admission::Any => None,
    };
    silent.first().map(|(router, _)| *router).or(never_heard)
}

/// How often the node was elected and then abandoned as unreachable by replicas, since an epoch was last open.
pub(crate) fn failed_elections(view: &View<'_>, node: &NodeId) -> usize {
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
