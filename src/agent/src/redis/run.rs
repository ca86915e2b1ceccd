//! The main loop of a Redis agent: waits until a start is safe, then runs one server process after another.
//!
//! Among the tasks beside the server, `recovery` saves writes that only a crashed master's AOF has, `eligibility` bars
//! an excluded replica from elections, and `bootstrap` keeps a new, empty server from wiping replicas.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::process::ExitStatus;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::agent::ProcessState;
use quorate_redis::{Client, DataDir};
use tokio::time::sleep;

use super::acl::{self, UserSync};
use super::agent::{Agent, Options};
use super::decision::Exit;
use super::recovery::Recovery;
use super::takeovers::Takeovers;
use super::{bootstrap, disk, eligibility, failover, fence, integrity, shutdown, startup, status, successor};
use crate::host::error::ServeError;
use crate::host::node::Node;
use crate::host::options::NodeOptions;
use crate::host::process::{Process, StopSignals};

/// The interval between reads of the server's certificate file.
const CERTIFICATE_EVERY: Duration = Duration::from_secs(5);

/// Runs a server until it exits or the agent gets SIGTERM or SIGINT. Returns the server's exit status; success if it never started.
///
/// # Errors
/// If the agent or the server cannot be started.
pub fn serve(
    client: Client,
    options: Options,
    node: NodeOptions,
) -> LocalBoxFuture<'static, Result<ExitStatus, ServeError>> {
    Box::pin(async move {
        let signals = StopSignals::listen()?;
        let data_dir = DataDir::of(&options.command);
        let node = Node::open(
            node,
            data_dir.dir(),
            &[data_dir.dir().to_owned()],
            data_dir.certificate().is_some(),
        )?;
        let agent = Agent {
            takeovers: Takeovers::load(node.clone()),
            offsets: RefCell::default(),
            stopped_without_keys: Cell::default(),
            client,
            data_dir,
            options,
            node,
        };
        let work = Box::pin(agent.takeovers.save_during(Box::pin(supervise(&agent, signals))));
        tokio::select! {
            outcome = agent.node.serve(work) => outcome,
            never = status::measure(&agent) => never,
        }
    })
}

async fn supervise(agent: &Agent, mut signals: StopSignals) -> Result<ExitStatus, ServeError> {
    let mut is_restart = false;
    integrity::truncate_partial_write(&agent.data_dir);
    if !agent.options.start_empty {
        startup::prepare(agent).await?;
        is_restart = tokio::select! {
            is_restart = Box::pin(startup::wait(agent)) => is_restart?,
            () = signals.received() => return Ok(ExitStatus::default()),
        };
    }
    loop {
        let status = Box::pin(run_process(agent, is_restart, &mut signals)).await?;
        let exit = match (status.success(), agent.node.state()) {
            (true, _) if agent.data_dir.has_saved(Clock.unix()) => Exit::Saved,
            (true, _) => Exit::Unsaved,
            (false, ProcessState::Stopping) => Exit::FailedToStop,
            (false, _) => Exit::Crashed,
        };
        agent.node.set_state(ProcessState::Exited);
        // This also runs after a planned stop without a failover: the next start must know whether the replicas lack
        // writes.
        is_restart = Box::pin(failover::after_exit(agent, exit)).await;
        if is_restart {
            continue;
        }
        if let (Exit::Crashed, Some(1), Some(program)) = (exit, status.code(), agent.options.command.first()) {
            tokio::select! {
                () = integrity::quarantine_aof(&agent.client, &agent.data_dir, program) => {}
                () = signals.received() => {}
            }
        }
        return Ok(status);
    }
}

async fn run_process(agent: &Agent, is_restart: bool, signals: &mut StopSignals) -> Result<ExitStatus, ServeError> {
    let Agent {
        client,
        data_dir,
        options,
        ..
    } = agent;
    let recovery = Recovery::new(agent);
    let mut users = options
        .sync_users
        .then(|| UserSync::load(client, data_dir))
        .transpose()?;
    let is_new = !options.start_empty && data_dir.is_unjoined();
    let certificate = data_dir.certificate().map(|(content, _)| content);
    data_dir.clear_aof_end();
    agent.offsets.take();
    agent.stopped_without_keys.take();
    let mut server = Process::start(&command_line(options, is_new), &[])?;
    agent.node.started();
    let pid = server.pid();
    let joining = async {
        if is_new {
            bootstrap::guard_until_joined(agent).await;
        } else {
            startup::clear_failure_flags(client, data_dir).await;
        }
        pending::<!>().await;
    };
    // The other tasks go on during this wait.
    let stopping = async {
        signals.received().await;
        agent.node.set_state(ProcessState::Stopping);
        // A master keeps serving while the replica that will replace it synchronizes.
        Box::pin(successor::wait(agent)).await;
    };
    tokio::select! {
        status = server.wait() => return status,
        () = stopping => {}
        never = joining => never,
        never = reload_certificate(client, data_dir, certificate) => never,
        never = integrity::back_up_nodes_conf(data_dir) => never,
        never = integrity::record_aof_end(client, data_dir) => never,
        never = fence::maintain(client, data_dir, options.fence_writes) => never,
        never = disk::monitor(agent) => never,
        never = disk::remove_temporary_files(data_dir) => never,
        never = disk::rewrite_failed_aof(client, data_dir) => never,
        never = failover::track_offset(agent) => never,
        never = recovery.record() => never,
        never = acl::run(users.as_mut()) => never,
        never = eligibility::enforce(agent) => never,
        never = status::probe(agent, pid) => never,
        () = recovery.deadline(is_restart, pid) => return server.kill().await,
        () = failover::until_frozen_and_replaced(agent, pid) => return server.kill().await,
    }
    if let Some(users) = &mut users {
        users.flush().await;
    }
    tokio::select! {
        status = shutdown::stop(agent, &mut server) => status,
        never = failover::track_offset(agent) => never,
        never = recovery.record() => never,
    }
}

fn command_line(options: &Options, is_new: bool) -> Vec<String> {
    let mut command = options.command.clone();
    if is_new {
        command.extend(DataDir::withhold_full_sync_args());
    }
    if options.fence_writes {
        command.extend(fence::arguments());
    }
    command
}

/// Redis reads its certificate only at startup, and its peers refuse an expired one.
async fn reload_certificate(client: &Client, data_dir: &DataDir, mut loaded: Option<Vec<u8>>) -> ! {
    loop {
        sleep(CERTIFICATE_EVERY).await;
        let changed = integrity::blocking_io(data_dir, DataDir::certificate)
            .await
            .filter(|(content, _)| Some(content) != loaded.as_ref());
        let Some((content, setting)) = changed else { continue };
        match async { client.peer(&data_dir.address).await?.config_set(&[setting]).await }.await {
            Ok(()) => {
                tracing::info!("the server has loaded its new certificate");
                loaded = Some(content);
            }
            Err(error) => tracing::warn!(
                "the server cannot load its new certificate and keeps the old one: {}",
                chain(&error)
            ),
        }
    }
}
