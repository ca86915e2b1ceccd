//! Which replica may take over. Redis itself checks nothing in a forced takeover.

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout, Server};
use quorate_chaos::wait::until;
use quorate_model::redis::{NodeId, Step};
use quorate_redis::Client;
use rustix::process::Signal;

use crate::{WATCHED, break_replication, promoted, stays, up, write_many};

/// Scenario: A former and a new leader each promote another replica of a dead Redis master, at the same moment and
/// again later. Only one becomes master.
#[test]
fn of_two_promotions_one_is_carried_out() -> Result<()> {
    let mut cluster = up(&Layout::of(9))?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let (client, runtime) = (Client::default(), tokio::runtime::Runtime::new()?);
    let id = |server: &Server| NodeId::new(server.id.as_str());
    for shard in 0..3 {
        cluster.shard_master_mut(shard).kill()?;
        let replicas = [cluster.shard_replica(shard), cluster.second_replica(shard)];
        let observations = runtime.block_on(client.poll_with_retries(&[replicas[0].address()]));
        let steps = replicas.map(|replica| Step::TakeOver {
            node: id(replica),
            from: id(cluster.shard_master(shard)),
        });
        let both = async || {
            tokio::join!(
                client.execute(&steps[0], &observations),
                client.execute(&steps[1], &observations)
            )
        };
        let first = runtime.block_on(both());
        ensure!(first.0.is_ok() != first.1.is_ok(), "{first:?}");
        let later = runtime.block_on(both());
        ensure!(later.0.is_err() && later.1.is_err(), "{later:?}");
        cluster.heals()?;
    }
    Ok(())
}

/// Scenario: The only replica of a Redis master is in its first full sync when the master dies. It does not take over,
/// and the master's keys come back with it.
#[test]
fn a_replica_in_its_first_copy_does_not_take_over() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    cluster.replica_mut().kill()?;
    std::fs::remove_dir_all(cluster.replica().folder.join("appendonlydir"))?;
    cluster.master().call("CONFIG SET rdb-key-save-delay 30000")?;
    cluster.replica_mut().start()?;
    until("a first full sync", || {
        Ok(cluster.replica().info("master_sync_in_progress")? == "1")
    })?;
    // The child that sends the RDB would outlive the server.
    let pid = cluster.master().pid()?.as_raw_nonzero();
    let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))?;
    cluster.master_mut().kill()?;
    for child in children
        .split_whitespace()
        .filter_map(|child| rustix::process::Pid::from_raw(child.parse().ok()?))
    {
        // It may have ended.
        let _ = rustix::process::kill_process(child, Signal::KILL);
    }
    cluster.finds("shard.lost")?;
    stays("a replica", WATCHED, || Ok(!cluster.replica().leads()?))?;
    cluster.master_mut().start()?;
    cluster.heals()
}

/// The two replicas of shard 0, the one with the lower node id first.
fn replicas_by_id(cluster: &Cluster) -> (&Server, &Server) {
    let (first, second) = (cluster.replica(), cluster.second_replica(0));
    if first.id < second.id {
        (first, second)
    } else {
        (second, first)
    }
}

/// Scenario: One of two replicas lacks a thousand writes when their Redis master dies. The other one takes over,
/// whatever their node ids.
#[test]
fn the_replica_that_has_more_takes_over() -> Result<()> {
    let mut cluster = up(&Layout::of(7))?;
    // With equal offsets, the lower node id would win.
    let (behind, _) = replicas_by_id(&cluster);
    break_replication(behind)?;
    let count = write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    cluster.master_mut().kill()?;
    let (behind, ahead) = replicas_by_id(&cluster);
    promoted(ahead)?;
    ensure!(cluster.call(&count)? == "1000" && !behind.leads()?);
    Ok(())
}

/// Scenario: A Redis replica has just changed masters, and still has the other shard's keys and its higher offset. It does not take over.
#[test]
fn a_replica_with_another_history_does_not_take_over() -> Result<()> {
    let mut cluster = up(&Layout::of(7))?;
    write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    let (moved, master) = (cluster.second_replica(0), cluster.shard_master(1));
    moved.call("CONFIG SET masteruser nobody masterauth wrong")?;
    moved.call(&format!("CLUSTER REPLICATE {}", master.id))?;
    // First it is the only one that answers.
    cluster.shard_replica(1).signal(Signal::STOP)?;
    cluster.shard_master_mut(1).kill()?;
    cluster.finds("shard.lost")?;
    stays("a replica", WATCHED, || Ok(!cluster.second_replica(0).leads()?))?;
    cluster.shard_replica(1).signal(Signal::CONT)?;
    promoted(cluster.shard_replica(1))?;
    cluster.second_replica(0).call("CONFIG SET masterauth  masteruser ")?;
    cluster.heals()
}

/// Scenario: Of two Redis replicas one is known to lack writes, and the other is frozen when their master dies. The frozen one is waited for.
#[test]
fn a_replica_that_lacks_writes_waits_for_a_silent_one() -> Result<()> {
    let mut cluster = up(&Layout::of(7))?;
    break_replication(cluster.replica())?;
    let count = write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    // For the supervisors to see the master with them, and less than makes a replica stale.
    stays("a master", Duration::from_millis(1500), || cluster.master().leads())?;
    cluster.second_replica(0).signal(Signal::STOP)?;
    cluster.master_mut().kill()?;
    stays("a replica", WATCHED, || Ok(!cluster.replica().leads()?))?;
    cluster.second_replica(0).signal(Signal::CONT)?;
    promoted(cluster.second_replica(0))?;
    ensure!(cluster.call(&count)? == "1000");
    Ok(())
}
