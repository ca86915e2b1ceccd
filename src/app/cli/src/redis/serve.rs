//! `redis serve`: the arguments of the Redis agent.

use std::time::Duration;

use clap::Args;
use quorate_agent::redis::Options;
use quorate_api::BuildInfo;
use quorate_output::Exit;

use super::target::Login;
use crate::redis_modules::Modules;
use crate::serve::{AgentOptions, exit, host_and_port};

#[derive(Debug, Args)]
pub(super) struct ServeOptions {
    #[command(flatten)]
    login: Login,
    /// Start the server without data even if its replicas may have some; they then lose it
    #[arg(long)]
    start_empty: bool,
    /// Keep `min-replicas-to-write` at 1 while the server has a replica, so that a replaced master accepts no writes
    #[arg(long)]
    fence_writes: bool,
    /// Where to find the other nodes after their addresses have changed, as in containers; a name may have several addresses
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT", value_parser = host_and_port)]
    nodes: Vec<String>,
    /// Time without progress after which a crashed master, whose replica lacks writes, gives up loading its AOF; 0 or `policy: cache` promotes the replica instead
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    restart_timeout: u32,
    /// Disk space beyond which older quarantined AOFs keep only their unreplicated writes; 0 quarantines none
    #[arg(long, value_name = "MIB", default_value_t = 1024)]
    quarantine_mib: u32,
    /// Do not persist ACL changes or copy them between nodes
    #[arg(long)]
    no_sync_users: bool,
    #[command(flatten)]
    modules: Modules,
    /// The server's command line, for example `redis-server /etc/redis/redis.conf`
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
    #[command(flatten)]
    agent: AgentOptions,
}

pub(super) async fn serve(arguments: ServeOptions, build: BuildInfo) -> anyhow::Result<Exit> {
    // Redis takes its configuration file as the first argument.
    let config = Vec::from_iter(arguments.command.get(1).map(Into::into));
    let (client, node) = (arguments.login.client()?, arguments.agent.init(build, config)?);
    let options = Options {
        command: [arguments.command, arguments.modules.arguments()?].concat(),
        nodes: arguments.nodes,
        start_empty: arguments.start_empty,
        fence_writes: arguments.fence_writes,
        sync_users: !arguments.no_sync_users,
        restart_timeout: Duration::from_secs(arguments.restart_timeout.into()),
        quarantine_bytes: u64::from(arguments.quarantine_mib) << 20,
    };
    exit(
        "Redis",
        Box::pin(quorate_agent::redis::serve(client, options, node)).await,
    )
}
