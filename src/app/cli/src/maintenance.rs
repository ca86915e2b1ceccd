//! `maintenance`: takes a host, or one node of any engine, out of service, or returns it.

mod host;
mod plan;

use std::time::Duration;

use quorate_api::client::Client;
use quorate_api::rest::{MaintenanceRequest, OperationReply, PhaseView, ReasonRequest, StatusView};
use quorate_output::api::problem;
use quorate_output::{Console, Exit, Problem};
use tokio::time::{sleep, timeout};

use super::connect::client;
use super::global::{ClusterScoped, Global};
use super::operation;
use super::pause::{ReasonOptions, span};

/// How long a primary or master may take to hand over.
const HANDOVER_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, clap::Args)]
pub(super) struct MaintenanceOptions {
    #[command(subcommand)]
    verb: MaintenanceVerb,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum MaintenanceVerb {
    /// Take a node or a host out of service. Waits until its primaries and masters have handed over
    Start {
        #[command(flatten)]
        target: ClusterScoped<NodeOptions>,
        /// Go on although stopping the host would stop a service
        #[arg(long, conflicts_with = "node")]
        force: bool,
    },
    /// Return a node or a host to service. For a host, waits until redundancy is back, and spreads the Redis masters
    End {
        #[command(flatten)]
        target: ClusterScoped<NodeOptions>,
        /// How long to wait for a host's redundancy
        #[arg(long, value_name = "TIME", value_parser = span, default_value = "30m", conflicts_with = "node")]
        timeout: Duration,
    },
}

#[derive(Debug, Clone, clap::Args)]
struct NodeOptions {
    /// The node's name or address, as shown by `quorate status --verbose`
    #[arg(required_unless_present = "host")]
    node: Option<String>,
    /// All servers on this machine, as shown by `quorate status`
    #[arg(long, value_name = "HOST", conflicts_with = "node")]
    host: Option<String>,
    #[command(flatten)]
    reason: ReasonOptions,
}

pub(super) async fn run(console: Console, global: &Global, options: MaintenanceOptions) -> anyhow::Result<Exit> {
    let (on, within) = match &options.verb {
        MaintenanceVerb::Start { target, .. } => (true, target.clone()),
        MaintenanceVerb::End { target, .. } => (false, target.clone()),
    };
    let (of_site, client) = (client(global)?, client(&within.global(global))?);
    let reason: ReasonRequest = within.options.reason.into();
    if let Some(name) = within.options.host {
        let host = host::Host::new(console, of_site, name, reason);
        return match options.verb {
            MaintenanceVerb::Start { force, .. } => host.start(force).await,
            MaintenanceVerb::End { timeout, .. } => host.end(timeout).await,
        };
    }
    let ReasonRequest { cluster, why, dry_run } = reason;
    let before = if on { of_site.status().await.ok() } else { None };
    let request = MaintenanceRequest {
        cluster,
        node: within.options.node.unwrap_or_default(),
        on,
        why,
        dry_run,
    };
    let reply = match client.maintenance(&request).await {
        Ok(reply) => reply,
        Err(error) => return Err(with_host_hint(problem(error), &of_site, &request.node).await),
    };
    for warning in before
        .iter()
        .flat_map(|status| plan::node_warnings(status, &reply, &request.node))
    {
        console.remark(format_args!("warning: {warning}"));
    }
    if on && !dry_run {
        wait_for_handover(client, &reply, &request.node).await?;
    }
    let exit = operation::print(console, &reply)?;
    if reply.committed && !console.json {
        let node = &request.node;
        console.line(if on {
            format!("{node} is now in maintenance mode; run `quorate maintenance end {node}` when the work is done")
        } else {
            format!("{node} has left maintenance mode")
        });
    }
    Ok(exit)
}

/// Points to `--host` if the refused name is that of a machine.
async fn with_host_hint(mut error: anyhow::Error, client: &Client, name: &str) -> anyhow::Error {
    if let Some(problem) = error.downcast_mut::<Problem>().filter(|it| it.exit == Exit::Refused)
        && let Ok(StatusView { site: Some(site), .. }) = client.status().await
        && site
            .host(name)
            .is_some_and(|host| host.servers.iter().all(|it| it.name != name))
    {
        problem.remedy = format!("{name} is a machine: give `--host {name}`");
    }
    error
}

async fn wait_for_handover(client: Client, reply: &OperationReply, node: &str) -> Result<(), Problem> {
    let client = client.with_cluster(format!("{}/{}", reply.engine.key(), reply.cluster));
    let handover = async {
        while !client.status().await.is_ok_and(|status| has_handed_over(&status, node)) {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(HANDOVER_MAX, handover).await.map_err(|_| {
        Problem::new(
            format!("{node} is in maintenance mode, but has not handed over within {HANDOVER_MAX:?}"),
            "do not stop it yet; `quorate explain` shows what the handover waits for",
        )
        .exiting(Exit::Refused)
    })
}

/// Whether the node has given up its role as primary or master. `status` must contain only the node's cluster.
fn has_handed_over(status: &StatusView, node: &str) -> bool {
    let mariadb = (status.clusters.iter()).all(|it| it.phase == PhaseView::Open && it.primary.as_deref() != Some(node));
    let redis = status.redis.iter().all(|cluster| {
        let members = cluster.members.iter().filter(|it| it.maintenance);
        let addresses: Vec<&String> = members.map(|it| &it.address).collect();
        let serving = cluster.shards.iter().filter(|it| it.serves && !it.slots.is_empty());
        let mut masters = serving.filter_map(|it| it.master.as_ref());
        let is_stale = (cluster.members.iter()).any(|it| !it.maintenance && it.is(node));
        !is_stale && !addresses.is_empty() && !masters.any(|master| addresses.contains(&master))
    });
    mariadb && redis
}
