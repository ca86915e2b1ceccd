//! `storage serve`: the arguments of the SeaweedFS agent.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quorate_agent::seaweedfs::Options;
use quorate_api::BuildInfo;
use quorate_output::Exit;
use quorate_seaweedfs::{masters_from_args, peers_from_args};

use super::target::Target;
use crate::serve::{AgentOptions, exit};

#[derive(Debug, Args)]
pub(super) struct ServeOptions {
    /// Close connections to a machine that acknowledges nothing for this long; 0: never
    #[arg(long, value_name = "SECONDS", default_value_t = 2)]
    peer_timeout: u32,
    /// Sync a volume server's files at this interval (0: never) instead of at every write. A power cut then loses the latest uploads
    #[arg(long, value_name = "SECONDS", env = "QUORATE_FSYNC_INTERVAL", hide_env_values = true)]
    fsync_interval: Option<u32>,
    /// In a container: accept connections at this address for a master with `-ip.bind=localhost`, so that it notices lost machines too
    #[arg(long, value_name = "IP", requires = "ports")]
    front: Option<IpAddr>,
    /// The ports for --front, for example 9333,19333
    #[arg(long, value_name = "PORTS", value_delimiter = ',', requires = "front")]
    ports: Vec<u16>,
    /// Restart the server after this file has changed; for certificates that SeaweedFS reads only at its start; may be repeated
    #[arg(long, value_name = "FILE")]
    restart_for: Vec<PathBuf>,
    /// Delay that restart by a random time up to this limit, so that servers do not restart together
    #[arg(long, value_name = "SECONDS", default_value_t = 3600, requires = "restart_for")]
    restart_within: u32,
    #[command(flatten)]
    target: Target,
    /// The server's own command line, for example `weed volume -dir=/srv/volumes`. The masters that it names are the default of --master
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
    #[command(flatten)]
    agent: AgentOptions,
}

pub(super) async fn serve(mut arguments: ServeOptions, build: BuildInfo) -> anyhow::Result<Exit> {
    let command = arguments.command;
    arguments
        .target
        .default_to([masters_from_args(&command), peers_from_args(&command)].concat());
    let (client, node) = (arguments.target.client(), arguments.agent.init(build, Vec::new())?);
    let fronts = arguments
        .ports
        .iter()
        .filter_map(|port| Some((arguments.front?, *port).into()));
    let options = Options {
        command,
        peer_timeout: Duration::from_secs(arguments.peer_timeout.into()),
        fsync_interval: arguments
            .fsync_interval
            .map(|seconds| Duration::from_secs(seconds.into())),
        reverse_proxies: fronts.collect(),
        restart_for: arguments.restart_for,
        restart_within: Duration::from_secs(arguments.restart_within.into()),
    };
    exit(
        "SeaweedFS",
        Box::pin(quorate_agent::seaweedfs::serve(client, options, node)).await,
    )
}
