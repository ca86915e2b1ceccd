//! What the router confirms to its clients while masters and slots change, and in which order.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout};
use quorate_chaos::standalone::Connection;
use quorate_chaos::wait::until;
use rustix::process::Signal;

use crate::slots::half_moved_in;
use crate::{SLOT, TAG, up};

/// Requests that a pipelining client has under way.
const WINDOW: u32 = 200;

/// From Redis 7.2 on, and with Valkey, it counted every replica that was connected.
///
/// Scenario: A Redis replica hangs while a client writes and calls `WAIT`. The replica counts only once it has the write.
#[test]
fn wait_counts_no_replica_that_lacks_the_write() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let mut client = Connection::open(&cluster.control.router)?;
    cluster.servers[3].signal(Signal::STOP)?;
    client.must(&format!("SET {TAG} written"), "OK")?;
    let unconfirmed = client.must("WAIT 1 300", "0");
    cluster.servers[3].signal(Signal::CONT)?;
    unconfirmed?;
    client.must("WAIT 1 0", "1")?;
    until("fewer replicas than wanted", || Ok(client.ask("WAIT 2 100")? == "1"))?;
    client.must_fail("WAIT 1 -1", "ERR")?;
    client.must_fail("WAIT one 1", "ERR")
}

/// Scenario: A client leaves during a `WAIT` without a time limit. The router closes its connection to the Redis master.
#[test]
fn a_wait_ends_with_its_client() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let blocked = |count: &str| {
        until("blocked clients", || {
            Ok(cluster.servers[0].info("blocked_clients")? == count)
        })
    };
    let mut client = Connection::open(&cluster.control.router)?;
    client.must(&format!("SET {TAG} written"), "OK")?;
    client.send(&["WAIT 2 0"])?;
    blocked("1")?;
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

/// Scenario: A Redis slot moves from master to master under a client that pipelines. Its commands are carried out in their order.
#[test]
fn s49_a_pipeline_keeps_its_order_while_its_slot_moves() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    counts_in_order(&cluster, || {
        for to in cluster.servers[..3].iter().cycle().skip(1).take(20) {
            let command = format!("redis reshard --range {SLOT} --to {} {}", to.id, to.address());
            until("the slot at its next master", || {
                cluster.control.says(&command)?;
                Ok(to.ask(&format!("EXISTS {TAG}"))? == "1")
            })?;
        }
        Ok(())
    })
}

/// The second write went to the successor at once, and the first one was repeated after it.
///
/// Scenario: A Redis master freezes with a client's write, and is replaced. The client's next write to that key stays the last one.
#[test]
fn s57_a_write_that_is_repeated_does_not_undo_a_later_one() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let mut client = Connection::open(&cluster.control.router)?;
    cluster.servers[0].signal(Signal::STOP)?;
    client.send(&[&format!("SET {TAG} first")])?;
    cluster.servers[3].ask("CLUSTER FAILOVER TAKEOVER")?;
    // A request that is sent to the frozen one is answered only when the first write is repeated too. So none is waited for.
    let mut others = Vec::new();
    until("a router that knows the successor", || {
        let mut other = Connection::open(&cluster.control.router)?;
        other.send(&[&format!("SET {TAG}other 1")])?;
        others.push(other);
        Ok(cluster.servers[3].ask(&format!("EXISTS {TAG}other"))? == "1")
    })?;
    client.must(&format!("SET {TAG} second"), "OK")?;
    ensure!(client.reply()? == "OK");
    client.must(&format!("GET {TAG}"), "second")
}

/// After `ASK` every node was believed.
///
/// Scenario: The receiver of a half moved Redis slot is replaced and does not hear of it. No write that it confirms reaches a client.
#[test]
fn s57_a_replaced_receiver_confirms_no_write() -> Result<()> {
    let (cluster, _) = half_moved_in(&Layout {
        relays: true,
        ..Layout::of(6)
    })?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let moved = format!("{TAG}many0");
    ensure!(cluster.ask(&format!("SET {moved} before"))? == "OK");
    cluster.cut(&cluster.servers[1], &cluster.servers);
    cluster.servers[4].ask("CLUSTER FAILOVER TAKEOVER")?;
    until("a router that knows the successor", || {
        cluster.ask("SET {c} 1")?;
        Ok(cluster.servers[4].ask("EXISTS {c}")? == "1")
    })?;
    Connection::open(&cluster.control.router)?.must_fail(&format!("SET {moved} after"), "CLUSTERDOWN")
}
