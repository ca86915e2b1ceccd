//! Assembles the status, for the API and for the supervisor's own monitor.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::clock::Clock;
use quorate_api::rest::{FindingView, Health, Service, StatusView};
use quorate_model::NodeId;
use quorate_planner::mariadb::outlook;

use super::api::Api;
use super::error::ApiError;
use super::keys::ClusterAccess;
use super::views::{self, EngineClusters};
use crate::site::{self, SqlOutlooks};

/// The number of network faults in the summary of `status`. `doctor` lists all.
const NETWORK_CAUSES_MAX: usize = 3;

/// The clusters that a status shows; none means all.
struct Visible(Option<BTreeSet<String>>);

impl ClusterAccess for Visible {
    fn may_see(&self, cluster: &str) -> bool {
        self.0.as_ref().is_none_or(|clusters| clusters.contains(cluster))
    }

    fn is_restricted(&self) -> bool {
        self.0.is_some()
    }
}

/// The status of these clusters, or else of everything. It has no `site` yet.
pub(super) async fn status(api: &Api, clusters: Option<BTreeSet<String>>) -> Result<StatusView, ApiError> {
    let visible = Visible(clusters);
    let engines = EngineClusters::read(&api.engines, &api.components, &api.visible(&visible));
    let (group, is_restricted) = (api.group(), visible.is_restricted());
    let status =
        api.inspect_all(move |controllers, now| views::status(controllers, now, &group, |name| visible.may_see(name)));
    let (mut status, group) = status.await?;
    status.inference.take_if(|_| is_restricted);
    let mut status = views::with_overview(api.certificates.with_alarms(status), engines, &group);
    if let Some(overview) = status.overview.as_mut().filter(|_| !is_restricted) {
        for warning in network_warnings(api).iter().take(NETWORK_CAUSES_MAX) {
            overview.add_cause(Health::Degraded, &warning.problem);
        }
    }
    api.components.annotate(&mut status, &api.tier_id);
    Ok(status)
}

/// Adds the hosts, with the forecast for the loss of each.
pub(super) async fn add_site(api: &Api, status: &mut StatusView) -> Result<(), ApiError> {
    let hosts = site::hosts(status);
    let mut nodes: BTreeMap<String, BTreeMap<String, BTreeSet<NodeId>>> = BTreeMap::new();
    for host in &hosts {
        let of_host = nodes.entry(host.name.clone()).or_default();
        for server in host.servers.iter().filter(|it| it.service == Service::Sql) {
            let of_cluster = of_host.entry(server.cluster.clone()).or_default();
            of_cluster.insert(NodeId::new(&server.name));
        }
    }
    let outlooks = api.inspect_all(move |controllers, now| {
        let (mut outlooks, none) = (SqlOutlooks::new(), BTreeSet::new());
        for machine in controllers.machines() {
            let cluster = &machine.settings().spec.name;
            for (host, nodes) in &nodes {
                let lost = nodes.get(cluster).unwrap_or(&none);
                let found = outlook(machine.state(), machine.observations(), now, lost);
                outlooks.extend(found.map(|it| ((cluster.clone(), host.clone()), it)));
            }
        }
        outlooks
    });
    site::add(status, hosts, &outlooks.await?);
    if let Some(site) = &mut status.site {
        site.pending_restarts = api.components.pending_restarts();
        site.rotations = api.components.rotations();
    }
    if let Some((overview, notice)) = status.overview.as_mut().zip(clock_notices(api).first()) {
        overview.summary = format!("{}; {}", overview.summary, notice.problem);
    }
    Ok(())
}

pub(super) fn network_warnings(api: &Api) -> Vec<FindingView> {
    api.engines.network.findings(&api.components, Clock.now())
}

pub(super) fn script_notices(api: &Api) -> Vec<FindingView> {
    let routers = api.components.routers_with_unguarded_scripts();
    let finding = routers.split_first().map(|(first, others)| FindingView {
        code: quorate_model::FindingCode::RouterScripts,
        severity: quorate_api::rest::SeverityView::Notice,
        problem: match others.len() {
            0 => format!("a client of router {first} has run a Redis script that declares no keys"),
            count => format!("clients of router {first} and {count} more have run Redis scripts that declare no keys"),
        },
        lost_guarantee:
            "data: such a script sees only one master's keys, so it can report success after doing part of its work"
                .to_owned(),
        remedy: "set `keyless_scripts: guard` in the section `redis`, which refuses those that use keys \
                 (docs/redis-router.md#scripts-without-keys)"
            .to_owned(),
    });
    Vec::from_iter(finding)
}

pub(super) fn clock_notices(api: &Api) -> Vec<FindingView> {
    api.engines.clocks.findings(&api.components, Clock.now(), Clock.unix())
}
