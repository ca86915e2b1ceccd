//! What clients of a router see when a living master is replaced.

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
    hands_over_slowly(&cluster, &cluster.servers[0], &cluster.servers[3])
}

/// Regression: a poll samples seven nodes, and a former master outside the sample was considered frozen.
///
/// Scenario: Redis masters hand over slowly in a cluster of twelve nodes. No client gets an error.
#[test]
fn slow_handovers_among_many_nodes_leave_nothing_uncertain() -> Result<()> {
    let cluster = up(&Layout::of(12))?;
    for (from, to) in [(0, 3), (3, 6), (6, 9)] {
        hands_over_slowly(&cluster, &cluster.servers[from], &cluster.servers[to])?;
        cluster.heals()?;
        cluster.ask(&format!("DEL {TAG}"))?;
        Cluster::replicated(&cluster.servers[to])?;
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
    master.ask("CLIENT PAUSE 60000 WRITE")?;
    plain.send(&[&format!("SPUBLISH {TAG} news"), &incr, "MULTI", &incr, "EXEC"])?;
    watching.send(&["MULTI", &incr, "EXEC"])?;
    until("both in the pause", || {
        let clients = master.ask("CLIENT LIST")?;
        Ok(clients.contains("cmd=spublish") && clients.contains("multi=0"))
    })?;
    replica.ask("CLUSTER FAILOVER TAKEOVER")?;
    until("a replica", || Ok(!master.leads()?))?;
    // Longer than the router waits for a former master that is silent.
    sleep(WATCHED / 2);
    master.ask("CLIENT UNPAUSE")?;
    let replies = |client: &mut Connection, count| (0..count).map(|_| client.reply()).collect::<Result<Vec<_>>>();
    let said = (replies(&mut plain, 5)?, replies(&mut watching, 3)?);
    ensure!(
        said.0 == ["0", "1", "OK", "QUEUED", "2"] && said.1 == ["OK", "QUEUED", "nil"],
        "{said:?}"
    );
    idle.must(&format!("WATCH {TAG}other"), "OK")
}

/// The reply was dropped as that of a former master, and the element was gone.
///
/// Scenario: A Redis master serves a waiting `BLPOP` and hands over before the router has read the reply. The client gets its element.
#[test]
fn an_element_that_was_popped_before_a_handover_arrives() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let (master, replica) = (&cluster.servers[0], &cluster.servers[3]);
    let router = Router::start(&binary()?, &[master.address()], |_| {})?;
    let (mut worker, pid) = (router.open()?, Pid::from_raw(router.pid()).context("no pid")?);
    worker.send(&[&format!("BLPOP {TAG}jobs 0")])?;
    until("a waiting worker", || Ok(master.info("blocked_clients")? == "1"))?;
    // A prompt reply is not doubted.
    sleep(WATCHED / 4);
    kill_process(pid, Signal::STOP)?;
    master.ask(&format!("RPUSH {TAG}jobs first"))?;
    Cluster::replicated(master)?;
    replica.ask("CLUSTER FAILOVER TAKEOVER")?;
    until("a replica", || Ok(!master.leads()?))?;
    kill_process(pid, Signal::CONT)?;
    cluster.ask(&format!("RPUSH {TAG}jobs second"))?;
    let job = worker.reply()?;
    ensure!(job.ends_with("first"), "{job}");
    Ok(())
}

/// Regression: both got `CLUSTERDOWN` just as the successor became available.
///
/// Scenario: A Redis master hangs with a `WATCH` and a `BLPOP` for longer than `wait_ms`. Its successor answers them.
#[test]
fn a_successor_is_asked_however_long_the_master_hung() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let router = Router::start(&binary()?, &[cluster.servers[1].address()], |side| side.wait_ms = 2000)?;
    let (mut watching, mut worker) = (router.open()?, router.open()?);
    worker.must(&format!("RPUSH {TAG} job"), "1")?;
    Cluster::replicated(&cluster.servers[0])?;
    cluster.servers[0].signal(Signal::STOP)?;
    watching.send(&[&format!("WATCH {TAG}")])?;
    worker.send(&[&format!("BLPOP {TAG} 0.1")])?;
    sleep(WATCHED);
    cluster.servers[3].ask("CLUSTER FAILOVER TAKEOVER")?;
    let said = [watching.reply()?, worker.reply()?];
    ensure!(said == ["OK", &format!("{TAG} job")], "{said:?}");
    Ok(())
}
