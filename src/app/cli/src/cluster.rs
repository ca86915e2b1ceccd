//! `cluster`: lists and removes supervised clusters.

use quorate_api::rest::ReasonRequest;
use quorate_output::api::problem;
use quorate_output::status::tone;
use quorate_output::{Console, Exit, Tone, table};

use super::connect::client;
use super::global::Global;
use super::pause::{ReasonOptions, report};

#[derive(Debug, Clone, clap::Args)]
pub(super) struct ClusterOptions {
    #[command(subcommand)]
    verb: ClusterVerb,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum ClusterVerb {
    /// List the clusters of all engines with their state
    List,
    /// Stop supervising a cluster. First stop MariaDB's agents, or delete Redis or SeaweedFS from the supervisors' configuration
    Remove {
        /// The cluster, as NAME or ENGINE/NAME
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        reason: ReasonOptions,
    },
}

pub(super) async fn run(console: Console, global: &Global, options: ClusterOptions) -> anyhow::Result<Exit> {
    let ClusterVerb::Remove { name, reason } = options.verb else {
        return list(console, global).await;
    };
    let done = format!("{name} is not supervised any more");
    let request = ReasonRequest {
        cluster: Some(name),
        ..reason.into()
    };
    let reply = client(global)?.remove_cluster(&request).await.map_err(problem)?;
    report(console, &reply, &done)
}

async fn list(console: Console, global: &Global) -> anyhow::Result<Exit> {
    let clusters = client(global)?.status().await.map_err(problem)?.summarize().clusters;
    if console.json {
        console.document(&serde_json::json!({ "clusters": clusters }))?;
        return Ok(Exit::Ok);
    }
    let rows = clusters.into_iter().map(|cluster| {
        vec![
            (cluster.name, Tone::Strong),
            (cluster.engine.key().to_owned(), Tone::Plain),
            (cluster.state.to_string(), tone(cluster.state)),
            (cluster.summary, Tone::Plain),
        ]
    });
    console.line(table(
        console,
        &["cluster", "engine", "state", "summary"],
        rows.collect(),
    ));
    Ok(Exit::Ok)
}
