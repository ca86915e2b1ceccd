//! Derives findings from the status, so that `quorate doctor` reports every problem that the status shows.
//!
//! The status is destructured without `..`, so a new field does not compile until it is handled here.

use quorate_api::rest::{
    ClusterStatus, FindingView, HeldBackView, MemberRole, NodeRoleView, NodeStateView, NodeStatus, PauseView,
    PhaseView, RebuildStepView, RouterStatus, SeverityView, SupervisorStatus,
};
use quorate_model::mariadb::{GtidSet, HISTORY_DOMAIN, StuckCode};
use quorate_model::{Epoch, FindingCode};

use super::new_finding;
use crate::group::{RAFT_PORT_ADVICE, SILENT_AFTER};
use crate::rest::views::millis;
use crate::rest::views::status::{ROUTER_SILENT_AFTER_MS, stale_router_problem, unconfirmed_router_problem};

/// Findings about the cluster as a whole. Its nodes have their own.
pub(super) fn of_cluster(status: &ClusterStatus) -> Vec<FindingView> {
    let ClusterStatus {
        name: _,
        cluster: _,
        epoch,
        phase,
        phase_ms,
        primary,
        // Handled by `of_node` and `unexplained_alarms`.
        nodes: _,
        ack_set: _,
        alarms: _,
        quorum,
        supervisors,
        routers,
        router_count: _,
        forecast,
        paused,
        deferred_actions,
    } = status;
    let mut findings = of_supervisors(supervisors, *quorum);
    findings.extend(paused.as_ref().map(of_pause));
    if matches!(phase, PhaseView::Forming | PhaseView::Revoking | PhaseView::Elected) {
        findings.push(new_finding(
            FindingCode::EpochChanging,
            SeverityView::Warning,
            format!("epoch {epoch} is not open yet"),
            "availability: clients that write wait",
            "wait a moment; if it lasts, `quorate explain` shows what it waits for",
        ));
    }
    if *quorum && primary.is_some() && forecast.successor.is_none() && !forecast.uncertain && paused.is_none() {
        findings.push(new_finding(
            FindingCode::NoSuccessor,
            SeverityView::Warning,
            forecast.note.clone(),
            "availability: no replica could take over if the primary's machine were lost; a crashed server is still restarted",
            "fix the cause; `quorate status` shows the replicas' condition",
        ));
    }
    // A supervisor whose log is behind sees the numbers of later epochs.
    findings.extend(later_epoch_sequence_numbers(status).filter(|_| *phase == PhaseView::Open));
    let settled = *phase_ms > ROUTER_SILENT_AFTER_MS;
    findings.extend(
        routers
            .iter()
            .filter_map(|router| of_router(router, *epoch, *phase, settled)),
    );
    findings.extend(
        deferred_actions
            .iter()
            .map(|deferred| of_deferred_action(deferred, *phase, paused.is_some())),
    );
    findings
}

/// Detects sequence numbers of a later epoch in the GTID domain of replicated writes (`HISTORY_DOMAIN`). They normally
/// identify a transaction's epoch, but an imported binlog can raise them.
fn later_epoch_sequence_numbers(status: &ClusterStatus) -> Option<FindingView> {
    let is_primary = |node: &&NodeStatus| Some(&node.id) == status.primary.as_ref();
    let position: GtidSet = status.nodes.iter().find(is_primary)?.gtid.parse().ok()?;
    let last = position.seq(HISTORY_DOMAIN)?;
    (last >= Epoch(status.epoch).next().first_seq()).then(|| {
        new_finding(
            FindingCode::NumbersForeign,
            SeverityView::Notice,
            format!(
                "sequence numbers of epoch {} in epoch {}: another cluster's binlog was imported",
                Epoch::of_seq(last),
                status.epoch
            ),
            "transparent failover: a write whose reply is lost gets error 1180 instead of its result, until the epochs have caught up",
            "nothing to do. Next time leave the numbers out: `mariadb-binlog ... | grep -v gtid_seq_no`",
        )
    })
}

/// A finding for the node's state, unless it is healthy.
pub(super) fn of_node(node: &NodeStatus, stuck: Option<StuckCode>) -> Option<FindingView> {
    let NodeStatus {
        id,
        role,
        state,
        gtid: _,
        lag_ms: _,
        age_ms: _,
        note,
        proxy_address: _,
        rebuild,
        maintenance,
        build: _,
        host: _,
        disk_size_bytes: _,
        disk_free_bytes: _,
    } = node;
    let waiting = rebuild.as_ref().filter(|it| it.step == RebuildStepView::Waiting);
    let last_error = waiting.and_then(|rebuild| rebuild.problem.as_deref());
    let (code, remedy) = condition(*state, stuck, last_error.is_some())?;
    let state_name = code.as_str().trim_start_matches("node.");
    let is_expected = maintenance.is_some() && *role != NodeRoleView::Primary;
    let last_error = last_error
        .filter(|last_error| !note.contains(last_error))
        .map_or_else(String::new, |last_error| format!("; the last attempt: {last_error}"));
    Some(new_finding(
        code.clone(),
        if is_expected {
            SeverityView::Notice
        } else {
            SeverityView::Warning
        },
        format!("{id} is {state_name}: {note}{last_error}"),
        lost_guarantee(*role, *state),
        remedy,
    ))
}

/// The code and the remedy of an unhealthy state.
fn condition(
    state: NodeStateView,
    stuck: Option<StuckCode>,
    rebuild_failed: bool,
) -> Option<(FindingCode, &'static str)> {
    Some(match state {
        NodeStateView::Healthy => return None,
        NodeStateView::Silent => (FindingCode::NodeSilent, "check its machine, its agent and the network"),
        NodeStateView::Down => (
            FindingCode::NodeDown,
            "its agent restarts it; if it does not come up, see the server's log",
        ),
        NodeStateView::Stuck if stuck == Some(StuckCode::AccessDenied) => (
            FindingCode::NodeStuck,
            "the primary refuses the replicas' account: `quorate doctor` lists the missing privileges for that node, and the statement that fixes it",
        ),
        NodeStateView::Stuck if stuck == Some(StuckCode::Rewound) => (
            FindingCode::NodeRewound,
            "it catches up by itself while there is a primary; otherwise see docs/runbooks/blocked-failover.md",
        ),
        NodeStateView::Stuck if stuck == Some(StuckCode::NotPromoted) => (
            FindingCode::NodeStuck,
            "its server was restarted, and waits for the next epoch; `quorate explain` shows what that waits for",
        ),
        NodeStateView::Stuck if stuck == Some(StuckCode::SourceUnreachable) => {
            (FindingCode::NodeStuck, "check the network between the two nodes")
        }
        NodeStateView::Stuck => (
            FindingCode::NodeStuck,
            "see the server's log and its disk; while a primary is open, `quorate explain` shows whether it will be rebuilt",
        ),
        NodeStateView::Lagging => (
            FindingCode::NodeLagging,
            "let it catch up; see docs/runbooks/reads-on-primary.md for the usual reasons",
        ),
        NodeStateView::Diverged => (FindingCode::NodeDiverged, "see docs/runbooks/node-diverged.md"),
        NodeStateView::Rebuilding if rebuild_failed => (
            FindingCode::NodeRebuilding,
            "fix the cause, and the rebuild is retried; `quorate rebuild --cancel` with its name lets it go on with the data that it has",
        ),
        NodeStateView::Rebuilding => (FindingCode::NodeRebuilding, "wait; `quorate status` shows the progress"),
        NodeStateView::Unknown => (FindingCode::NodeUnknown, "ask the leader, once there is one"),
        NodeStateView::Joining => (
            FindingCode::NodeJoining,
            "wait a moment; if it lasts, `quorate explain` shows what it waits for",
        ),
    })
}

/// The guarantee that is lost while a node is in this state.
const fn lost_guarantee(role: NodeRoleView, state: NodeStateView) -> &'static str {
    match (role, state) {
        (NodeRoleView::Primary, NodeStateView::Silent) => {
            "availability: if it is gone, writes wait for a successor; they go on if it is only cut off from the supervisors"
        }
        (_, NodeStateView::Unknown) => "unknown: this supervisor cannot assess the node",
        (NodeRoleView::Primary, _) => "availability: writes wait until it serves, or another node has taken over",
        (_, NodeStateView::Lagging) => {
            "speed: reads go to other nodes, and if it took over it would first have to apply what it lacks"
        }
        // Transactions that it has received count, even if they are not applied.
        (_, NodeStateView::Stuck) => {
            "availability: it serves no clients; a replica can take over only after applying its relay log"
        }
        (_, NodeStateView::Silent) => {
            "availability: it cannot take over, and acknowledges no writes unless it is only cut off from the supervisors"
        }
        (_, NodeStateView::Joining) => "availability: it does not acknowledge writes yet",
        _ => "availability: the node cannot be counted on to take over or to acknowledge writes",
    }
}

/// Alarms that none of the findings explains.
pub(super) fn unexplained_alarms(alarms: &[String], reported: &[&FindingView]) -> Vec<FindingView> {
    let unexplained_alarms = alarms.iter();
    let unexplained_alarms =
        unexplained_alarms.filter(|alarm| !reported.iter().any(|finding| alarm.contains(&finding.problem)));
    unexplained_alarms
        .map(|alarm| {
            new_finding(
                FindingCode::Alarm,
                SeverityView::Critical,
                alarm.clone(),
                "see the problem",
                "`quorate explain` shows the planned repair",
            )
        })
        .collect()
}

pub(super) fn of_supervisors(supervisors: &[SupervisorStatus], quorum: bool) -> Vec<FindingView> {
    // A supervisor that is not a member yet does not know the membership.
    let knows_members = quorum || supervisors.iter().any(|it| it.role != MemberRole::Absent);
    let missing = supervisors.iter().filter_map(|it| of_supervisor(it, quorum));
    missing.filter(|_| knows_members).collect()
}

fn of_supervisor(supervisor: &SupervisorStatus, quorum: bool) -> Option<FindingView> {
    let SupervisorStatus {
        id,
        role,
        silent_ms,
        undeclared,
        rewound,
        term: _,
        api: _,
        build: _,
        host: _,
    } = supervisor;
    if *undeclared {
        return Some(new_finding(
            FindingCode::SupervisorUndeclared,
            SeverityView::Warning,
            supervisor.problem()?,
            "failover: the quorum is counted with it, so losing another supervisor may lose the quorum",
            &format!(
                "if it is gone for good, run `quorate supervisor remove {id}`; otherwise add it to `peers` on all supervisors"
            ),
        ));
    }
    if *rewound {
        return Some(new_finding(
            FindingCode::SupervisorRewound,
            SeverityView::Warning,
            supervisor.problem()?,
            "failover: it has lost log entries and stores no new ones, so losing another supervisor loses the quorum",
            "it rejoins by itself once the others have a majority; see docs/runbooks/lost-supervisor-disk.md",
        ));
    }
    let is_reporting = silent_ms.is_some_and(|ms| ms < millis(SILENT_AFTER));
    let is_lagging = *role == MemberRole::Unreachable && is_reporting;
    let what = match (role, silent_ms) {
        _ if is_lagging => format!("supervisor {id} is connected, but the leader's log does not reach it"),
        (MemberRole::Unreachable, Some(ms)) => format!("supervisor {id} has not reported for {} s", ms / 1000),
        (MemberRole::Unreachable, None) => format!("supervisor {id} has never reported"),
        (MemberRole::Absent, _) => format!("supervisor {id} is configured but is not a Raft member"),
        (MemberRole::Learner, _) => format!("supervisor {id} has no vote yet"),
        (MemberRole::Leader | MemberRole::Follower, _) => return None,
    };
    Some(new_finding(
        FindingCode::SupervisorMissing,
        SeverityView::Warning,
        what,
        if quorum {
            "failover: losing another supervisor may lose the quorum"
        } else {
            "failover: there is no quorum without it, as seen from here"
        },
        if is_lagging {
            RAFT_PORT_ADVICE
        } else {
            "start it, or fix its network, and see its log; with a lost disk see docs/runbooks/lost-supervisor-disk.md"
        },
    ))
}

fn of_pause(pause: &PauseView) -> FindingView {
    let PauseView {
        by,
        why,
        at_unix_ms: _,
        until_unix_ms: _,
    } = pause;
    new_finding(
        FindingCode::Paused,
        SeverityView::Warning,
        format!("automatic action is paused by {by}: {why}"),
        "failover: a failed primary is not replaced",
        "`quorate resume` when the work is done",
    )
}

/// A router that has disappeared does not affect the tier, so that alone is only a notice.
fn of_router(router: &RouterStatus, epoch: u64, phase: PhaseView, settled: bool) -> Option<FindingView> {
    let RouterStatus {
        id,
        confirmed,
        connections: _,
        waiting_connections,
        silent_ms,
        build: _,
        host: _,
    } = router;
    if let Some(problem) = stale_router_problem(router, epoch) {
        return Some(new_finding(
            FindingCode::RouterStale,
            SeverityView::Warning,
            problem,
            "availability: if it still runs and has missed it, its clients can neither read nor write",
            "check its log and its network to the supervisors; a permanently lost router is removed automatically",
        ));
    }
    let problem = match (silent_ms, confirmed, waiting_connections) {
        (None, _, _) => format!("router {id} has not reported here"),
        (Some(ms), _, _) if *ms > ROUTER_SILENT_AFTER_MS => format!("router {id} has not reported for {} s", ms / 1000),
        (_, Some(confirmed), _) if phase == PhaseView::Open && *confirmed < epoch => {
            return Some(new_finding(
                FindingCode::RouterUnconfirmed,
                if settled {
                    SeverityView::Warning
                } else {
                    SeverityView::Notice
                },
                unconfirmed_router_problem(router, epoch)?,
                "speed: a failover waits until the old primary's lease has expired",
                "see its log, and the disk with its state file",
            ));
        }
        // Routers hold clients briefly in normal operation, so report it only while the epoch is not open.
        (_, _, Some(waiting_connections)) if *waiting_connections > 0 && phase != PhaseView::Open => {
            return Some(new_finding(
                FindingCode::RouterHolds,
                SeverityView::Notice,
                format!("clients of router {id} wait for a server: {waiting_connections}"),
                "none: they continue as soon as there is a primary",
                "`quorate explain` shows what that waits for",
            ));
        }
        _ => return None,
    };
    Some(new_finding(
        FindingCode::RouterAway,
        SeverityView::Notice,
        problem,
        "none for the data. Its clients go on with the last route table if it runs and reaches the nodes; otherwise they wait",
        "if it should be running, check its log and the network; a permanently lost router is removed automatically",
    ))
}

fn of_deferred_action(deferred: &HeldBackView, phase: PhaseView, paused: bool) -> FindingView {
    let HeldBackView {
        what,
        waiting_for,
        until_ms,
    } = deferred;
    let lost = match (paused, phase) {
        (true, _) => "this action does not run until the pause ends",
        (false, PhaseView::Open) => "this action is delayed; writes continue",
        (false, _) => "availability: clients that write wait meanwhile",
    };
    let remedy = match (paused, until_ms) {
        (true, _) => "`quorate resume`",
        (false, Some(_)) => "`quorate explain` shows until when",
        (false, None) => "if it lasts, fix what it waits for",
    };
    let problem = format!("held back: {what}; waits for {waiting_for}");
    new_finding(FindingCode::HeldBack, SeverityView::Notice, problem, lost, remedy)
}

#[cfg(test)]
#[path = "known_test.rs"]
mod tests;
