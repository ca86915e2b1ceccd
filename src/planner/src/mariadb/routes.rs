//! What the routers follow.

use quorate_model::{Admission, Endpoint, IoThread, NodeId, Phase, Progress, RouteTable};

use super::view::{View, facts};

/// A replica further behind than this serves no reads.
const READ_LAG_MAX_MS: u64 = 5_000;

/// The table of the agreed state. Its revision is numbered by the one that sends it.
pub(crate) fn table(view: &View<'_>) -> RouteTable {
    let endpoint = |node: &NodeId| {
        view.spec.nodes.get(node).map(|spec| Endpoint {
            node: node.clone(),
            door: spec.door.clone(),
        })
    };
    let leader = |phase| {
        let primary = view.state.primary.as_ref().filter(|_| view.state.phase == phase);
        primary.and_then(endpoint)
    };
    let nobody_waits = view.state.routers == Admission::Any;
    let (readers, standby): (Vec<_>, Vec<_>) = view.others().partition(|node| readable(view, node));
    RouteTable {
        cluster: view.spec.cluster.clone(),
        epoch: view.epoch(),
        index: view.state.index,
        revision: 0,
        writable: leader(Phase::Open),
        // To wait at its door saves a millisecond; one more table for ten thousand routers costs a hundred.
        elected: leader(Phase::Elected).filter(|_| !nobody_waits),
        readable: readers.into_iter().filter_map(endpoint).collect(),
        standby: standby.into_iter().filter_map(endpoint).collect(),
        nobody_waits,
    }
}

fn readable(view: &View<'_>, node: &NodeId) -> bool {
    let Some(report) = view.fresh(node) else {
        return false;
    };
    let follows = matches!(&report.progress, Progress::Following { epoch, source }
        if *epoch == view.epoch() && Some(source) == view.state.primary.as_ref());
    follows
        // Its last facts stay as good as they were.
        && view.stuck(node).is_none()
        && facts(report).is_some_and(|facts| {
            facts.io == IoThread::Yes && facts.applier && facts.lag_ms.is_none_or(|lag| lag <= READ_LAG_MAX_MS)
        })
}
