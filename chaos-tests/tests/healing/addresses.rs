//! Servers start under their agents, and all others have new addresses: Kubernetes after a power cut.

use std::fs;
use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::redis::{Layout, Server};
use quorate_chaos::standalone::Router;
use quorate_chaos::wait::until;
use rustix::process::Signal;

use crate::{TAG, promoted, up, with_agents};

/// Scenario: All six Redis servers come back on other ports while no supervisor runs. Their agents rewrite
/// `nodes.conf`.
#[test]
fn servers_find_each_other_without_supervisors() -> Result<()> {
    let mut cluster = with_agents()?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    cluster.move_all()?;
    cluster.heals()
}

/// The master must not keep waiting for its replica at the old address.
///
/// Scenario: A replaced Redis master comes back without its data, before all others, which have new addresses. It follows its successor.
#[test]
fn a_master_that_waits_finds_its_successor_at_a_new_address() -> Result<()> {
    let mut cluster = with_agents()?;
    cluster.master_mut().kill()?;
    promoted(cluster.replica())?;
    cluster.heals()?;
    until("the successor's AOF rewrite", || {
        Ok(cluster.replica().info("aof_rewrite_in_progress")? == "0")
    })?;
    cluster.lose_addresses()?;
    let folder = cluster.master().folder.clone();
    fs::remove_dir_all(folder.join("appendonlydir"))?;
    cluster.master_mut().launch()?;
    until("the agent to delay the start", || {
        Ok(fs::read_to_string(folder.with_extension("log"))?.contains(" waits: "))
    })?;
    cluster.servers[1..].iter_mut().try_for_each(Server::start)?;
    until("a replica", || cluster.master().follows(cluster.replica()))?;
    cluster.heals()
}

/// A node that seemed to move between its name and its IP would lose its connections, and with them its transactions.
///
/// Scenario: Redis nodes are called by host names, as on Kubernetes. Commands find them, and no transaction is aborted while nothing changes.
#[test]
fn a_node_with_a_name_and_an_ip_is_one_node() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    // The resolver takes an IP as one number, which needs no entry in `/etc/hosts`.
    let name = |it: &Server| Ok(format!("{}:{}", it.host.parse::<Ipv4Addr>()?.to_bits(), it.port));
    let names: Vec<String> = cluster.servers.iter().map(name).collect::<Result<_>>()?;
    let (to, seed) = (&names[0], &names[1]);
    let plan = cluster
        .control
        .output_of(&format!("redis reshard --dry-run --range 7777 --to {to} {seed}"))?;
    ensure!(plan.contains("7777"), "{plan}");
    let router = Router::start(&binary()?, &names, |_| {})?;
    let mut client = router.open()?;
    (1..=200).try_for_each(|count| {
        client.must(&format!("WATCH {TAG}count"), "OK")?;
        client.must("MULTI", "OK")?;
        client.must(&format!("INCR {TAG}count"), "QUEUED")?;
        client.must("EXEC", &count.to_string())
    })
}
