//! The runner: keeps the lab's processes running, as a kubelet would, and records their pids in `lab.json`.
//!
//! One task per process starts it, waits for its exit and restarts it (`slot`); the loop here owns `lab.json`. The
//! runner stops all processes and exits on SIGTERM or, if it was started attached, when its stdin closes. If it is
//! killed, the kernel kills its children (parent death signal), and `lab down` finds any that remain.

mod control;
mod registry;
mod slot;

use std::os::fd::AsFd as _;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::LocalBoxFuture;
use quorate_output::Problem;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::dir::LabDir;
use super::hosts::Hosts;
use super::spec::LabSpec;
use registry::Registry;
use slot::Slot;

pub(crate) use control::{Request, call};

/// How often the servers' pids are polled. They are the agents' children, so the runner is not notified of their starts
/// and exits.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Events in flight from the slots.
const EVENTS_MAX: usize = 64;

/// Runs the lab in `dir` until it is stopped.
pub fn run(dir: LabDir, attached: bool) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    Box::pin(async move {
        let spec = LabSpec::load(&dir)?.ok_or_else(|| {
            Problem::usage(
                format!("`{}` holds no lab", dir.path().display()),
                "use `quorate lab up`, which prepares the folder and starts the runner",
            )
        })?;
        // The terminal's Ctrl-C and hang-up are not meant for the lab. A new process group is not enough: in init's session, each
        // exit of an orphaned server makes the kernel send SIGHUP and SIGCONT to the group, which resumes all frozen nodes.
        rustix::process::setsid().context("leaving the terminal's session")?;
        let mut starter = starter(attached)?;
        let mut registry = Registry::new(&dir, &spec)?;
        let control = control::listen(&dir)?;
        let (events_tx, mut events) = mpsc::channel(EVENTS_MAX);
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let (hosts, mut slots) = (Hosts::of(&spec), Vec::new());
        for (id, kind) in spec.processes() {
            let host = hosts.name(&id).with_context(|| format!("{id} has no host"))?;
            // An interrupted demo leaves its host off.
            let _usually_absent = std::fs::remove_file(dir.host_off(&host));
            let slot = Slot::new(id, host, kind, dir.clone(), spec.restart);
            slots.push(slot.start(&tasks, events_tx.clone(), stop.clone())?);
        }
        drop(events_tx);
        tasks.close();
        registry.save()?;
        tracing::info!(dir = %dir.path().display(), "the lab's runner started");

        let mut terminate = signal(SignalKind::terminate()).context("listening for SIGTERM")?;
        let mut interrupt = signal(SignalKind::interrupt()).context("listening for SIGINT")?;
        let mut ticker = tokio::time::interval(POLL_INTERVAL);
        ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
        loop {
            tokio::select! {
                _ = terminate.recv() => break,
                _ = interrupt.recv() => break,
                () = starter_gone(&mut starter) => break,
                Some(event) = events.recv() => registry.record(&event)?,
                accepted = control.accept() => {
                    let (stream, _) = accepted.context("accepting a request")?;
                    tasks.spawn(control::serve(stream, slots.clone()));
                }
                _ = ticker.tick() => registry.refresh_server_pids()?,
            }
        }
        tracing::info!("stopping the lab");
        stop.cancel();
        while let Some(event) = events.recv().await {
            registry.record(&event)?;
        }
        tasks.wait().await;
        registry.remove();
        let _ = std::fs::remove_file(dir.control());
        Ok(())
    })
}

/// Stdin, if the runner is attached: a pipe that the starting process holds open.
fn starter(attached: bool) -> anyhow::Result<Option<pipe::Receiver>> {
    if !attached {
        return Ok(None);
    }
    let stdin = std::io::stdin()
        .as_fd()
        .try_clone_to_owned()
        .context("taking over stdin")?;
    Ok(Some(
        pipe::Receiver::from_owned_fd(stdin).context("stdin is no pipe; --attached needs one")?,
    ))
}

/// Waits until the starting process closes the pipe, which also happens if it is killed.
async fn starter_gone(starter: &mut Option<pipe::Receiver>) {
    let Some(pipe) = starter else {
        return std::future::pending().await;
    };
    let mut byte = [0];
    while !matches!(pipe.read(&mut byte).await, Ok(0) | Err(_)) {}
}
