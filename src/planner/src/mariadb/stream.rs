//! Whether replicas receive from the primary, and so can acknowledge.

use std::time::Duration;

use quorate_model::NodeId;
use quorate_model::mariadb::{AgentReport, Ailing, IoThread, Progress};

use super::view::{View, facts};

/// An order that has failed for so long has been tried again in vain.
const FAILING_MIN: Duration = Duration::from_secs(2);

/// Whether a replica receives from the primary of the epoch.
pub(crate) fn streams(view: &View<'_>, node: &NodeId) -> bool {
    let follows = |report: &AgentReport| {
        matches!(&report.progress, Progress::Following { epoch, source }
            if *epoch == view.epoch() && Some(source) == view.state.primary.as_ref())
    };
    view.fresh(node).is_some_and(follows) && receives(view, node)
}

/// Whether a replica receives and acknowledges, even if it cannot apply: what it has received is a second copy all the same.
pub(crate) fn receives(view: &View<'_>, node: &NodeId) -> bool {
    let Some(report) = view.fresh(node) else {
        return false;
    };
    let attached = match &report.progress {
        Progress::Following { epoch, .. } | Progress::Stuck { epoch, .. } => *epoch == view.epoch(),
        _ => false,
    };
    // What a primary sends to a server that hangs still arrives, at its agent.
    attached
        && report.source_silence.is_some()
        && facts(report).is_some_and(|facts| facts.io == IoThread::Yes)
        && view.hangs(node).is_none()
}

/// Why a node's agent cannot make it a replica, if that lasts. It would fare no better with another primary.
pub(crate) fn cannot_attach<'a>(view: &View<'a>, node: &NodeId) -> Option<&'a str> {
    let ailment = view.seen.ailing.get(node).filter(|_| !receives(view, node))?;
    match &ailment.kind {
        Ailing::Stuck { why } if ailment.last.since(ailment.since) >= FAILING_MIN => Some(why.text.as_str()),
        Ailing::Stuck { .. } | Ailing::Replication { .. } | Ailing::Starting { .. } => None,
    }
}

/// Whether nobody else can acknowledge. A node with a difference then does so until there is somebody: what it receives is safe with
/// it, and without it all writes would wait.
pub(crate) fn needed(view: &View<'_>, node: &NodeId) -> bool {
    let starting = view.in_phase() < view.policy().replica_patience;
    !view
        .state
        .ack_set
        .keys()
        .any(|other| other != node && (streams(view, other) || (starting && view.fresh(other).is_some())))
}
