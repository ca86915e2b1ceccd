//! Store and cache, where data is lost.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout, Server};
use quorate_chaos::wait::until;
use rustix::process::Signal;

use crate::{TAG, WATCHED, break_replication, promoted, stays, up, write_many};

/// Longer than a cache waits for a lost shard.
const PATIENCE: Duration = Duration::from_secs(7);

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
        parents: true,
        ..Layout::of(6)
    })?;
    cluster.servers[3].kill()?;
    cluster.servers[0].kill()?;
    Ok(cluster)
}

/// Scenario: A Redis master and its replica die under the policy `store`. Their slots wait for them, and all keys come back.
#[test]
fn a_store_waits_for_a_lost_shard() -> Result<()> {
    let mut cluster = lose_shard("store")?;
    cluster.finds("shard.lost")?;
    stays("nothing is done", PATIENCE, || Ok(cluster.control.steps()?.is_empty()))?;
    cluster.servers[0].start()?;
    cluster.servers[3].start()?;
    cluster.heals()
}

/// Scenario: The same under the policy `cache`. The neighbour serves their slots in one piece; when the two return, their data is kept aside.
#[test]
fn a_cache_gives_a_lost_shard_to_its_neighbour() -> Result<()> {
    let mut cluster = lose_shard("cache")?;
    // The last slot is claimed after the others, which are served by then.
    until("the neighbour with all of the slots", || {
        let slots = cluster.servers[1].ask("CLUSTER NODES")?;
        ensure!(slots.contains(" 0-10921\n"), "{slots}");
        Ok(true)
    })?;
    cluster.ask(&format!("SET {TAG} new"))?;
    let (left, all) = cluster.kept()?;
    ensure!(left < all, "no key was in that shard");
    until("the report", || {
        Ok(cluster.control.says("events")?.contains("all of its keys are lost"))
    })?;
    for nth in [0, 3] {
        cluster.servers[nth].start()?;
        let kept = quarantined(&cluster.servers[nth])?.matches("kept").count();
        ensure!(kept == all - left, "server {nth} has kept {kept} keys");
    }
    for nth in [0, 3] {
        until("a replica", || {
            let [_, one, other, ..] = &cluster.servers[..] else {
                return Ok(false);
            };
            Ok(cluster.servers[nth].follows(one)? || cluster.servers[nth].follows(other)?)
        })?;
    }
    ensure!(cluster.kept()?.0 == left && cluster.ask(&format!("GET {TAG}"))? == "new");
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
        Ok(cluster.servers[1].ask("CLUSTER NODES")?.contains(" 0-10921\n"))
    })?;
    let (left, all) = cluster.kept()?;
    cluster.lose_addresses()?;
    for nth in [1, 2, 4, 5, 0] {
        cluster.servers[nth].start()?;
    }
    let kept = quarantined(&cluster.servers[0])?.matches("kept").count();
    ensure!(left < all && kept == all - left, "{kept} keys are put aside");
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
        parents: true,
        relays: true,
        ..Layout::of(6)
    })?;
    let keys: usize = cluster.servers[0].ask("DBSIZE")?.parse()?;
    cluster.cut(&cluster.servers[1], &cluster.servers[2..]);
    cluster.servers[3].kill()?;
    cluster.servers[0].kill()?;
    until("the neighbour with all of the slots", || {
        Ok(cluster.servers[1].ask("CLUSTER NODES")?.contains(" 0-10921\n"))
    })?;
    cluster.servers[0].launch()?;
    until("keys that are put aside", || {
        Ok(quarantined(&cluster.servers[0])?.matches("kept").count() == keys)
    })
}

/// The replica of server 0 lacks a thousand keys and some seconds when that dies.
fn lose_stale_shard(layout: &Layout) -> Result<(Cluster, String)> {
    let mut cluster = up(layout)?;
    break_replication(&cluster.servers[3])?;
    let count = write_many(&cluster)?;
    cluster.finds("replica.cut")?;
    // The finding appears after three seconds without replication, just when the replica begins to count as stale.
    stays("a master", WATCHED, || cluster.servers[0].leads())?;
    cluster.servers[0].kill()?;
    Ok((cluster, count))
}

/// Scenario: A Redis replica has had a wrong password for a while when its master dies. A store waits and reports why,
/// until an operator gives up the data.
#[test]
fn a_store_does_not_promote_a_stale_replica() -> Result<()> {
    let (cluster, _) = lose_stale_shard(&Layout::of(6))?;
    until("the reason", || {
        let said = cluster.finds("shard.lost")?;
        ensure!(
            said.contains("lacks the last") && said.contains("--policy cache"),
            "{said}"
        );
        Ok(true)
    })?;
    stays("a replica", PATIENCE, || Ok(!cluster.servers[3].leads()?))?;
    let said = cluster
        .control
        .says(&format!("redis fix --policy cache {}", cluster.servers[1].address()))?;
    ensure!(cluster.servers[3].leads()?, "{said}");
    cluster.heals()
}

/// Scenario: The same in a cache. The replica takes over, and the bytes that are lost are reported.
#[test]
fn a_cache_promotes_a_stale_replica_and_reports_the_gap() -> Result<()> {
    let (cluster, count) = lose_stale_shard(&Layout {
        policy: "cache",
        ..Layout::of(6)
    })?;
    promoted(&cluster.servers[3])?;
    cluster.heals()?;
    ensure!(cluster.ask(&count)? == "0");
    let mut said = String::new();
    until("the report", || {
        said = cluster.control.says("events")?;
        Ok(said.contains("offset gap"))
    })?;
    let bytes = |after: &str| {
        said.split_once(after)
            .and_then(|(_, rest)| rest.split(' ').next()?.parse::<u64>().ok())
    };
    ensure!(
        bytes("offset gap: ") > Some(20_000) && bytes("offset gap: ") == bytes("lacks at least "),
        "{said}"
    );
    Ok(())
}

/// Redis elected it after its node timeout, and the master's good data was overwritten when that came back.
///
/// Scenario: A Redis master dies, and its replica is stale. Redis's own election is prevented, and the master returns with every key.
#[test]
fn redis_does_not_elect_a_stale_replica_either() -> Result<()> {
    let (mut cluster, count) = lose_stale_shard(&Layout {
        node_timeout_ms: 8000,
        ..Layout::of(6)
    })?;
    until("an agreed failure", || {
        Ok(cluster.servers[3].ask("CLUSTER NODES")?.contains("master,fail "))
    })?;
    stays("a replica", WATCHED, || Ok(!cluster.servers[3].leads()?))?;
    cluster.servers[0].start()?;
    cluster.servers[3].ask("CONFIG SET masterauth  masteruser ")?;
    cluster.heals()?;
    until("the end of the bar", || {
        Ok(!cluster.servers[3]
            .ask("CLUSTER NODES")?
            .contains("myself,slave,nofailover"))
    })?;
    ensure!(cluster.ask(&count)? == "1000");
    Ok(())
}

/// Scenario: A stale replica has taken over from a Redis master. When that one returns, its newer data is kept aside.
#[test]
fn the_newer_data_of_a_replaced_master_is_quarantined() -> Result<()> {
    let mut cluster = up(&Layout {
        policy: "cache",
        parents: true,
        ..Layout::of(6)
    })?;
    break_replication(&cluster.servers[3])?;
    write_many(&cluster)?;
    cluster.finds("replica.cut")?;
    // The parent notes a position once a second, and must see the end.
    stays("a master", WATCHED, || cluster.servers[0].leads())?;
    cluster.servers[0].signal(Signal::KILL)?;
    promoted(&cluster.servers[3])?;
    cluster.servers[0].start()?;
    ensure!(quarantined(&cluster.servers[0])?.matches("many").count() == 1000);
    cluster.heals()
}
