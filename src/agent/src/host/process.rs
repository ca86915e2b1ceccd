//! A Redis or SeaweedFS server as a child process that never outlives its agent.

use std::fs::File;
use std::io::{PipeWriter, Write};
use std::os::unix::fs::FileExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use std::{fs, io};

use quorate_api::clock::Clock;
use quorate_api::log_queue::{self, LogQueue};
use quorate_model::Moment;
use rustix::process::{Pid, Signal, getpid, kill_process};
use tokio::process::{Child, Command};
use tokio::signal::unix::{self, SignalKind, signal};
use tokio::time::timeout;

use super::error::ServeError;

/// How long a process must be stopped, by a signal or a debugger, to count as frozen. Clients do not time out during
/// shorter stops.
const FROZEN_MIN: Duration = Duration::from_millis(500);
/// Time between SIGTERM and SIGKILL.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// A server's process.
#[derive(Debug)]
pub(crate) struct Process(Child);

impl Process {
    /// Starts a server. It is killed when the calling thread ends, however that happens.
    pub(crate) fn start(command: &[String], environment: &[(&str, String)]) -> Result<Self, ServeError> {
        let spawn = || -> io::Result<Child> {
            let (program, arguments) = command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
            let mut child = if getpid().is_init() {
                // Server images often lack `setpriv`. The kernel kills a container's processes with its first one.
                Command::new(program)
            } else {
                let mut bound = Command::new("setpriv");
                bound.args(["--pdeathsig", "KILL"]).arg(program);
                bound
            };
            child.args(arguments).envs(environment.iter().cloned());
            child.stdout(relay(&log_queue::STDOUT, io::stdout())?);
            child.stderr(relay(&log_queue::STDERR, io::stderr())?);
            child.stdin(Stdio::null()).kill_on_drop(true).spawn()
        };
        spawn().map(Self).map_err(|source| ServeError::Start {
            program: command.first().cloned().unwrap_or_default(),
            source,
        })
    }

    pub(crate) fn pid(&self) -> Option<u32> {
        self.0.id()
    }

    pub(crate) async fn wait(&mut self) -> Result<ExitStatus, ServeError> {
        self.0.wait().await.map_err(ServeError::Process)
    }

    pub(crate) async fn kill(&mut self) -> Result<ExitStatus, ServeError> {
        self.0.kill().await.map_err(ServeError::Process)?;
        self.wait().await
    }

    /// Sends SIGTERM, and SIGKILL if the shutdown takes too long.
    pub(crate) async fn stop(&mut self) -> Result<ExitStatus, ServeError> {
        if let Some(pid) = self.pid().and_then(|pid| Pid::from_raw(pid.try_into().ok()?)) {
            let _may_have_exited = kill_process(pid, Signal::TERM);
        }
        if let Ok(status) = timeout(STOP_TIMEOUT, self.wait()).await {
            return status;
        }
        tracing::warn!("the server did not exit within {STOP_TIMEOUT:?} and is killed");
        self.kill().await
    }
}

/// A pipe that leads to `stream` through its queue. Redis and SeaweedFS stop serving while a write to their log blocks.
fn relay(queue: &'static LogQueue, stream: impl Write + Send + 'static) -> io::Result<PipeWriter> {
    let (reader, writer) = io::pipe()?;
    queue.start(stream)?;
    queue.relay(reader)?;
    Ok(writer)
}

/// SIGTERM and SIGINT.
#[derive(Debug)]
pub(crate) struct StopSignals {
    terminate: unix::Signal,
    interrupt: unix::Signal,
}

impl StopSignals {
    pub(crate) fn listen() -> Result<Self, ServeError> {
        Ok(Self {
            terminate: signal(SignalKind::terminate()).map_err(ServeError::Signals)?,
            interrupt: signal(SignalKind::interrupt()).map_err(ServeError::Signals)?,
        })
    }

    pub(crate) async fn received(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}

/// Distinguishes a frozen server from a busy one by its process state.
#[derive(Debug)]
pub(crate) struct FreezeDetector {
    pid: Option<u32>,
    /// The `stat` file of its main thread. It stays open, because opening it costs more than reading it.
    stat: Option<File>,
    since: Option<Moment>,
}

impl FreezeDetector {
    pub(crate) const fn new(pid: Option<u32>) -> Self {
        Self {
            pid,
            stat: None,
            since: None,
        }
    }

    /// Whether it has been stopped for long enough to affect its clients.
    pub(crate) fn is_frozen(&mut self) -> bool {
        let now = Clock.now();
        if self.is_stopped() != Some(true) {
            self.since = None;
            return false;
        }
        now.since(*self.since.get_or_insert(now)) >= FROZEN_MIN
    }

    /// Whether it is stopped by a signal or a debugger; `None` if it is gone.
    fn is_stopped(&mut self) -> Option<bool> {
        let pid = self.pid?;
        if self.stat.is_none() {
            self.stat = File::open(format!("/proc/{pid}/task/{pid}/stat")).ok();
        }
        let mut start = [0; 128];
        self.stat.as_ref()?.read_at(&mut start, 0).ok()?;
        // The state follows the name, which may itself contain parentheses.
        let name_end = start.iter().rposition(|byte| *byte == b')')?;
        Some(matches!(start.get(name_end + 2), Some(b'T' | b't')))
    }
}

/// The bytes that a process has read since its start, if the kernel counts them.
pub(crate) fn bytes_read(pid: u32) -> Option<u64> {
    let counters = fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
    counters
        .lines()
        .find_map(|line| line.strip_prefix("rchar: "))?
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use rustix::process::{WaitOptions, waitpid};

    use super::*;

    #[test]
    fn one_detector_follows_a_stop_a_continuation_and_the_exit() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().unwrap();
        let (pid, mut detector) = (Pid::from_child(&child), FreezeDetector::new(Some(child.id())));
        let mut states = vec![detector.is_stopped()];
        for (signal, event) in [
            (Signal::STOP, WaitOptions::UNTRACED),
            (Signal::CONT, WaitOptions::CONTINUED),
        ] {
            kill_process(pid, signal).unwrap();
            waitpid(Some(pid), event).unwrap();
            states.push(detector.is_stopped());
        }
        child.kill().unwrap();
        child.wait().unwrap();
        states.push(detector.is_stopped());
        assert_eq!(states, [Some(false), Some(true), Some(false), None]);
    }
}
