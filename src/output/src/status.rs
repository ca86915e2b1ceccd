//! Prints the status of a tier as tables.

use quorate_api::BuildInfo;
use quorate_api::rest::{
    ClusterStatus, ClusterSummary, ForecastView, Health, MemberRole, NodeRoleView, NodeStateView, NodeStatus,
    PauseView, PhaseView, StatusView, SupervisorStatus,
};

use self::hosts::{NOTE, Row, print_servers};
pub use self::site::print_without;
use super::time;
use crate::{Console, Page, Tone};

mod backup;
mod engines;
mod hosts;
mod inference;
mod site;
#[cfg(test)]
mod width_test;

/// An observation older than this is highlighted as stale.
const STALE_MS: u64 = 2_000;
/// The same for routers, which report only every three seconds when there are very many.
const ROUTER_STALE_MS: u64 = 5_000;

/// The colour of a health state.
pub const fn tone(state: Health) -> Tone {
    match state {
        Health::Healthy => Tone::Good,
        Health::Degraded => Tone::Warning,
        Health::Critical | Health::Unavailable => Tone::Bad,
    }
}

/// How much of a status is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Detail {
    Hosts,
    Servers,
}

/// The overall state and the hosts, then each cluster and the supervisors.
pub fn print(console: Console, view: &StatusView) {
    let mut page = Page::new(console);
    print_tier(&mut page, view, Detail::Servers);
    console.line(page);
}

/// The overall state, the hosts and the findings. A status without hosts is printed in full.
pub fn print_short(console: Console, view: &StatusView) {
    let mut page = Page::new(console);
    print_tier(&mut page, view, Detail::Hosts);
    console.line(page);
}

fn print_tier(page: &mut Page, view: &StatusView, detail: Detail) {
    let overview = view.summarize();
    let state = overview.state.to_string().to_uppercase();
    page.line(format_args!("{state}: {}", overview.summary));
    if overview.clusters.is_empty() {
        page.line("no cluster to show: all were removed, or this token is for other clusters");
    }
    // Without a quorum the alarms come first, because the tables below look normal while writes continue.
    let without_quorum = view.clusters.iter().filter(|it| !it.quorum);
    without_quorum.for_each(|it| print_alarms(page, it));
    view.site.iter().for_each(|it| site::print_hosts(page, it));
    overview.clusters.iter().for_each(|it| print_holds(page, it));
    match view.site.as_ref().filter(|_| detail == Detail::Hosts) {
        Some(site) => {
            site::print_services(page, view);
            site::print_findings(page, view, site);
        }
        None => print_servers_of_all(page, view, &overview.supervisors),
    }
    if !view.from_leader {
        page.line(format_args!(
            "{} answered and is not the leader: this is its local view",
            view.answered_by
        ));
    }
}

fn print_servers_of_all(page: &mut Page, view: &StatusView, supervisors: &[SupervisorStatus]) {
    view.clusters.iter().for_each(|it| print_cluster(page, it));
    view.redis.iter().for_each(|it| engines::print_redis(page, it));
    view.seaweedfs.iter().for_each(|it| engines::print_seaweedfs(page, it));
    view.inference.iter().for_each(|it| inference::print(page, it));
    if let Some(status) = &view.backup {
        backup::print(page, status);
    }
    print_supervisors(page, supervisors);
    if !view.routers.is_empty() {
        let rows = view.routers.iter().map(|it| {
            let id = (it.id.clone(), Tone::Strong);
            let cells = vec![id, age_cell(it.silent_ms, ROUTER_STALE_MS), version(it.build.as_ref())];
            Row {
                name: &it.id,
                host: it.host.as_deref(),
                cells,
            }
        });
        print_servers(page, &["router", "heard", "version"], rows.collect());
    }
}

/// A cluster's pause, and its nodes in maintenance mode.
fn print_holds(page: &mut Page, cluster: &ClusterSummary) {
    let name = format!("{}/{}", cluster.engine.key(), cluster.name);
    let origin = |hold: &PauseView| {
        let until = hold.until_unix_ms.map(|at| format!(" until {}", time::moment(at)));
        let (since, until) = (time::moment(hold.at_unix_ms), until.unwrap_or_default());
        format!("by {} since {since}{until}: {}", hold.by, hold.why)
    };
    if let Some(pause) = &cluster.paused {
        let end = format!("`quorate resume --cluster {}` ends it", cluster.name);
        page.line(format_args!("{name}: PAUSED {} ({end})", origin(pause)));
    }
    for (node, hold) in &cluster.maintenance {
        page.line(format_args!("{name}: {node} in MAINTENANCE {}", origin(hold)));
    }
}

fn print_headline(page: &mut Page, cluster: &ClusterStatus) {
    // No duration here: the epoch may have been open for days, and the remarks show how long writes have been blocked.
    let since = if matches!(cluster.phase, PhaseView::Blocked | PhaseView::Unknown) {
        String::new()
    } else {
        format!(" for {}", time::span(cluster.phase_ms))
    };
    let last_known = if cluster.phase == PhaseView::Unknown {
        "last known "
    } else {
        ""
    };
    page.line(format_args!(
        "MariaDB cluster {}: epoch {} {}{since}, {last_known}primary {}",
        cluster.name,
        cluster.epoch,
        phase(cluster.phase),
        cluster.primary.as_deref().unwrap_or("none"),
    ));
}

fn print_cluster(page: &mut Page, cluster: &ClusterStatus) {
    page.line("");
    print_headline(page, cluster);
    let nodes = cluster.nodes.iter().map(|node| node_row(node, &cluster.ack_set));
    print_servers(
        page,
        &["node", "role", "state", "gtid", "lag", "seen", "version", NOTE],
        nodes.collect(),
    );
    print_routers(page, cluster);
    print_remarks(page, cluster);
}

fn print_supervisors(page: &mut Page, supervisors: &[SupervisorStatus]) {
    page.line("");
    let supervisors = supervisors.iter().map(|it| {
        let (role, tone) = member(it.role);
        let cells = vec![
            (it.id.clone(), Tone::Strong),
            (role.to_owned(), tone),
            age_cell(it.silent_ms, STALE_MS),
            (it.term.to_string(), Tone::Plain),
            version(it.build.as_ref()),
            (it.api.clone(), Tone::Plain),
        ];
        Row {
            name: &it.id,
            host: it.host.as_deref(),
            cells,
        }
    });
    print_servers(
        page,
        &["supervisor", "role", "heard", "term", "version", "api"],
        supervisors.collect(),
    );
}

fn print_routers(page: &mut Page, cluster: &ClusterStatus) {
    let routers = cluster.routers.iter().map(|it| {
        let number = |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |value| value.to_string());
        let behind = it.confirmed.is_none_or(|confirmed| confirmed < cluster.epoch);
        let cells = vec![
            (it.id.clone(), Tone::Strong),
            (number(it.confirmed), if behind { Tone::Warning } else { Tone::Good }),
            (number(it.connections), Tone::Plain),
            (number(it.waiting_connections), Tone::Plain),
            age_cell(it.silent_ms, ROUTER_STALE_MS),
            version(it.build.as_ref()),
        ];
        Row {
            name: &it.id,
            host: it.host.as_deref(),
            cells,
        }
    });
    if cluster.routers.is_empty() {
        page.line("no router is connected");
    } else {
        print_servers(
            page,
            &["router", "epoch", "connections", "held", "heard", "version"],
            routers.collect(),
        );
        let shown = u64::try_from(cluster.routers.len()).unwrap_or(u64::MAX);
        if let Some(more @ 1..) = cluster.router_count.checked_sub(shown) {
            page.line(format_args!("and {more} routers that are no further behind"));
        }
    }
}

fn print_remarks(page: &mut Page, cluster: &ClusterStatus) {
    if let Some(line) = forecast(&cluster.forecast) {
        page.line(line);
    }
    for held in &cluster.deferred_actions {
        let until = held
            .until_ms
            .map_or_else(String::new, |ms| format!(", for {} at most", time::span(ms)));
        page.line(format_args!(
            "held back: {}; waits for {}{until}",
            held.what, held.waiting_for
        ));
    }
    if cluster.quorum {
        print_alarms(page, cluster);
    }
}

fn print_alarms(page: &mut Page, cluster: &ClusterStatus) {
    for alarm in &cluster.alarms {
        page.line(format_args!("ALARM: {alarm}"));
    }
}

/// The table cell for the age of a report, highlighted from `old_ms` on.
fn age_cell(ms: Option<u64>, old_ms: u64) -> (String, Tone) {
    match ms {
        None => ("never".to_owned(), Tone::Bad),
        Some(ms) if ms < old_ms => (time::span(ms), Tone::Plain),
        Some(ms) => (format!("{} ago", time::span(ms)), Tone::Bad),
    }
}

/// Components older than 0.2.0 do not report their build, and those that are disconnected cannot.
fn version(build: Option<&BuildInfo>) -> (String, Tone) {
    match build {
        Some(build) => (build.to_string(), Tone::Plain),
        None => ("unknown".to_owned(), Tone::Warning),
    }
}

fn node_row<'a>(node: &'a NodeStatus, ack_set: &[String]) -> Row<'a> {
    let role = match node.role {
        NodeRoleView::Primary => ("primary".to_owned(), Tone::Strong),
        NodeRoleView::Replica if ack_set.contains(&node.id) => ("replica, acknowledges".to_owned(), Tone::Plain),
        NodeRoleView::Replica => ("replica".to_owned(), Tone::Warning),
        NodeRoleView::None => ("-".to_owned(), Tone::Warning),
    };
    let cells = vec![
        (node.id.clone(), Tone::Strong),
        role,
        state(node.state),
        (node.gtid.clone(), Tone::Plain),
        (node.lag_ms.map_or_else(|| "-".to_owned(), time::span), Tone::Plain),
        node.age_ms
            .map_or_else(|| ("-".to_owned(), Tone::Plain), |ms| age_cell(Some(ms), STALE_MS)),
        version(node.build.as_ref()),
        (node.note.clone(), Tone::Plain),
    ];
    Row {
        name: &node.id,
        host: node.host.as_deref(),
        cells,
    }
}

fn state(state: NodeStateView) -> (String, Tone) {
    let (text, tone) = match state {
        NodeStateView::Healthy => ("healthy", Tone::Good),
        NodeStateView::Joining => ("joining", Tone::Warning),
        NodeStateView::Lagging => ("lagging", Tone::Warning),
        NodeStateView::Stuck => ("stuck", Tone::Bad),
        NodeStateView::Down => ("down", Tone::Bad),
        NodeStateView::Silent => ("silent", Tone::Bad),
        NodeStateView::Diverged => ("diverged", Tone::Bad),
        NodeStateView::Rebuilding => ("rebuilding", Tone::Warning),
        NodeStateView::Unknown => ("unknown", Tone::Warning),
    };
    (text.to_owned(), tone)
}

const fn phase(phase: PhaseView) -> &'static str {
    match phase {
        PhaseView::Forming => "forming",
        PhaseView::Revoking => "revoking",
        PhaseView::Blocked => "BLOCKED",
        PhaseView::Unknown => "in an UNKNOWN state",
        PhaseView::Elected => "elected",
        PhaseView::Open => "open",
    }
}

const fn member(role: MemberRole) -> (&'static str, Tone) {
    match role {
        MemberRole::Leader => ("leader", Tone::Strong),
        MemberRole::Follower => ("follower", Tone::Plain),
        MemberRole::Learner => ("learner", Tone::Warning),
        MemberRole::Absent => ("absent", Tone::Bad),
        MemberRole::Unreachable => ("unreachable", Tone::Bad),
    }
}

/// Describes the failover after the loss of the primary's machine. (After a mere crash, the server may restart and
/// continue as primary.) `None` while there is no primary.
pub fn forecast(forecast: &ForecastView) -> Option<String> {
    let no_successor = if forecast.uncertain {
        "possibly no replica"
    } else {
        "no replica"
    };
    let (next, note) = (forecast.successor.as_deref().unwrap_or(no_successor), &forecast.note);
    // During a failover, "no replica takes over" would be misread as its outcome.
    forecast
        .has_primary()
        .then(|| format!("if the primary's machine were lost now: {next} takes over; {note}"))
}

/// Prints what a failover would do now.
pub fn print_forecast(console: Console, view: &ForecastView) {
    if let Some(line) = forecast(view) {
        console.line(line);
    }
}
