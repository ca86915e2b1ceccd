//! The status shown by a supervisor whose log may be stale. No decision depends on it.
//!
//! A plan assumes that the replicated state is current, which is certain only on a leader with a quorum. Any other
//! supervisor may have missed a failover, and would then report a healthy cluster as blocked and suggest giving up
//! data.

use quorate_model::mariadb::{
    self as model, AgentReport, ClusterSpec, NodeAssessment, NodeRole, NodeState, Observations, Phase, Plan, Progress,
    State,
};
use quorate_model::{Moment, NodeId};

use super::explain::{Blocked, Blocker, LogBehind, LogEnd, NodeNote, Remedy};
use super::verdict::assess_node;
use super::view::{ClusterView, server_facts};

/// A replacement for the plan if agent reports prove that the log is behind. It shows the reported roles and gives no
/// advice about the nodes.
///
/// `declared` is used while the log has no declaration. Do not call this on a leader with a quorum, whose log is the
/// latest.
#[must_use]
pub fn plan_if_log_behind(state: &State, declared: &ClusterSpec, observed: &Observations, now: Moment) -> Option<Plan> {
    let spec = state.spec.as_ref().unwrap_or(declared);
    let view = ClusterView {
        state,
        observed,
        now,
        spec,
    };
    let reports = spec.nodes.keys().filter_map(|node| view.report(node));
    let ahead = reports
        .filter(|report| is_ahead(state, report))
        .max_by_key(|report| (report.promised, matches!(report.progress, Progress::Serving { .. })))?;
    let log_end = match (&state.spec, state.phase) {
        (None, _) => LogEnd::Empty,
        (_, Phase::Open) => LogEnd::InEpoch(state.epoch),
        _ => LogEnd::BeforeOpening(state.epoch),
    };
    let behind = LogBehind {
        supervisor: &observed.observer,
        end: log_end,
        node: &ahead.node,
        promised: ahead.promised,
    };
    let blocked = Blocked::new(Blocker::LogBehind(behind), Remedy::AwaitLogCatchUp);
    let nodes = spec.nodes.keys();
    Some(Plan {
        changes: Vec::new(),
        orders: [].into(),
        routes: None,
        lease: None,
        reasons: Vec::new(),
        held_back: Vec::new(),
        nodes: nodes.map(|node| (node.clone(), as_reported(&view, node))).collect(),
        blocked: Some(blocked.into()),
        forecast: model::Forecast {
            note: behind.into(),
            ..model::Forecast::default()
        },
    })
}

/// On a supervisor without a quorum, replaces "blocked" with "unknown" if the nodes that do not report to it could be
/// serving.
#[must_use]
pub fn unknown_without_quorum(
    plan: &Plan,
    state: &State,
    observed: &Observations,
    now: Moment,
) -> Option<model::Blocked> {
    let me = &observed.observer;
    let Some(view) = ClusterView::new(state, observed, now) else {
        let blocked = Blocked::new(Blocker::LogEmpty(me), Remedy::QueryOtherSupervisorUnlessNew);
        return observed.agents.is_empty().then(|| blocked.into());
    };
    let blocked = plan.blocked.as_ref().filter(|blocked| !blocked.unknown)?;
    let nodes = view.spec.nodes.keys();
    let silent_nodes: Vec<&NodeId> = nodes.filter(|node| view.fresh_report(node).is_none()).collect();
    // Two nodes can commit: a primary and a replica that acknowledges.
    (silent_nodes.len() >= 2).then(|| {
        Blocked::new(
            Blocker::NoQuorum(me, silent_nodes),
            Remedy::QueryOtherSupervisor(blocked.remedy.as_deref()),
        )
        .into()
    })
}

/// Whether the report proves that the log is behind. Agents promise and serve only committed epochs.
fn is_ahead(state: &State, report: &AgentReport) -> bool {
    let is_serving = report.progress == Progress::Serving { epoch: state.epoch };
    report.promised > state.epoch || (is_serving && state.phase != Phase::Open)
}

/// The node's role and condition, without the parts that depend on the log.
fn as_reported(view: &ClusterView<'_>, node: &NodeId) -> NodeAssessment {
    let from_log = assess_node(view, node);
    let running = view.fresh_report(node).filter(|report| server_facts(report).is_some());
    let Some(report) = running.filter(|_| view.stall(node).is_none()) else {
        return NodeAssessment {
            role: NodeRole::None,
            ..from_log
        };
    };
    let (role, note) = match &report.progress {
        Progress::Serving { epoch } => (NodeRole::Primary, NodeNote::ReportsServing(*epoch)),
        Progress::Following { epoch, source } => (NodeRole::Replica, NodeNote::ReportsFollowing(source, *epoch)),
        _ => (NodeRole::None, NodeNote::ReportsPromise(report.promised)),
    };
    NodeAssessment {
        role,
        state: NodeState::Unknown,
        stuck: None,
        note: note.into(),
        ..from_log
    }
}
