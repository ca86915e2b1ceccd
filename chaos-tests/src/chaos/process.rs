//! Faults that any Redis or SeaweedFS server can have.

use std::fmt;
use std::fs;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal};

use super::watch::runs;
use crate::lab::{Lab, Server};
use crate::signals::send_signal;
use quorate_testkit::Rng;

/// Longer than a killed process takes to exit, and than `lab.json` takes to show it.
const EXIT: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ServerFault {
    Crash,
    /// The agent is killed too.
    PowerCut,
    /// The server alone. Its agent may kill it.
    Hang(Duration),
    /// Server and agent.
    Freeze(Duration),
    Restart,
    /// A power cut, after which the data directory is empty.
    DiskLoss,
}

impl ServerFault {
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let span = Duration::from_millis(rng.range(1_000, 7_000));
        match rng.below(8) {
            0 | 1 => Self::Crash,
            2 | 3 => Self::PowerCut,
            4 => Self::Hang(span),
            5 => Self::Freeze(span),
            6 => Self::Restart,
            _ => Self::DiskLoss,
        }
    }

    /// Returns when the fault is over. The lab restarts what was killed.
    pub(super) fn inject(self, lab: &Lab, server: &Server) -> Result<()> {
        let both = [server.agent_pid, server.pid];
        match self {
            Self::Crash => signal(&[server.pid], Signal::KILL)?,
            Self::PowerCut => signal(&both, Signal::KILL)?,
            Self::Hang(span) => frozen(&[server.pid], || sleep(span))?,
            Self::Freeze(span) => frozen(&both, || sleep(span))?,
            Self::Restart => drop(lab.must(&["lab", "restart", &server.id])?),
            Self::DiskLoss => lose_disk(lab, &server.id, &both)?,
        }
        sleep(EXIT);
        Ok(())
    }
}

impl fmt::Display for ServerFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crash => f.write_str("crash"),
            Self::PowerCut => f.write_str("power cut"),
            Self::Hang(span) => write!(f, "hang for {span:?}"),
            Self::Freeze(span) => write!(f, "freeze with its agent for {span:?}"),
            Self::Restart => f.write_str("restart"),
            Self::DiskLoss => f.write_str("disk loss"),
        }
    }
}

/// One delivery is enough, because a server ends with its agent.
pub(super) fn signal(pids: &[Option<i32>], signal: Signal) -> Result<()> {
    let pids = pids.iter().filter_map(|pid| Pid::from_raw((*pid)?));
    let sent = pids.map(|pid| send_signal(pid, signal)).reduce(Result::or);
    sent.context("the process is not running")?
}

/// Calls `meanwhile` while the processes are stopped.
pub(super) fn frozen<T>(pids: &[Option<i32>], meanwhile: impl FnOnce() -> T) -> Result<T> {
    signal(pids, Signal::STOP)?;
    let result = meanwhile();
    let _killed_meanwhile = signal(pids, Signal::CONT);
    Ok(result)
}

/// Kills the processes of `id` and deletes their data. The directory may be a mount point, and holds Redis's configuration.
pub(super) fn lose_disk(lab: &Lab, id: &str, pids: &[Option<i32>]) -> Result<()> {
    frozen(pids, || {
        for entry in fs::read_dir(lab.dir().join("data").join(id))? {
            let path = entry?.path();
            if path.is_dir() {
                fs::remove_dir_all(path)?;
            } else if !path.ends_with("redis.conf") && path.extension().is_none_or(|it| it != "toml") {
                fs::remove_file(path)?;
            }
        }
        signal(pids, Signal::KILL)
    })?
}

pub(super) fn all_run(servers: &[Server]) -> Result<()> {
    for server in servers {
        ensure!(
            runs(server.pid) && runs(server.agent_pid),
            "{} is not running",
            server.id
        );
    }
    Ok(())
}
