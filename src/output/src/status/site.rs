//! The short status: one row per host, one line per service, and the findings.

use std::collections::BTreeSet;

use quorate_api::rest::{
    FindingView, HostState, HostView, HostedRole, NodeStateView, Outcome, Service, SeverityView, SiteView, StatusView,
};
use quorate_api::rotation::RotationStage;

use super::{print_alarms, state};
use crate::{Page, Tone};

/// The titles of the columns. The last has all other services.
const COLUMNS: [(&str, Option<Service>); 5] = [
    ("supervisor", Some(Service::Supervision)),
    ("SQL", Some(Service::Sql)),
    ("Redis", Some(Service::Redis)),
    ("S3", Some(Service::S3)),
    ("other", None),
];

pub(super) fn print_hosts(page: &mut Page, site: &SiteView) {
    let is_used = |(_, column): &(&str, _)| site.hosts.iter().any(|host| !roles(host, *column).is_empty());
    let columns = Vec::from_iter(COLUMNS.into_iter().filter(is_used));
    let rows = site.hosts.iter().map(|host| {
        let tone = match host.state {
            HostState::Healthy => Tone::Good,
            HostState::Degraded | HostState::Maintenance => Tone::Warning,
            HostState::Down => Tone::Bad,
        };
        let cells = columns.iter().map(|(_, column)| (roles(host, *column), Tone::Plain));
        let first = [(host.name.clone(), Tone::Strong), (host.state.to_string(), tone)];
        first.into_iter().chain(cells).collect()
    });
    let header = Vec::from_iter(["host", "state"].into_iter().chain(columns.iter().map(|it| it.0)));
    page.table(&header, rows.collect());
    page.line(format_args!("The site {}.", site.survival));
    for line in &site.single_points {
        page.line(format_args!("notice: {line}"));
    }
    for of_host in site.pending_restarts.chunk_by(|a, b| a.host == b.host) {
        let names = of_host.iter().map(|it| it.unit.as_ref().unwrap_or(&it.name));
        let names = Vec::from_iter(names.map(|it| it.trim_end_matches(".service"))).join(", ");
        let host = of_host[0].host.as_ref().map(|host| format!(" on {host}"));
        page.line(format_args!("restart pending{}: {names}", host.unwrap_or_default()));
    }
    rotations(page, site);
}

fn rotations(page: &mut Page, site: &SiteView) {
    for (stage, advice) in [
        (
            RotationStage::Preparing,
            "the new value does not work everywhere yet; wait for `quorate secrets rotate DIR NAME`, or repeat it",
        ),
        (
            RotationStage::Switching,
            "the old value still works; end it with `quorate secrets rotate DIR NAME --finish`",
        ),
        (
            RotationStage::Revoking,
            "some servers may still accept the old value; wait for `quorate secrets rotate DIR NAME --finish`, or repeat it",
        ),
    ] {
        let found = Vec::from_iter(site.rotations.iter().filter(|it| it.rotation.stage == stage));
        if !found.is_empty() {
            let names = Vec::from_iter(found.iter().map(|it| it.rotation.name.as_str())).join(", ");
            page.line(format_args!("unfinished rotation of {names}: {advice}"));
        }
    }
}

/// The host's roles in one column. Nearly every host has a router, so that is shown only where there is nothing else.
fn roles(host: &HostView, column: Option<Service>) -> String {
    let has_servers = host.servers.iter().any(|it| it.service <= Service::S3);
    let shown = host.servers.iter().filter(|it| match column {
        Some(service) => it.service == service,
        None => it.service > Service::S3 && !(has_servers && it.role == HostedRole::Router),
    });
    let mut roles = Vec::from_iter(shown.map(|it| it.role));
    roles.sort_unstable();
    let counted = roles.chunk_by(PartialEq::eq).map(|same| match same {
        [role] => role.to_string(),
        _ => format!("{} {}s", same.len(), same[0]),
    });
    Vec::from_iter(counted).join(", ")
}

pub(super) fn print_services(page: &mut Page, view: &StatusView) {
    for cluster in view.overview.iter().flat_map(|it| &it.clusters) {
        let title = cluster.engine.title(&cluster.name);
        page.line(format_args!("{title}: {}, {}", cluster.state, cluster.summary));
    }
    if let Some(inference) = &view.inference {
        page.line(format_args!("Inference: {}, {}", inference.state, inference.summary));
    }
}

/// Prints what needs attention, except for what a host that is down explains.
pub(super) fn print_findings(page: &mut Page, view: &StatusView, site: &SiteView) {
    let of_engines =
        (view.redis.iter().flat_map(|it| &it.findings)).chain(view.seaweedfs.iter().flat_map(|it| &it.findings));
    let of_engines = of_engines.map(|it| (&it.code, it.severity, &it.problem, &it.repair));
    let others =
        (view.inference.iter().flat_map(|it| &it.findings)).chain(view.backup.iter().flat_map(|it| &it.findings));
    let findings = site
        .failure
        .iter()
        .map(parts)
        .chain(of_engines)
        .chain(others.map(parts));
    let mut printed = BTreeSet::new();
    for (code, severity, problem, remedy) in findings {
        if severity > SeverityView::Notice && !site.consequences.contains(code) && printed.insert(problem) {
            page.line(format_args!("{problem} ({code}): {remedy}"));
        }
    }
    let with_quorum = view.clusters.iter().filter(|it| it.quorum);
    with_quorum.for_each(|cluster| print_alarms(page, cluster));
    let nodes = || {
        view.clusters
            .iter()
            .flat_map(|it| it.nodes.iter().map(move |node| (&it.name, node)))
    };
    for host in site.hosts.iter().filter(|it| it.state == HostState::Degraded) {
        let unhealthy = host.servers.iter().filter(|it| it.state != NodeStateView::Healthy);
        for server in unhealthy.filter(|it| it.role != HostedRole::Router) {
            let node = nodes().find(|(cluster, it)| **cluster == server.cluster && it.id == server.name);
            let note = node.map(|(_, it)| format!(": {}", it.note)).unwrap_or_default();
            let (name, role, state) = (&server.name, server.role, state(server.state).0);
            page.line(format_args!("{role} {name} on {} is {state}{note}", host.name));
        }
    }
}

const fn parts(it: &FindingView) -> (&quorate_model::FindingCode, SeverityView, &String, &String) {
    (&it.code, it.severity, &it.problem, &it.remedy)
}

/// Adds what each service would do without the host.
pub fn print_without(page: &mut Page, host: &HostView) {
    let rows = host.forecast.iter().map(|it| {
        let tone = match it.outcome {
            Outcome::Continues => Tone::Good,
            Outcome::SinglePoint | Outcome::Unknown => Tone::Warning,
            Outcome::Stops => Tone::Bad,
        };
        let successors = (!it.successors.is_empty()).then(|| format!("taken over by {}", it.successors.join(", ")));
        let note = successors
            .into_iter()
            .chain((!it.note.is_empty()).then(|| it.note.clone()));
        vec![
            (
                format!("{} {}", it.service, it.cluster).trim_end().to_owned(),
                Tone::Strong,
            ),
            (it.outcome.to_string(), tone),
            (Vec::from_iter(note).join("; "), Tone::Plain),
            (it.at_risk.as_deref().unwrap_or("nothing").to_owned(), Tone::Plain),
        ]
    });
    page.table(&["service", "outcome", "how or why", "could be lost"], rows.collect());
}
