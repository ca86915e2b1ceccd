//! `lab kill|freeze|thaw|restart ID|--host NAME`: injects a fault into one process, or into all processes of a host.

use std::fmt;
use std::time::Duration;

use futures_util::future::try_join_all;
use quorate_output::{Console, Exit, Problem};
use rustix::process::Signal;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::dir::LabDir;
use super::inventory::{Inventory, Process};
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

/// What a fault is injected into.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// The process with this id.
    Process(String),
    /// All processes of the host with this name, agents included.
    Host(String),
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Process(id) => f.write_str(id),
            Self::Host(name) => write!(f, "host {name}"),
        }
    }
}

#[derive(Debug, Serialize)]
struct Outcome<'a> {
    deed: Fault,
    /// The name of the process or host.
    id: &'a str,
    pids: Vec<u32>,
}

/// A server that changes its role is briefly absent, so its pid is polled at this interval, up to `POLLS_MAX` times.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const POLLS_MAX: u32 = 100;
/// Short, because the wait between the stop and the kill of a host delays its failover.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(2);
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Injects the fault and prints the affected pids.
pub async fn inject_fault(console: Console, dir: &LabDir, deed: Fault, target: &Target) -> anyhow::Result<Exit> {
    let pids = inject(dir, deed, target).await?;
    if console.json {
        let (Target::Process(id) | Target::Host(id)) = target;
        console.document(&Outcome { deed, id, pids })?;
    } else {
        let list: Vec<String> = pids.iter().map(ToString::to_string).collect();
        console.line(format_args!("{deed} {target} (pid {})", list.join(", ")));
    }
    Ok(Exit::Ok)
}

/// Injects the fault and returns the affected pids.
pub(crate) async fn inject(dir: &LabDir, deed: Fault, target: &Target) -> anyhow::Result<Vec<u32>> {
    match (deed, target) {
        (Fault::Restart, _) => {
            let inventory = Inventory::require(dir)?;
            let requests = processes(&inventory, target)?.into_iter();
            let requests = Vec::from_iter(requests.map(|it| Request::Restart { id: it.id.to_owned() }));
            try_join_all(requests.iter().map(|request| runner::call(dir, request))).await
        }
        (Fault::Kill(_), Target::Process(_)) => send(dir, deed, target, Signal::KILL).await,
        (Fault::Kill(_), Target::Host(_)) => {
            // No process may react to the death of another. Servers go first, because the kernel resumes a stopped
            // process group when its parent dies.
            let stopped = await_stopped(send(dir, Fault::Freeze, target, Signal::STOP).await?).await;
            for pid in stopped.iter().rev() {
                process::signal(*pid, dir, Signal::KILL);
            }
            Ok(stopped)
        }
        (Fault::Freeze, _) => Ok(await_stopped(send(dir, deed, target, Signal::STOP).await?).await),
        (Fault::Thaw, _) => send(dir, deed, target, Signal::CONT).await,
    }
}

/// Waits until the processes have stopped. A process keeps serving until the thread that received the signal is
/// scheduled.
async fn await_stopped(pids: Vec<u32>) -> Vec<u32> {
    let deadline = Instant::now() + STOP_TIMEOUT;
    let runs = |pid: &u32| process::is_alive(*pid) && !process::is_stopped(*pid);
    while pids.iter().any(runs) && Instant::now() < deadline {
        sleep(STOP_POLL_INTERVAL).await;
    }
    pids
}

/// The target's entries in the inventory.
fn processes<'a>(inventory: &'a Inventory, target: &Target) -> Result<Vec<Process<'a>>, Problem> {
    let unknown = |what: String, names: Vec<&str>| Problem::usage(what, format!("there are: {}", names.join(", ")));
    match target {
        Target::Process(id) => {
            let found = inventory.processes().find(|it| it.id == id);
            found.map(|it| vec![it]).ok_or_else(|| {
                let names = inventory.processes().map(|it| it.id).collect();
                unknown(format!("there is no process `{id}` in this lab"), names)
            })
        }
        Target::Host(name) => {
            let mut hosts = inventory.hosts();
            if hosts.is_empty() {
                return Err(Problem::usage(
                    "this lab has no hosts, because an earlier release started it",
                    "run `quorate lab down`, then `quorate lab up` with the same options",
                ));
            }
            let found = hosts.remove(name.as_str());
            found.ok_or_else(|| {
                unknown(
                    format!("there is no host `{name}` in this lab"),
                    hosts.into_keys().collect(),
                )
            })
        }
    }
}

/// The pids concerned, in the order in which they are signalled.
fn pids(inventory: &Inventory, deed: Fault, target: &Target) -> Result<Vec<u32>, Problem> {
    let processes = processes(inventory, target)?;
    let agents = processes.iter().filter_map(|it| it.agent_pid);
    // `lab.json` lags behind a server that its agent has just restarted.
    let servers = processes
        .iter()
        .filter_map(|it| it.agent_pid.map_or(it.pid, |agent| process::server_of(agent, it.pid)));
    let freezes_agents = match target {
        Target::Process(id) => inventory.mariadb.iter().any(|node| node.id == *id),
        Target::Host(_) => true,
    };
    // A server whose agent is down has no pid either.
    let has_agent = processes.iter().any(|it| it.agent_pid.is_some());
    Ok(match deed {
        Fault::Kill(KillScope::Agent) if has_agent => agents.collect(),
        Fault::Kill(KillScope::All) => agents.chain(servers).collect(),
        Fault::Freeze if freezes_agents => agents.chain(servers).collect(),
        // The servers first: while its agent is still stopped, no client can reach a MariaDB server.
        Fault::Thaw if freezes_agents => servers.chain(agents).collect(),
        Fault::Kill(KillScope::Server | KillScope::Agent) | Fault::Freeze | Fault::Thaw | Fault::Restart => {
            servers.collect()
        }
    })
}

/// Signals the target, waiting for it if it is being restarted.
async fn send(dir: &LabDir, deed: Fault, target: &Target, signal: Signal) -> anyhow::Result<Vec<u32>> {
    for _ in 0..POLLS_MAX {
        let pids = pids(&Inventory::require(dir)?, deed, target)?.into_iter();
        let sent: Vec<u32> = pids.filter(|pid| process::signal(*pid, dir, signal)).collect();
        if !sent.is_empty() {
            return Ok(sent);
        }
        sleep(POLL_INTERVAL).await;
    }
    let problem = Problem::new(
        format!("{target} is not running now"),
        "see `quorate lab status`; the runner restarts what died after --restart-delay",
    );
    Err(problem.into())
}
