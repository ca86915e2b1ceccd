//! The status for the API. It is assembled once per survey.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::rest::{
    HeldBackView, SeaweedfsStatus, ServerRole, ServerView, SeverityView, StorageLossView, TroubleView, VolumeServerView,
};
use quorate_model::seaweedfs::{FilerConfig, KnownServers, Step, StorageFinding};
use quorate_model::{Finding, FindingCode};
use quorate_model::{Moment, Severity};
use quorate_planner::seaweedfs::{WaitReason, compliance, outlooks, policy_gaps};

use super::frontends::FrontendHealth;
use super::journal::{EventRecorder, summarize_steps};
use super::policies::PolicySync;
use super::repairs::{Repairs, millis, permission};
use super::server_list::maintenance_key;
use super::survey::ClusterView;
use super::waits::{describe_lock_error, describe_wait};
use super::{Context, policy_view, versions};

/// Steps shown per finding.
const STEPS_SHOWN: usize = 8;
/// Findings that mean failing uploads when they are critical.
const BLOCKING: [FindingCode; 8] = [
    FindingCode::MastersUnheard,
    FindingCode::ServersUnheard,
    FindingCode::FilersNone,
    FindingCode::FilersHang,
    FindingCode::FilersNames,
    FindingCode::GatewaysNone,
    FindingCode::GatewaysHang,
    FindingCode::BucketUnwritable,
];

type Waiting = (Step, WaitReason, Option<Duration>);

#[derive(Debug, Default)]
pub(super) struct StatusCache {
    status: Option<SeaweedfsStatus>,
    at: Moment,
}

impl StatusCache {
    pub(super) fn findings(&self) -> &[TroubleView] {
        self.status.as_ref().map_or(&[], |status| &status.findings)
    }

    pub(super) fn maintenance_key<'a>(&'a self, address: &str, known_servers: &'a KnownServers) -> Option<&'a str> {
        let server = self.status.as_ref()?.members.iter().find(|it| it.address == address)?;
        Some(maintenance_key(known_servers, server))
    }

    pub(super) fn current(
        &self,
        cx: &Context<'_>,
        repairs: &Repairs,
        events: &EventRecorder,
        known_servers: &KnownServers,
    ) -> Option<SeaweedfsStatus> {
        let mut status = self.status.clone()?;
        status.automatic = !cx.record.spec.manual;
        status.running = repairs.views(cx.now);
        status.repairs = events.repairs.iter().cloned().collect();
        status.incidents = events.incidents.iter().cloned().collect();
        for server in &mut status.members {
            server.maintenance = cx
                .record
                .maintenance
                .contains_key(maintenance_key(known_servers, server));
        }
        Some(status)
    }

    pub(super) fn without_masters(&mut self, cx: &Context<'_>, problem: String, members: Vec<ServerView>) {
        let finding = TroubleView {
            code: FindingCode::MastersUnheard,
            severity: SeverityView::Critical,
            problem,
            repair: "start the masters; two of three must reach each other. If they run, compare `tls` with their security.toml".to_owned(),
        };
        let (policies, advisories) = self
            .status
            .as_ref()
            .map(|it| (it.policies.clone(), it.advisories.clone()))
            .unwrap_or_default();
        self.replace(
            cx,
            SeaweedfsStatus {
                findings: vec![finding],
                members,
                policies,
                advisories,
                ..SeaweedfsStatus::default()
            },
        );
    }

    pub(super) fn update_from_survey(
        &mut self,
        cx: &Context<'_>,
        view: &ClusterView,
        repairs: &Repairs,
        sync: &PolicySync,
        frontends: &FrontendHealth,
        members: Vec<ServerView>,
    ) {
        let plan = &view.plan;
        let gaps = sync
            .config()
            .into_iter()
            .flat_map(|config| policy_gaps(&view.policies, config))
            .chain(frontends.gateway_version.and_then(versions::finding))
            .chain(unsynced(cx));
        let (notices, gaps): (Vec<StorageFinding>, Vec<StorageFinding>) = gaps
            .map(StorageFinding::from)
            .partition(|it| it.severity == Severity::Notice);
        let mut findings: Vec<&StorageFinding> =
            plan.report.findings.iter().chain(&view.findings).chain(&gaps).collect();
        // The first finding is the cause that the headline and the report on availability give for blocked uploads.
        findings.sort_by_key(|it| {
            Reverse((
                it.severity,
                it.severity == Severity::Critical && BLOCKING.contains(&it.code),
            ))
        });
        // A new leader knows the buckets' policies before it has read a filer, but neither their rules nor the default policy's target.
        let empty_config = FilerConfig::default();
        let policies = compliance(&view.usable, &view.policies, sync.config().unwrap_or(&empty_config));
        let is_complete = cx.record.state.is_imported && sync.config().is_some();
        let first_pending = cx.record.state.pending_edits.values().map(|(index, _)| *index).min();
        let applied = first_pending.map_or(cx.record.index, |index| index.saturating_sub(1));
        let status = SeaweedfsStatus {
            servers: saturating_u32(view.usable.servers.len()),
            volumes: Some([
                saturating_u32(plan.report.volumes),
                saturating_u32(plan.report.fully_replicated),
            ]),
            volume_servers: servers(view, &members),
            findings: findings
                .into_iter()
                .map(finding_view)
                .chain(failing(&plan.waiting))
                .collect(),
            advisories: frontends
                .gateway_version
                .and_then(versions::advisory)
                .into_iter()
                .chain(notices.iter().map(finding_view))
                .collect(),
            deferred_actions: waiting_views(&plan.waiting)
                .into_iter()
                .chain(queued(cx, view, repairs))
                .collect(),
            policies: policies.iter().map(policy_view).collect(),
            policy_index: if is_complete { applied } else { 0 },
            members,
            ..SeaweedfsStatus::default()
        };
        self.replace(cx, status);
    }

    fn replace(&mut self, cx: &Context<'_>, mut status: SeaweedfsStatus) {
        let before = self.status.as_ref().map(|it| it.vitals).unwrap_or_default();
        let blocks = |it: &TroubleView| it.severity == SeverityView::Critical && BLOCKING.contains(&it.code);
        status.vitals.writes_blocked = status.findings.iter().any(blocks);
        status.vitals.write_gap_ms = before.write_gap_ms
            + if before.writes_blocked {
                millis(cx.now.since(self.at))
            } else {
                0
            };
        status.vitals.lag = status
            .volumes
            .map(|[all, complete]| all.saturating_sub(complete).into());
        (status.name, status.at_unix_ms) = (cx.name.to_owned(), cx.unix.0);
        (self.status, self.at) = (Some(status), cx.now);
    }
}

/// Describes the steps that are due but not running.
fn queued(cx: &Context<'_>, view: &ClusterView, repairs: &Repairs) -> impl Iterator<Item = HeldBackView> {
    let is_permitted = permission(cx, view);
    let (permitted, forbidden): (Vec<&Step>, Vec<&Step>) = view
        .plan
        .due
        .iter()
        .map(|(step, _)| step)
        .partition(|step| is_permitted(step));
    let operator = if cx.record.paused.is_some() {
        "`quorate resume`"
    } else {
        "an operator: `quorate storage repair` (repair: manual)"
    };
    let running = repairs.is_running().then(|| "the running repairs".to_owned());
    let blocker = repairs.lock_error.as_ref().map(describe_lock_error).or(running);
    waiting_view(&forbidden, operator.to_owned(), None)
        .into_iter()
        .chain(blocker.and_then(|it| waiting_view(&permitted, it, None)))
}

fn servers(view: &ClusterView, members: &[ServerView]) -> Vec<VolumeServerView> {
    let members = members.iter().filter(|it| it.role == ServerRole::Volume);
    let hosts = BTreeMap::from_iter(members.map(|it| (it.address.as_str(), it.host.as_str())));
    let outlooks = (!view.is_partial).then(|| outlooks(&view.usable, &view.policies, &hosts));
    let without_host = |address: &str| {
        let outlook = outlooks.as_ref()?.get(hosts.get(address)?)?;
        Some(StorageLossView {
            unreadable: outlook.unreadable,
            unreplicated: outlook.unreplicated,
            unwritable: outlook.unwritable,
            lacks_servers: outlook.lacks_servers,
        })
    };
    let views = view.listed.servers.iter().map(|(address, server)| {
        let usable = view.usable.servers.get(address);
        let only = server
            .volumes
            .keys()
            .filter(|id| view.usable.copies(**id).all(|(at, _, _)| at == address));
        VolumeServerView {
            address: address.clone(),
            rack: format!("{}/{}", server.place.center, server.place.rack),
            is_responsive: usable.is_some(),
            volumes: saturating_u32(server.volumes.len()),
            only_copies: saturating_u32(only.count()),
            free: usable.map_or(0, |server| server.free),
            without_host: without_host(address),
        }
    });
    views.collect()
}

/// Describes the waiting steps, one line per reason.
fn waiting_views(waiting: &[Waiting]) -> Vec<HeldBackView> {
    let mut reasons: BTreeMap<&WaitReason, (Vec<&Step>, Option<Duration>)> = BTreeMap::new();
    for (step, wait, left) in waiting {
        let (steps, longest) = reasons.entry(wait).or_default();
        steps.push(step);
        *longest = (*longest).max(*left);
    }
    let lines = reasons
        .into_iter()
        .take(STEPS_SHOWN)
        .filter_map(|(wait, (steps, left))| waiting_view(&steps, describe_wait(wait), left));
    lines.collect()
}

fn waiting_view(steps: &[&Step], waiting_for: String, left: Option<Duration>) -> Option<HeldBackView> {
    (!steps.is_empty()).then(|| HeldBackView {
        what: summarize_steps(steps, 1).join(", "),
        waiting_for,
        until_ms: left.map(millis),
    })
}

/// The finding for repairs that fail repeatedly. A single failure is normal while servers join or leave.
fn failing(waiting: &[Waiting]) -> Option<TroubleView> {
    let mut repeated = waiting.iter().filter_map(|(step, wait, _)| match wait {
        WaitReason::Failed { why, is_repeated: true } => Some((step, why)),
        _ => None,
    });
    let (step, why) = repeated.next()?;
    Some(TroubleView {
        code: FindingCode::RepairsFailing,
        severity: SeverityView::Warning,
        problem: format!(
            "{} repairs fail repeatedly, for example `{step}`: {why}",
            1 + repeated.count()
        ),
        repair:
            "see the logs of these servers; each is tried again within ten minutes, or now by `quorate storage repair`"
                .to_owned(),
    })
}

fn finding_view(finding: &StorageFinding) -> TroubleView {
    let mut lines = summarize_steps(&finding.steps, STEPS_SHOWN);
    lines.extend(Some(finding.remedy.clone()).filter(|remedy| !remedy.is_empty()));
    TroubleView {
        code: finding.code.clone(),
        severity: finding.severity.into(),
        problem: finding.problem.clone(),
        repair: lines.join("; "),
    }
}

fn saturating_u32(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

fn unsynced(cx: &Context<'_>) -> Option<Finding> {
    let (node, reason) = cx
        .agents
        .iter()
        .find_map(|(node, agent)| Some((node, agent.report.unsynced.as_ref()?)))?;
    let problem = format!(
        "{node} cannot make writes synchronous in {reason}. A power cut of all copies loses the last second of uploads"
    );
    let remedy = "use ext4 or XFS, or mount the directory with `sync`, and restart the agent. `--fsync-interval 1` accepts the risk";
    Some(Finding::new(
        FindingCode::ServersUnsynced,
        Severity::Critical,
        problem,
        remedy.to_owned(),
    ))
}
