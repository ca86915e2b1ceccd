//! Which node serves the reads of a router's clients.

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::redis::{Cluster, Layout};
use quorate_chaos::standalone::{Connection, Router};
use quorate_chaos::wait::until;
use quorate_router::{RedisSide, ReplicaReads};
use rustix::process::Signal;

use crate::{SLOT, TAG, up};

fn with_router(adjust: impl FnOnce(&mut RedisSide)) -> Result<(Cluster, Router)> {
    let cluster = up(&Layout::of(6))?;
    cluster.call(&format!("SET {TAG}read 1"))?;
    Cluster::replicated(cluster.master())?;
    let router = Router::start(&binary()?, &[cluster.shard_master(1).address()], adjust)?;
    Ok((cluster, router))
}

/// Whether the replica has answered any of some reads.
fn reads_replica(cluster: &Cluster, client: &mut Connection) -> Result<bool> {
    let hits = || cluster.replica().info("keyspace_hits");
    let before = hits()?;
    (0..20).try_for_each(|_| client.must(&format!("GET {TAG}read"), "1"))?;
    Ok(hits()? != before)
}

/// Scenario: One Redis listener never reads from replicas, the other one unless a client objects. A change counts for open connections; a frozen replica is left.
#[test]
fn each_listener_has_its_policy_for_replicas() -> Result<()> {
    let (cluster, mut router) = with_router(|side| {
        (side.replica_reads, side.cache_replica_reads) = (ReplicaReads::Never, ReplicaReads::OptOut);
        side.cache_wait_ms = 30_000;
    })?;
    let (mut store, mut cache) = (router.open()?, Connection::open(&router.cache)?);
    store.must("READONLY", "OK")?;
    // The cache misses until the router knows the cluster, and when a replica is slow.
    until("a read at the replica", || reads_replica(&cluster, &mut cache))?;
    ensure!(!reads_replica(&cluster, &mut store)?, "in spite of `never`");
    cache.must("READWRITE", "OK")?;
    ensure!(!reads_replica(&cluster, &mut cache)?, "in spite of READWRITE");
    router.change(|side| (side.replica_reads, side.cache_wait_ms) = (ReplicaReads::OptIn, 50))?;
    until("the new policy", || reads_replica(&cluster, &mut store))?;
    cache.must("RESET", "RESET")?;
    cluster.replica().signal(Signal::STOP)?;
    until("a hit at the master", || {
        Ok(cache.call(&format!("GET {TAG}read"))? == "1")
    })
}

/// Scenario: A Redis client that reads from replicas watches a key. The master answers until the transaction ends, so that no update is lost.
#[test]
fn reads_after_watch_go_to_the_master() -> Result<()> {
    let (cluster, router) = with_router(|_| {})?;
    let mut client = router.open()?;
    client.must("READONLY", "OK")?;
    until("a read at the replica", || reads_replica(&cluster, &mut client))?;
    client.must(&format!("WATCH {TAG}read"), "OK")?;
    ensure!(
        !reads_replica(&cluster, &mut client)?,
        "a watched key was read at the replica"
    );
    client.must("UNWATCH", "OK")?;
    until("the replica again", || reads_replica(&cluster, &mut client))
}

/// Scenario: A Redis command names keys of several shards, one of which is down. The store reports this, and the other
/// shards continue.
#[test]
fn keys_of_many_slots_while_a_shard_is_down() -> Result<()> {
    let (mut cluster, router) = with_router(|_| {})?;
    let mut client = router.open()?;
    client.must("MSET a 1 c 3", "OK")?;
    cluster.replica_mut().kill()?;
    cluster.master_mut().kill()?;
    client.must_fail(&format!("MGET a {TAG}read c"), "CLUSTERDOWN")?;
    client.must("MGET a c", "1 3")
}

/// Scenario: Keys have left a Redis master for another one, which its replica knows nothing of. A client that reads from replicas finds them.
#[test]
fn a_reader_of_replicas_finds_keys_that_have_moved() -> Result<()> {
    let (cluster, router) = with_router(|_| {})?;
    let (from, to) = (cluster.master(), cluster.shard_master(1));
    cluster.call(&format!("SET {TAG}text moved"))?;
    cluster.call(&format!("HSET {TAG}hash field 1"))?;
    to.call(&format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", from.id))?;
    from.call(&format!("CLUSTER SETSLOT {SLOT} MIGRATING {}", to.id))?;
    from.call(&format!(
        "MIGRATE {} {}  0 30000 KEYS {TAG}text {TAG}hash",
        to.host, to.port
    ))?;
    Cluster::replicated(from)?;
    let mut client = router.open()?;
    client.must("READONLY", "OK")?;
    until("a read at the replica", || reads_replica(&cluster, &mut client))?;
    for (read, expected) in [
        ("GET #text", "moved"),
        ("MGET #text absent", "moved nil"),
        ("EXISTS #text #hash", "2"),
        ("STRLEN #text", "5"),
        ("GETRANGE #text 0 1", "mo"),
        ("TTL #text", "-1"),
        ("TYPE #hash", "hash"),
        ("HGETALL #hash", "field 1"),
        ("HSCAN #hash 0", "0 field 1"),
        ("EVAL_RO return\t7+redis.call('EXISTS',KEYS[1]) 1 #text", "8"),
        ("GET #never", "nil"),
    ] {
        client.must(&read.replace('#', TAG), expected)?;
    }
    Ok(())
}

/// Scenario: A client that reads from Redis replicas pipelines a read of a new key and its first write. The read finds nothing.
#[test]
fn a_read_that_the_master_confirms_sees_no_later_write() -> Result<()> {
    let (cluster, router) = with_router(|_| {})?;
    let mut client = router.open()?;
    client.must("READONLY", "OK")?;
    until("a read at the replica", || reads_replica(&cluster, &mut client))?;
    for key in (0..100).map(|nth| format!("{TAG}new{nth}")) {
        client.send(&[&format!("GET {key}"), &format!("SET {key} 1")])?;
        ensure!([client.reply()?, client.reply()?] == ["nil", "OK"], "{key}");
    }
    Ok(())
}
