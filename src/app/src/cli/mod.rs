//! The command line: one file per verb.

mod child;
mod cluster;
mod completions;
pub(crate) mod connect;
mod doctor;
mod enrol;
mod epochs;
mod events;
mod explain;
mod generate;
mod global;
mod lab;
mod manifests;
mod pause;
mod pki;
mod rebuild;
pub(crate) mod redis;
mod replace;
mod role;
mod route;
mod secrets;
mod sidecar;
pub(crate) mod status;
mod storage;
mod switchover;
mod time;
mod token;
mod upgrade;

use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use quorate_api::BuildInfo;

use crate::output::{Console, EXIT_CODES, Exit, exit_of};

use global::{Global, Plain, Within};

/// Keeps a MariaDB tier open for writes: who may write is agreed by three supervisors, and nothing acknowledged is lost.
///
/// Try it: `quorate lab demo` starts everything on this machine and kills the primary before your eyes.
#[derive(Debug, Parser)]
#[command(name = "quorate", version, after_long_help = EXIT_CODES, max_term_width = 110, arg_required_else_help = true)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Run a supervisor: one of the three that agree
    Supervise(role::RoleOptions),
    /// Run an agent: the parent and the door of one mariadbd
    Agent(role::RoleOptions),
    /// Run a router: an application's local address
    Route(route::RouteOptions),
    /// Run all of it on this machine with real servers
    Lab(lab::LabOptions),
    /// Who leads, who replicates, who supervises
    Status(Within<status::StatusOptions>),
    /// What is done now, what is not, and why
    Explain(Within<Plain>),
    /// Hand the primary role over without losing a write
    Switchover(Within<switchover::SwitchoverOptions>),
    /// Replace the data directory of a node by a copy of another one's
    Rebuild(Within<rebuild::RebuildOptions>),
    /// Stop all automatic action in a MariaDB cluster; leases and fences stay in force
    Pause(Within<pause::PauseOptions>),
    /// Allow automatic action again
    Resume(Within<pause::ReasonOptions>),
    /// What was decided, by whom and why
    Events(Within<events::EventsOptions>),
    /// The primary terms with the evidence that each rests on
    Epochs(Within<epochs::EpochsOptions>),
    /// Which guarantee is weaker than declared, and what to do
    Doctor(Within<Plain>),
    /// End the supervision of a cluster
    Cluster(cluster::ClusterOptions),
    /// Examine and mend a Redis Cluster or a Valkey
    Redis(redis::RedisOptions),
    /// Run SeaweedFS so that no server holds up the others
    Storage(storage::StorageOptions),
    /// Make certificates for a site
    Pki(pki::PkiOptions),
    /// Make API tokens
    Token(token::TokenOptions),
    /// Write everything that Kubernetes needs, for `kubectl apply -k`
    Manifests(manifests::ManifestsOptions),
    /// Put a router beside every application in some Kubernetes manifests
    Inject(manifests::InjectOptions),
    /// Make and share passwords and keys that are kept in Kubernetes
    Secrets(secrets::SecretsOptions),
    /// The hooks of a router's container
    #[command(hide = true, subcommand)]
    Sidecar(sidecar::Hook),
    /// Take a changed folder of manifests over, part by part in the right order (Kubernetes)
    Upgrade(upgrade::UpgradeOptions),
    /// Free what has its disk on a machine that never returns, so that it starts on another one (Kubernetes)
    ReplaceNode(replace::ReplaceOptions),
    /// Copy this program into a folder, for init containers
    #[command(hide = true)]
    CopyTo(manifests::CopyOptions),
    /// Print a completion script for a shell
    Completions(completions::CompletionsOptions),
    /// Write the generated reference pages
    #[command(hide = true)]
    Gen(generate::GenOptions),
}

/// Parses, dispatches and turns the outcome into an exit code.
pub(crate) fn main(build: BuildInfo) -> ExitCode {
    // Before anything that could ask for it; fails only if done before, which is as good.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let cli = match parse(&build) {
        Ok(cli) => cli,
        Err(error) => {
            let _ = error.print();
            return match error.kind() {
                ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Exit::Ok,
                _ => Exit::Usage,
            }
            .into();
        }
    };
    let console = Console::new(cli.global.color, cli.global.json);
    match dispatch(console, cli, build) {
        Ok(exit) => exit.into(),
        Err(error) => {
            console.error(&error);
            exit_of(&error).into()
        }
    }
}

fn parse(build: &BuildInfo) -> Result<Cli, clap::Error> {
    let version: &'static str = build.to_string().leak();
    let mut command = Cli::command().version(version);
    let matches = command.try_get_matches_from_mut(std::env::args_os())?;
    Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

fn dispatch(console: Console, cli: Cli, build: BuildInfo) -> anyhow::Result<Exit> {
    let Cli { global, verb } = cli;
    match verb {
        Verb::Supervise(options) => role::supervise(console, &options, build),
        Verb::Agent(options) => role::agent(console, &options, build),
        Verb::Route(options) => route::route(console, &options, build),
        Verb::Completions(options) => completions::run(&options, &mut Cli::command()),
        Verb::Gen(options) => generate::run(console, &options, Cli::command()),
        Verb::Pki(options) => pki::run(console, &options),
        Verb::Token(options) => token::run(console, &options),
        Verb::Manifests(options) => manifests::manifests(console, &options),
        Verb::Inject(options) => manifests::inject(console, &options),
        Verb::CopyTo(options) => manifests::copy_to(&options),
        Verb::Secrets(options) => block_on(secrets::run(console, options)),
        Verb::Sidecar(hook) => block_on(sidecar::run(hook)),
        Verb::Upgrade(options) => block_on(upgrade::run(console, options)),
        Verb::ReplaceNode(options) => block_on(replace::run(console, options)),
        Verb::Lab(options) => block_on(lab::run(console, &global, options)),
        Verb::Redis(options) => block_on(redis::run(console, &global, options)),
        Verb::Storage(options) => block_on(storage::run(console, &global, options)),
        Verb::Cluster(options) => block_on(cluster::run(console, &global, options)),
        Verb::Status(it) => block_on(status::run(console, &it.global(&global), it.options)),
        Verb::Explain(it) => block_on(explain::run(console, &it.global(&global), it.options)),
        Verb::Switchover(it) => block_on(switchover::run(console, &it.global(&global), it.options)),
        Verb::Rebuild(it) => block_on(rebuild::run(console, &it.global(&global), it.options)),
        Verb::Pause(it) => block_on(pause::pause(console, &it.global(&global), it.options)),
        Verb::Resume(it) => block_on(pause::resume(console, &it.global(&global), it.options)),
        Verb::Events(it) => block_on(events::run(console, &it.global(&global), it.options)),
        Verb::Epochs(it) => block_on(epochs::run(console, &it.global(&global), it.options)),
        Verb::Doctor(it) => block_on(doctor::run(console, &it.global(&global), it.options)),
    }
}

/// One thread is enough for everything but the roles; the lab's runner relies on it (parent death signals follow the
/// thread that started a child).
fn block_on(work: impl Future<Output = anyhow::Result<Exit>>) -> anyhow::Result<Exit> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(work)
}
