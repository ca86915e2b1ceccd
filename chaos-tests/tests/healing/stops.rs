//! A master is stopped while its replica is not ready.

use std::fs;
use std::time::UNIX_EPOCH;

use anyhow::{Context as _, Result, ensure};
use quorate_api::tls::Role;
use quorate_chaos::agent::LinkedAgent;
use quorate_chaos::redis::{Cluster, Server, Writer};
use quorate_chaos::wait::until;
use rustix::process::Signal;

use crate::{TAG, promoted, with_parents, write_many};

fn has_logged(server: &Server, words: &str) -> Result<bool> {
    Ok(fs::read_to_string(server.folder.with_extension("log"))?.contains(words))
}

/// Ends the stream of a replica that cannot know of it.
fn stall(master: &Server, replica: &Server) -> Result<()> {
    replica.signal(Signal::STOP)?;
    master.ask("CLIENT KILL TYPE replica").map(drop)
}

/// After a crash the parent noted that, after a planned stop it did not. At the next start it promoted the replica.
///
/// Scenario: A Redis replica stalls, its master takes writes and is stopped, and the replica wakes. The master starts with all its keys.
#[test]
fn a_stop_without_a_handover_loses_no_write() -> Result<()> {
    let mut cluster = with_parents()?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    stall(&cluster.servers[0], &cluster.servers[3])?;
    // The parent's write fence takes a stalled replica for one that takes over.
    until("a write", || {
        cluster.servers[0].ask("CONFIG SET min-replicas-to-write 0")?;
        Ok(cluster.servers[0].ask(&format!("SET {TAG}late 1"))? == "OK")
    })?;
    cluster.servers[0].terminate()?;
    until("the parent's end", || cluster.servers[0].has_ended())?;
    cluster.servers[3].signal(Signal::CONT)?;
    cluster.servers[0].start()?;
    cluster.heals()?;
    ensure!(cluster.ask(&format!("GET {TAG}late"))? == "1");
    Ok(())
}

/// The master gave up after three seconds, and by default a copy begins after five. The shard stood still until it was back.
///
/// Scenario: A Redis replica is restarted, and its master is stopped before the copy has begun. It waits, and hands over.
#[test]
fn a_master_hands_over_once_its_replica_has_a_copy() -> Result<()> {
    let mut cluster = with_parents()?;
    let count = write_many(&cluster)?;
    Cluster::replicated(&cluster.servers[0])?;
    cluster.servers[0].ask("CONFIG SET repl-diskless-sync-delay 600")?;
    cluster.servers[3].kill()?;
    cluster.servers[3].start()?;
    let (master, replica) = (&cluster.servers[0], &cluster.servers[3]);
    master.terminate()?;
    let gave_up = || has_logged(master, "without a handover");
    until("the parent's word", || {
        Ok(has_logged(master, "has finished its full synchronization")? || gave_up()?)
    })?;
    ensure!(!gave_up()?, "it has not waited");
    master.ask("CONFIG SET repl-diskless-sync-delay 0")?;
    promoted(replica)?;
    ensure!(cluster.ask(&count)? == "1000");
    Ok(())
}

/// Scenario: A Redis master without a log is stopped while its replica stalls. Its old snapshot does not overwrite the replica.
#[test]
fn a_master_that_has_saved_nothing_lets_its_replica_lead() -> Result<()> {
    let mut cluster = with_parents()?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let master = &mut cluster.servers[0];
    master.kill()?;
    master.arguments = ["--appendonly", "no"].map(str::to_owned).into();
    master.start()?;
    // It is the replica now.
    cluster.heals()?;
    cluster.servers[3].terminate()?;
    until("the handover", || cluster.servers[3].has_ended())?;
    cluster.servers[3].start()?;
    cluster.heals()?;
    // Refused until the child process of the last full sync has ended.
    until("a snapshot", || cluster.servers[0].ask("SAVE").map(|_| true))?;
    let count = write_many(&cluster)?;
    Cluster::replicated(&cluster.servers[0])?;
    fs::File::open(cluster.servers[0].folder.join("dump.rdb"))?.set_modified(UNIX_EPOCH)?;
    cluster.servers[3].signal(Signal::STOP)?;
    // The server may end before its reply.
    let _ = cluster.servers[0].ask("SHUTDOWN NOSAVE NOW");
    until("the parent's end", || cluster.servers[0].has_ended())?;
    cluster.servers[3].signal(Signal::CONT)?;
    cluster.servers[0].start()?;
    cluster.heals()?;
    ensure!(cluster.ask(&count)? == "1000");
    Ok(())
}

/// Scenario: A Redis replica is restarted, and its full synchronization takes 20 s. It is not ready meanwhile. Its master is stopped
/// all the same, serves until it can hand over, and no write fails.
#[test]
fn a_planned_restart_fails_no_write_during_a_long_synchronization() -> Result<()> {
    let mut cluster = with_parents()?;
    cluster.servers[0].ask(&format!("DEBUG POPULATE 10000 {TAG} 1000"))?;
    cluster.servers[0].ask("CONFIG SET rdbcompression no rdb-key-save-delay 2000")?;
    let writer = Writer::start(&cluster.control.router)?;
    let replica = &mut cluster.servers[3];
    let agent = LinkedAgent::new(
        replica.folder.parent().context("no folder")?,
        Role::Redis,
        "cache",
        "c3",
    )?;
    replica.terminate()?;
    until("the replica's end", || replica.has_ended())?;
    replica.agent_arguments.clone_from(&agent.arguments);
    replica.start()?;
    until("a part of the snapshot", || {
        Ok(replica.info("master_sync_read_bytes")?.parse::<u64>()? > 1 << 20)
    })?;
    let readiness = agent.get("/readyz")?;

    cluster.servers[0].terminate()?;
    until("the master's end", || cluster.servers[0].has_ended())?;
    ensure!(
        cluster.servers[3].leads()?,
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
    let mut cluster = with_parents()?;
    let writer = Writer::start(&cluster.control.router)?;
    let replica = &mut cluster.servers[3];
    let delay = 15_000_000 / replica.ask("DBSIZE")?.parse::<u64>()?;
    replica.terminate()?;
    until("the replica's end", || replica.has_ended())?;
    replica.arguments = vec!["--key-load-delay".to_owned(), delay.to_string()];
    replica.launch()?;
    cluster.servers[0].ask("CONFIG SET repl-diskless-sync-delay 5")?;
    cluster.servers[0].terminate()?;
    until("a loaded AOF", || Ok(cluster.servers[3].ask("PING")? == "PONG"))?;
    cluster.servers[3].ask("CONFIG SET key-load-delay 0")?;
    promoted(&cluster.servers[3])?;
    writer.lost_nothing()
}
