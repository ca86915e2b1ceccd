//! The view of the cluster from one survey, with its audited plan.
//!
//! Inputs: the survey, the fenced servers, disk space and scrub results. Invariant: no action starts from a view that is
//! partial, expired or five seconds old, and steps that fail the audit are dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_model::cluster::Shared;
use quorate_model::seaweedfs::{Disk, Policies, PolicyFile, StorageFinding, Topology};
use quorate_model::{Finding, FindingCode, Moment, Severity};
use quorate_planner::seaweedfs::{
    Plan, PlanInput, PlannerState, Restrictions, ScrubState, are_all_writable, audit, hung_servers_finding,
    keep_only_last_copies, mark_full_disks, plan, rules, unregistered_finding,
};

use super::fencing::Fencing;
use super::{Context, Survey, active_jobs};

/// Nothing is started on an older survey.
const VALID_FOR: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct ClusterView {
    /// When the topology was requested.
    pub(super) started: Moment,
    /// The topology as the leading master reports it.
    pub(super) listed: Arc<Topology>,
    /// The topology without hung servers, with only the last copies on `outliers`, and with damage and full disks marked.
    pub(super) usable: Arc<Topology>,
    /// The servers that are fenced for a bad disk or network.
    pub(super) outliers: BTreeSet<String>,
    pub(super) policies: Policies,
    committed_policies: Shared<PolicyFile>,
    pub(super) restrictions: Restrictions,
    pub(super) plan: Plan,
    /// The findings that are not part of the plan.
    pub(super) findings: Vec<StorageFinding>,
    /// Running servers have not registered with the leading master yet.
    pub(super) is_partial: bool,
    /// The plan is that of a repair job.
    pub(super) is_forced: bool,
    /// An input of the plan has changed.
    pub(super) is_expired: bool,
}

impl ClusterView {
    pub(super) fn new(
        cx: &Context<'_>,
        survey: &Survey,
        fencing: &Fencing,
        disk_space: &BTreeMap<String, Disk>,
        scrub: &mut ScrubState,
    ) -> Self {
        let (hung, outliers) = (fencing.detector.lost(cx.now), fencing.outliers.fenced(&survey.topology));
        let mut usable = Topology::clone(&survey.topology);
        scrub.mark_damage(&mut usable);
        usable.servers.retain(|server, _| !hung.contains(server));
        keep_only_last_copies(&mut usable, &outliers);
        let full = mark_full_disks(&mut usable, disk_space);
        Self {
            started: survey.started,
            listed: survey.topology.clone(),
            usable: Arc::new(usable),
            outliers,
            committed_policies: cx.record.state.policies.clone(),
            restrictions: active_jobs::restrictions(cx),
            findings: hung_servers_finding(&hung).into_iter().chain(full).collect(),
            ..Self::default()
        }
    }

    /// Withdraws the finding that buckets are unwritable if hosts that are fenced for their network take the writes. The
    /// plan counts those hosts as lost, but a bucket keeps writing to them while it needs them.
    pub(super) fn count_fenced_hosts(&mut self, now: Moment, fencing: &Fencing, disk_space: &BTreeMap<String, Disk>) {
        let is_unwritable = |finding: &StorageFinding| finding.code == FindingCode::BucketUnwritable;
        let findings = &mut self.plan.report.findings;
        if self.outliers.is_empty() || !findings.iter().any(is_unwritable) {
            return;
        }
        let unable = &fencing.detector.lost(now) | &fencing.outliers.with_bad_disk(&self.listed);
        let mut able = Topology::clone(&self.listed);
        able.servers.retain(|server, _| !unable.contains(server));
        let _already_reported = mark_full_disks(&mut able, disk_space);
        if are_all_writable(&able, &rules(&self.usable, &self.policies)) {
            findings.retain(|finding| !is_unwritable(finding));
        }
    }

    /// Whether the restrictions or committed policies have changed since this view was planned.
    pub(super) fn is_superseded(&self, cx: &Context<'_>) -> bool {
        self.restrictions != active_jobs::restrictions(cx) || self.committed_policies != cx.record.state.policies
    }

    /// Whether actions may be started from this view.
    pub(super) fn is_current(&self, now: Moment) -> bool {
        !self.is_partial && !self.is_expired && now.since(self.started) < VALID_FOR
    }

    /// Marks the view as partial, so that nothing is concluded from an incomplete server list. The last critical
    /// findings stay, so that an election does not end their alerts.
    pub(super) fn carry_over(&mut self, previous: Option<&Self>, unregistered: &BTreeSet<String>) {
        self.is_partial = true;
        self.findings = vec![unregistered_finding(unregistered)];
        let Some(before) = previous.map(|it| &it.plan.report) else {
            return;
        };
        let remedy = "wait: this is checked again once all volume servers have registered";
        let critical = before.findings.iter().filter(|it| it.severity == Severity::Critical);
        let found = &mut self.plan.report;
        (found.volumes, found.fully_replicated) = (before.volumes, before.fully_replicated);
        found.findings = critical
            .map(|it| Finding::new(it.code.clone(), it.severity, it.problem.clone(), remedy.to_owned()).into())
            .collect();
    }
}

/// Plans, and drops the steps of every volume that fails the audit.
pub(super) fn audited_plan(planner_state: &mut PlannerState, input: &PlanInput<'_>) -> Plan {
    let mut plan = plan(planner_state, input);
    let violations = audit(input, &plan.due);
    if let Some((volume, violation)) = violations.first_key_value() {
        plan.due.retain(|(step, _)| !violations.contains_key(&step.volume()));
        let problem = format!(
            "the audit refused repairs of {} volumes, for example of {volume}: {violation}",
            violations.len()
        );
        let remedy = "this is a defect in Quorate; report it with the output of `quorate explain`".to_owned();
        plan.report
            .findings
            .push(Finding::new(FindingCode::RepairsRefused, Severity::Warning, problem, remedy).into());
    }
    plan
}
