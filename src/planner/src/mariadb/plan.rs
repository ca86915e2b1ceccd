//! The planner's entry point, which runs the modules for the current phase in order.
//!
//! Inputs: the replicated state, the observations and the time. Rule: a plan takes at most one step of an epoch, and
//! none if an agent has promised a later epoch than the log has. Invariant: equal inputs give equal plans (I20 in
//! docs/protocol.md).

use std::collections::BTreeMap;

use quorate_model::mariadb::{self as model, Observations, Phase, Plan, State, Task};
use quorate_model::{Change, Moment, NodeId};

use super::draft::Draft;
use super::explain::{Action, Reason, Wait};
use super::switchover::{self, Stage};
use super::view::ClusterView;
use super::{
    ackset, begin, candidate, elect, forecast, forming, handover, maintenance, open, packet_loss, rebuild, register,
    rejoin, revoke, routers, routes, service, suspect, tail, verdict,
};

/// Returns the changes, orders and routes that are due now, with their reasons. It is pure (I20).
#[must_use]
pub fn plan(state: &State, observed: &Observations, now: Moment) -> Plan {
    let mut draft = Draft::new(state);
    let Some(view) = ClusterView::new(state, observed, now) else {
        draft.wait_for(Action::Everything, Wait::Declaration, None);
        return Plan {
            changes: draft.changes,
            orders: draft.orders,
            routes: None,
            lease: None,
            reasons: draft.reasons,
            held_back: draft.held_back,
            nodes: BTreeMap::new(),
            blocked: None,
            forecast: model::Forecast::default(),
        };
    };
    let is_log_stale = log_is_stale(&view, &mut draft);
    if !is_log_stale {
        decide(&view, &mut draft);
        set_binlog_truncation(&view, &mut draft);
        // Changes are committed one at a time. Routers that connect just as the primary fails must not delay the
        // failover.
        draft.changes.sort_by_key(is_about_routers);
    }
    let lease = state
        .primary
        .clone()
        .filter(|_| state.phase == Phase::Open && !is_log_stale)
        .map(|primary| (primary, state.epoch));
    Plan {
        changes: draft.changes,
        orders: draft.orders,
        routes: (!is_log_stale).then(|| routes::table(&view)),
        lease,
        reasons: draft.reasons,
        held_back: draft.held_back,
        // Each node's role and condition, for status output.
        nodes: verdict::assess_nodes(&view),
        blocked: service::blocked(&view).map(Into::into),
        forecast: forecast::forecast(&view).into(),
    }
}

/// Whether an agent has promised an epoch beyond the committed one. This log is then stale, and no decision based on it
/// is safe.
fn log_is_stale(view: &ClusterView<'_>, draft: &mut Draft) -> bool {
    let is_cluster_node = |node: &NodeId| {
        view.spec.nodes.contains_key(node)
            || view.state.ack_set.contains_key(node)
            || view.state.deposed.as_ref() == Some(node)
    };
    let ahead = view
        .observed
        .agents
        .values()
        .map(|observed| &observed.value)
        .filter(|report| is_cluster_node(&report.node))
        .filter(|report| report.promised > view.epoch())
        .max_by_key(|report| report.promised);
    let Some(report) = ahead else {
        return false;
    };
    draft.wait_for(
        Action::Everything,
        Wait::StaleLog {
            promised: report.promised,
            node: &report.node,
            epoch: view.epoch(),
        },
        None,
    );
    true
}

fn decide(view: &ClusterView<'_>, draft: &mut Draft) {
    register::register(view, draft);
    routers::adjust(view, draft);
    match view.state.phase {
        Phase::Forming => forming::form(view, draft),
        Phase::Revoking => {
            revoke::orders(view, draft);
            elect::elect(view, draft);
            let elected = draft
                .changes
                .iter()
                .any(|change| matches!(change, Change::Elect { .. }));
            if let Some(Stage::Abort { bound, why }) = switchover::stage(view)
                && !elected
            {
                switchover::abort(view, bound, why, draft);
            }
        }
        Phase::Elected => {
            open::promote(view, draft);
            rejoin::orders(view, draft);
            match candidate::candidate(view, draft) {
                Some(suspicion) => begin::begin(view, suspicion, draft),
                None => open::open(view, draft),
            }
            maintain_replicas(view, draft);
        }
        Phase::Open => {
            serve(view, draft);
            rejoin::orders(view, draft);
            match suspect::primary(view, draft) {
                Some(suspicion) => begin::begin(view, suspicion, draft),
                None => {
                    handover::on_planned_stop(view, draft);
                    handover::to_older_version(view, draft);
                    handover::to_reachable(view, draft);
                    maintenance::switch_away(view, draft);
                    packet_loss::switch_away(view, draft);
                }
            }
            maintain_replicas(view, draft);
        }
    }
}

const fn is_about_routers(change: &Change) -> bool {
    matches!(change, Change::RoutersAdmitted { .. })
}

fn set_binlog_truncation(view: &ClusterView<'_>, draft: &mut Draft) {
    let ordered: Vec<NodeId> = draft.orders.keys().cloned().collect();
    for node in ordered {
        if let Some(end) = tail::binlog_to_keep(view, &node) {
            draft.keep_binlog(&node, end);
        }
    }
}

/// Plans ack set changes and rebuilds, unless this plan begins or opens an epoch.
fn maintain_replicas(view: &ClusterView<'_>, draft: &mut Draft) {
    let changes_epoch = draft
        .changes
        .iter()
        .any(|change| matches!(change, Change::Begin { .. } | Change::Open { .. }));
    if !changes_epoch {
        ackset::adjust(view, draft);
        if view.state.phase == Phase::Open {
            rebuild::begin(view, draft);
        }
    }
}

fn serve(view: &ClusterView<'_>, draft: &mut Draft) {
    if let Some(primary) = view.state.primary.as_ref() {
        let task = Task::Serve {
            ack_set: ackset::desired_members(view),
            routers: routers::desired_admission(view),
        };
        draft.order(primary, task, Reason::Serves(view.epoch()));
    }
}
