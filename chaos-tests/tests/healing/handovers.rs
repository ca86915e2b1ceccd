//! What clients of a router see when a live master is replaced.

use std::thread::sleep;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::redis::{Cluster, Layout, Server};
use quorate_chaos::standalone::{Connection, Router};
use quorate_chaos::wait::until;
use rustix::process::{Pid, Signal, kill_process};

use crate::{TAG, WATCHED, up};

/// Regression: all of them got `UNCERTAIN`, and a second `WATCH` got `MOVED`.
///
/// Scenario: A Redis master hands over slowly, while a message, a counter and transactions wait in its pause. No client
/// gets an error.
#[test]
fn a_slow_handover_leaves_nothing_uncertain() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    hands_over_slowly(&cluster, cluster.master(), cluster.replica())
}

/// Regression: a poll samples seven nodes, and a former master outside the sample was considered frozen.
///
/// Scenario: Redis masters hand over slowly in a cluster of twelve nodes. No client gets an error.
#[test]
fn slow_handovers_among_many_nodes_leave_nothing_uncertain() -> Result<()> {
    let cluster = up(&Layout::of(12))?;
    // The master of shard 0, and its three replicas.
    let shard: Vec<&Server> = cluster.servers.iter().step_by(3).collect();
    for (from, to) in shard.iter().zip(&shard[1..]) {
        hands_over_slowly(&cluster, from, to)?;
        cluster.heals()?;
        cluster.call(&format!("DEL {TAG}"))?;
        Cluster::replicated(to)?;
    }
    Ok(())
}

fn hands_over_slowly(cluster: &Cluster, master: &Server, replica: &Server) -> Result<()> {
    let incr = format!("INCR {TAG}");
    let open = || Connection::open(&cluster.control.router);
    let (mut plain, mut watching, mut idle) = (open()?, open()?, open()?);
    for client in [&mut watching, &mut idle] {
        client.must(&format!("WATCH {TAG}"), "OK")?;
    }
    master.call("CLIENT PAUSE 60000 WRITE")?;
    plain.send(&[&format!("SPUBLISH {TAG} news"), &incr, "MULTI", &incr, "EXEC"])?;
    watching.send(&["MULTI", &incr, "EXEC"])?;
    until("both in the pause", || {
        let clients = master.call("CLIENT LIST")?;
        Ok(clients.contains("cmd=spublish") && clients.contains("multi=0"))
    })?;
    replica.call("CLUSTER FAILOVER TAKEOVER")?;
    until("a replica", || Ok(!master.leads()?))?;
    // Longer than the router waits for a former master that is silent.
    sleep(WATCHED / 2);
    master.call("CLIENT UNPAUSE")?;
    let replies = |client: &mut Connection, count| (0..count).map(|_| client.reply()).collect::<Result<Vec<_>>>();
    let received = (replies(&mut plain, 5)?, replies(&mut watching, 3)?);
    ensure!(
        received.0 == ["0", "1", "OK", "QUEUED", "2"] && received.1 == ["OK", "QUEUED", "nil"],
        "{received:?}"
    );
    idle.must(&format!("WATCH {TAG}other"), "OK")
}

/// Dropping the reply because it comes from a former master would lose the element.
///
/// Scenario: A Redis master serves a waiting `BLPOP` and hands over before the router has read the reply. The client gets its element.
#[test]
fn an_element_that_was_popped_before_a_handover_arrives() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let (master, replica) = (cluster.master(), cluster.replica());
    let router = Router::start(&binary()?, &[master.address()], |_| {})?;
    let (mut worker, pid) = (router.open()?, Pid::from_raw(router.pid()).context("no pid")?);
    worker.send(&[&format!("BLPOP {TAG}jobs 0")])?;
    until("a waiting worker", || Ok(master.info("blocked_clients")? == "1"))?;
    // The router checks the master's role only for a late reply.
    sleep(WATCHED / 4);
    kill_process(pid, Signal::STOP)?;
    master.call(&format!("RPUSH {TAG}jobs first"))?;
    Cluster::replicated(master)?;
    replica.call("CLUSTER FAILOVER TAKEOVER")?;
    until("a replica", || Ok(!master.leads()?))?;
    kill_process(pid, Signal::CONT)?;
    cluster.call(&format!("RPUSH {TAG}jobs second"))?;
    let job = worker.reply()?;
    ensure!(job.ends_with("first"), "{job}");
    Ok(())
}

/// Regression: both got `CLUSTERDOWN` just as the successor became available.
///
/// Scenario: A Redis master hangs with a `WATCH` and a `BLPOP` for longer than `wait_ms`. Its successor answers them.
#[test]
fn a_successor_gets_the_requests_however_long_the_master_hung() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let router = Router::start(&binary()?, &[cluster.shard_master(1).address()], |side| {
        side.wait_ms = 2000;
    })?;
    let (mut watching, mut worker) = (router.open()?, router.open()?);
    worker.must(&format!("RPUSH {TAG} job"), "1")?;
    Cluster::replicated(cluster.master())?;
    cluster.master().signal(Signal::STOP)?;
    watching.send(&[&format!("WATCH {TAG}")])?;
    worker.send(&[&format!("BLPOP {TAG} 0.1")])?;
    sleep(WATCHED);
    cluster.replica().call("CLUSTER FAILOVER TAKEOVER")?;
    let received = [watching.reply()?, worker.reply()?];
    ensure!(received == ["OK", &format!("{TAG} job")], "{received:?}");
    Ok(())
}
