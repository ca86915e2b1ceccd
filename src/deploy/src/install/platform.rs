//! `platform`: checks, installs and operates everything in a `quorate.yaml` through `kubectl`.

mod admission;
mod backup;
mod backup_key;
mod check;
mod export;
mod install;
mod installation;
mod restart;
mod stage;
mod status;
mod uninstall;
mod wait;

use std::path::PathBuf;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use quorate_output::{Console, Exit, timeout};
use serde::Serialize;
use serde_json::{Value, json};

use crate::kubernetes::inspect::{namespace, reference};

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

#[derive(Debug, Clone, clap::Args)]
struct Target {
    /// The directory with quorate.yaml
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Show what would be done, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Clone, Copy, clap::Args)]
struct Timeout {
    /// How long one step may make no progress, such as 90s or 2h; a bare number is minutes
    #[arg(long = "timeout", value_name = "TIME", default_value = "30m", value_parser = step_timeout)]
    duration: Duration,
}

fn step_timeout(text: &str) -> Result<Duration, String> {
    let range = Duration::from_secs(1)..=Duration::from_secs(24 * 3600);
    Some(timeout::minutes(text)?)
        .filter(|it| range.contains(it))
        .ok_or_else(|| "use 1s to 24h".to_owned())
}

/// One entry of a command's plan.
#[derive(Debug, Serialize)]
struct Step {
    action: &'static str,
    target: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    detail: String,
}

impl Step {
    fn new(action: &'static str, target: impl Into<String>) -> Self {
        Self {
            action,
            target: target.into(),
            detail: String::new(),
        }
    }

    fn on(action: &'static str, object: &Value) -> Self {
        match namespace(object) {
            "" => Self::new(action, reference(object)),
            within => Self::new(action, format!("{within}/{}", reference(object))),
        }
    }
}

impl Target {
    /// Prints the plan after a dry run, and the summary after a real one.
    fn report(&self, console: Console, steps: &[Step], summary: &str) -> anyhow::Result<Exit> {
        if console.json {
            console.document(&json!({"dry_run": self.dry_run, "steps": steps}))?;
        } else if self.dry_run {
            for Step { action, target, detail } in steps {
                console.line(format!("{action:<9} {target}  {detail}").trim_end());
            }
            console.remark("dry run: nothing was changed");
        } else {
            console.line(summary);
        }
        Ok(Exit::Ok)
    }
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
