//! What goes wrong: signals to real processes.

use std::time::Duration;

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Resource, Rlimit, Signal, prlimit};

use crate::lab::{ClusterStatus, Lab};
use crate::signals::send_signal;

fn signal(pid: Option<i32>, signal: Signal, whom: &str) -> Result<()> {
    let pid = pid
        .and_then(Pid::from_raw)
        .with_context(|| format!("{whom} is not running"))?;
    send_signal(pid, signal).with_context(|| format!("signalling {whom}"))
}

/// SIGKILLs a node's `mariadbd`; its agent lives and sees it.
///
/// # Errors
/// If it is not running.
pub fn kill_server(lab: &Lab, node: &str) -> Result<()> {
    signal(lab.info()?.node(node)?.pid, Signal::KILL, node)
}

/// Stops a node's server; its agent goes on.
///
/// # Errors
/// If it is not running.
pub fn freeze_server(lab: &Lab, node: &str) -> Result<()> {
    signal(lab.info()?.node(node)?.pid, Signal::STOP, node)
}

/// Leaves a node's `mariadbd` the files and connections that it has, and no other: what an `open_files_limit` does that is too low.
///
/// # Errors
/// If it is not running.
pub fn take_file_descriptors(lab: &Lab, node: &str) -> Result<()> {
    let pid = lab.info()?.node(node)?.pid;
    let pid = pid.with_context(|| format!("{node} is not running"))?;
    // The lowest numbers are files that stay open.
    let limit = Rlimit {
        current: Some(16),
        maximum: Some(16),
    };
    prlimit(Pid::from_raw(pid), Resource::Nofile, limit).with_context(|| format!("limiting {node}"))?;
    Ok(())
}

/// SIGKILLs a node's agent, and with it its server.
///
/// # Errors
/// If it is not running.
pub fn kill_agent(lab: &Lab, node: &str) -> Result<()> {
    signal(lab.info()?.node(node)?.agent_pid, Signal::KILL, node)
}

/// SIGSTOPs a node's agent and server together, as a paused pod.
///
/// # Errors
/// If one is not running.
pub fn freeze(lab: &Lab, node: &str) -> Result<()> {
    let info = lab.info()?;
    let node = info.node(node)?;
    signal(node.agent_pid, Signal::STOP, &node.id)?;
    signal(node.pid, Signal::STOP, &node.id)
}

/// Undoes [`freeze`], server first, so that a fence that relies on the agent's order alone would show.
///
/// # Errors
/// If the agent is not there.
pub fn thaw(lab: &Lab, node: &str) -> Result<()> {
    let info = lab.info()?;
    let node = info.node(node)?;
    if node.pid.is_some() {
        signal(node.pid, Signal::CONT, &node.id)?;
    }
    signal(node.agent_pid, Signal::CONT, &node.id)
}

/// Lets a frozen node's agent go on, and not its server.
///
/// # Errors
/// If the agent is not there.
pub fn thaw_agent(lab: &Lab, node: &str) -> Result<()> {
    signal(lab.info()?.node(node)?.agent_pid, Signal::CONT, node)
}

/// SIGKILLs a supervisor.
///
/// # Errors
/// If it is not running.
pub fn kill_supervisor(lab: &Lab, id: &str) -> Result<()> {
    signal(lab.info()?.supervisor(id)?.pid, Signal::KILL, id)
}

/// SIGSTOPs a supervisor.
///
/// # Errors
/// If it is not running.
pub fn freeze_supervisor(lab: &Lab, id: &str) -> Result<()> {
    signal(lab.info()?.supervisor(id)?.pid, Signal::STOP, id)
}

/// Undoes [`freeze_supervisor`].
///
/// # Errors
/// If it is not there.
pub fn thaw_supervisor(lab: &Lab, id: &str) -> Result<()> {
    signal(lab.info()?.supervisor(id)?.pid, Signal::CONT, id)
}

/// SIGSTOPs a router.
///
/// # Errors
/// If it is not running.
pub fn freeze_router(lab: &Lab, id: &str) -> Result<()> {
    signal(lab.info()?.router(id)?.pid, Signal::STOP, id)
}

/// Undoes [`freeze_router`].
///
/// # Errors
/// If it is not there.
pub fn thaw_router(lab: &Lab, id: &str) -> Result<()> {
    signal(lab.info()?.router(id)?.pid, Signal::CONT, id)
}

/// SIGTERMs a router: it drains and ends.
///
/// # Errors
/// If it is not running.
pub fn stop_router(lab: &Lab, id: &str) -> Result<()> {
    signal(lab.info()?.router(id)?.pid, Signal::TERM, id)
}

/// SIGHUPs a router: it reads its settings again.
///
/// # Errors
/// If it is not running.
pub fn reload_router(lab: &Lab, id: &str) -> Result<()> {
    signal(lab.info()?.router(id)?.pid, Signal::HUP, id)
}

/// Kills the Raft leader, and waits until another supervisor leads.
///
/// # Errors
/// If there is no leader, or no other one, within `limit`.
pub fn replace_leader(lab: &Lab, limit: Duration) -> Result<()> {
    let before = lab.wait("a Raft leader", limit, |status| status.leader().is_some())?;
    let old = before.leader().context("no supervisor leads")?;
    // The lab restarts a killed supervisor, which could then win the election itself.
    let runner = Some(lab.info()?.runner_pid);
    signal(runner, Signal::STOP, "the lab's runner")?;
    let is_replaced = |status: &ClusterStatus| status.leader().is_some_and(|new| new != old);
    let replaced = kill_supervisor(lab, old).and_then(|()| lab.wait("another Raft leader", limit, is_replaced));
    signal(runner, Signal::CONT, "the lab's runner")?;
    replaced.map(drop)
}
