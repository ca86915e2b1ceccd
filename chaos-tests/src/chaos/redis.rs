//! Faults of the lab's Redis Cluster. Each costs a shard at most one of its two copies.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use super::api::{Api, within};
use super::process::{ServerFault, all_run, frozen};
use crate::lab::{Lab, Server};
use crate::redis::call;
use crate::workloads::SHARD_KEYS;
use quorate_testkit::Rng;

pub(super) struct Shard {
    pub(super) master: Server,
    replica: Server,
}

/// The shards of [`SHARD_KEYS`], by the servers' own reports. Fails unless each can lose either server.
pub(super) fn healthy_shards(lab: &Lab) -> Result<Vec<Shard>> {
    let servers = lab.info()?.redis;
    all_run(&servers)?;
    let mut replicas = Vec::new();
    for server in &servers {
        let info = call(&server.address, "INFO replication persistence")?;
        let mut required = vec!["aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"];
        if let Some(port) = info.lines().find_map(|line| line.strip_prefix("master_port:")) {
            required.extend(["master_link_status:up", "slave_priority:100"]);
            replicas.push((format!(":{port}"), server));
        }
        for field in required {
            ensure!(
                info.lines().any(|line| line == field),
                "{} does not report {field}",
                server.id
            );
        }
    }
    let shard = |key: &&str| {
        let master = servers
            .iter()
            .find(|it| call(&it.address, &format!("EXISTS {key}")).is_ok());
        let master = master.with_context(|| format!("no master serves {key}"))?.clone();
        let replica = replicas.iter().find(|(port, _)| master.address.ends_with(port));
        let replica = replica
            .with_context(|| format!("{} has no replica", master.id))?
            .1
            .clone();
        Ok(Shard { master, replica })
    };
    SHARD_KEYS.iter().map(shard).collect()
}

/// Injects one fault, which it announces first, and waits until the cluster is healthy again.
pub(super) fn disturb(api: &Api, rng: &mut Rng, heal: Duration, announce: &mut dyn FnMut(String)) -> Result<()> {
    let lab = &api.lab;
    let mut shards = within(heal, || healthy_shards(lab))?;
    let Shard { master, replica } = shards.swap_remove(rng.index(shards.len()));
    let fault = ServerFault::draw(rng);
    match rng.below(8) {
        0 | 1 => {
            announce(format!("replica {}: {fault}", replica.id));
            fault.inject(lab, &replica)?;
        }
        2 => {
            let span = Duration::from_millis(rng.range(300, 4_000));
            announce(format!(
                "replica {} cut off for {span:?}, then master {}: power cut",
                replica.id, master.id
            ));
            frozen(&[replica.agent_pid, replica.pid], || {
                // Otherwise the replica would find the writes in its socket.
                call(&master.address, "CLIENT KILL TYPE replica")?;
                sleep(span);
                ServerFault::PowerCut.inject(lab, &master)
            })??;
        }
        3 => {
            let other = shards.swap_remove(rng.index(shards.len())).master;
            announce(format!("masters {} and {}: power cut", master.id, other.id));
            frozen(&[other.agent_pid, other.pid], || {
                ServerFault::PowerCut.inject(lab, &master)?;
                ServerFault::PowerCut.inject(lab, &other)
            })??;
        }
        _ => {
            announce(format!("master {}: {fault}", master.id));
            fault.inject(lab, &master)?;
        }
    }
    within(heal, || healthy_shards(lab)).map(drop)
}
