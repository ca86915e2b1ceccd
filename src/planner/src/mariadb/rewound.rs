//! Detects a data directory that has less than it once reported, as after a restore from a snapshot.
//!
//! Inputs: the nodes' reports and watermarks. Rule: a node below its watermark does not vouch, and an old primary's
//! binlog proves nothing if it ends below its own watermark or a member's. Invariant: a proof covers every acknowledged
//! write that a supervisor has seen stored (I4 in docs/protocol.md).

use quorate_model::NodeId;
use quorate_model::mariadb::{AgentReport, GtidSet, Watermark};

use super::explain::Rewind;
use super::view::{ClusterView, server_facts};

/// The watermark of the data directory that sent the report.
pub(crate) fn watermark<'a>(view: &ClusterView<'a>, report: &AgentReport) -> Option<&'a Watermark> {
    view.state
        .watermark(&view.observed.watermarks, &report.node, &report.incarnation)
}

/// What the node has lost, if it is below its watermark. Its position is incomplete until it has applied its relay logs.
pub(crate) fn rewound<'a>(view: &ClusterView<'a>, report: &'a AgentReport) -> Option<Rewind<'a>> {
    let received = &server_facts(report).filter(|_| report.vouch)?.received;
    let watermark = watermark(view, report).filter(|watermark| !watermark.is_reached_by(received))?;
    Some(Rewind {
        node: &report.node,
        position: received,
        watermark: &watermark.gtid,
    })
}

/// Whether the node has everything that it received: it says so, and its position does not contradict that.
pub(crate) fn vouches(view: &ClusterView<'_>, report: &AgentReport) -> bool {
    report.vouch && rewound(view, report).is_none()
}

/// What the old primary has lost, if its binlog ends before a transaction that it committed or that a member received.
pub(crate) fn rewound_binlog<'a>(view: &ClusterView<'a>, old: &'a AgentReport, end: &'a GtidSet) -> Option<Rewind<'a>> {
    let of_member =
        |(node, incarnation): (&NodeId, _)| view.state.watermark(&view.observed.watermarks, node, incarnation);
    let watermarks = view.state.ack_set.iter().filter_map(of_member);
    let highest = watermarks.chain(watermark(view, old)).max_by_key(|it| it.gtid.seq)?;
    (!highest.is_reached_by(end)).then_some(Rewind {
        node: &old.node,
        position: end,
        watermark: &highest.gtid,
    })
}
