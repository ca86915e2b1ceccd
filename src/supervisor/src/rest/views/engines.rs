//! Status, summaries and findings of Redis and SeaweedFS clusters and of backups, from their controllers' latest
//! snapshots.

use std::collections::BTreeSet;

use quorate_api::clock::Clock;
use quorate_api::rest::{
    BackupStatus, ClusterSummary, EngineView, FindingView, Health, RedisStatus, SeaweedfsStatus, ServerView,
    SeverityView, TroubleView,
};
use quorate_model::FindingCode;
use quorate_model::redis::SLOTS;

use super::doctor::{finding, new_finding, of_maintenance};
use super::{clients, pause};
use crate::backup::BackupController;
use crate::components::Components;
use crate::engines::Engines;
use crate::rest::cluster_ref::ClusterRef;
use crate::runner::{Controller, Snapshot};

/// The API's view of the selected Redis and SeaweedFS clusters and of backups.
#[derive(Debug, Default)]
pub(in crate::rest) struct EngineClusters {
    pub(in crate::rest) redis: Vec<RedisStatus>,
    pub(in crate::rest) seaweedfs: Vec<SeaweedfsStatus>,
    pub(in crate::rest) backup: Option<BackupStatus>,
    /// Includes clusters that have no status yet.
    pub(in crate::rest) summaries: Vec<ClusterSummary>,
    pub(in crate::rest) findings: Vec<FindingView>,
}

impl EngineClusters {
    pub(in crate::rest) fn read(engines: &Engines, components: &Components, clusters: &[ClusterRef]) -> Self {
        let mut all = Self::default();
        let of = |engine| clusters.iter().filter(move |it| it.engine == engine);
        for cluster in of(EngineView::Redis) {
            let Some(handle) = engines.redis.get(&cluster.name) else {
                continue;
            };
            let snapshot = handle.snapshot();
            let status = snapshot.status.clone();
            let status = status.map(|it| with_redis_clients(it, engines, components));
            let observed = status.as_ref().map(|it| (it.into(), redis_findings(it)));
            let members = status.as_ref().map(|it| it.members.as_slice());
            all.add(cluster, &snapshot, members.unwrap_or_default(), observed);
            all.redis.extend(status);
        }
        for cluster in of(EngineView::Seaweedfs) {
            let Some(handle) = engines.seaweedfs.get(&cluster.name) else {
                continue;
            };
            let snapshot = handle.snapshot();
            let status = snapshot.status.clone();
            let status = status.map(|it| with_s3_clients(it, engines, components));
            let observed = status.as_ref().map(|it| (it.into(), seaweedfs_findings(it)));
            let members = status.as_ref().map(|it| it.members.as_slice());
            all.add(cluster, &snapshot, members.unwrap_or_default(), observed);
            all.seaweedfs.extend(status);
        }
        if let Some((cluster, handle)) = of(EngineView::Backup).next().zip(engines.backup.as_ref()) {
            all.add_backup(cluster, &handle.snapshot());
        }
        all
    }

    /// Backups affect no client, so their state is never worse than degraded.
    fn add_backup(&mut self, cluster: &ClusterRef, snapshot: &Snapshot<BackupController>) {
        let status = snapshot.status.clone().unwrap_or_default();
        let worst = status.findings.first();
        let text = worst.map_or("all clusters are restorable", |it| it.problem.as_str());
        let mut summary = ClusterSummary::new(cluster.engine, &cluster.name, text.to_owned());
        if worst.is_some_and(|it| it.severity > SeverityView::Notice) {
            summary.state = Health::Degraded;
        }
        summary.paused.clone_from(&status.paused);
        if let Some(pause) = &status.paused {
            summary.worsen(Health::Degraded, "the schedule is paused");
            self.findings.push(new_finding(
                FindingCode::Paused,
                SeverityView::Warning,
                format!("the backup schedule is paused by {}: {}", pause.by, pause.why),
                "recovery: no new backups are taken",
                "run `quorate resume --cluster backup` when the work is done",
            ));
        }
        self.findings.extend(status.findings.iter().cloned());
        self.findings.extend(snapshot.findings.iter().map(finding));
        self.summaries.push(summary);
        self.backup = Some(status);
    }

    /// Whether a member has this name or address, or is in maintenance under it.
    pub(in crate::rest) fn has_node(&self, node: &str) -> bool {
        let is_named = |member: &ServerView| member.is(node);
        self.redis.iter().flat_map(|it| &it.members).any(is_named)
            || self.seaweedfs.iter().flat_map(|it| &it.members).any(is_named)
            || self.summaries.iter().any(|it| it.maintenance.contains_key(node))
    }

    fn add<C: Controller>(
        &mut self,
        cluster: &ClusterRef,
        snapshot: &Snapshot<C>,
        members: &[ServerView],
        observed: Option<(ClusterSummary, Vec<FindingView>)>,
    ) {
        let ClusterRef { engine, name, .. } = cluster;
        let (mut summary, mut findings) = observed.unwrap_or_else(|| unobserved(cluster));
        summary.paused = snapshot.record.paused.as_ref().map(pause);
        if let Some(pause) = &snapshot.record.paused {
            summary.worsen(Health::Degraded, "automatic actions are paused");
            findings.push(new_finding(
                FindingCode::Paused,
                SeverityView::Warning,
                format!("automatic actions are paused by {}: {}", pause.by, pause.why),
                "availability: failures are not repaired",
                &format!("run `quorate resume --cluster {name}` when the work is done"),
            ));
        }
        for (node, maintenance) in &snapshot.record.maintenance {
            let node = members.iter().find(|it| it.is(node)).map_or(node, |it| &it.name);
            let maintenance = pause(maintenance);
            findings.push(of_maintenance(node, &maintenance));
            summary.maintenance.insert(node.clone(), maintenance);
        }
        let product = if *engine == EngineView::Redis {
            "Redis Cluster"
        } else {
            "SeaweedFS"
        };
        for finding in &mut findings {
            finding.problem = format!("{product} {name}: {}", finding.problem);
        }
        self.findings.extend(findings);
        self.findings.extend(snapshot.findings.iter().map(finding));
        self.summaries.push(summary);
    }
}

/// Adds the members' hosts, and the routers' reports of failing requests.
fn with_redis_clients(mut status: RedisStatus, engines: &Engines, components: &Components) -> RedisStatus {
    components.annotate_redis(&mut status);
    let seeds = engines.redis_config.get(&status.name).into_iter();
    let members = status.members.iter().map(|it| &it.address);
    let addresses = seeds.flat_map(|it| &it.nodes).chain(members);
    let addresses = addresses.map(String::as_str).collect();
    let mut reports = engines.clients.during_fault(EngineView::Redis, Clock.now());
    reports.retain(|it| it.is_about(&addresses));
    clients::add_finding(&mut status.findings, &reports, &status.members, components);
    status
}

/// Adds the routers' reports of failing requests. The supervisors do not know gateways that run without an agent, so
/// the only cluster gets all reports.
fn with_s3_clients(mut status: SeaweedfsStatus, engines: &Engines, components: &Components) -> SeaweedfsStatus {
    let addresses: BTreeSet<&str> = status.members.iter().map(|it| it.address.as_str()).collect();
    let mut reports = engines.clients.during_fault(EngineView::Seaweedfs, Clock.now());
    let is_only = engines.seaweedfs.len() == 1;
    reports.retain(|it| is_only || it.is_about(&addresses));
    clients::add_finding(&mut status.findings, &reports, &status.members, components);
    status
}

fn unobserved(cluster: &ClusterRef) -> (ClusterSummary, Vec<FindingView>) {
    let problem = "this supervisor has not completed its first poll";
    let mut summary = ClusterSummary::new(cluster.engine, &cluster.name, String::new());
    summary.worsen(Health::Degraded, problem);
    let finding = new_finding(
        FindingCode::ClusterUnobserved,
        SeverityView::Warning,
        problem.to_owned(),
        "unknown until the cluster has been polled",
        "wait a few seconds; if it persists, see the supervisor's log",
    );
    (summary, vec![finding])
}

fn redis_findings(cluster: &RedisStatus) -> Vec<FindingView> {
    let impact = if cluster.vitals.writes_blocked || cluster.served < u32::from(SLOTS) {
        "availability: some keys cannot be read or written"
    } else {
        "availability: the next failure may lose keys"
    };
    with_impact(&cluster.findings, impact).collect()
}

fn seaweedfs_findings(cluster: &SeaweedfsStatus) -> Vec<FindingView> {
    let impact = if cluster.volumes.is_none() || cluster.vitals.writes_blocked {
        "availability: writes fail"
    } else if cluster
        .findings
        .iter()
        .any(|problem| problem.code == FindingCode::VolumesLost)
    {
        "durability: some objects cannot be read"
    } else {
        "availability: the next failure may lose objects or stop writes"
    };
    let advisories = with_impact(
        &cluster.advisories,
        "limited to the requests or failures that the problem names",
    );
    with_impact(&cluster.findings, impact).chain(advisories).collect()
}

fn with_impact(problems: &[TroubleView], impact: &str) -> impl Iterator<Item = FindingView> {
    problems.iter().map(move |it| {
        let impact = match it.code {
            FindingCode::ClientsFailing => "availability: some requests fail or are slow",
            _ => impact,
        };
        new_finding(it.code.clone(), it.severity, it.problem.clone(), impact, &it.repair)
    })
}
