//! Assembles the findings of `quorate doctor` from the agents' reports, the supervisors' health and the status. The
//! `known` module derives those that follow from the status.

use std::cmp::Reverse;

use quorate_api::rest::{DoctorView, FindingView, NodeFindings, NodeStatus, PauseView, SeverityView};
use quorate_model::mariadb::{Plan, drift_findings};
use quorate_model::{ClusterId, CodeGroup, Finding, FindingCode, Moment, NodeId, SupervisorId};

use super::{forecast, millis, status};
use crate::group::{Group, SILENT_AFTER};
use crate::mariadb::controllers::ClusterControllers;
use crate::mariadb::machine::Machine;
use crate::rest::cluster_ref::ClusterRef;
use crate::runner::Voter;

mod known;

/// Findings of the supervisors and of the MariaDB clusters among `clusters`.
pub(in crate::rest) fn doctor(
    controllers: &mut ClusterControllers,
    now: Moment,
    group: &Group,
    clusters: &[ClusterRef],
) -> DoctorView {
    let mut views = Vec::new();
    for cluster in clusters.iter().filter(|it| it.is_mariadb()) {
        let controller = controllers.get_mut(&cluster.id);
        views.extend(
            controller.map(|controller| (&cluster.name, of_mariadb(&mut controller.machine, now, group.clone()))),
        );
    }
    let mut all = DoctorView::default();
    if views.len() == 1 {
        return views.swap_remove(0).1;
    }
    if views.is_empty() {
        let (group, _) = group.clone().with_reachability(controllers.tier(), now);
        let missing = known::of_supervisors(&status::supervisors(&group), group.view.quorum);
        extend(
            &mut all,
            of_supervisors(controllers.tier(), &group).into_iter().chain(missing),
        );
    }
    for (name, view) in views {
        merge(&mut all, name, view);
    }
    all
}

/// Adds one of several MariaDB clusters. Each of them reports the same findings about the supervisors.
fn merge(all: &mut DoctorView, name: &str, mut view: DoctorView) {
    view.cluster.retain(|finding| !all.cluster.contains(finding));
    for finding in view
        .cluster
        .iter_mut()
        .filter(|it| !it.code.is_in(CodeGroup::Supervisor))
    {
        finding.problem = format!("MariaDB {name}: {}", finding.problem);
    }
    for node in &mut view.nodes {
        node.node = format!("{name}/{}", node.node);
    }
    all.nodes.extend(view.nodes);
    all.worst = all.worst.max(view.worst);
    extend(all, view.cluster.into_iter());
}

fn of_mariadb(machine: &mut Machine, now: Moment, group: Group) -> DoctorView {
    let (group, _, plan) = group.assess(machine, now);
    let (machine, observations) = (&*machine, machine.observations());
    let status_view = status::cluster(machine, &plan, now, &group);
    let nodes: Vec<NodeFindings> = status_view
        .nodes
        .iter()
        .map(|node| {
            let id = NodeId::new(node.id.as_str());
            NodeFindings {
                report_age_ms: observations.silence(&id, now).map(millis),
                findings: of_node(machine, &plan, now, &id, node),
                node: node.id.clone(),
            }
        })
        .collect();
    let mut cluster = of_supervisors(machine, &group);
    cluster.extend(machine.declaration_finding().as_ref().map(finding));
    cluster.extend(of_links(machine, now));
    cluster.extend(of_plan(machine, &plan, now, &group));
    cluster.extend(known::of_cluster(&status_view));
    let reported = nodes.iter().flat_map(|node| &node.findings).chain(&cluster);
    let unexplained = known::unexplained_alarms(&status_view.alarms, &reported.collect::<Vec<_>>());
    cluster.extend(unexplained);
    cluster.sort_by_key(|finding| Reverse(finding.severity));
    let all = nodes.iter().flat_map(|node| &node.findings).chain(&cluster);
    DoctorView {
        worst: all.map(|finding| finding.severity).max(),
        cluster,
        nodes,
        forecast: forecast(&plan.forecast, &group),
    }
}

/// Findings about routers and about connectivity between components.
fn of_links(machine: &Machine, now: Moment) -> Vec<FindingView> {
    let mut findings = Vec::new();
    findings.extend(machine.unreachable_proxies(now).into_iter().map(|problem| {
        new_finding(FindingCode::DoorUnreachable, SeverityView::Critical, problem, "availability: their clients cannot use this node, also when it is the primary",
            "compare its `door` in the supervisors' configuration with the agent's, and check `door.routers` and the firewalls; if it is the primary and some routers still reach it, `quorate switchover --to` a node that all reach")
    }));
    findings.extend(status::partitions(machine, now).into_iter().map(|problem| {
        new_finding(
            FindingCode::SupervisorCutOff,
            SeverityView::Warning,
            problem,
            "failover: it cannot tell whether these nodes are up",
            "check the network between them, and `supervisors` in the agents' configuration",
        )
    }));
    findings.extend(status::routers_silent_alarm(machine, now).map(|problem| {
        new_finding(
            FindingCode::RoutersSilent,
            SeverityView::Critical,
            problem,
            "availability: no application follows a failover",
            "see the routers' logs",
        )
    }));
    findings.extend(machine.router_login_faults(now).map(|problem| {
        new_finding(
            FindingCode::RouterLogin,
            SeverityView::Critical,
            problem,
            "availability: it refuses every client whose password it does not know yet",
            "unless a node has a finding about the routers' account, correct the password in that router's `service.password_file`",
        )
    }));
    findings.extend(machine.router_disk_faults(now).map(|problem| {
        new_finding(
            FindingCode::RouterDisk,
            SeverityView::Warning,
            problem,
            "availability: failovers wait for the old primary's lease, and after a restart without supervisors it may serve no clients",
            "make room on the disk with the router's `state_file`, or repair that disk",
        )
    }));
    findings
}

/// Clusters that are in another supervisor's configuration and not in this one's.
pub(in crate::rest) fn add_undeclared<'a>(
    doctor: &mut DoctorView,
    clusters: impl Iterator<Item = (&'a ClusterId, &'a SupervisorId)>,
) {
    let findings = clusters.map(|(cluster, voter)| {
        new_finding(
            FindingCode::ConfigDiffers,
            SeverityView::Warning,
            format!("cluster `{cluster}` is configured for supervisor {voter}, and not for the leader"),
            "availability: that cluster is not supervised yet",
            "give all supervisors the same `clusters` and restart them in turn",
        )
    });
    extend(doctor, findings);
}

/// Clusters that were removed and are still in this supervisor's configuration.
pub(in crate::rest) fn add_removed(doctor: &mut DoctorView, clusters: impl Iterator<Item = ClusterId>) {
    let findings = clusters.map(|cluster| {
        new_finding(
            FindingCode::ConfigRemoved,
            SeverityView::Notice,
            format!("cluster `{cluster}` was removed, and is still configured"),
            "none, unless it is meant to run: it is not supervised",
            "take it out of the supervisors' `clusters`, or give a new one an id of its own",
        )
    });
    extend(doctor, findings);
}

pub(super) fn of_maintenance(node: &str, maintenance: &PauseView) -> FindingView {
    new_finding(
        FindingCode::NodeMaintenance,
        SeverityView::Notice,
        format!(
            "{node} is in maintenance mode, started by {}: {}",
            maintenance.by, maintenance.why
        ),
        "availability: the cluster has one node less to fall back on",
        &format!("run `quorate maintenance end {node}` when the work is done"),
    )
}

/// Adds findings that belong to no MariaDB node, and keeps the worst first.
pub(in crate::rest) fn extend(doctor: &mut DoctorView, new_finding: impl Iterator<Item = FindingView>) {
    doctor.cluster.extend(new_finding);
    doctor.cluster.sort_by_key(|finding| Reverse(finding.severity));
    doctor.worst = doctor.worst.max(doctor.cluster.first().map(|finding| finding.severity));
}

/// The findings of a node's agent, and the node's state unless one of them already explains it.
fn of_node(machine: &Machine, plan: &Plan, now: Moment, node: &NodeId, status_view: &NodeStatus) -> Vec<FindingView> {
    let report = machine.observations().agents.get(node);
    let recent = report.filter(|report| now.since(report.at) < SILENT_AFTER);
    let reported = recent.iter().flat_map(|report| &report.value.findings);
    let mut findings: Vec<FindingView> = reported.map(finding).collect();
    findings.extend(
        status_view
            .maintenance
            .as_ref()
            .map(|maintenance| of_maintenance(&status_view.id, maintenance)),
    );
    if report.is_none() && !machine.state().is_out_of_service(node) {
        findings.push(new_finding(
            FindingCode::AgentUnheard,
            SeverityView::Warning,
            format!("the agent of {node} has never reported to this supervisor"),
            "availability: the node can neither acknowledge writes nor be promoted",
            "start its agent and see its log",
        ));
    } else if !findings
        .iter()
        .any(|finding| status_view.note.contains(&finding.problem))
    {
        findings.extend(known::of_node(
            status_view,
            plan.nodes.get(node).and_then(|assessment| assessment.stuck),
        ));
    }
    findings.sort_by_key(|finding| Reverse(finding.severity));
    findings
}

/// Findings about the supervisors' quorum, disks and versions.
fn of_supervisors(machine: &impl Voter, group: &Group) -> Vec<FindingView> {
    let no_quorum = group.no_quorum_reason().into_iter().map(|why| {
        new_finding(
            FindingCode::SupervisorsNoQuorum,
            SeverityView::Critical,
            why,
            if group.is_excluded_from_quorum() {
                "failover, unless the other supervisors go on without this one"
            } else {
                "failover: a lost MariaDB primary is not replaced, and the supervisors repair nothing"
            },
            "regain the quorum before any maintenance on a database node",
        )
    });
    let filling = machine.disks().filter(|(_, disk)| disk.is_filling()).map(|(id, disk)| {
        let full = disk.used_percent() >= 100;
        new_finding(
            FindingCode::SupervisorDisk,
            if full {
                SeverityView::Critical
            } else {
                SeverityView::Warning
            },
            format!(
                "the disk with the log of supervisor {id} is {} % full, as it last reported",
                disk.used_percent()
            ),
            "failover: a supervisor that cannot write its log has no vote",
            "free disk space, or enlarge the file system; never delete Raft log files",
        )
    });
    let unwritable = group.bad_disks.iter().map(|problem| {
        new_finding(
            FindingCode::SupervisorNoVote,
            SeverityView::Critical,
            problem.clone(),
            "failover: a supervisor that cannot write its log has no vote",
            "see that disk and the kernel's log there",
        )
    });
    let outdated = machine.outdated().map(|(id, why)| {
        new_finding(
            FindingCode::SupervisorOutdated,
            SeverityView::Critical,
            status::outdated(id, why),
            "failover: it votes, but it cannot lead",
            "upgrade it; nothing is lost meanwhile",
        )
    });
    let unfinished = machine.on_older_build().map(|(id, format)| {
        new_finding(
            FindingCode::SupervisorOlder,
            SeverityView::Notice,
            format!("supervisor {id} runs an older version than others: it understands format {format} of the log"),
            "none: the others write nothing that it does not understand",
            "upgrade it as well, or go back to its version everywhere",
        )
    });
    no_quorum
        .chain(unwritable)
        .chain(filling)
        .chain(outdated)
        .chain(unfinished)
        .collect()
}

fn of_plan(machine: &Machine, plan: &Plan, now: Moment, group: &Group) -> Vec<FindingView> {
    let mut findings = Vec::new();
    for violation in machine.violations() {
        findings.push(new_finding(
            FindingCode::Audit,
            SeverityView::Critical,
            format!("{}: {}", violation.invariant, violation.what),
            "failover: nothing is done while the audit stops the plan",
            "report this as a defect, with the output of `quorate explain`",
        ));
    }
    if let Some(blocked) = &plan.blocked {
        let remedy = status::remedy(blocked, group);
        let remedy = remedy
            .as_deref()
            .unwrap_or("`quorate explain` shows the planned repair");
        let runbook = if group.is_behind {
            ""
        } else {
            "; see docs/runbooks/blocked-failover.md"
        };
        findings.push(new_finding(
            FindingCode::WritesBlocked,
            SeverityView::Critical,
            blocked.why.clone(),
            if blocked.unknown {
                "failover; and availability, unless only the network to the supervisors is cut"
            } else {
                "availability: clients that write wait"
            },
            &format!("{remedy}{runbook}"),
        ));
    }
    findings.extend(status::unprotected_alarm(machine.state(), group).map(|problem| {
        new_finding(
            FindingCode::WritesUnprotected,
            SeverityView::Critical,
            problem,
            "durability: unreplicated writes are lost if its disk or machine is lost",
            "get the other nodes healthy; `quorate status` shows what each of them waits for",
        )
    }));
    for peer in machine.duplicate_peers(now) {
        findings.push(new_finding(
            FindingCode::PeerTwice,
            SeverityView::Critical,
            status::duplicate_id(peer),
            "fenced reads: an epoch confirmed by one process counts for both",
            "give one of them another id, with a certificate of its own (`quorate pki`)",
        ));
    }
    let observations = machine.observations();
    let settings: Vec<_> = plan
        .nodes
        .keys()
        .filter_map(|node| Some((node, &observations.report(node)?.uniform_settings)))
        .collect();
    findings.extend(drift_findings(&settings).iter().map(finding));
    findings
}

pub(super) fn new_finding(
    code: FindingCode,
    severity: SeverityView,
    problem: String,
    lost: &str,
    remedy: &str,
) -> FindingView {
    FindingView {
        code,
        severity,
        problem,
        lost_guarantee: lost.to_owned(),
        remedy: remedy.to_owned(),
    }
}

pub(in crate::rest) fn finding(finding: &Finding) -> FindingView {
    finding.into()
}
