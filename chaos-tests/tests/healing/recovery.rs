//! A master crashes with acknowledged writes that only its AOF has.

use std::fs;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Server, persisted};
use quorate_chaos::wait::until;
use quorate_redis::DataDir;
use rustix::process::Signal;

use crate::policies::quarantined;
use crate::{TAG, promoted, with_agents, write_many};

fn log(server: &Server) -> Result<String> {
    Ok(fs::read_to_string(server.folder.with_extension("log"))?)
}

fn without_supervisors() -> Result<Cluster> {
    let cluster = with_agents()?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    Ok(cluster)
}

/// Freezes the replica, overfills its socket buffers and writes a thousand small keys. Returns the command that counts them.
fn outrun_replica(cluster: &Cluster) -> Result<String> {
    let (master, value) = (cluster.master(), "x".repeat(1 << 20));
    cluster.replica().signal(Signal::STOP)?;
    for nth in 0..16 {
        // The write fence may refuse for a moment.
        until("a write", || {
            Ok(master.call(&format!("SET {TAG}large{nth} {value}"))? == "OK")
        })?;
    }
    let count = write_many(cluster)?;
    persisted(&master.address())?;
    Ok(count)
}

/// Kills the master with its agent while the replica is behind.
fn crash_with_agent(cluster: &mut Cluster) -> Result<String> {
    let count = outrun_replica(cluster)?;
    cluster.master_mut().kill()?;
    cluster.replica().signal(Signal::CONT)?;
    Ok(count)
}

fn recovers(cluster: &mut Cluster, count: &str) -> Result<()> {
    until("a master", || {
        // As a service manager does. The agent exits if a slow machine has made the replica stale.
        if cluster.master_mut().has_ended()? {
            cluster.master_mut().launch()?;
        }
        Ok(cluster.replica().leads()? || cluster.master().call(count).is_ok())
    })?;
    let found = cluster.call(count)?;
    ensure!(found == "1000", "{found} of 1000 keys\n{}", log(cluster.master())?);
    let (master, replica) = (cluster.master(), cluster.replica());
    until("an eligible replica with all keys", || {
        Ok(replica.call("DBSIZE")? == master.call("DBSIZE")? && replica.info("slave_priority")? == "100")
    })
}

/// Scenario: A Redis replica freezes briefly under heavy writes, and its master is killed. The master restarts from its AOF with every key.
#[test]
fn a_briefly_frozen_replica_is_not_promoted() -> Result<()> {
    let mut cluster = with_agents()?;
    let count = outrun_replica(&cluster)?;
    cluster.master().signal(Signal::KILL)?;
    cluster.replica().signal(Signal::CONT)?;
    recovers(&mut cluster, &count)
}

/// Scenario: A Redis master freezes while its replica lacks writes. It is killed and restarted with every key.
#[test]
fn a_frozen_master_with_unreplicated_writes_is_restarted() -> Result<()> {
    let mut cluster = without_supervisors()?;
    let count = outrun_replica(&cluster)?;
    cluster.master().signal(Signal::STOP)?;
    cluster.replica().signal(Signal::CONT)?;
    recovers(&mut cluster, &count)
}

/// Scenario: A Redis master and its agent are killed while the replica lacks writes. The next agent restarts the master with every key.
#[test]
fn the_gap_is_still_known_after_the_agent_was_killed() -> Result<()> {
    let mut cluster = without_supervisors()?;
    let count = crash_with_agent(&mut cluster)?;
    cluster.master_mut().launch()?;
    recovers(&mut cluster, &count)
}

/// Scenario: A crashed Redis master that is ahead of its replica loads its AOF for many times `--restart-timeout`. It keeps every key.
#[test]
fn a_slow_restart_goes_on_while_it_advances() -> Result<()> {
    let mut cluster = without_supervisors()?;
    for nth in 0..1200 {
        cluster.call(&format!("SET {TAG}early{nth} {}", "x".repeat(1000)))?;
    }
    let count = crash_with_agent(&mut cluster)?;
    let master = cluster.master_mut();
    master.agent_arguments = vec!["--restart-timeout=6".to_owned()];
    master.arguments = ["--key-load-delay", "20000"].map(str::to_owned).into();
    master.launch()?;
    until("the restart", || Ok(log(master)?.contains("restarts from its AOF")))?;
    cluster.control.restart_supervisors()?;
    recovers(&mut cluster, &count)
}

/// Scenario: A restarted Redis master stalls while it loads. The replica is promoted, and the AOF with the missing keys is quarantined.
#[test]
fn a_stalled_restart_ends_in_a_takeover_and_quarantine() -> Result<()> {
    let mut cluster = without_supervisors()?;
    crash_with_agent(&mut cluster)?;
    let master = cluster.master_mut();
    master.agent_arguments = vec!["--restart-timeout=1".to_owned()];
    master.arguments = ["--key-load-delay", "30000000"].map(str::to_owned).into();
    master.launch()?;
    until("the agent's exit", || master.has_ended())?;
    let logged = log(master)?;
    ensure!(
        logged.matches("restarts from its AOF").count() == 1 && logged.contains("within 1 s"),
        "{logged}"
    );
    master.arguments.clear();
    ensure!(cluster.replica().leads()?, "{logged}");
    rejoins_with_quarantine(&mut cluster)
}

/// Scenario: A Redis replica that lacks writes is promoted while the master's host is down. The master's AOF is quarantined when it returns, although it exceeds the limit.
#[test]
fn an_aof_that_is_ahead_survives_the_resync() -> Result<()> {
    let mut cluster = without_supervisors()?;
    for nth in 0..40 {
        cluster.call(&format!("SET {TAG}early{nth} {}", "x".repeat(1 << 20)))?;
    }
    Cluster::replicated(cluster.master())?;
    crash_with_agent(&mut cluster)?;
    cluster.replica().call("CLUSTER FAILOVER TAKEOVER")?;
    cluster.master_mut().agent_arguments = vec!["--quarantine-mib=1".to_owned()];
    rejoins_with_quarantine(&mut cluster)?;

    // As after a further failover. Each key must then be on the new master, or in what is left.
    let folder = &cluster.master().folder;
    DataDir::of(&[
        "redis-server".to_owned(),
        folder.join("redis.conf").display().to_string(),
    ])
    .trim_quarantine(0, 0)?;
    let tails = fs::read_dir(folder)?
        .flatten()
        .flat_map(|it| fs::read_to_string(it.path().join("tail.aof")));
    let tail = String::from_iter(tails);
    ensure!(tail.matches("many").count() == 1000 && !tail.contains("early0\r\n"));
    for key in (0..16).map(|nth| format!("{TAG}large{nth}")) {
        ensure!(
            tail.contains(&format!("{key}\r\n")) || cluster.call(&format!("EXISTS {key}"))? == "1",
            "{key} is lost"
        );
    }
    Ok(())
}

fn rejoins_with_quarantine(cluster: &mut Cluster) -> Result<()> {
    cluster.master_mut().start()?;
    until("a replica", || cluster.master().follows(cluster.replica()))?;
    persisted(&cluster.master().address())?;
    let kept = quarantined(cluster.master())?.matches("many").count();
    ensure!(kept == 1000, "{kept} of 1000 keys are quarantined");
    Ok(())
}

/// Scenario: A Redis master is killed while its replica has every write. The agent promotes the replica without trying a restart.
#[test]
fn a_replica_without_a_gap_is_promoted() -> Result<()> {
    let cluster = without_supervisors()?;
    let count = outrun_replica(&cluster)?;
    cluster.replica().signal(Signal::CONT)?;
    Cluster::replicated(cluster.master())?;
    cluster.master().signal(Signal::KILL)?;
    promoted(cluster.replica())?;
    ensure!(!log(cluster.master())?.contains("restarts from") && cluster.call(&count)? == "1000");
    Ok(())
}

/// Scenario: A Redis master's AOF is over 100 bytes long and has no key, as on Redis 8.8. The master does not wipe its replica.
#[test]
fn an_aof_without_keys_is_not_data() -> Result<()> {
    let mut cluster = without_supervisors()?;
    cluster.replica_mut().kill()?;
    let master = cluster.master_mut();
    master.call("CONFIG SET min-replicas-max-lag 0")?;
    // Makes the empty base file that long on every version.
    master.call("FUNCTION LOAD #!lua\tname=padding\nredis.register_function('padding',function()end)")?;
    master.call("FLUSHALL")?;
    master.call("BGREWRITEAOF")?;
    persisted(&master.address())?;
    master.kill()?;
    master.launch()?;
    until("the agent's decision", || {
        Ok(log(master)?.contains(" waits: ") || log(master)?.contains(" starts: "))
    })?;
    ensure!(log(master)?.contains("waits: it has no data"), "it has started empty");
    Ok(())
}
