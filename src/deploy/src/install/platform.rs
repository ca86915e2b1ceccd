//! `platform`: checks, installs and operates everything in a `quorate.yaml` through `kubectl`.

mod admission;
mod backup;
mod backup_key;
mod check;
mod export;
mod install;
mod installation;
mod options;
mod restart;
mod status;
mod step;
mod uninstall;
mod wait;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use quorate_output::{Console, Exit};

use self::options::Target;

/// The arguments of `quorate platform`.
#[derive(Debug, Clone, clap::Args)]
pub struct PlatformOptions {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum Command {
    /// Find what would block the install: version, nodes, storage, images, GPUs, DNS
    Check(check::Options),
    /// Install or update all components in order, and wait until they are ready
    Install(install::Options),
    /// Show the state of all workloads and of the data tier
    Status(Target),
    /// Export the Kubernetes objects, with Secrets encrypted, and back up the data
    Backup(backup::Options),
    /// Restart the components in order, one pod at a time
    Restart(restart::Options),
    /// Remove the workloads; data and Secrets are kept unless --delete-data is confirmed
    Uninstall(uninstall::Options),
}

/// Runs one subcommand.
pub fn run(console: Console, options: PlatformOptions) -> LocalBoxFuture<'static, anyhow::Result<Exit>> {
    Box::pin(async move {
        let command = match &options.command {
            Command::Check(options) => check::run(console, options).boxed_local(),
            Command::Install(options) => install::run(console, options).boxed_local(),
            Command::Status(target) => status::run(console, target).boxed_local(),
            Command::Backup(options) => backup::run(console, options).boxed_local(),
            Command::Restart(options) => restart::run(console, options).boxed_local(),
            Command::Uninstall(options) => uninstall::run(console, options).boxed_local(),
        };
        command.await
    })
}
