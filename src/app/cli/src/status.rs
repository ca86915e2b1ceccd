//! `status`: prints the state of the clusters and supervisors.

use quorate_api::rest::{ClusterStatus, Health, PhaseView, StatusView};
use quorate_output::api::problem;
use quorate_output::status::{print, print_short};
use quorate_output::{Console, Exit};

use super::connect::client;
use super::global::Global;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct StatusOptions {
    /// Refresh every second until Ctrl-C
    #[arg(long)]
    watch: bool,
    /// Show every server, as `--cluster` does for one cluster
    #[arg(long, short)]
    verbose: bool,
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
        } else if options.verbose {
            print(console, &view);
        } else {
            print_short(console, &view);
        }
        if !options.watch {
            return Ok(health(&view));
        }
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
}

/// The exit code for a status, in order of precedence: no quorum, blocked, then healthy or degraded.
fn health(view: &StatusView) -> Exit {
    let blocked = |cluster: &ClusterStatus| matches!(cluster.phase, PhaseView::Blocked | PhaseView::Unknown);
    if !view.has_quorum() {
        Exit::NoQuorum
    } else if view.clusters.iter().any(blocked) {
        Exit::Refused
    } else if view.summarize().state == Health::Healthy {
        Exit::Ok
    } else {
        Exit::Degraded
    }
}
