//! The command line: one file per verb.
//!
//! ```text
//!  main ─┬─► supervise / agent / route   configuration ─► telemetry ─► the role's run()
//!        ├─► lab, init, manifests, ...   quorate-lab and quorate-deploy
//!        └─► status, switchover, ...     the REST API, as tables or JSON
//! ```

mod adopt;
mod availability;
mod backup;
mod cluster;
mod completions;
mod connect;
mod doctor;
mod enrol;
mod epochs;
mod events;
mod explain;
mod generate;
mod global;
mod host;
mod init;
mod job;
mod lab;
mod maintenance;
mod manifests;
mod model;
mod notify;
mod operation;
mod pause;
mod pki;
mod rebuild;
mod redis;
mod redis_modules;
mod restore;
mod role;
mod route;
mod secrets;
mod serve;
mod sidecar;
mod site;
#[cfg(test)]
mod spelling_test;
mod status;
mod storage;
mod supervisor;
mod support;
mod switchover;
mod telemetry;
mod token;

use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use quorate_api::BuildInfo;
use quorate_deploy::install::{platform, replace, upgrade};
use quorate_output::{Console, EXIT_CODES, Exit, exit_of};

use global::{ClusterScoped, Global, Plain};

/// Automatic failover and repair for MariaDB, Redis Cluster and SeaweedFS, with a local router for each application.
///
/// Try it: `quorate lab demo` starts everything on this machine and demonstrates a failover.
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
    /// Run a supervisor, one of the three Raft voters
    Supervise(role::LinkedRoleOptions),
    /// Run a MariaDB agent: manages one mariadbd and proxies its connections
    Agent(role::LinkedRoleOptions),
    /// Run a router: serves MySQL, Redis, S3 and inference to one application
    Route(route::RouteOptions),
    /// Run a complete deployment on this machine, with real servers
    Lab(lab::LabOptions),
    /// Show the state of all hosts and services
    Status(ClusterScoped<status::StatusOptions>),
    /// Show what the supervisors are doing or waiting for, and why
    Explain(ClusterScoped<explain::ExplainOptions>),
    /// Show each service's availability and outages in a month
    Availability(availability::AvailabilityOptions),
    /// Test the notifications about failures
    #[command(subcommand)]
    Notify(notify::NotifyVerb),
    /// Switch the MariaDB primary to a replica without losing a write
    Switchover(ClusterScoped<switchover::SwitchoverOptions>),
    /// Replace a MariaDB node's data directory with a copy from another node
    Rebuild(ClusterScoped<rebuild::RebuildOptions>),
    /// Pause failover and repair in one cluster of any engine; leases and fences stay in force
    Pause(ClusterScoped<pause::PauseOptions>),
    /// Resume failover and repair
    Resume(ClusterScoped<pause::ReasonOptions>),
    /// Show the event log: failovers, repairs and operators' changes
    Events(ClusterScoped<events::EventsOptions>),
    /// Show MariaDB's primary changes and the evidence for each
    Epochs(ClusterScoped<epochs::EpochsOptions>),
    /// Report problems, their impact and how to fix them
    Doctor(ClusterScoped<Plain>),
    /// Write versions, status, configuration, logs and metrics into one archive, without secrets or row data
    SupportBundle(support::SupportOptions),
    /// Take a host, or one node of any engine, out of service, or return it
    Maintenance(maintenance::MaintenanceOptions),
    /// List, follow or cancel long operations
    Job(job::JobOptions),
    /// List the clusters, or stop supervising one
    Cluster(cluster::ClusterOptions),
    /// Remove a replaced supervisor from the Raft group
    Supervisor(supervisor::SupervisorOptions),
    /// Create, check, repair and reshard a Redis or Valkey cluster
    Redis(redis::RedisOptions),
    /// Run, check and repair SeaweedFS, and set replication policies
    Storage(storage::StorageOptions),
    /// Create, list, verify, prune and search backups
    Backup(backup::BackupOptions),
    /// Restore a table or database to a point in time, a bucket or Redis cluster from a snapshot, or a lost tier
    Restore(Box<restore::RestoreOptions>),
    /// Move an existing MariaDB server into a tier, running or stopped
    Adopt(Box<ClusterScoped<adopt::AdoptOptions>>),
    /// Push models to the registry and roll them out to Triton
    Model(model::ModelOptions),
    /// Issue, renew and revoke certificates
    Pki(pki::PkiOptions),
    /// Create API tokens
    Token(token::TokenOptions),
    /// Generate configuration, credentials and systemd units for plain hosts
    Init(init::InitOptions),
    /// Generate Kubernetes manifests for `kubectl apply -k`
    Manifests(manifests::ManifestsOptions),
    /// Check, install and operate the tier and the inference platform (Kubernetes)
    Platform(platform::PlatformOptions),
    /// Add a router sidecar to the workloads in Kubernetes manifests
    Inject(manifests::InjectOptions),
    /// Rotate passwords and keys, or create and share them as Kubernetes Secrets
    Secrets(secrets::SecretsOptions),
    /// Lifecycle hooks for a router's container
    #[command(hide = true, subcommand)]
    Sidecar(sidecar::Hook),
    /// Apply a site's changed settings or program, and restart one component at a time
    Upgrade(upgrade::UpgradeOptions),
    /// Delete a dead node's PVCs and pods so that they are rescheduled (Kubernetes)
    ReplaceNode(replace::ReplaceOptions),
    /// Copy this program into a directory, for init containers
    #[command(hide = true)]
    CopyTo(manifests::CopyOptions),
    /// Print a completion script for a shell
    Completions(completions::CompletionsOptions),
    /// Write the generated reference pages
    #[command(hide = true)]
    Gen(generate::GenOptions),
}

/// Parses the command line, runs the command and returns its exit code.
pub fn main(build: BuildInfo) -> ExitCode {
    // Must precede any use of TLS. It fails only if a provider is already installed, which is harmless.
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
    let outcome = dispatch(console, cli, build);
    let exit = outcome.as_ref().map_or_else(exit_of, |exit| *exit);
    telemetry::finish(console, outcome.err());
    exit.into()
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
        Verb::Init(options) => init::run(console, &options),
        Verb::Manifests(options) => manifests::manifests(console, &options),
        Verb::Inject(options) => manifests::inject(console, &options),
        Verb::CopyTo(options) => manifests::copy_to(&options),
        Verb::Secrets(options) => block_on(secrets::run(console, options)),
        Verb::Sidecar(hook) => block_on(sidecar::run(hook)),
        Verb::Platform(options) => block_on(platform::run(console, options)),
        Verb::Upgrade(options) => block_on(upgrade::run(console, options)),
        Verb::ReplaceNode(options) => block_on(replace::run(console, options)),
        Verb::Lab(options) => block_on(lab::run(console, &global, options)),
        Verb::Redis(options) => block_on(redis::run(console, &global, options, build)),
        Verb::Storage(options) => block_on(storage::run(console, &global, options, build)),
        Verb::Backup(options) => backup::run(console, &global, options, build),
        Verb::Model(options) => model::run(console, &global, options),
        Verb::Restore(options) => block_on(restore::run(console, &global, options)),
        Verb::Supervisor(options) => block_on(supervisor::run(console, &global, options)),
        Verb::Cluster(options) => block_on(cluster::run(console, &global, options)),
        Verb::SupportBundle(options) => block_on(support::run(console, &global, options)),
        Verb::Availability(options) => block_on(availability::run(console, &global, options)),
        Verb::Notify(verb) => block_on(notify::run(console, &global, verb)),
        Verb::Job(options) => block_on(job::run(console, &global, options)),
        Verb::Maintenance(options) => block_on(maintenance::run(console, &global, options)),
        Verb::Adopt(it) => block_on(adopt::run(console, &it.global(&global), it.options)),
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

/// Runs a command on a single-threaded runtime; the roles build their own. The lab's runner relies on this, because a
/// parent death signal is tied to the thread that spawned the child.
fn block_on(work: impl Future<Output = anyhow::Result<Exit>>) -> anyhow::Result<Exit> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(work)
}
