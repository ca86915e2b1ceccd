//! The status of a MariaDB cluster. Builds and hosts are filled in afterwards, by [`crate::components::Components`].

use std::cmp::Reverse;

use quorate_api::clock::Clock;
use quorate_api::rest::{
    ClusterStatus, NodeRoleView, NodeStateView, NodeStatus, PhaseView, RebuildStepView, RebuildView, RouterStatus,
    SupervisorStatus,
};
use quorate_model::mariadb::{
    Admission, Blocked, ClusterSpec, NodeAssessment, NodeRole, NodeState, Phase, Plan, Progress, Rebuild,
    RebuildProgress, RebuildStep, State,
};
use quorate_model::{FindingCode, Moment, NodeId, RouterId, Severity, SupervisorId, UnixMillis};

use super::{deferred_action, forecast, millis, pause};
use crate::group::{Group, SILENT_AFTER};
use crate::mariadb::machine::Machine;
use crate::runner::Voter as _;

pub(super) fn cluster(machine: &Machine, plan: &Plan, now: Moment, group: &Group) -> ClusterStatus {
    let state = machine.state();
    let spec = state.spec.as_ref().unwrap_or_else(|| &machine.settings().spec);
    let routers = routers(machine, now);
    let running = routers.iter().filter(|it| !machine.has_left(&RouterId::new(&it.id)));
    let phase_ms = phase_ms(machine, now, Clock.unix());
    let is_settled = state.phase == Phase::Open && phase_ms > ROUTER_SILENT_AFTER_MS;
    let mut behind = running.filter_map(|it| {
        stale_router_problem(it, state.epoch.0)
            .or_else(|| unconfirmed_router_problem(it, state.epoch.0).filter(|_| is_settled))
    });
    let behind = behind.next().map(|first| match behind.count() {
        0 => first,
        more => format!("{first}; `quorate doctor` names {more} more"),
    });
    let cut_off = routers_silent_alarm(machine, now).into_iter().chain(behind);
    ClusterStatus {
        name: spec.name.clone(),
        cluster: spec.cluster.to_string(),
        epoch: state.epoch.0,
        phase: phase(state.phase, plan.blocked.as_ref()),
        phase_ms,
        primary: state.primary.as_ref().map(ToString::to_string),
        nodes: spec
            .nodes
            .keys()
            .map(|node| node_status(machine, node, spec, plan))
            .collect(),
        ack_set: effective_ack_set(machine, group),
        quorum: group.view.quorum,
        supervisors: supervisors(group),
        router_count: u64::try_from(routers.len()).unwrap_or(u64::MAX),
        routers: most_relevant(routers),
        forecast: forecast(&plan.forecast, group),
        paused: state.paused.as_ref().map(pause),
        deferred_actions: plan
            .held_back
            .iter()
            .map(|deferred| deferred_action(deferred, now, group))
            .collect(),
        alarms: service_alarms(plan.blocked.as_ref(), group, state)
            .chain(alarms(machine, now, group))
            .chain(cut_off)
            .collect(),
    }
}

/// The supervisors, without their builds and hosts.
pub(super) fn supervisors(group: &Group) -> Vec<SupervisorStatus> {
    let members = group.view.members.iter().map(|member| SupervisorStatus {
        id: member.id.clone(),
        role: member.role,
        silent_ms: member.silent_ms,
        undeclared: member.undeclared,
        rewound: member.rewound,
        term: group.view.term,
        api: member.api.clone(),
        build: None,
        host: None,
    });
    members.collect()
}

/// The effective ack set. The primary cuts a replica off before its removal is committed, and without a quorum that
/// commit never follows.
fn effective_ack_set(machine: &Machine, group: &Group) -> Vec<String> {
    if group.is_behind {
        return Vec::new();
    }
    let state = machine.state();
    let report = state
        .primary
        .as_ref()
        .and_then(|primary| machine.observations().report(primary));
    let primary_report =
        report.filter(|it| !group.view.quorum && it.progress == Progress::Serving { epoch: state.epoch });
    let members = state
        .ack_set
        .keys()
        .filter(|node| primary_report.is_none_or(|it| it.accepts_acks_from.contains(node)));
    members.map(ToString::to_string).collect()
}

/// The time since the phase was committed. A supervisor that has just restarted or become leader has observed it for
/// less.
fn phase_ms(machine: &Machine, now: Moment, unix_now: UnixMillis) -> u64 {
    let state = machine.state();
    let record = state.history.iter().rfind(|record| record.epoch == state.epoch);
    let begin = record.and_then(|record| match state.phase {
        Phase::Open => record.opened_at,
        Phase::Elected => record.elected_at,
        Phase::Forming | Phase::Revoking => Some(record.began_at),
    });
    let seen = millis(now.since(machine.observations().phase_since));
    begin.map_or(seen, |begin| unix_now.0.saturating_sub(begin.0).max(seen))
}

const fn phase(phase: Phase, blocked: Option<&Blocked>) -> PhaseView {
    match phase {
        _ if matches!(blocked, Some(Blocked { unknown: true, .. })) => PhaseView::Unknown,
        Phase::Forming => PhaseView::Forming,
        _ if blocked.is_some() => PhaseView::Blocked,
        Phase::Revoking => PhaseView::Revoking,
        Phase::Elected => PhaseView::Elected,
        Phase::Open => PhaseView::Open,
    }
}

fn node_status(machine: &Machine, node: &NodeId, spec: &ClusterSpec, plan: &Plan) -> NodeStatus {
    let assessment = plan.nodes.get(node);
    let disk = machine
        .observations()
        .report(node)
        .and_then(|report| report.probes.space);
    NodeStatus {
        id: node.to_string(),
        role: assessment.map_or(NodeRoleView::None, role),
        state: assessment.map_or(NodeStateView::Unknown, condition),
        gtid: assessment.map_or_else(String::new, |assessment| assessment.gtid.to_string()),
        lag_ms: assessment.and_then(|assessment| assessment.lag_ms),
        age_ms: assessment.and_then(|assessment| assessment.age).map(millis),
        note: assessment.map_or_else(String::new, |assessment| assessment.note.clone()),
        proxy_address: spec.nodes.get(node).map_or_else(String::new, |node| node.door.clone()),
        disk_size_bytes: disk.map(|it| it.size),
        disk_free_bytes: disk.map(|it| it.free),
        rebuild: machine.state().rebuilds.get(node).map(|it| rebuild(machine, node, it)),
        maintenance: machine.state().maintenance.get(node).map(pause),
        build: None,
        host: None,
    }
}

fn rebuild(machine: &Machine, node: &NodeId, rebuild: &Rebuild) -> RebuildView {
    let report = machine.observations().report(node);
    let progress = report
        .and_then(|report| report.rebuild.as_ref())
        .filter(|progress| progress.operation == rebuild.operation);
    RebuildView {
        operation: rebuild.operation.to_string(),
        by: rebuild.by.clone(),
        why: rebuild.why.clone(),
        at_unix_ms: rebuild.at.0,
        from: progress.map(|progress| progress.source.to_string()),
        step: match progress.map(|progress| progress.step) {
            None | Some(RebuildStep::Waiting) => RebuildStepView::Waiting,
            Some(RebuildStep::Copying) => RebuildStepView::Copying,
            Some(RebuildStep::Preparing) => RebuildStepView::Preparing,
            Some(RebuildStep::Installing) => RebuildStepView::Placing,
        },
        copied: progress.map_or(0, |progress| progress.copied),
        total: progress.map_or(0, |progress| progress.total),
        rate: progress.map_or(0, RebuildProgress::rate),
        remaining_ms: progress.and_then(RebuildProgress::remaining).map(millis),
        problem: progress.and_then(|progress| progress.error.clone()),
    }
}

const fn role(assessment: &NodeAssessment) -> NodeRoleView {
    match assessment.role {
        NodeRole::Primary => NodeRoleView::Primary,
        NodeRole::Replica => NodeRoleView::Replica,
        NodeRole::None => NodeRoleView::None,
    }
}

const fn condition(assessment: &NodeAssessment) -> NodeStateView {
    match assessment.state {
        NodeState::Healthy => NodeStateView::Healthy,
        NodeState::Joining => NodeStateView::Joining,
        NodeState::Lagging => NodeStateView::Lagging,
        NodeState::Stuck => NodeStateView::Stuck,
        NodeState::Down => NodeStateView::Down,
        NodeState::Silent => NodeStateView::Silent,
        NodeState::Diverged => NodeStateView::Diverged,
        NodeState::Rebuilding => NodeStateView::Rebuilding,
        NodeState::Unknown => NodeStateView::Unknown,
    }
}

/// The maximum number of routers in one response.
const ROUTERS_SHOWN: usize = 100;

/// The routers in the committed list (`Admission::Named`) or, if agents accept any router, those that have reported.
fn routers(machine: &Machine, now: Moment) -> Vec<RouterStatus> {
    let seen = &machine.observations().routers;
    let routers: Vec<&RouterId> = match &machine.state().routers {
        Admission::Named(names) => names.iter().collect(),
        Admission::Any => seen.keys().collect(),
    };
    routers
        .into_iter()
        .map(|router| {
            let report = seen.get(router);
            RouterStatus {
                id: router.to_string(),
                confirmed: report.map(|report| report.value.confirmed.0),
                connections: report.map(|report| report.value.connections),
                waiting_connections: report.map(|report| report.value.held_connections),
                silent_ms: report.map(|report| millis(now.since(report.at))),
                build: None,
                host: None,
            }
        })
        .collect()
}

/// Limits the list to `ROUTERS_SHOWN`, preferring routers that are behind, hold clients or are silent.
pub(super) fn most_relevant(mut routers: Vec<RouterStatus>) -> Vec<RouterStatus> {
    if routers.len() > ROUTERS_SHOWN {
        routers.sort_by_key(|it| (it.confirmed, Reverse(it.waiting_connections), Reverse(it.silent_ms)));
        routers.truncate(ROUTERS_SHOWN);
        routers.sort_by(|one, other| one.id.cmp(&other.id));
    }
    routers
}

/// A router that has not reported for this long is absent. Where there are many, each reports every three seconds.
pub(super) const ROUTER_SILENT_AFTER_MS: u64 = 5_000;

/// Describes a router that is silent and has not confirmed the current epoch.
pub(super) fn stale_router_problem(router: &RouterStatus, epoch: u64) -> Option<String> {
    let (id, ms) = (&router.id, router.silent_ms?);
    (ms > ROUTER_SILENT_AFTER_MS && router.confirmed? < epoch).then(|| {
        format!(
            "router {id} has not reported for {} s, and may have missed epoch {epoch}",
            ms / 1000
        )
    })
}

/// Describes a router whose last report does not confirm the current epoch.
pub(super) fn unconfirmed_router_problem(router: &RouterStatus, epoch: u64) -> Option<String> {
    let (id, confirmed) = (&router.id, router.confirmed.filter(|confirmed| *confirmed < epoch)?);
    Some(format!(
        "router {id} has not confirmed epoch {epoch}: it still has connections of epoch {confirmed}, or cannot write its state file"
    ))
}

/// The remedy for blocked writes. The planner's advice assumes a quorum, so regaining it comes first.
pub(super) fn remedy(blocked: &Blocked, group: &Group) -> Option<String> {
    if group.has_majority() || group.is_excluded_from_quorum() {
        return blocked.remedy.clone();
    }
    let first = "first bring a majority of the supervisors back: without it restarted agents cannot rejoin, and no rebuild begins";
    Some(
        blocked
            .remedy
            .as_ref()
            .map_or_else(|| first.to_owned(), |then| format!("{first}. With it: {then}")),
    )
}

/// The alarm for when all routers are silent. Single routers come and go with their applications.
pub(super) fn routers_silent_alarm(machine: &Machine, now: Moment) -> Option<String> {
    let ms = millis(machine.routers_silence(now)?);
    (ms > ROUTER_SILENT_AFTER_MS).then(|| {
        format!(
            "no router has reported for {} s: start one, or check its network",
            ms / 1000
        )
    })
}

/// The alarm for two processes with the same id.
pub(super) fn duplicate_id(peer: &str) -> String {
    format!("two processes run as {peer}: they keep replacing each other's connection")
}

/// The alarms for blocked writes, a missing quorum and unwritable log disks.
fn service_alarms(blocked: Option<&Blocked>, group: &Group, state: &State) -> impl Iterator<Item = String> {
    let paused = state.paused.is_some();
    let no_quorum = group.no_quorum_reason().map(|why| {
        if group.peer_with_quorum.is_some() {
            return why;
        }
        // A change of primary is called blocked only after some seconds.
        let meanwhile = if blocked.is_none() && state.phase == Phase::Open {
            "; writes continue meanwhile"
        } else {
            ""
        };
        let perhaps = if group.only_disks_in_doubt || group.is_behind {
            "perhaps "
        } else {
            ""
        };
        format!("{perhaps}no failover is possible: {why}{meanwhile}")
    });
    let blocked = blocked.map(move |blocked @ Blocked { why, .. }| match remedy(blocked, group) {
        Some(remedy) => format!("{why}; {remedy}"),
        None if paused => {
            format!("{why}; while paused, only the same primary may reopen: run `quorate resume` to allow a failover")
        }
        None if group.view.quorum => format!("{why}; `quorate explain` shows what the supervisors wait for"),
        None => why.clone(),
    });
    // Without a quorum, the disks are already named as its cause.
    let disks = group.bad_disks.iter().filter(|_| group.view.quorum).cloned();
    no_quorum.into_iter().chain(blocked).chain(disks)
}

/// The alarm for a supervisor that is too old to apply the log.
pub(super) fn outdated(supervisor: &SupervisorId, why: &str) -> String {
    format!("supervisor {supervisor} is of an older version than its peers, and applies nothing any more ({why})")
}

/// The alarms from the audit, the links and the agents. A silent agent's findings are omitted, because they may be
/// stale.
fn alarms(machine: &Machine, now: Moment, group: &Group) -> Vec<String> {
    let violations = machine.violations().iter();
    let violations = violations.map(|it| format!("the audit stops the plan: {}: {}", it.invariant, it.what));
    let reports = machine.observations().agents.iter();
    let reports = reports.filter(|(_, seen)| now.since(seen.at) < SILENT_AFTER);
    let findings = reports.flat_map(|(node, seen)| {
        let findings = seen
            .value
            .findings
            .iter()
            .filter(|finding| finding.severity == Severity::Critical);
        findings.map(move |finding| format!("{node}: {}; {}", finding.problem, finding.lost_guarantee))
    });
    let duplicates = machine.duplicate_peers(now).into_iter().map(duplicate_id);
    let outdated = machine.outdated().map(|(id, why)| outdated(id, why));
    let unprotected = unprotected_alarm(machine.state(), group);
    let refused = machine
        .declaration_finding()
        .filter(|found| found.code == FindingCode::ConfigRefused);
    violations
        .chain(refused.map(|found| found.problem))
        .chain(machine.unreachable_proxies(now))
        .chain(machine.router_disk_faults(now))
        .chain(machine.router_login_faults(now))
        .chain(partitions(machine, now))
        .chain(unprotected)
        .chain(duplicates)
        .chain(outdated)
        .chain(findings)
        .collect()
}

/// Describes each supervisor that gets no reports from agents or routers that another supervisor reaches.
pub(super) fn partitions(machine: &Machine, now: Moment) -> Vec<String> {
    let partitions = machine.partitions(now);
    let by_supervisor = partitions.chunk_by(|one, other| one.0 == other.0).map(|partitions| {
        let nodes: Vec<&str> = partitions.iter().map(|(_, node)| node.as_str()).collect();
        format!(
            "supervisor {} gets no reports from {}, while another supervisor does",
            partitions[0].0,
            nodes.join(", ")
        )
    });
    let missed = machine.missed_routers(now);
    let routers = missed.split_first().map(|(router, others)| {
        let more = match others.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        format!(
            "supervisor {} gets no reports from router {router}{more}, while another supervisor does",
            machine.settings().me
        )
    });
    by_supervisor.chain(routers).collect()
}

/// The alarm for when acknowledged writes exist on one machine only, or an operator has temporarily allowed that.
pub(super) fn unprotected_alarm(state: &State, group: &Group) -> Option<String> {
    let primary = state.primary.as_ref().filter(|_| !group.is_behind)?;
    let is_alone = state.phase == Phase::Open && state.unprotected && state.ack_set.is_empty();
    if is_alone {
        return Some(format!(
            "{primary} has no replica: it holds the only copy of writes since its last replica was lost"
        ));
    }
    let (node, rebuild) = state.rebuilds.iter().find(|(_, rebuild)| rebuild.unprotected)?;
    let consent = if rebuild.accept_loss {
        "--accept-loss"
    } else {
        "--unprotected"
    };
    Some(format!(
        "`{consent}` holds until {node} is rebuilt: without a replica, {primary} confirms writes alone"
    ))
}
