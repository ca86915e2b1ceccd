//! The status shown by a supervisor whose log may be stale. No decision depends on it.
//!
//! A plan assumes that the replicated state is current, which is certain only on a leader with a quorum. Any other
//! supervisor may have missed a failover, and would then report a healthy cluster as blocked and suggest giving up
//! data.

use quorate_model::mariadb::{
    AgentReport, Blocked, ClusterSpec, Forecast, NodeRole, NodeState, NodeVerdict, Observations, Phase, Plan, Progress,
    State,
};
use quorate_model::{Moment, NodeId};

use super::remediation::names;
use super::verdict::verdict;
use super::view::{View, facts};

const NOT_KNOWN: &str = "it is not known whether writes are acknowledged";
const ASK_ANOTHER: &str = "ask another supervisor (`--api`)";

/// A replacement for the plan if agent reports prove that the log is behind. It shows the reported roles and gives no
/// advice about the nodes.
///
/// `declared` is used while the log has no declaration. Do not call this on a leader with a quorum, whose log is the
/// latest.
#[must_use]
pub fn plan_if_log_behind(state: &State, declared: &ClusterSpec, seen: &Observations, now: Moment) -> Option<Plan> {
    let spec = state.spec.as_ref().unwrap_or(declared);
    let view = View { state, seen, now, spec };
    let reports = spec.nodes.keys().filter_map(|node| view.report(node));
    let ahead = reports
        .filter(|report| is_ahead(state, report))
        .max_by_key(|report| (report.promised, matches!(report.progress, Progress::Serving { .. })))?;
    let known = match (&state.spec, state.phase) {
        (None, _) => "is empty".to_owned(),
        (_, Phase::Open) => format!("ends in epoch {}", state.epoch),
        _ => format!("ends before epoch {} opens", state.epoch),
    };
    let why = format!(
        "the log of supervisor {} {known}, and {} has reached epoch {}",
        seen.observer, ahead.node, ahead.promised
    );
    let nodes = spec.nodes.keys();
    Some(Plan {
        changes: Vec::new(),
        orders: [].into(),
        routes: None,
        lease: None,
        reasons: Vec::new(),
        held_back: Vec::new(),
        nodes: nodes.map(|node| (node.clone(), as_reported(&view, node))).collect(),
        blocked: Some(Blocked {
            why: format!("{NOT_KNOWN}: {why}"),
            remedy: Some(format!(
                "{ASK_ANOTHER}. This one catches up by itself once it reaches a leader: do nothing to its log or to the nodes"
            )),
            unknown: true,
        }),
        forecast: Forecast {
            note: why,
            ..Forecast::default()
        },
    })
}

/// On a supervisor without a quorum, replaces "blocked" with "unknown" if the nodes that do not report to it could be
/// serving.
#[must_use]
pub fn unknown_without_quorum(plan: &Plan, state: &State, seen: &Observations, now: Moment) -> Option<Blocked> {
    let me = &seen.observer;
    let Some(view) = View::new(state, seen, now) else {
        return seen.agents.is_empty().then(|| Blocked {
            why: format!("{NOT_KNOWN}: the log of supervisor {me} is empty, and no agent reports to it"),
            remedy: Some(format!("{ASK_ANOTHER}, unless the cluster is new")),
            unknown: true,
        });
    };
    let blocked = plan.blocked.as_ref().filter(|blocked| !blocked.unknown)?;
    let nodes = view.spec.nodes.keys();
    let silent_nodes: Vec<&NodeId> = nodes.filter(|node| view.fresh(node).is_none()).collect();
    // Two nodes can commit: a primary and a replica that acknowledges.
    (silent_nodes.len() >= 2).then(|| Blocked {
        why: format!(
            "{NOT_KNOWN}: supervisor {me} has no quorum and has no report from {}, which may have continued with the other supervisors",
            names(&silent_nodes)
        ),
        remedy: Some(match &blocked.remedy {
            Some(remedy) => format!("{ASK_ANOTHER}. If they are down: {remedy}"),
            None => ASK_ANOTHER.to_owned(),
        }),
        unknown: true,
    })
}

/// Whether the report proves that the log is behind. Agents promise and serve only committed epochs.
fn is_ahead(state: &State, report: &AgentReport) -> bool {
    let serves = report.progress == Progress::Serving { epoch: state.epoch };
    report.promised > state.epoch || (serves && state.phase != Phase::Open)
}

/// The node's verdict, without the parts that depend on the log.
fn as_reported(view: &View<'_>, node: &NodeId) -> NodeVerdict {
    let judged = verdict(view, node);
    let running = view.fresh(node).filter(|report| facts(report).is_some());
    let Some(report) = running.filter(|_| view.stuck(node).is_none()) else {
        return NodeVerdict {
            role: NodeRole::None,
            ..judged
        };
    };
    let (role, activity) = match &report.progress {
        Progress::Serving { epoch } => (NodeRole::Primary, format!("serves epoch {epoch}")),
        Progress::Following { epoch, source } => (NodeRole::Replica, format!("follows {source} in epoch {epoch}")),
        _ => (NodeRole::None, format!("has promised epoch {}", report.promised)),
    };
    NodeVerdict {
        role,
        state: NodeState::Unknown,
        stuck: None,
        note: format!("its agent reports that it {activity}"),
        ..judged
    }
}
