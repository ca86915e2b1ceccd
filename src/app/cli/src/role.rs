//! Runs the long-lived roles: `supervise`, `agent`, `route`, `backup serve`, `model serve` and `model sync`. Each reads
//! its configuration, builds a runtime and calls the role's `run`.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use futures_util::TryFutureExt as _;
use quorate_api::{BuildInfo, ProcessInfo};
use quorate_deploy::config::{self, RoleConfig};
use quorate_output::{Console, Exit, Problem};
use rustix::process::{Signal, set_parent_process_death_signal};
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::host::HostOptions;
use crate::telemetry::{self, LogOptions};

/// Threads of an agent's main runtime; a MariaDB agent's clients have their own. The backup worker, registry and syncer
/// use the same number.
const WORKERS: usize = 2;
/// Threads of a supervisor's or router's main runtime, which only makes decisions: cross-thread wakeups would cost more
/// than that work. Raft, the routers' links and a router's clients have their own threads.
const CONTROL_THREADS: usize = 1;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct RoleOptions {
    /// The role's configuration (YAML)
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Only check the configuration and the files that it names: reports the line and field of an error
    #[arg(long)]
    check_config: bool,
    /// Exit when the parent process exits
    #[arg(long, hide = true)]
    exit_with_parent: bool,
    #[command(flatten)]
    log: LogOptions,
}

// The options of a role that links to the supervisors.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct LinkedRoleOptions {
    #[command(flatten)]
    pub(super) host: HostOptions,
    #[command(flatten)]
    pub(super) role: RoleOptions,
}

impl LinkedRoleOptions {
    /// For a role that does not reload its configuration, nor the file `include`.
    fn process(&self, build: BuildInfo, include: Option<PathBuf>) -> ProcessInfo {
        let files = include.into_iter().chain([self.role.config.clone()]);
        self.host.process(build, files.collect())
    }
}

pub(super) fn supervise(console: Console, options: &LinkedRoleOptions, build: BuildInfo) -> anyhow::Result<Exit> {
    serve(
        console,
        &options.role,
        "supervisor",
        CONTROL_THREADS,
        |config: quorate_supervisor::Config, shutdown| {
            let process = options.process(build, None);
            process.restart.follow_rotations(&config.tls.ca);
            quorate_supervisor::run_as(config, process, shutdown)
        },
    )
}

pub(super) fn agent(console: Console, options: &LinkedRoleOptions, build: BuildInfo) -> anyhow::Result<Exit> {
    quorate_agent::act_as_init_if_pid_1().context("running the agent as a child of PID 1")?;
    serve(
        console,
        &options.role,
        "agent",
        WORKERS,
        |config: quorate_agent::Config, shutdown| {
            let process = options.process(build, config.server.include.clone());
            quorate_agent::run_as(config, process, shutdown)
        },
    )
}

pub(super) fn backup(console: Console, options: &LinkedRoleOptions, build: BuildInfo) -> anyhow::Result<Exit> {
    serve(console, &options.role, "backup worker", WORKERS, |config, shutdown| {
        Box::pin(quorate_backup::worker::run(
            config,
            options.process(build, None),
            shutdown,
        ))
    })
}

pub(super) fn registry(console: Console, options: &RoleOptions) -> anyhow::Result<Exit> {
    serve(console, options, "model registry", WORKERS, |config, shutdown| {
        Box::pin(quorate_registry::server::run(config, shutdown)).map_err(super::model::problem)
    })
}

pub(super) fn syncer(
    console: Console,
    options: &RoleOptions,
    pod: Option<String>,
    host: &HostOptions,
) -> anyhow::Result<Exit> {
    let run = |mut config: quorate_registry::syncer::Config, shutdown| {
        config.pod = pod.or(config.pod);
        config.host = host.name().map(|name| name.to_string());
        Box::pin(quorate_registry::syncer::run(config, shutdown)).map_err(super::model::problem)
    };
    serve(console, options, "syncer", WORKERS, run)
}

pub(super) fn route_with<F>(
    console: Console,
    options: &RoleOptions,
    run: impl FnOnce(quorate_router::Config, CancellationToken) -> F,
) -> anyhow::Result<Exit>
where
    F: Future<Output = Result<(), quorate_router::Error>>,
{
    serve(console, options, "router", CONTROL_THREADS, run)
}

impl RoleOptions {
    /// The configuration file.
    pub(super) fn config(&self) -> &Path {
        &self.config
    }
}

fn serve<C, E, F, R>(
    console: Console,
    options: &RoleOptions,
    role: &str,
    threads: usize,
    run: R,
) -> anyhow::Result<Exit>
where
    C: RoleConfig,
    E: std::error::Error + Send + Sync + 'static,
    F: Future<Output = Result<(), E>>,
    R: FnOnce(C, CancellationToken) -> F,
{
    if options.check_config {
        for warning in config::check::<C>(&options.config)? {
            console.remark(format_args!("warning: {}: {warning}", options.config.display()));
        }
        console.remark(format_args!(
            "{} is a valid {role} configuration",
            options.config.display()
        ));
        return Ok(Exit::Ok);
    }
    let (config, warnings) = config::read_with_warnings::<C>(&options.config)?;
    telemetry::start(&options.log)?;
    for warning in warnings {
        tracing::warn!(file = %options.config.display(), "{warning}");
    }
    if options.exit_with_parent {
        set_parent_process_death_signal(Some(Signal::KILL)).context("setting the parent-death signal")?;
    }
    let mut builder = if threads == CONTROL_THREADS {
        Builder::new_current_thread()
    } else {
        Builder::new_multi_thread()
    };
    let runtime = builder
        .worker_threads(threads)
        .enable_all()
        .build()
        .context("starting the runtime")?;
    runtime
        .block_on(async {
            let shutdown = CancellationToken::new();
            let watcher = watch_signals(shutdown.clone())?;
            let outcome = tokio::select! {
                outcome = run(config, shutdown) => outcome,
                never = watcher => never,
            };
            outcome.map_err(|error| stopped(role, error).into())
        })
        .map(|()| Exit::Ok)
}

fn stopped<E: std::error::Error + Send + Sync + 'static>(role: impl Display, error: E) -> Problem {
    Problem::new(format!("the {role} stopped"), "").because(error)
}

/// Cancels `shutdown` on SIGTERM or SIGINT, so that the role stops gracefully.
fn watch_signals(shutdown: CancellationToken) -> anyhow::Result<impl Future<Output = !>> {
    let mut terminate = signal(SignalKind::terminate()).context("listening for SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("listening for SIGINT")?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => tracing::info!("SIGTERM: stopping"),
            _ = interrupt.recv() => tracing::info!("SIGINT: stopping"),
        }
        shutdown.cancel();
        std::future::pending().await
    })
}
