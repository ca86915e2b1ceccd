//! `status`: who leads, who replicates, who supervises.

use quorate_api::BuildInfo;
use quorate_api::rest::{
    ClusterStatus, MemberRole, NodeRoleView, NodeStateView, NodeStatus, PhaseView, RedisStatus, RepairView,
    SeaweedfsStatus, SeverityView, StatusView, TroubleView,
};

use quorate_model::redis::SLOTS;

use super::connect::{client, problem};
use super::explain::print_forecast;
use super::global::Global;
use super::time;
use crate::output::{Console, Exit, Tone, table};

/// What was seen longer ago than this may have changed since.
const OLD_MS: u64 = 2_000;
/// The same for routers: one of very many speaks every three seconds.
const ROUTER_OLD_MS: u64 = 5_000;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct StatusOptions {
    /// Ask again every second until Ctrl-C
    #[arg(long)]
    watch: bool,
}

pub(super) async fn run(console: Console, global: &Global, options: StatusOptions) -> anyhow::Result<Exit> {
    let client = client(global)?;
    loop {
        let view = client.status().await.map_err(problem)?;
        if console.json {
            if options.watch {
                console.record(&view)?;
            } else {
                console.document(&view)?;
            }
        } else {
            print(console, &view);
        }
        if !options.watch {
            return Ok(health(&view));
        }
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
}

/// Healthy, degraded, blocked, or without the supervisors that could do anything about it.
fn health(view: &StatusView) -> Exit {
    let blocked = |cluster: &ClusterStatus| matches!(cluster.phase, PhaseView::Blocked | PhaseView::Unknown);
    let healthy = |cluster: &ClusterStatus| {
        cluster.phase == PhaseView::Open
            && cluster.alarms.is_empty()
            // Nobody takes over from a primary that dies now.
            && cluster.paused.is_none()
            // Of fewer than three nodes that is never expected.
            && (cluster.forecast.successor.is_some() || cluster.nodes.len() < 3)
            && cluster.nodes.iter().all(|node| node.state == NodeStateView::Healthy)
            && cluster
                .supervisors
                .iter()
                .all(|it| it.role.votes())
    };
    if view.clusters.iter().any(|cluster| !cluster.quorum) {
        Exit::NoQuorum
    } else if view.clusters.iter().any(blocked) {
        Exit::Refused
    } else if view.clusters.iter().all(healthy)
        && view.redis.iter().all(|it| are_harmless(&it.troubles))
        && view.seaweedfs.iter().all(|it| are_harmless(&it.troubles))
    {
        Exit::Ok
    } else {
        Exit::Degraded
    }
}

fn are_harmless(troubles: &[TroubleView]) -> bool {
    !troubles.iter().any(|trouble| trouble.severity >= SeverityView::Warning)
}

/// The status as tables.
pub(crate) fn print(console: Console, view: &StatusView) {
    if view.clusters.is_empty() {
        console.line("no MariaDB cluster to show: all were removed, or this token is for other clusters");
    }
    for cluster in &view.clusters {
        print_cluster(console, cluster);
    }
    view.redis.iter().for_each(|cluster| print_redis(console, cluster));
    view.seaweedfs
        .iter()
        .for_each(|cluster| print_seaweedfs(console, cluster));
    if !view.from_leader {
        console.line(format_args!(
            "{} answered, which does not lead: this is its own view",
            view.answered_by
        ));
    }
}

fn print_redis(console: Console, cluster: &RedisStatus) {
    let mends = if cluster.automatic {
        ""
    } else {
        ", nothing is mended by itself"
    };
    let map = cluster
        .generation
        .map(|generation| format!(" (generation {generation})"));
    let map = map.unwrap_or_default();
    console.line(format_args!(
        "Redis Cluster {}: {} of {SLOTS} slots are served{mends}{map}",
        cluster.name, cluster.served
    ));
    let shards = cluster.shards.iter().map(|shard| {
        vec![
            (
                shard.master.clone().unwrap_or_else(|| "nobody".to_owned()),
                Tone::Strong,
            ),
            if shard.serves {
                ("serves".to_owned(), Tone::Good)
            } else {
                ("does not serve".to_owned(), Tone::Bad)
            },
            (shard.slots.clone(), Tone::Plain),
            (shard.replicas.join(", "), Tone::Plain),
        ]
    });
    console.line(table(
        console,
        &["master", "state", "slots", "replicas"],
        shards.collect(),
    ));
    print_troubles(console, &cluster.troubles, &cluster.repairs);
}

fn print_seaweedfs(console: Console, cluster: &SeaweedfsStatus) {
    let mends = if cluster.automatic {
        ""
    } else {
        ", nothing is mended by itself"
    };
    let volumes = match cluster.volumes {
        Some([all, complete]) => format!(
            "{} volume servers, {complete} of {all} volumes are complete",
            cluster.servers
        ),
        None => "no master answers".to_owned(),
    };
    console.line(format_args!("SeaweedFS {}: {volumes}{mends}", cluster.name));
    print_troubles(console, &cluster.troubles, &cluster.repairs);
}

fn print_troubles(console: Console, troubles: &[TroubleView], repairs: &[RepairView]) {
    for trouble in troubles {
        console.line(format_args!(
            "{} ({}): {}",
            trouble.problem, trouble.code, trouble.repair
        ));
    }
    // What failed is worth a line only while something is wrong.
    let mut repairs = repairs.iter().rev();
    if let Some(last) = repairs.find(|repair| repair.failed.is_none() || !troubles.is_empty()) {
        let outcome = last
            .failed
            .as_deref()
            .map_or_else(|| last.steps.join("; "), |why| format!("failed: {why}"));
        console.line(format_args!(
            "{} at {}: {}: {outcome}",
            if last.failed.is_some() { "tried" } else { "mended" },
            time::moment(last.at_unix_ms),
            last.problem
        ));
    }
}

fn print_headline(console: Console, cluster: &ClusterStatus) {
    // How long nothing has been written stands among the remarks; the epoch may have been open for days.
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
    console.line(format_args!(
        "cluster {}: epoch {} {}{since}, {last_known}primary {}",
        cluster.name,
        cluster.epoch,
        phase(cluster.phase),
        cluster.primary.as_deref().unwrap_or("none"),
    ));
}

fn print_cluster(console: Console, cluster: &ClusterStatus) {
    // What cannot be done comes first; everything below looks as usual while writes go on.
    if !cluster.quorum {
        print_alarms(console, cluster);
    }
    print_headline(console, cluster);
    let nodes = cluster
        .nodes
        .iter()
        .map(|node| node_row(node, &cluster.ack_set))
        .collect();
    console.line(table(
        console,
        &["node", "role", "state", "gtid", "lag", "seen", "version", "note"],
        nodes,
    ));
    let supervisors = cluster.supervisors.iter().map(|it| {
        let (role, tone) = member(it.role);
        vec![
            (it.id.clone(), Tone::Strong),
            (role.to_owned(), tone),
            heard(it.silent_ms, OLD_MS),
            (it.term.to_string(), Tone::Plain),
            version(it.build.as_ref()),
            (it.api.clone(), Tone::Plain),
        ]
    });
    console.line(table(
        console,
        &["supervisor", "role", "heard", "term", "version", "api"],
        supervisors.collect(),
    ));
    print_routers(console, cluster);
    print_remarks(console, cluster);
}

fn print_routers(console: Console, cluster: &ClusterStatus) {
    let routers: Vec<_> = cluster
        .routers
        .iter()
        .map(|it| {
            let number = |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |value| value.to_string());
            let behind = it.confirmed.is_none_or(|confirmed| confirmed < cluster.epoch);
            vec![
                (it.id.clone(), Tone::Strong),
                (number(it.confirmed), if behind { Tone::Middling } else { Tone::Good }),
                (number(it.connections), Tone::Plain),
                (number(it.held), Tone::Plain),
                heard(it.silent_ms, ROUTER_OLD_MS),
                version(it.build.as_ref()),
            ]
        })
        .collect();
    if routers.is_empty() {
        console.line("no router is connected");
    } else {
        console.line(table(
            console,
            &["router", "epoch", "connections", "held", "heard", "version"],
            routers,
        ));
        let shown = u64::try_from(cluster.routers.len()).unwrap_or(u64::MAX);
        if let Some(more @ 1..) = cluster.router_count.checked_sub(shown) {
            console.line(format_args!("and {more} routers that are no further behind"));
        }
    }
}

fn print_remarks(console: Console, cluster: &ClusterStatus) {
    print_forecast(console, &cluster.forecast);
    if let Some(pause) = &cluster.paused {
        let end = pause
            .until_unix_ms
            .map_or_else(String::new, |until| format!("it ends at {}; ", time::moment(until)));
        console.line(format_args!(
            "PAUSED by {} since {}: {} ({end}`quorate resume` ends it)",
            pause.by,
            time::moment(pause.at_unix_ms),
            pause.why
        ));
    }
    for held in &cluster.held_back {
        let until = held
            .until_ms
            .map_or_else(String::new, |ms| format!(", for {} at most", time::span(ms)));
        console.line(format_args!(
            "held back: {}; waits for {}{until}",
            held.what, held.waiting_for
        ));
    }
    if cluster.quorum {
        print_alarms(console, cluster);
    }
}

fn print_alarms(console: Console, cluster: &ClusterStatus) {
    for alarm in &cluster.alarms {
        console.line(format_args!("ALARM: {alarm}"));
    }
}

/// How old a reading is; one that is older than two seconds stands out.
fn heard(ms: Option<u64>, old_ms: u64) -> (String, Tone) {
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
        None => ("unknown".to_owned(), Tone::Middling),
    }
}

fn node_row(node: &NodeStatus, ack_set: &[String]) -> Vec<(String, Tone)> {
    let role = match node.role {
        NodeRoleView::Primary => ("primary".to_owned(), Tone::Strong),
        NodeRoleView::Replica if ack_set.contains(&node.id) => ("replica, acknowledges".to_owned(), Tone::Plain),
        NodeRoleView::Replica => ("replica".to_owned(), Tone::Middling),
        NodeRoleView::None => ("-".to_owned(), Tone::Middling),
    };
    vec![
        (node.id.clone(), Tone::Strong),
        role,
        state(node.state),
        (node.gtid.clone(), Tone::Plain),
        (node.lag_ms.map_or_else(|| "-".to_owned(), time::span), Tone::Plain),
        node.age_ms
            .map_or_else(|| ("-".to_owned(), Tone::Plain), |ms| heard(Some(ms), OLD_MS)),
        version(node.build.as_ref()),
        (node.note.clone(), Tone::Plain),
    ]
}

fn state(state: NodeStateView) -> (String, Tone) {
    let (text, tone) = match state {
        NodeStateView::Healthy => ("healthy", Tone::Good),
        NodeStateView::Joining => ("joining", Tone::Middling),
        NodeStateView::Lagging => ("lagging", Tone::Middling),
        NodeStateView::Stuck => ("stuck", Tone::Bad),
        NodeStateView::Down => ("down", Tone::Bad),
        NodeStateView::Silent => ("silent", Tone::Bad),
        NodeStateView::Diverged => ("diverged", Tone::Bad),
        NodeStateView::Rebuilding => ("rebuilding", Tone::Middling),
        NodeStateView::Unknown => ("unknown", Tone::Middling),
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
        MemberRole::Learner => ("learner", Tone::Middling),
        MemberRole::Absent => ("absent", Tone::Bad),
        MemberRole::Unreachable => ("unreachable", Tone::Bad),
    }
}
