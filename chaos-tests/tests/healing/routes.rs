//! The router cannot reach a master that the supervisors reach.

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};
use quorate_api::rest::Health;
use quorate_chaos::redis::{Cluster, Layout, Writer};
use quorate_chaos::wait::until;

use crate::{promoted, up};

/// Restarts the router with `broken_route.c`, and returns the file that controls it.
fn with_breakable_route(cluster: &mut Cluster) -> Result<PathBuf> {
    let [source, library, rule] = ["c", "so", "rule"].map(|it| cluster.master().folder.with_extension(it));
    fs::write(&source, include_str!("broken_route.c"))?;
    let mut compiler = Command::new("cc");
    let output = compiler
        .args(["-std=c23", "-shared", "-fPIC", "-o"])
        .args([&library, &source])
        .output()?;
    ensure!(output.status.success(), "cc: {output:?}");
    cluster.control.restart_router(&[
        format!("LD_PRELOAD={}", library.display()),
        format!("QUORATE_TEST_BROKEN_ROUTE={}", rule.display()),
    ])?;
    until("the router", || Ok(cluster.kept().is_ok()))?;
    Ok(rule)
}

/// The writer fails if a write waits for 30 s, which is the router's limit for a silent master.
///
/// Scenario: The router's packets to one Redis master are lost, while the supervisors reach it. `status` names the host,
/// the master hands over to its replica, and no write fails or is lost.
#[test]
fn a_master_that_the_router_cannot_reach_hands_over() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    let rule = with_breakable_route(&mut cluster)?;
    let (master, writer) = (cluster.master(), Writer::start(&cluster.control.router)?);
    let silent = TcpListener::bind((master.host.as_str(), 0))?;
    fs::write(rule, format!("{} {}", master.port, silent.local_addr()?.port()))?;
    master.call("CLIENT KILL TYPE normal")?;

    for code in ["clients.failing", "master.unrouted"] {
        let finding = cluster.finds(code)?;
        ensure!(finding.contains(&format!("on host {}", master.host)), "{finding}");
    }
    let state = || Ok::<_, anyhow::Error>(cluster.control.status()?.1.summarize().state);
    ensure!(state()? == Health::Unavailable || cluster.replica().leads()?);
    promoted(cluster.replica())?;
    writer.lost_nothing()?;
    until("a healthy status", || Ok(state()? == Health::Healthy))?;
    let steps = cluster.control.steps()?;
    let moves: Vec<_> = steps.iter().filter(|it| it.contains(" over ")).collect();
    ensure!(
        matches!(moves[..], [only] if only.contains("hands over to")),
        "{steps:?}"
    );
    cluster.heals()
}
