//! What the router confirms to its clients while masters and slots change, and in which order.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout};
use quorate_chaos::standalone::Connection;
use quorate_chaos::wait::{stays, until};
use rustix::process::Signal;

use crate::slots::half_moved_in;
use crate::{SLOT, TAG, WATCHED, break_replication, up};

/// Requests that a pipelining client has in flight.
const WINDOW: u32 = 200;

/// With Redis 7.2 or later, and with Valkey, a replica that is merely connected must not be counted.
///
/// Scenario: A Redis replica hangs while a client writes and calls `WAIT`. The replica counts only once it has the write.
#[test]
fn wait_counts_no_replica_that_lacks_the_write() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let mut client = Connection::open(&cluster.control.router)?;
    cluster.replica().signal(Signal::STOP)?;
    client.must(&format!("SET {TAG} written"), "OK")?;
    let unconfirmed = client.must("WAIT 1 300", "0");
    cluster.replica().signal(Signal::CONT)?;
    unconfirmed?;
    client.must("WAIT 1 0", "1")?;
    until("fewer replicas than wanted", || Ok(client.call("WAIT 2 100")? == "1"))?;
    client.must_fail("WAIT 1 -1", "ERR")?;
    client.must_fail("WAIT one 1", "ERR")
}

/// Scenario: A client leaves during a `WAIT` without a time limit. The router closes its connection to the Redis master.
#[test]
fn a_wait_ends_with_its_client() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let blocked = |count: &str| {
        until("blocked clients", || {
            Ok(cluster.master().info("blocked_clients")? == count)
        })
    };
    let mut client = Connection::open(&cluster.control.router)?;
    client.must(&format!("SET {TAG} written"), "OK")?;
    client.send(&["WAIT 2 0"])?;
    // The router's first `WAIT` there ends by itself.
    let is_blocked = || Ok(cluster.master().info("blocked_clients")? == "1");
    until("a wait that lasts", || {
        stays("a blocked client", WATCHED, is_blocked).map(|()| true)
    })?;
    drop(client);
    blocked("0")
}

/// Counts without waiting for the replies while `meanwhile` runs. Each reply must be one more than the last.
fn counts_in_order(cluster: &Cluster, meanwhile: impl FnOnce() -> Result<()>) -> Result<()> {
    let (done, incr) = (AtomicBool::new(false), format!("INCR {TAG}"));
    let mut client = Connection::open(&cluster.control.router)?;
    std::thread::scope(|scope| {
        let counter = scope.spawn(|| {
            (0..WINDOW).try_for_each(|_| client.send(&[&incr]))?;
            for expected in (1_u64..).take_while(|_| !done.load(Ordering::Relaxed)) {
                let reply = client.reply()?;
                ensure!(reply == expected.to_string(), "reply number {expected} is {reply}");
                client.send(&[&incr])?;
            }
            Ok(())
        });
        let ended = meanwhile();
        done.store(true, Ordering::Relaxed);
        counter
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            .and(ended)
    })
}

/// Scenario: A Redis slot moves from master to master under a client that pipelines. Its commands are executed in
/// order.
#[test]
fn a_pipeline_keeps_its_order_while_its_slot_moves() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    counts_in_order(&cluster, || {
        for to in cluster.servers[..3].iter().cycle().skip(1).take(20) {
            let command = format!("redis reshard --range {SLOT} --to {} {}", to.id, to.address());
            until("the slot at its next master", || {
                cluster.control.output_of(&command)?;
                Ok(to.call(&format!("EXISTS {TAG}"))? == "1")
            })?;
        }
        Ok(())
    })
}

/// The second write must not reach the successor before the retry of the first.
///
/// Scenario: A Redis master freezes with a client's write, and is replaced. The client's next write to that key stays the last one.
#[test]
fn a_write_that_is_repeated_does_not_undo_a_later_one() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let mut client = Connection::open(&cluster.control.router)?;
    cluster.master().signal(Signal::STOP)?;
    client.send(&[&format!("SET {TAG} first")])?;
    cluster.replica().call("CLUSTER FAILOVER TAKEOVER")?;
    // A request to the frozen master gets its reply only after the first write is retried, so do not wait for replies.
    let mut others = Vec::new();
    until("a router that knows the successor", || {
        let mut other = Connection::open(&cluster.control.router)?;
        other.send(&[&format!("SET {TAG}other 1")])?;
        others.push(other);
        Ok(cluster.replica().call(&format!("EXISTS {TAG}other"))? == "1")
    })?;
    client.must(&format!("SET {TAG} second"), "OK")?;
    ensure!(client.reply()? == "OK");
    client.must(&format!("GET {TAG}"), "second")
}

/// Regression: after an `ASK` redirect, any node's reply was trusted.
///
/// Scenario: The target of an open Redis slot is replaced without noticing. No write that it confirms is acknowledged
/// to a client.
#[test]
fn a_replaced_target_confirms_no_write() -> Result<()> {
    let (cluster, _) = half_moved_in(&Layout {
        relays: true,
        ..Layout::of(6)
    })?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let moved = format!("{TAG}many0");
    ensure!(cluster.call(&format!("SET {moved} before"))? == "OK");
    cluster.cut(cluster.shard_master(1), &cluster.servers);
    cluster.shard_replica(1).call("CLUSTER FAILOVER TAKEOVER")?;
    until("a router that knows the successor", || {
        cluster.call("SET {c} 1")?;
        Ok(cluster.shard_replica(1).call("EXISTS {c}")? == "1")
    })?;
    // Redis goes on naming the former target, and the write fails. Valkey names the successor.
    let is_confirmed = cluster.call(&format!("SET {moved} after")).is_ok();
    let is_stored =
        Cluster::asking(cluster.shard_replica(1), &format!("GET {moved}")).is_ok_and(|value| value == "after");
    ensure!(
        is_confirmed == is_stored,
        "confirmed: {is_confirmed}, stored: {is_stored}"
    );
    Ok(())
}

/// Regression: on a retry, the transaction found its list empty and the compare-and-set found its own value, so both
/// reported no effect.
///
/// Scenario: A Redis master dies with a transaction that reads and deletes, and a compare-and-set. Neither is sent
/// again.
#[test]
fn non_idempotent_commands_are_not_retried() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let mut client = Connection::open(&cluster.control.router)?;
    client.must("SET {b} 5", "OK")?;
    cluster.master().call("CLIENT PAUSE 600000 WRITE")?;
    client.send(&[
        "MULTI",
        "LRANGE {b}jobs 0 -1",
        "DEL {b}jobs",
        "EXEC",
        "SET {b} 6 IFEQ 5",
        "SET {b} 7 EX 100",
    ])?;
    until("requests at the master", || {
        Ok(cluster.master().call("CLIENT LIST")?.contains(" multi=1 "))
    })?;
    cluster.master().signal(Signal::KILL)?;
    for expected in ["OK", "QUEUED", "QUEUED", "-UNCERTAIN", "-UNCERTAIN", "OK"] {
        let reply = client.reply()?;
        ensure!(reply.starts_with(expected), "{reply}, not {expected}");
    }
    Ok(())
}

/// Scenario: A client waits for new entries of a stream, and the first one is added as its Redis master is replaced. The client gets it.
#[test]
fn a_reader_of_a_stream_misses_nothing_at_the_next_master() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let mut client = Connection::open(&cluster.control.router)?;
    client.must("XADD {b}log 1-1 is old", "1-1")?;
    client.must("WAIT 1 0", "1")?;
    client.send(&["XREAD BLOCK 0 STREAMS {b}none {b}log $ $"])?;
    until("a reader", || {
        Ok(cluster.master().call("CLIENT LIST")?.contains(" cmd=xread "))
    })?;
    cluster.master().signal(Signal::STOP)?;
    let mut successor = Connection::open(&cluster.replica().address())?;
    successor.send(&["CLUSTER FAILOVER TAKEOVER", "XADD {b}log 2-1 is new"])?;
    ensure!([successor.reply()?, successor.reply()?] == ["OK", "2-1"]);
    ensure!(client.reply()? == "{b}log 2-1 is new");
    Ok(())
}

/// Scenario: A client with a password first needs a Redis master that is frozen. It is served by the successor.
#[test]
fn a_login_does_not_wait_for_a_replaced_master() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    for server in &cluster.servers {
        server.call("ACL SETUSER shop on >secret ~* +@all")?;
    }
    let mut client = Connection::open(&cluster.control.router)?;
    client.must("AUTH shop secret", "OK")?;
    cluster.master().signal(Signal::STOP)?;
    // The first reply shows that the router has taken both.
    client.send(&["PING", &format!("SET {TAG} written")])?;
    ensure!(client.reply()? == "PONG");
    cluster.replica().call("CLUSTER FAILOVER TAKEOVER")?;
    let reply = client.reply()?;
    ensure!(reply == "OK", "{reply}");
    Ok(())
}

/// Regression: a poll that only the old master answered counted as confirming its role.
///
/// Scenario: A replaced Redis master resumes while all other nodes are frozen. Its confirmations are held back, and the
/// writes go to its successor.
#[test]
fn a_masters_own_claim_is_not_enough_to_route_to_it() -> Result<()> {
    let cluster = up(&Layout {
        relays: true,
        ..Layout::of(6)
    })?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let (old, others) = (cluster.master(), &cluster.servers[1..]);
    let mut client = Connection::open(&cluster.control.router)?;
    client.must(&format!("SET {TAG} before"), "OK")?;
    cluster.cut(old, others);
    // The successor freezes as it takes over, so the router cannot know of the takeover.
    let mut successor = Connection::open(&cluster.replica().address())?;
    successor.must("PING", "PONG")?;
    break_replication(cluster.replica())?;
    others.iter().try_for_each(|server| server.signal(Signal::STOP))?;
    successor.send(&["CLUSTER FAILOVER TAKEOVER"])?;
    old.call("CLIENT PAUSE 2000 WRITE")?;
    client.send(&[&format!("SET {TAG} after")])?;
    until("the old master's write", || {
        Ok(old.call(&format!("GET {TAG}"))? == "after")
    })?;
    stays("a master", WATCHED, || old.leads())?;
    cluster.replica().signal(Signal::CONT)?;
    ensure!(client.reply()? == "OK");
    ensure!(
        cluster.replica().call(&format!("GET {TAG}"))? == "after",
        "a confirmed write is lost"
    );
    Ok(())
}

/// Scenario: A Redis slot stays open. A transaction follows its key; one with keys on both masters is rejected with the
/// reason.
#[test]
fn a_transaction_follows_its_key() -> Result<()> {
    let (cluster, _) = half_moved_in(&Layout::of(6))?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let mut client = Connection::open(&cluster.control.router)?;
    let mut count = |one: &str, other: &str| {
        client.must("MULTI", "OK")?;
        client.must(&format!("INCR {TAG}{one}"), "QUEUED")?;
        client.must(&format!("INCR {TAG}{other}"), "QUEUED")?;
        client.call("EXEC")
    };
    let refusal = count("many0", "many999")?;
    ensure!(refusal.contains("partially migrated"), "{refusal}");
    ensure!(count("new", "new")? == "1 2");
    ensure!(count("many0", "many1")? == "2 2" && count("many998", "many999")? == "2 2");
    client.must_fail(&format!("WATCH {TAG}new"), "CLUSTERDOWN")?;
    client.must("MULTI", "OK")?;
    client.must(&format!("INCR {TAG}new"), "QUEUED")?;
    client.must("EXEC", "nil")
}

/// Regression: each `WAIT` opened a connection to every master that the client had ever written to.
///
/// Scenario: A client calls `WAIT` after each write. The router does not reconnect to the Redis master for it.
#[test]
fn waits_share_a_connection() -> Result<()> {
    const WRITES: u64 = 100;
    let cluster = up(&Layout::of(6))?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let connections = || anyhow::Ok(cluster.master().info("total_connections_received")?.parse::<u64>()?);
    let (mut client, before) = (Connection::open(&cluster.control.router)?, connections()?);
    for nth in 0..WRITES {
        client.must(&format!("SET {TAG} {nth}"), "OK")?;
        client.must("WAIT 1 0", "1")?;
    }
    let opened = connections()? - before;
    ensure!(opened < WRITES / 2, "{opened} connections");
    cluster.replica().signal(Signal::STOP)?;
    client.must(&format!("SET {TAG} alone"), "OK")?;
    client.must("WAIT 1 100", "0")
}

/// Scenario: Redis clients subscribe to a busy channel. Each gets its confirmation before any message.
#[test]
fn a_subscription_is_confirmed_before_its_messages() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let mut publisher = Connection::open(&cluster.master().address())?;
    let (publish, done) = (format!("SPUBLISH {TAG} news"), AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !done.load(Ordering::Relaxed) && publisher.call(&publish).is_ok() {
                std::thread::yield_now();
            }
        });
        let confirmed = (0..100).try_for_each(|_| {
            Connection::open(&cluster.control.router)?
                .must(&format!("SSUBSCRIBE {TAG}"), &format!("ssubscribe {TAG} 1"))
        });
        done.store(true, Ordering::Relaxed);
        confirmed
    })
}
