//! The planned stop of a master, also while its replica is not ready.

use std::fs;
use std::time::UNIX_EPOCH;

use anyhow::{Context as _, Result, ensure};
use quorate_api::tls::Role;
use quorate_chaos::agent::LinkedAgent;
use quorate_chaos::redis::{Cluster, Server, Writer};
use quorate_chaos::wait::until;
use rustix::process::Signal;

use crate::{TAG, promoted, with_agents, write_many};

fn has_logged(server: &Server, words: &str) -> Result<bool> {
    Ok(fs::read_to_string(server.folder.with_extension("log"))?.contains(words))
}

/// Closes the replication link while the replica is frozen and cannot notice.
fn stall(master: &Server, replica: &Server) -> Result<()> {
    replica.signal(Signal::STOP)?;
    master.call("CLIENT KILL TYPE replica").map(drop)
}

/// A busy router learns of a handover at once, from a redirection. An idle one does not.
///
/// Scenario: A Redis master is stopped, hands over, and takes seconds to exit. A write through a router that was idle until
/// then succeeds.
#[test]
fn an_idle_router_sends_no_write_to_a_former_master_that_is_exiting() -> Result<()> {
    let cluster = with_agents()?;
    let increment = format!("INCR {TAG}counter");
    ensure!(cluster.call(&increment)? == "1");
    Cluster::replicated(cluster.master())?;
    // Supervisors would often prompt the router to poll.
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let master = cluster.master();
    let delay = 3_000_000 / master.call("DBSIZE")?.parse::<u64>()?;
    master.call(&format!(
        "CONFIG SET shutdown-on-sigterm save rdb-key-save-delay {delay}"
    ))?;
    master.terminate()?;
    until("the last snapshot", || {
        has_logged(master, "Saving the final RDB snapshot")
    })?;
    ensure!(cluster.call(&increment)? == "2");
    ensure!(cluster.replica().leads()?);
    Ok(())
}

/// The agent must record the offset gap after a planned stop as after a crash, or the next start promotes the replica.
///
/// Scenario: A Redis replica stalls, its master takes writes and is stopped, and the replica wakes. The master starts with all its keys.
#[test]
fn a_stop_without_a_handover_loses_no_write() -> Result<()> {
    let mut cluster = with_agents()?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    stall(cluster.master(), cluster.replica())?;
    // The agent's write fence treats a stalled replica as one that is taking over.
    until("a write", || {
        cluster.master().call("CONFIG SET min-replicas-to-write 0")?;
        Ok(cluster.master().call(&format!("SET {TAG}late 1"))? == "OK")
    })?;
    cluster.master().terminate()?;
    until("the agent's exit", || cluster.master_mut().has_ended())?;
    cluster.replica().signal(Signal::CONT)?;
    cluster.master_mut().start()?;
    cluster.heals()?;
    ensure!(cluster.call(&format!("GET {TAG}late"))? == "1");
    Ok(())
}

/// By default a full sync begins after five seconds. A master that stops sooner leaves the shard down until it returns.
///
/// Scenario: A Redis replica is restarted, and its master is stopped before the full sync has begun. It waits, and
/// hands over.
#[test]
fn a_master_hands_over_once_its_replica_has_a_copy() -> Result<()> {
    let mut cluster = with_agents()?;
    let count = write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    cluster.master().call("CONFIG SET repl-diskless-sync-delay 600")?;
    cluster.replica_mut().kill()?;
    cluster.replica_mut().start()?;
    let (master, replica) = (cluster.master(), cluster.replica());
    master.terminate()?;
    let gave_up = || has_logged(master, "without a handover");
    until("the agent's decision", || {
        Ok(has_logged(master, "has finished its full synchronization")? || gave_up()?)
    })?;
    ensure!(!gave_up()?, "the master stopped without waiting for its replica");
    master.call("CONFIG SET repl-diskless-sync-delay 0")?;
    promoted(replica)?;
    ensure!(cluster.call(&count)? == "1000");
    Ok(())
}

/// Scenario: A Redis master without an AOF is stopped while its replica stalls. Its old snapshot does not overwrite the
/// replica.
#[test]
fn a_master_that_has_saved_nothing_lets_its_replica_lead() -> Result<()> {
    let mut cluster = with_agents()?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let master = cluster.master_mut();
    master.kill()?;
    master.arguments = ["--appendonly", "no"].map(str::to_owned).into();
    master.start()?;
    // It is the replica now.
    cluster.heals()?;
    cluster.replica().terminate()?;
    until("the handover", || cluster.replica_mut().has_ended())?;
    cluster.replica_mut().start()?;
    cluster.heals()?;
    // Refused until the child process of the last full sync has ended.
    until("a snapshot", || cluster.master().call("SAVE").map(|_| true))?;
    let count = write_many(&cluster)?;
    Cluster::replicated(cluster.master())?;
    fs::File::open(cluster.master().folder.join("dump.rdb"))?.set_modified(UNIX_EPOCH)?;
    cluster.replica().signal(Signal::STOP)?;
    // The server may end before its reply.
    let _ = cluster.master().call("SHUTDOWN NOSAVE NOW");
    until("the agent's exit", || cluster.master_mut().has_ended())?;
    cluster.replica().signal(Signal::CONT)?;
    cluster.master_mut().start()?;
    cluster.heals()?;
    ensure!(cluster.call(&count)? == "1000");
    Ok(())
}

/// Scenario: A Redis replica is restarted, and its full synchronization takes 20 s. It is not ready meanwhile. Its master is stopped
/// all the same, serves until it can hand over, and no write fails.
#[test]
fn a_planned_restart_fails_no_write_during_a_long_synchronization() -> Result<()> {
    let mut cluster = with_agents()?;
    cluster.master().call(&format!("DEBUG POPULATE 10000 {TAG} 1000"))?;
    cluster
        .master()
        .call("CONFIG SET rdbcompression no rdb-key-save-delay 2000")?;
    let writer = Writer::start(&cluster.control.router)?;
    let replica = cluster.replica_mut();
    let agent = LinkedAgent::new(
        replica.folder.parent().context("no folder")?,
        Role::Redis,
        "cache",
        "c3",
    )?;
    replica.terminate()?;
    until("the replica's exit", || replica.has_ended())?;
    replica.agent_arguments.clone_from(&agent.arguments);
    replica.start()?;
    until("a part of the snapshot", || {
        Ok(replica.info("master_sync_read_bytes")?.parse::<u64>()? > 1 << 20)
    })?;
    let readiness = agent.get("/readyz")?;

    cluster.master().terminate()?;
    until("the master's exit", || cluster.master_mut().has_ended())?;
    ensure!(
        cluster.replica().leads()?,
        "no handover; the replica had answered {readiness}"
    );
    ensure!(readiness.contains("503 Service"), "{readiness}");
    agent.shows("/readyz", "200 OK")?;
    writer.lost_nothing()
}

/// Scenario: A Redis master is stopped while its replica is being restarted, and then loads its AOF for 15 s without answering. No
/// write fails.
#[test]
fn a_planned_restart_waits_for_a_replica_that_is_still_starting() -> Result<()> {
    let mut cluster = with_agents()?;
    let writer = Writer::start(&cluster.control.router)?;
    let replica = cluster.replica_mut();
    let delay = 15_000_000 / replica.call("DBSIZE")?.parse::<u64>()?;
    replica.terminate()?;
    until("the replica's exit", || replica.has_ended())?;
    replica.arguments = vec!["--key-load-delay".to_owned(), delay.to_string()];
    replica.launch()?;
    cluster.master().call("CONFIG SET repl-diskless-sync-delay 5")?;
    cluster.master().terminate()?;
    until("a loaded AOF", || Ok(cluster.replica().call("PING")? == "PONG"))?;
    cluster.replica().call("CONFIG SET key-load-delay 0")?;
    promoted(cluster.replica())?;
    writer.lost_nothing()
}
