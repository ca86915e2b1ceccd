//! `lab kill|freeze|thaw|restart ID`: injects a fault into one process.

use std::fmt;
use std::time::Duration;

use quorate_output::{Console, Exit, Problem};
use rustix::process::Signal;
use serde::Serialize;

use super::dir::LabDir;
use super::inventory::Inventory;
use super::process;
use super::runner::{self, Request};

/// The fault to inject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// SIGKILL.
    Kill(KillScope),
    /// SIGSTOP: the process stays alive but does not respond.
    Freeze,
    /// SIGCONT.
    Thaw,
    /// A graceful stop, followed by an immediate start.
    Restart,
}

/// Which of a node's processes are killed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum KillScope {
    /// A crash of the server.
    #[default]
    Server,
    /// The agent alone.
    Agent,
    /// Both together: a lost machine.
    All,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kill(_) => "killed",
            Self::Freeze => "froze",
            Self::Thaw => "thawed",
            Self::Restart => "restarted",
        })
    }
}

#[derive(Debug, Serialize)]
struct Outcome<'a> {
    deed: Fault,
    id: &'a str,
    pids: Vec<u32>,
}

/// A server that changes its role is briefly absent, so its pid is polled at this interval, up to `POLLS_MAX` times.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const POLLS_MAX: u32 = 100;

/// Injects the fault into process `id` and prints the affected pids.
pub async fn inject_fault(console: Console, dir: &LabDir, deed: Fault, id: &str) -> anyhow::Result<Exit> {
    // Report an unknown id immediately.
    pids(&Inventory::require(dir)?, deed, id)?;
    let pids = match deed {
        Fault::Restart => {
            let request = Request::Restart { id: id.to_owned() };
            vec![runner::call(dir, &request).await?]
        }
        Fault::Kill(_) => send(dir, deed, id, Signal::KILL).await?,
        Fault::Freeze => await_stopped(send(dir, deed, id, Signal::STOP).await?).await,
        Fault::Thaw => send(dir, deed, id, Signal::CONT).await?,
    };
    if console.json {
        console.document(&Outcome { deed, id, pids })?;
    } else {
        let list: Vec<String> = pids.iter().map(ToString::to_string).collect();
        console.line(format_args!("{deed} {id} (pid {})", list.join(", ")));
    }
    Ok(Exit::Ok)
}

/// Waits until the processes have stopped. A process keeps serving until the thread that received the signal is
/// scheduled.
async fn await_stopped(pids: Vec<u32>) -> Vec<u32> {
    for _ in 0..POLLS_MAX {
        if pids
            .iter()
            .all(|pid| process::is_stopped(*pid) || !process::is_alive(*pid))
        {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    pids
}

/// The processes concerned, in the order in which they are signalled.
fn pids(inventory: &Inventory, deed: Fault, id: &str) -> Result<Vec<u32>, Problem> {
    if let Some(node) = inventory.mariadb.iter().find(|node| node.id == id) {
        let both = [node.agent_pid, node.pid];
        let wanted: Vec<Option<u32>> = match deed {
            Fault::Kill(KillScope::Server) => vec![node.pid],
            Fault::Kill(KillScope::Agent) => vec![node.agent_pid],
            Fault::Kill(KillScope::All) | Fault::Freeze | Fault::Restart => both.to_vec(),
            // The server first: while its agent is still stopped, no client can reach it.
            Fault::Thaw => both.into_iter().rev().collect(),
        };
        return Ok(wanted.into_iter().flatten().collect());
    }
    if let Some(server) = inventory.servers().find(|server| server.id == id) {
        let wanted = match deed {
            Fault::Kill(KillScope::Agent) => [server.agent_pid, None],
            Fault::Kill(KillScope::All) => [server.agent_pid, server.pid],
            Fault::Kill(KillScope::Server) | Fault::Freeze | Fault::Thaw | Fault::Restart => [None, server.pid],
        };
        return Ok(wanted.into_iter().flatten().collect());
    }
    let supervisors = inventory.supervisors.iter().map(|it| (&it.id, it.pid));
    let routers = inventory.routers.iter().map(|it| (&it.id, it.pid));
    supervisors
        .chain(routers)
        .chain(inventory.backup.iter().map(|it| (&it.id, it.pid)))
        .chain(inventory.platform.iter().map(|it| (&it.id, it.pid)))
        .find(|(name, _)| *name == id)
        .map(|(_, pid)| pid.into_iter().collect())
        .ok_or_else(|| Problem::usage(format!("there is no process `{id}` in this lab"), names(inventory)))
}

fn names(inventory: &Inventory) -> String {
    let supervisors = inventory.supervisors.iter().map(|it| it.id.as_str());
    let nodes = inventory.mariadb.iter().map(|it| it.id.as_str());
    let routers = inventory.routers.iter().map(|it| it.id.as_str());
    let servers = inventory.servers().map(|it| it.id.as_str());
    let worker = inventory.backup.iter().map(|it| it.id.as_str());
    let all: Vec<&str> = supervisors
        .chain(nodes)
        .chain(routers)
        .chain(servers)
        .chain(worker)
        .chain(inventory.platform.iter().map(|it| it.id.as_str()))
        .collect();
    format!("there are: {}", all.join(", "))
}

/// Signals process `id`, waiting for it if it is being restarted.
async fn send(dir: &LabDir, deed: Fault, id: &str, signal: Signal) -> anyhow::Result<Vec<u32>> {
    for _ in 0..POLLS_MAX {
        let pids = pids(&Inventory::require(dir)?, deed, id)?.into_iter();
        let sent: Vec<u32> = pids.filter(|pid| process::signal(*pid, dir, signal)).collect();
        if !sent.is_empty() {
            return Ok(sent);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let problem = Problem::new(
        format!("{id} is not running now"),
        "see `quorate lab status`; the runner restarts what died after --restart-delay",
    );
    Err(problem.into())
}
