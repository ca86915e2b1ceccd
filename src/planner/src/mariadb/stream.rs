//! Whether replicas receive from the primary, and so can acknowledge.

use std::time::Duration;

use quorate_model::NodeId;
use quorate_model::mariadb::{AgentReport, FaultKind, IoThread, Progress};

use super::view::{ClusterView, server_facts};

/// An order that has failed for this long has been retried at least once.
const FAILING_MIN: Duration = Duration::from_secs(2);

/// Whether a replica receives from the primary of the epoch.
pub(crate) fn is_streaming(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let is_following = |report: &AgentReport| {
        matches!(&report.progress, Progress::Following { epoch, source }
            if *epoch == view.epoch() && Some(source) == view.state.primary.as_ref())
    };
    view.fresh_report(node).is_some_and(is_following) && is_receiving_events(view, node)
}

/// Whether a replica receives and acknowledges, even if it cannot apply. Its relay log is still a second copy.
pub(crate) fn is_receiving_events(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let Some(report) = view.fresh_report(node) else {
        return false;
    };
    let is_in_current_epoch = match &report.progress {
        Progress::Following { epoch, .. } | Progress::Stuck { epoch, .. } => *epoch == view.epoch(),
        _ => false,
    };
    // The agent still receives the stream of a server that hangs.
    is_in_current_epoch
        && report.source_silence.is_some()
        && server_facts(report).is_some_and(|facts| facts.io_thread == IoThread::Yes)
        && view.server_hang(node).is_none()
}

/// Why the agent persistently fails to make its node a replica. It would fail with any other primary too.
pub(crate) fn replication_setup_error<'a>(view: &ClusterView<'a>, node: &NodeId) -> Option<&'a str> {
    let fault = view
        .observed
        .faults
        .get(node)
        .filter(|_| !is_receiving_events(view, node))?;
    match &fault.kind {
        FaultKind::Stuck { why } if fault.last.since(fault.since) >= FAILING_MIN => Some(why.text.as_str()),
        FaultKind::Stuck { .. } | FaultKind::Replication { .. } | FaultKind::Starting { .. } => None,
    }
}

/// Whether no other member can acknowledge. If so, even a node with a local change or an older version acknowledges:
/// it stores received transactions safely, and without it all writes would wait.
pub(crate) fn is_only_acknowledger(view: &ClusterView<'_>, node: &NodeId) -> bool {
    // `replica_patience` is how long a replica may be unavailable before it leaves the ack set.
    let starting = view.time_in_phase() < view.policy().replica_patience;
    !view
        .state
        .ack_set
        .keys()
        .any(|other| other != node && (is_streaming(view, other) || (starting && view.fresh_report(other).is_some())))
}
