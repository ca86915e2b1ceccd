//! Whether others can reach a node's door. Its agent dials the supervisors, so it looks healthy behind a firewall or under a wrong address.
//!
//! This ends the term of a primary that serves nobody, orders candidates that are safe anyway, and tells people.

use std::time::Duration;

use quorate_model::mariadb::{Admission, EpochRecord, EvidenceCode, RouterReport};
use quorate_model::{Moment, NodeId, RouterId};

use super::view::View;

/// Routers whose word is taken; there may be thousands.
const ROUTERS_ASKED: usize = 16;
/// Within this time every agent has tried the door of a node that came back: a round takes up to three seconds. A real cut is hidden for as
/// long, also when only the link to this supervisor was new.
const TRIED_WITHIN: Duration = Duration::from_secs(5);
/// Routers report a door after three seconds of failed dials, and forget it eight seconds after the last one. Reports that last for longer
/// than that are not of one stall.
pub(crate) const UNREACHED_FOR: Duration = Duration::from_secs(10);

/// That one node cannot connect to another although both are there, in words.
pub(crate) fn cut(view: &View<'_>, from: &NodeId, to: &NodeId) -> Option<String> {
    let why = view.fresh(from)?.unreachable.get(to)?;
    let link = view.fresh(to).and_then(|_| view.seen.links.get(to))?;
    (view.now.since(link.since) > TRIED_WITHIN).then(|| format!("{from} cannot connect to {to} at {why}"))
}

/// The reports of the routers whose word is taken.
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

/// Whether there are routers, and each of them is heard and cannot reach the node.
pub(crate) fn is_beyond_all_routers(view: &View<'_>, node: &NodeId) -> bool {
    let mut routers = view.seen.routers.values();
    !view.seen.routers.is_empty()
        && routers
            .all(|seen| view.now.since(seen.at) <= RouterReport::AGE_MAX && seen.value.unreachable.contains_key(node))
}

/// Since when in this phase it is known that no router can connect to the node.
pub(crate) fn unreached_since(view: &View<'_>, node: &NodeId) -> Option<Moment> {
    // A router that this leader has not heard of may write all the while.
    let all_heard = match &view.state.routers {
        Admission::Named(names) => names.iter().all(|name| view.seen.routers.contains_key(name)),
        Admission::Any => true,
    };
    let since = view.seen.unreachable.get(node)?;
    (all_heard && is_beyond_all_routers(view, node)).then(|| view.seen.phase_since.max(*since))
}

/// A router that is not heard, while all that are heard cannot connect to the node. It may be writing there.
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

/// How often the node was elected, and given up because no replica reached it, since an epoch was last open.
pub(crate) fn failed_elections(view: &View<'_>, node: &NodeId) -> usize {
    let unopened = || {
        view.state
            .history
            .iter()
            .rev()
            .take_while(|record| record.opened_at.is_none())
    };
    let failed = |(next, own): &(&EpochRecord, &EpochRecord)| {
        own.primary.as_ref() == Some(node)
            && next
                .evidence
                .iter()
                .any(|it| it.code() == Some(EvidenceCode::CandidateUnreachable))
    };
    unopened().zip(unopened().skip(1)).filter(failed).count()
}
