//! Decides how much of its binlog a crashed primary keeps at restart.
//!
//! Inputs: the end of its binlog, the timeline and the ack set's positions. Rule: it keeps the transactions that
//! replicas received; without them it could not be elected while the replicas still apply them. It drops the
//! transactions that no replica received, which would be errant. If its binlog is the only remaining copy, it keeps
//! everything.

use std::time::Duration;

use quorate_model::NodeId;
use quorate_model::mariadb::{AgentReport, ExitKind, Gtid, GtidSet, HISTORY_DOMAIN, Phase, ServerState};

use super::proof::member_position;
use super::proof_kind::ProofKind;
use super::rewound::rewound;
use super::safe::safety_proofs;
use super::view::{ClusterView, server_facts};

/// A crashed server waits this long for its successor, because crash recovery competes for shared disks and CPUs. This
/// is less than its agent waits for an order.
const PROMOTION_DELAY: Duration = Duration::from_millis(250);
/// It also waits this long after the successor opens, when all clients reconnect at once.
const RECONNECT_DELAY: Duration = Duration::from_millis(150);

/// The position up to which the crashed server of `node` keeps its binlog; none if it is not known yet, or no tail is
/// in question.
pub(crate) fn binlog_to_keep(view: &ClusterView<'_>, node: &NodeId) -> Option<GtidSet> {
    if should_delay_restart(view, node) {
        return None;
    }
    let report = view.report(node).filter(|report| view.is_registered(report))?;
    let end = report.final_binlog.as_ref()?;
    if !matches!(report.server, ServerState::Down { .. }) {
        return None;
    }
    if is_fully_replicated(view, node, end) {
        return Some(end.clone());
    }
    let server = view.state.nodes.get(node)?.server_id;
    let mut terms = view.state.timeline.terms().iter().rev();
    let last = match terms.find(|term| term.server_id == server)?.last {
        Some(last) => last,
        None => match received_of_open_term(view) {
            Some(last) => last,
            None => return is_only_copy_of_tail(view).then(|| end.clone()),
        },
    };
    let end = Gtid {
        domain: HISTORY_DOMAIN,
        server,
        seq: last,
    };
    Some([end].into_iter().collect())
}

/// Whether to delay the restart for a successor that is being promoted or has just opened, and does not need this node.
fn should_delay_restart(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let is_running = |other: &&NodeId| *other != node && view.fresh_report(other).and_then(server_facts).is_some();
    let wait = if view.state.phase < Phase::Open {
        PROMOTION_DELAY
    } else {
        RECONNECT_DELAY
    };
    view.time_in_phase() < wait && view.spec.nodes.keys().filter(is_running).count() >= 2
}

/// Whether a vouching ack set member has received the whole binlog.
fn is_fully_replicated(view: &ClusterView<'_>, node: &NodeId, end: &GtidSet) -> bool {
    let mut members = view.state.ack_set.iter().filter(|(member, _)| *member != node);
    let has_whole_binlog = |received: &GtidSet| received.covers(end);
    view.state.timeline.errant(end).is_empty()
        && members.any(|(member, incarnation)| {
            view.report(member)
                .filter(|report| report.incarnation == *incarnation && report.vouch)
                .and_then(server_facts)
                .is_some_and(|facts| view.errant_gtids(facts).is_empty() && has_whole_binlog(&facts.received))
        })
}

/// Whether the ack set is empty, or every member without a final position has lost data. This binlog is
/// then the only copy of its tail, and no node can be elected without it. A member that is only silent does not count:
/// it may return and be elected, and this server would have diverged.
fn is_only_copy_of_tail(view: &ClusterView<'_>) -> bool {
    let is_lost = |member: &NodeId| {
        let is_data_missing = |report: &AgentReport| matches!(&report.server, ServerState::Down { exit: Some(exit) } if exit.code == ExitKind::DataMissing);
        let is_replaced = |report: &AgentReport| view.state.ack_set.get(member) != Some(&report.incarnation);
        view.fresh_report(member)
            .is_some_and(|report| is_replaced(report) || is_data_missing(report) || rewound(view, report).is_some())
    };
    let mut missing = view
        .state
        .ack_set
        .keys()
        .filter(|member| member_position(view, member).is_err())
        .peekable();
    let are_lost = missing.peek().is_some() && missing.all(is_lost);
    view.state.phase == Phase::Revoking && (are_lost || view.state.ack_set.is_empty())
}

/// The highest sequence number that a member received in the crashed primary's term, or the position at its election.
/// This needs every member's report, because a missing one may be the only one that acknowledged the last write.
fn received_of_open_term(view: &ClusterView<'_>) -> Option<u64> {
    if view.state.phase != Phase::Revoking {
        return None;
    }
    let proofs = safety_proofs(view).valid;
    let revoked = proofs.iter().find(|proof| proof.kind == ProofKind::Revoked)?;
    let min_positions = revoked.min_positions.iter().map(|(_, min_position)| min_position);
    min_positions
        .chain([&view.state.required])
        .filter_map(|position| position.seq(HISTORY_DOMAIN))
        .max()
}
