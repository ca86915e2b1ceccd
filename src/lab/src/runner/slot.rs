//! One process of the lab: started, watched, restarted.

use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use rustix::process::Signal;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::backup;
use crate::dir::LabDir;
use crate::logs::LogFile;
use crate::platform;
use crate::process;
use crate::redis;
use crate::seaweedfs;
use crate::spec::{Kind, RestartDelay};

/// A process that lived shorter than this is restarted with a growing delay.
const STABLE_AFTER: Duration = Duration::from_secs(5);
/// The delay never grows beyond this.
const DELAY_MAX: Duration = Duration::from_secs(30);
/// How long a process may take to end by itself when the lab goes down.
const STOP_GRACE: Duration = Duration::from_secs(1);
/// How long it may take when it is restarted on request: an agent hands its role over first.
const RESTART_GRACE: Duration = Duration::from_secs(10);
/// How often a host that is off is polled.
const HOST_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A process started (`pid`) or ended (none).
#[derive(Debug)]
pub(super) struct SlotEvent {
    /// The process's id.
    pub(super) id: String,
    /// Its pid, if it runs now.
    pub(super) pid: Option<u32>,
}

/// Requests restarts from a slot.
#[derive(Debug, Clone)]
pub(super) struct SlotHandle {
    /// The process's id.
    pub(super) id: String,
    restart: mpsc::Sender<oneshot::Sender<u32>>,
}

impl SlotHandle {
    /// Restarts the process immediately, and returns its new pid.
    pub(super) async fn restart(&self) -> Option<u32> {
        let (reply, pid) = oneshot::channel();
        self.restart.send(reply).await.ok()?;
        pid.await.ok()
    }
}

/// One process to be kept running.
#[derive(Debug)]
pub(super) struct Slot {
    id: String,
    host: String,
    kind: Kind,
    dir: LabDir,
    delay: RestartDelay,
}

/// Why waiting for a process ended.
enum Ended {
    Exited(io::Result<ExitStatus>),
    RestartRequested(oneshot::Sender<u32>),
    LabStops,
}

impl Slot {
    pub(super) const fn new(id: String, host: String, kind: Kind, dir: LabDir, delay: RestartDelay) -> Self {
        Self {
            id,
            host,
            kind,
            dir,
            delay,
        }
    }

    /// Starts the process and the task that keeps it running.
    pub(super) fn start(
        self,
        tasks: &TaskTracker,
        report: mpsc::Sender<SlotEvent>,
        stop: CancellationToken,
    ) -> anyhow::Result<SlotHandle> {
        let (restart, requests) = mpsc::channel(1);
        let handle = SlotHandle {
            id: self.id.clone(),
            restart,
        };
        let log = LogFile::open(&self.dir.log(&self.id)).with_context(|| format!("opening the log of {}", self.id))?;
        let (reader, writer) = io::pipe().context("making a pipe for logs")?;
        let reader = pipe::Receiver::from_owned_fd(reader.into()).context("reading logs from a pipe")?;
        // The slot keeps the writing end for the next start, so the collector ends with the lab only.
        tasks.spawn(collect(reader, log, stop.clone()));
        tasks.spawn(self.keep_running(writer, requests, report, stop));
        Ok(handle)
    }

    async fn keep_running(
        self,
        output: io::PipeWriter,
        mut requests: mpsc::Receiver<oneshot::Sender<u32>>,
        report: mpsc::Sender<SlotEvent>,
        stop: CancellationToken,
    ) {
        let mut restart_request: Option<oneshot::Sender<u32>> = None;
        let mut early_exits = 0_u32;
        loop {
            if stop.run_until_cancelled(self.ready()).await.is_none() {
                return;
            }
            let started = Instant::now();
            match self.spawn(&output) {
                Ok(mut child) => {
                    let pid = child.id();
                    self.report(&report, pid).await;
                    if let (Some(reply), Some(pid)) = (restart_request.take(), pid) {
                        let _ = reply.send(pid);
                    }
                    let ended = wait(&mut child, &mut requests, &stop).await;
                    restart_request = self.finish(child, ended).await;
                    self.report(&report, None).await;
                }
                Err(error) => {
                    tracing::error!(
                        id = self.id,
                        error = format!("{error:#}"),
                        "cannot start; will be tried again"
                    );
                    // Dropping the sender fails the restart request. The next attempt follows the usual delay.
                    restart_request = None;
                }
            }
            if stop.is_cancelled() {
                return;
            }
            early_exits = if started.elapsed() < STABLE_AFTER {
                early_exits.saturating_add(1)
            } else {
                0
            };
            if restart_request.is_none() {
                tokio::select! {
                    () = stop.cancelled() => return,
                    request = requests.recv() => restart_request = request,
                    () = pause(self.delay, early_exits) => {}
                }
            }
        }
    }

    /// Waits for the process's host and its dependencies.
    async fn ready(&self) {
        while self.dir.host_off(&self.host).exists() {
            tokio::time::sleep(HOST_POLL_INTERVAL).await;
        }
        match self.kind {
            Kind::Weed(role) => seaweedfs::ready(&self.dir, role, &self.id).await,
            Kind::Backup => backup::ready(&self.dir).await,
            Kind::Registry => platform::wait_for_engines(&self.dir).await,
            Kind::Supervisor | Kind::Agent | Kind::Router | Kind::Redis | Kind::Triton | Kind::Syncer => {}
        }
    }

    fn spawn(&self, output: &io::PipeWriter) -> anyhow::Result<Child> {
        let mut command = match self.kind {
            Kind::Redis => redis::command(&self.dir, &self.id)?,
            Kind::Weed(role) => seaweedfs::command(&self.dir, role, &self.id)?,
            Kind::Supervisor => self.role_command(&["supervise"])?,
            Kind::Agent => self.role_command(&["agent"])?,
            Kind::Router => self.role_command(&["route"])?,
            Kind::Backup => self.role_command(&["backup", "serve"])?,
            Kind::Registry => self.role_command(&["model", "serve"])?,
            Kind::Triton => platform::triton_command(&self.dir, &self.id)?,
            Kind::Syncer => self.role_command(&["model", "sync"])?,
        };
        command
            // An earlier release in `programs/` ignores the variable, and would refuse `--host`.
            .env("QUORATE_HOST", &self.host)
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output.try_clone()?)
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("starting {}", self.id))
    }

    /// This program, or another build of it, in one of its roles.
    fn role_command(&self, verb: &[&str]) -> anyhow::Result<Command> {
        let mut command = Command::new(self.dir.program(&self.id)?);
        command
            .args(verb)
            .arg("--config")
            .arg(self.dir.conf(&self.id))
            .arg("--exit-with-parent");
        Ok(command)
    }

    /// Stops the process if it still runs and cleans up after it. Returns the pending restart request, if any.
    async fn finish(&self, mut child: Child, ended: Ended) -> Option<oneshot::Sender<u32>> {
        let restart_request = match ended {
            Ended::Exited(status) => {
                match status {
                    Ok(status) => tracing::warn!(id = self.id, %status, "ended"),
                    Err(error) => tracing::warn!(id = self.id, %error, "lost"),
                }
                None
            }
            Ended::RestartRequested(reply) => {
                self.stop(&mut child, RESTART_GRACE).await;
                Some(reply)
            }
            Ended::LabStops => {
                // Agents get no grace period: they would hand over to nodes that are also stopping.
                let grace = if matches!(self.kind, Kind::Agent | Kind::Redis | Kind::Weed(_)) {
                    Duration::ZERO
                } else {
                    STOP_GRACE
                };
                self.stop(&mut child, grace).await;
                None
            }
        };
        if matches!(self.kind, Kind::Agent | Kind::Backup) {
            // As in a container, the server does not outlive its agent or backup worker.
            process::kill_server(&self.dir, &self.id);
        }
        restart_request
    }

    async fn stop(&self, child: &mut Child, grace: Duration) {
        if let Some(pid) = child.id()
            && !grace.is_zero()
        {
            process::signal(pid, &self.dir, Signal::TERM);
            process::signal(pid, &self.dir, Signal::CONT);
            if tokio::time::timeout(grace, child.wait()).await.is_ok() {
                return;
            }
            tracing::warn!(id = self.id, "did not end in time and is killed");
        }
        if let Err(error) = child.kill().await {
            tracing::warn!(id = self.id, %error, "cannot kill");
        }
    }

    async fn report(&self, report: &mpsc::Sender<SlotEvent>, pid: Option<u32>) {
        let event = SlotEvent {
            id: self.id.clone(),
            pid,
        };
        let _ = report.send(event).await;
    }
}

async fn wait(
    child: &mut Child,
    requests: &mut mpsc::Receiver<oneshot::Sender<u32>>,
    stop: &CancellationToken,
) -> Ended {
    tokio::select! {
        () = stop.cancelled() => Ended::LabStops,
        status = child.wait() => Ended::Exited(status),
        Some(reply) = requests.recv() => Ended::RestartRequested(reply),
    }
}

async fn pause(delay: RestartDelay, early_exits: u32) {
    match delay {
        RestartDelay::Never => std::future::pending().await,
        RestartDelay::After(base) => tokio::time::sleep(backoff(base, early_exits)).await,
    }
}

/// The first restart comes after `base`. The delay doubles while the process keeps exiting soon after its start.
fn backoff(base: Duration, early_exits: u32) -> Duration {
    let factor = 1_u32 << early_exits.saturating_sub(1).min(5);
    base.saturating_mul(factor).min(DELAY_MAX.max(base))
}

async fn collect(mut reader: pipe::Receiver, mut log: LogFile, stop: CancellationToken) {
    let mut buffer = vec![0; 16 << 10];
    loop {
        let read = tokio::select! {
            read = reader.read(&mut buffer) => read,
            () = stop.cancelled() => return,
        };
        match read {
            Ok(0) | Err(_) => return,
            Ok(length) => {
                if let Some(bytes) = buffer.get(..length)
                    && let Err(error) = log.append(bytes)
                {
                    tracing::warn!(%error, "cannot write a log");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_grows_and_is_bounded() {
        let second = Duration::from_secs(1);
        assert_eq!(backoff(second, 0), second);
        assert_eq!(backoff(second, 1), second);
        assert_eq!(backoff(second, 2), second * 2);
        assert_eq!(backoff(second, 60), DELAY_MAX);
        assert_eq!(backoff(DELAY_MAX * 2, 60), DELAY_MAX * 2);
    }
}
