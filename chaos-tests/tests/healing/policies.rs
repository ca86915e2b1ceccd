//! Store and cache, where data is lost.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout, Server};
use quorate_chaos::wait::until;
use rustix::process::Signal;

use crate::{TAG, WATCHED, break_replication, promoted, stays, up, write_many};

/// Longer than a cache waits for a lost shard.
const PAST_CACHE_GRACE: Duration = Duration::from_secs(7);

/// The text of the quarantined AOFs.
pub(crate) fn quarantined(server: &Server) -> Result<String> {
    let folders = fs::read_dir(&server.folder)?.flatten();
    let kept = folders.filter(|it| it.file_name().to_string_lossy().starts_with("quarantine-"));
    let files = kept
        .flat_map(|kept| fs::read_dir(kept.path().join("appendonlydir")))
        .flatten()
        .flatten();
    let logs: Vec<u8> = files.flat_map(|file| fs::read(file.path())).flatten().collect();
    Ok(String::from_utf8_lossy(&logs).into_owned())
}

fn lose_shard(policy: &'static str) -> Result<Cluster> {
    let mut cluster = up(&Layout {
        policy,
        agents: true,
        ..Layout::of(6)
    })?;
    cluster.replica_mut().kill()?;
    cluster.master_mut().kill()?;
    Ok(cluster)
}

/// Scenario: A Redis master and its replica die under the policy `store`. Their slots wait for them, and all keys come back.
#[test]
fn a_store_waits_for_a_lost_shard() -> Result<()> {
    let mut cluster = lose_shard("store")?;
    cluster.finds("shard.lost")?;
    stays("nothing is done", PAST_CACHE_GRACE, || {
        Ok(cluster.control.steps()?.is_empty())
    })?;
    cluster.master_mut().start()?;
    cluster.replica_mut().start()?;
    cluster.heals()
}

/// Scenario: The same under the policy `cache`. The neighbour serves their slots in one piece; when the two return,
/// their data is quarantined.
#[test]
fn a_cache_gives_a_lost_shard_to_its_neighbour() -> Result<()> {
    let mut cluster = lose_shard("cache")?;
    // The last slot is claimed after the others, which are served by then.
    until("the neighbour with all of the slots", || {
        let slots = cluster.shard_master(1).call("CLUSTER NODES")?;
        ensure!(slots.contains(" 0-10921\n"), "{slots}");
        Ok(true)
    })?;
    cluster.call(&format!("SET {TAG} new"))?;
    let (left, all) = cluster.kept()?;
    ensure!(left < all, "no key was in that shard");
    until("the report", || {
        Ok(cluster
            .control
            .output_of("events")?
            .contains("all of its keys are lost"))
    })?;
    let restart = |server: &mut Server| -> Result<()> {
        server.start()?;
        let kept = quarantined(server)?.matches("kept").count();
        ensure!(kept == all - left, "{} has quarantined {kept} keys", server.address());
        Ok(())
    };
    restart(cluster.master_mut())?;
    restart(cluster.replica_mut())?;
    for server in [cluster.master(), cluster.replica()] {
        until("a replica", || {
            Ok(server.follows(cluster.shard_master(1))? || server.follows(cluster.shard_master(2))?)
        })?;
    }
    ensure!(cluster.kept()?.0 == left && cluster.call(&format!("GET {TAG}"))? == "new");
    Ok(())
}

/// Regression: its agent found no node at the old addresses, and the server deleted its keys when it rejoined.
///
/// Scenario: The same, and all other nodes have new addresses when the lost master returns. Its keys are still
/// quarantined.
#[test]
fn keys_are_quarantined_although_all_others_have_moved() -> Result<()> {
    let mut cluster = lose_shard("cache")?;
    until("the neighbour with all of the slots", || {
        Ok(cluster.shard_master(1).call("CLUSTER NODES")?.contains(" 0-10921\n"))
    })?;
    let (left, all) = cluster.kept()?;
    cluster.lose_addresses()?;
    (1..3).try_for_each(|shard| cluster.shard_master_mut(shard).start())?;
    (1..3).try_for_each(|shard| cluster.shard_replica_mut(shard).start())?;
    cluster.master_mut().start()?;
    let kept = quarantined(cluster.master())?.matches("kept").count();
    ensure!(left < all && kept == all - left, "{kept} keys are quarantined");
    Ok(())
}

/// Regression: its agent followed the majority of nodes, which learn of a claim 100 ms late.
///
/// Scenario: The same, and only the neighbour itself knows that it has the slots when the lost master returns. Its keys
/// are still quarantined.
#[test]
fn keys_are_quarantined_although_few_know_the_new_owner() -> Result<()> {
    let mut cluster = up(&Layout {
        policy: "cache",
        agents: true,
        relays: true,
        ..Layout::of(6)
    })?;
    let keys: usize = cluster.master().call("DBSIZE")?.parse()?;
    cluster.cut(cluster.shard_master(1), &cluster.servers[2..]);
    cluster.replica_mut().kill()?;
    cluster.master_mut().kill()?;
    until("the neighbour with all of the slots", || {
        Ok(cluster.shard_master(1).call("CLUSTER NODES")?.contains(" 0-10921\n"))
    })?;
    cluster.master_mut().launch()?;
    until("quarantined keys", || {
        Ok(quarantined(cluster.master())?.matches("kept").count() == keys)
    })
}

/// Kills the master of shard 0 while its replica lacks a thousand keys and several seconds of replication.
fn lose_stale_shard(layout: &Layout) -> Result<(Cluster, String)> {
    let mut cluster = up(layout)?;
    break_replication(cluster.replica())?;
    let count = write_many(&cluster)?;
    cluster.finds("replica.cut")?;
    // The finding appears after three seconds without replication, just when the replica begins to count as stale.
    stays("a master", WATCHED, || cluster.master().leads())?;
    cluster.master_mut().kill()?;
    Ok((cluster, count))
}

/// Scenario: A Redis replica has had a wrong password for a while when its master dies. A store waits and reports why,
/// until an operator gives up the data.
#[test]
fn a_store_does_not_promote_a_stale_replica() -> Result<()> {
    let (cluster, _) = lose_stale_shard(&Layout::of(6))?;
    until("the reason", || {
        let output = cluster.finds("shard.lost")?;
        ensure!(
            output.contains("lacks the last") && output.contains("--policy cache"),
            "{output}"
        );
        Ok(true)
    })?;
    stays("a replica", PAST_CACHE_GRACE, || Ok(!cluster.replica().leads()?))?;
    let output = cluster.control.output_of(&format!(
        "redis fix --policy cache {}",
        cluster.shard_master(1).address()
    ))?;
    ensure!(cluster.replica().leads()?, "{output}");
    cluster.heals()
}

/// Scenario: The same in a cache. The replica takes over, and the bytes that are lost are reported.
#[test]
fn a_cache_promotes_a_stale_replica_and_reports_the_gap() -> Result<()> {
    let (cluster, count) = lose_stale_shard(&Layout {
        policy: "cache",
        ..Layout::of(6)
    })?;
    promoted(cluster.replica())?;
    cluster.heals()?;
    ensure!(cluster.call(&count)? == "0");
    let mut output = String::new();
    until("the report", || {
        output = cluster.control.output_of("events")?;
        Ok(output.contains("offset gap"))
    })?;
    let bytes = |after: &str| {
        output
            .split_once(after)
            .and_then(|(_, rest)| rest.split(' ').next()?.parse::<u64>().ok())
    };
    ensure!(
        bytes("offset gap: ") > Some(20_000) && bytes("offset gap: ") == bytes("lacks at least "),
        "{output}"
    );
    Ok(())
}

/// If Redis elected the replica after its node timeout, the master's newer data would be overwritten on its return.
///
/// Scenario: A Redis master dies, and its replica is stale. Redis's own election is prevented, and the master returns with every key.
#[test]
fn redis_does_not_elect_a_stale_replica_either() -> Result<()> {
    let (mut cluster, count) = lose_stale_shard(&Layout {
        node_timeout_ms: 8000,
        ..Layout::of(6)
    })?;
    until("an agreed failure", || {
        Ok(cluster.replica().call("CLUSTER NODES")?.contains("master,fail "))
    })?;
    stays("a replica", WATCHED, || Ok(!cluster.replica().leads()?))?;
    cluster.master_mut().start()?;
    cluster.replica().call("CONFIG SET masterauth  masteruser ")?;
    cluster.heals()?;
    until("the end of the bar", || {
        Ok(!cluster
            .replica()
            .call("CLUSTER NODES")?
            .contains("myself,slave,nofailover"))
    })?;
    ensure!(cluster.call(&count)? == "1000");
    Ok(())
}

/// Scenario: A stale replica has taken over from a Redis master. When that one returns, its newer data is quarantined.
#[test]
fn the_newer_data_of_a_replaced_master_is_quarantined() -> Result<()> {
    let mut cluster = up(&Layout {
        policy: "cache",
        agents: true,
        ..Layout::of(6)
    })?;
    break_replication(cluster.replica())?;
    write_many(&cluster)?;
    cluster.finds("replica.cut")?;
    // The agent records the replication offset once a second, and must see the last write.
    stays("a master", WATCHED, || cluster.master().leads())?;
    cluster.master().signal(Signal::KILL)?;
    promoted(cluster.replica())?;
    cluster.master_mut().start()?;
    ensure!(quarantined(cluster.master())?.matches("many").count() == 1000);
    cluster.heals()
}
