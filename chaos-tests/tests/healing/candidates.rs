//! Which replica may take over. Redis itself checks nothing in a forced takeover.

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout, Server};
use quorate_chaos::wait::until;
use quorate_model::redis::{NodeId, Step};
use quorate_redis::Client;
use rustix::process::Signal;

use crate::{WATCHED, break_replication, promoted, stays, up, write_many};

/// Scenario: A former and a new leader each promote another replica of a dead Redis master, at the same moment and again later. One leads.
#[test]
fn of_two_promotions_one_is_carried_out() -> Result<()> {
    let mut cluster = up(&Layout::of(9))?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let (client, runtime) = (Client::default(), tokio::runtime::Runtime::new()?);
    let id = |server: &Server| NodeId::new(server.id.as_str());
    for master in 0..3 {
        cluster.servers[master].kill()?;
        let replicas = [&cluster.servers[master + 3], &cluster.servers[master + 6]];
        let sights = runtime.block_on(client.poll_with_retries(&[replicas[0].address()]));
        let steps = replicas.map(|replica| Step::TakeOver {
            node: id(replica),
            from: id(&cluster.servers[master]),
        });
        let both = async || tokio::join!(client.execute(&steps[0], &sights), client.execute(&steps[1], &sights));
        let first = runtime.block_on(both());
        ensure!(first.0.is_ok() != first.1.is_ok(), "{first:?}");
        let later = runtime.block_on(both());
        ensure!(later.0.is_err() && later.1.is_err(), "{later:?}");
        cluster.heals()?;
    }
    Ok(())
}

/// Scenario: The only replica of a Redis master is in its first copy when that dies. It does not take over, and the master's keys come back with it.
#[test]
fn a_replica_in_its_first_copy_does_not_take_over() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    cluster.servers[3].kill()?;
    std::fs::remove_dir_all(cluster.servers[3].folder.join("appendonlydir"))?;
    cluster.servers[0].ask("CONFIG SET rdb-key-save-delay 30000")?;
    cluster.servers[3].start()?;
    until("a first copy", || {
        Ok(cluster.servers[3].info("master_sync_in_progress")? == "1")
    })?;
    // The child that sends the copy would outlive the server.
    let pid = cluster.servers[0].pid()?.as_raw_nonzero();
    let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))?;
    cluster.servers[0].kill()?;
    for child in children
        .split_whitespace()
        .filter_map(|child| rustix::process::Pid::from_raw(child.parse().ok()?))
    {
        // It may have ended.
        let _ = rustix::process::kill_process(child, Signal::KILL);
    }
    cluster.finds("shard.lost")?;
    stays("a replica", WATCHED, || Ok(!cluster.servers[3].leads()?))?;
    cluster.servers[0].start()?;
    cluster.heals()
}

/// Scenario: One of two replicas lacks a thousand writes when their Redis master dies. The other one takes over, whatever their names.
#[test]
fn the_replica_that_has_more_takes_over() -> Result<()> {
    let mut cluster = up(&Layout::of(7))?;
    // Of two that have the same, the lower name would win.
    let (behind, ahead) = if cluster.servers[3].id < cluster.servers[6].id {
        (3, 6)
    } else {
        (6, 3)
    };
    break_replication(&cluster.servers[behind])?;
    let count = write_many(&cluster)?;
    Cluster::replicated(&cluster.servers[0])?;
    cluster.servers[0].kill()?;
    promoted(&cluster.servers[ahead])?;
    ensure!(cluster.ask(&count)? == "1000" && !cluster.servers[behind].leads()?);
    Ok(())
}

/// Scenario: A Redis replica has just changed masters, and still has the other shard's keys and its higher offset. It does not take over.
#[test]
fn a_replica_with_another_history_does_not_take_over() -> Result<()> {
    let mut cluster = up(&Layout::of(7))?;
    write_many(&cluster)?;
    Cluster::replicated(&cluster.servers[0])?;
    let (stranger, master) = (&cluster.servers[6], &cluster.servers[1]);
    stranger.ask("CONFIG SET masteruser nobody masterauth wrong")?;
    stranger.ask(&format!("CLUSTER REPLICATE {}", master.id))?;
    // First it is the only one that answers.
    cluster.servers[4].signal(Signal::STOP)?;
    cluster.servers[1].kill()?;
    cluster.finds("shard.lost")?;
    stays("a replica", WATCHED, || Ok(!cluster.servers[6].leads()?))?;
    cluster.servers[4].signal(Signal::CONT)?;
    promoted(&cluster.servers[4])?;
    cluster.servers[6].ask("CONFIG SET masterauth  masteruser ")?;
    cluster.heals()
}

/// Scenario: Of two Redis replicas one is known to lack writes, and the other is frozen when their master dies. The frozen one is waited for.
#[test]
fn a_replica_that_lacks_writes_waits_for_a_silent_one() -> Result<()> {
    let mut cluster = up(&Layout::of(7))?;
    break_replication(&cluster.servers[3])?;
    let count = write_many(&cluster)?;
    Cluster::replicated(&cluster.servers[0])?;
    // For the supervisors to see the master with them, and less than makes a replica stale.
    stays("a master", Duration::from_millis(1500), || cluster.servers[0].leads())?;
    cluster.servers[6].signal(Signal::STOP)?;
    cluster.servers[0].kill()?;
    stays("a replica", WATCHED, || Ok(!cluster.servers[3].leads()?))?;
    cluster.servers[6].signal(Signal::CONT)?;
    promoted(&cluster.servers[6])?;
    ensure!(cluster.ask(&count)? == "1000");
    Ok(())
}
