//! `explain`: prints the current plan, the actions that are held back, and the reasons.

use quorate_api::rest::{ExplainView, HeldBackView, Outcome, RedisStatus, SeaweedfsStatus, TroubleView};
use quorate_output::api::problem;
use quorate_output::status::{print_forecast, print_without};
use quorate_output::time;
use quorate_output::{Console, Exit, Page};

use super::connect::client;
use super::global::Global;
use super::site::find_host;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct ExplainOptions {
    /// Show what each service would do if this host were lost now. Exits with 5 unless all would continue
    #[arg(long, value_name = "HOST")]
    without: Option<String>,
}

pub(super) async fn run(console: Console, global: &Global, options: ExplainOptions) -> anyhow::Result<Exit> {
    if let Some(host) = &options.without {
        return without(console, global, host).await;
    }
    let view = client(global)?.explain().await.map_err(problem)?;
    if console.json {
        console.document(&view)?;
    } else {
        print(console, &view);
    }
    Ok(if view.violations.is_empty() {
        Exit::Ok
    } else {
        Exit::Degraded
    })
}

async fn without(console: Console, global: &Global, name: &str) -> anyhow::Result<Exit> {
    let status = client(&global.for_all_clusters())?.status().await.map_err(problem)?;
    let host = find_host(&status, name)?;
    if console.json {
        console.document(host)?;
    } else {
        let mut page = Page::new(console);
        page.line(format_args!("If {name} were lost now:"));
        print_without(&mut page, host);
        console.line(page);
    }
    let continues = host.forecast.iter().all(|it| it.outcome == Outcome::Continues);
    Ok(if continues { Exit::Ok } else { Exit::Degraded })
}

fn print(console: Console, view: &ExplainView) {
    let may = if view.may_act {
        "the leader may act"
    } else {
        "no action is possible: a quorum has not recently acknowledged the leader or its last log entry"
    };
    match view.epoch {
        0 => console.line(may),
        epoch => console.line(format_args!("epoch {epoch}; {may}")),
    }
    for violation in &view.violations {
        console.line(format_args!("STOPPED by the audit: {}", violation.problem));
    }
    for change in &view.changes {
        console.line(format_args!("decides: {change}"));
    }
    for (node, order) in &view.orders {
        console.line(format_args!("orders {node}: {order}"));
    }
    if let Some(leased) = &view.leased {
        console.line(format_args!("renews the lease of {leased}"));
    }
    for reason in &view.reasons {
        console.line(format_args!("because {}: {}", reason.about, reason.because));
    }
    view.deferred_actions.iter().for_each(|held| print_held(console, held));
    // The forecast would be misleading while the leader cannot act.
    if view.may_act {
        print_forecast(console, &view.forecast);
    }
    view.redis.iter().for_each(|cluster| print_redis(console, cluster));
    view.seaweedfs
        .iter()
        .for_each(|cluster| print_seaweedfs(console, cluster));
}

fn print_held(console: Console, held: &HeldBackView) {
    let until = held
        .until_ms
        .map_or_else(String::new, |ms| format!(", for {} at most", time::span(ms)));
    console.line(format_args!(
        "holds back: {}; waits for {}{until}",
        held.what, held.waiting_for
    ));
}

fn print_findings(console: Console, findings: &[TroubleView], held_back: &[HeldBackView]) {
    for finding in findings {
        console.line(format_args!(
            "finds: {} ({}): {}",
            finding.problem, finding.code, finding.repair
        ));
    }
    held_back.iter().for_each(|held| print_held(console, held));
}

fn print_seaweedfs(console: Console, cluster: &SeaweedfsStatus) {
    console.line(format_args!("SeaweedFS {}", cluster.name));
    print_findings(console, &cluster.findings, &cluster.deferred_actions);
    for step in &cluster.running {
        let of = step.expected_ms.map(|ms| format!(" of about {}", time::span(ms)));
        let so_far = time::span(step.running_ms);
        console.line(format_args!(
            "runs: {}; for {so_far}{}",
            step.what,
            of.unwrap_or_default()
        ));
    }
    for server in cluster.volume_servers.iter().filter(|server| server.is_responsive) {
        let outcome = match server.only_copies {
            0 => format!("all {} of its volumes have a copy elsewhere", server.volumes),
            only => format!("{only} of its {} volumes could not be read", server.volumes),
        };
        console.line(format_args!("if {} died now: {outcome}", server.address));
    }
}

fn print_redis(console: Console, cluster: &RedisStatus) {
    let policy = if cluster.cache { "cache" } else { "store" };
    console.line(format_args!("Redis Cluster {}, policy {policy}", cluster.name));
    print_findings(console, &cluster.findings, &cluster.deferred_actions);
    for shard in cluster.shards.iter().filter(|shard| shard.serves) {
        let outcome = match &shard.successor {
            Some(replica) => format!("{replica} takes over"),
            None if cluster.cache => {
                "no replica is in sync; its slots are served again without some or all of its keys".to_owned()
            }
            None => "no replica is in sync; its slots wait for its return".to_owned(),
        };
        console.line(format_args!(
            "if {} died now: {outcome}",
            shard.master.as_deref().unwrap_or_default()
        ));
    }
}
