//! `redis`: checks, repairs and reshapes a Redis Cluster or Valkey.

mod create;
mod execute;
mod operations;
mod serve;
mod show;
mod target;

use clap::{Args, Subcommand};
use quorate_api::BuildInfo;
use quorate_deploy::redis_cluster::{form, problem};
use quorate_model::redis::{HealthReport, Policy};
use quorate_output::{Console, Exit};
use quorate_supervisor::redis::operation::Session;

use super::global::Global;
use target::Target;

/// Redis Cluster and Valkey.
#[derive(Debug, Args)]
pub(crate) struct RedisOptions {
    #[command(subcommand)]
    verb: RedisVerb,
}

#[derive(Debug, Subcommand)]
enum RedisVerb {
    /// Poll all nodes of a cluster and list the findings; changes nothing
    Check {
        #[command(flatten)]
        target: Target,
        /// With --lab and no address: which of the lab's clusters
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
    },
    /// Create a cluster of empty servers: the first ones get the slots, the others become replicas
    Create {
        #[command(flatten)]
        target: Target,
        /// How many masters [default: half of the servers]
        #[arg(long, value_name = "N")]
        masters: Option<usize>,
        /// Wait until all servers are up, and succeed if the cluster exists already
        #[arg(long)]
        wait: bool,
        /// Only show what would be done
        #[arg(long)]
        dry_run: bool,
    },
    #[command(flatten)]
    Operation(operations::Verb),
    /// Run a server under its agent, which guards its start, fails it over, and hands over before it stops
    Serve(Box<serve::ServeOptions>),
}

pub(super) async fn run(
    console: Console,
    global: &Global,
    options: RedisOptions,
    build: BuildInfo,
) -> anyhow::Result<Exit> {
    match options.verb {
        RedisVerb::Check { mut target, cluster } => {
            target.complete(global, cluster.as_deref())?;
            Ok(show::exit(&check(console, &target).await?))
        }
        RedisVerb::Create {
            mut target,
            masters,
            wait,
            dry_run,
        } => {
            target.complete(global, None)?;
            if dry_run || !wait {
                return create::create(console, &target, masters, dry_run).await;
            }
            form(
                &target.client()?,
                &target.nodes,
                masters.unwrap_or(target.nodes.len() / 2),
            )
            .await?;
            Ok(show::exit_after_operation(&check(console, &target).await?))
        }
        RedisVerb::Operation(verb) => {
            let (operation, common) = verb.request()?;
            Box::pin(execute::execute(console, global, &operation, common)).await
        }
        RedisVerb::Serve(options) => Box::pin(serve::serve(*options, build)).await,
    }
}

async fn check(console: Console, target: &Target) -> anyhow::Result<HealthReport> {
    let client = target.client()?;
    let (_, found) = Session::new(&client, &target.nodes, &())
        .check(Policy::Store)
        .await
        .map_err(problem)?;
    show::show(console, &found)?;
    Ok(found)
}
