//! Describes a site by its hosts: which are down, what clients lose, and which hosts it cannot lose.

use std::collections::BTreeSet;

use quorate_api::rest::{
    EngineView, FindingView, Health, HostState, HostView, HostedRole, NodeStateView, Outcome, Overview, Service,
    SeverityView, SiteView, StatusView,
};
use quorate_model::FindingCode;

/// The findings that the loss of a host causes.
const CONSEQUENCES: [FindingCode; 31] = [
    FindingCode::AgentUnheard,
    FindingCode::BucketFewerCopies,
    FindingCode::DoorUnreachable,
    FindingCode::FilersHang,
    FindingCode::FilersOne,
    FindingCode::GatewaysHang,
    FindingCode::GatewaysOne,
    FindingCode::InferencePodDown,
    FindingCode::MasterAlone,
    FindingCode::MasterDead,
    FindingCode::MasterQuiet,
    FindingCode::MastersHang,
    FindingCode::MastersNew,
    FindingCode::MastersUnheard,
    FindingCode::NetworkLoss,
    FindingCode::NoSuccessor,
    FindingCode::NodeDown,
    FindingCode::NodeSilent,
    FindingCode::NodeUnknown,
    FindingCode::ReplicaCut,
    FindingCode::RouterAway,
    FindingCode::RouterStale,
    FindingCode::RouterUnconfirmed,
    FindingCode::ServersGone,
    FindingCode::ServersHang,
    FindingCode::ServersRoom,
    FindingCode::SupervisorMissing,
    FindingCode::SupervisorNoVote,
    FindingCode::ViewPartial,
    FindingCode::VolumesBelowPolicy,
    FindingCode::VolumesCopies,
];
/// The hosts that one sentence names; the others are counted.
const NAMED_MAX: usize = 4;

/// Fills in the site's texts. If a host is down, or one cannot be lost, the overall state says so.
pub(super) fn describe(site: &mut SiteView, status: &mut StatusView) {
    let stopped = |host: &HostView, outcome| {
        let services = host.forecast.iter().filter(|it| it.outcome == outcome);
        BTreeSet::from_iter(services.map(|it| it.service))
    };
    let running = || site.hosts.iter().filter(|it| it.state != HostState::Down);
    for host in running() {
        let services = stopped(host, Outcome::SinglePoint);
        if !services.is_empty() {
            let line = format!("{} is a single point of failure for {}", host.name, list(services));
            site.single_points.push(line);
        }
    }
    let needed = Vec::from_iter(running().filter(|it| !stopped(it, Outcome::Stops).is_empty()));
    site.survival = if !needed.is_empty() {
        let services = BTreeSet::from_iter(needed.iter().flat_map(|it| stopped(it, Outcome::Stops)));
        let hosts = join(needed.iter().map(|it| &it.name), "or");
        format!("cannot lose {hosts}: {} would stop", list(services))
    } else if running().any(|it| !stopped(it, Outcome::Unknown).is_empty()) {
        "cannot be assessed for the loss of a host until all services work".to_owned()
    } else if site.single_points.is_empty() {
        "survives the loss of any one host".to_owned()
    } else {
        "survives the loss of any one host, apart from its single points".to_owned()
    };
    let losses = losses(status);
    let Some(overview) = &mut status.overview else { return };
    if let Some(cause) = host_cause(&site.hosts) {
        overview.state = overview.state.max(Health::Degraded);
        overview.summary = summary(overview, &losses, &cause, &site.hosts);
        site.failure = Some(failure(cause));
        site.consequences = CONSEQUENCES.into();
    } else if !needed.is_empty() && overview.state == Health::Healthy {
        overview.add_cause(Health::Degraded, &format!("the site {}", site.survival));
    }
}

/// The hosts that are down. One silent process says nothing about its machine, and neither do routers, which end with
/// their applications.
pub(crate) fn down_hosts(hosts: &[HostView]) -> impl Iterator<Item = &HostView> {
    hosts.iter().filter(|host| {
        let has_server = host.servers.iter().any(|it| it.role != HostedRole::Router);
        host.state == HostState::Down && host.servers.len() > 1 && has_server
    })
}

/// Names the hosts that are down, if there are any.
pub(crate) fn host_cause(hosts: &[HostView]) -> Option<String> {
    let down = Vec::from_iter(down_hosts(hosts));
    let verb = if down.len() == 1 { "is" } else { "are" };
    let is_planned = |host: &&HostView| host.servers.iter().any(|it| it.maintenance);
    let why = if down.iter().all(is_planned) {
        " for maintenance"
    } else {
        ""
    };
    (!down.is_empty()).then(|| format!("{} {verb} down{why}", list(down.iter().map(|it| &it.name))))
}

/// The services whose requests fail or wait.
fn losses(status: &StatusView) -> BTreeSet<Service> {
    let clusters = status.overview.iter().flat_map(|it| &it.clusters);
    let unavailable = Vec::from_iter(
        clusters
            .filter(|it| it.state == Health::Unavailable)
            .map(|it| it.engine),
    );
    let reported = status.redis.iter().map(|it| (EngineView::Redis, &it.findings));
    let reported = reported.chain(status.seaweedfs.iter().map(|it| (EngineView::Seaweedfs, &it.findings)));
    let failing = reported.filter(|(_, findings)| findings.iter().any(|it| it.code == FindingCode::ClientsFailing));
    let engines = BTreeSet::from_iter(failing.map(|(engine, _)| engine).chain(unavailable));
    let has_no_inference = status
        .inference
        .as_ref()
        .is_some_and(|it| it.state == Health::Unavailable);
    let is_lost = |service: &Service| service.engine().map_or(has_no_inference, |it| engines.contains(&it));
    Service::FOR_CLIENTS.into_iter().filter(is_lost).collect()
}

fn summary(overview: &Overview, losses: &BTreeSet<Service>, cause: &str, hosts: &[HostView]) -> String {
    let mut parts = if losses.is_empty() {
        vec![cause.to_owned(), "all services continue".to_owned()]
    } else {
        vec![format!("{} requests fail or wait, because {cause}", list(losses))]
    };
    parts.extend((!overview.quorum).then(|| "the supervisors have no quorum".to_owned()));
    let degraded = hosts.iter().filter(|it| it.state == HostState::Degraded);
    parts.extend(degraded.take(NAMED_MAX).map(|host| {
        let unhealthy = host.servers.iter().filter(|it| it.state != NodeStateView::Healthy);
        let services = BTreeSet::from_iter(unhealthy.map(|it| it.service));
        format!("{} has a problem with {}", host.name, list(services))
    }));
    parts.join("; ")
}

fn failure(problem: String) -> FindingView {
    FindingView {
        code: FindingCode::HostDown,
        severity: SeverityView::Warning,
        problem,
        lost_guarantee: "availability: the loss of another host may stop services".to_owned(),
        remedy: "check its power and network; its servers rejoin by themselves. If it is gone for good, see \
                 \"Replace a dead machine\" in docs/machines.md"
            .to_owned(),
    }
}

fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    join(items, "and")
}

fn join(items: impl IntoIterator<Item = impl ToString>, conjunction: &str) -> String {
    let mut items = Vec::from_iter(items.into_iter().map(|it| it.to_string()));
    if items.len() > NAMED_MAX + 1 {
        let more = items.split_off(NAMED_MAX).len();
        items.push(format!("{more} more"));
    }
    match items.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} {conjunction} {last}", others.join(", ")),
        _ => items.concat(),
    }
}
