//! `maintenance`: takes one node of any engine out of service, or returns it.

use std::time::Duration;

use quorate_api::client::Client;
use quorate_api::rest::{MaintenanceRequest, OperationReply, PhaseView, ReasonRequest, StatusView};
use quorate_output::api::problem;
use quorate_output::{Console, Exit, Problem};
use tokio::time::{sleep, timeout};

use super::connect::client;
use super::global::{ClusterScoped, Global};
use super::operation;
use super::pause::ReasonOptions;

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
    /// Take a node out of service. Waits until a MariaDB primary or Redis master has handed over
    Start(ClusterScoped<NodeOptions>),
    /// Return a node to service
    End(ClusterScoped<NodeOptions>),
}

#[derive(Debug, Clone, clap::Args)]
struct NodeOptions {
    /// The node's name or address, as shown by `quorate status`
    node: String,
    #[command(flatten)]
    reason: ReasonOptions,
}

pub(super) async fn run(console: Console, global: &Global, options: MaintenanceOptions) -> anyhow::Result<Exit> {
    let (on, within) = match options.verb {
        MaintenanceVerb::Start(within) => (true, within),
        MaintenanceVerb::End(within) => (false, within),
    };
    let client = client(&within.global(global))?;
    let ReasonRequest { cluster, why, dry_run } = within.options.reason.into();
    let request = MaintenanceRequest {
        cluster,
        node: within.options.node,
        on,
        why,
        dry_run,
    };
    let reply = client.maintenance(&request).await.map_err(problem)?;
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
