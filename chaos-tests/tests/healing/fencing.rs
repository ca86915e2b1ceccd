//! Masters that must take no writes, and those that take none.

use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Layout, Server, Writer};
use quorate_chaos::wait::until;
use rustix::process::{Resource, Rlimit, Signal, prlimit};

use crate::{TAG, WATCHED, promoted, stays, up, write_many};

fn needs_replicas(server: &Server, count: u8) -> Result<()> {
    let expected = format!("min-replicas-to-write {count}");
    until(&expected, || {
        Ok(server.call("CONFIG GET min-replicas-to-write")? == expected)
    })
}

/// Scenario: A Redis master is cut off on the bus only, and clients still reach it. It is replaced, and no confirmed write is lost.
#[test]
fn a_master_that_is_cut_off_on_the_bus_loses_no_write() -> Result<()> {
    let cluster = up(&Layout {
        relays: true,
        agents: true,
        node_timeout_ms: 5000,
        ..Layout::of(6)
    })?;
    needs_replicas(cluster.master(), 1)?;
    let writer = Writer::start(&cluster.control.router)?;
    cluster.cut(cluster.master(), &cluster.servers);
    promoted(cluster.replica())?;
    writer.goes_on()?;
    cluster.heal_cuts()?;
    cluster.heals()?;
    writer.lost_nothing()
}

/// Scenario: A Redis master is replaced without noticing. It accepts no writes, even from clients that connect to it
/// directly.
#[test]
fn a_master_that_was_replaced_behind_its_back_is_fenced() -> Result<()> {
    let cluster = up(&Layout {
        relays: true,
        agents: true,
        ..Layout::of(6)
    })?;
    let (old, new) = (cluster.master(), cluster.replica());
    needs_replicas(old, 1)?;
    cluster.cut(old, &cluster.servers);
    new.call("CLUSTER FAILOVER TAKEOVER")?;
    until("the end of replication", || Ok(old.info("connected_slaves")? == "0"))?;
    let is_refused = || {
        Ok(old
            .call(&format!("SET {TAG} lost"))
            .is_err_and(|error| format!("{error:#}").contains("NOREPLICAS")))
    };
    stays("writes are refused", WATCHED, is_refused)?;
    cluster.heal_cuts()?;
    until("a replica", || old.follows(new))?;
    cluster.announce(old)?;
    cluster.heals()
}

/// Scenario: A Redis replica dies, hangs and takes over. `min-replicas-to-write` is 1 only while a master has a replica, and no client gets an error.
#[test]
fn min_replicas_follows_the_replica() -> Result<()> {
    let mut cluster = up(&Layout {
        agents: true,
        ..Layout::of(6)
    })?;
    for (nth, server) in cluster.servers.iter().enumerate() {
        needs_replicas(server, u8::from(nth < 3))?;
    }
    let writer = Writer::start(&cluster.control.router)?;
    cluster.replica_mut().kill()?;
    needs_replicas(cluster.master(), 0)?;
    cluster.replica_mut().start()?;
    needs_replicas(cluster.master(), 1)?;
    cluster.replica().signal(Signal::STOP)?;
    needs_replicas(cluster.master(), 0)?;
    writer.goes_on()?;
    cluster.replica().signal(Signal::CONT)?;
    needs_replicas(cluster.master(), 1)?;
    cluster.replica().call("CLUSTER FAILOVER")?;
    needs_replicas(cluster.master(), 0)?;
    needs_replicas(cluster.replica(), 1)?;
    writer.lost_nothing()?;
    let (_, status) = cluster.control.leader()?;
    ensure!(
        status.findings.iter().all(|it| it.code.as_str() != "node.unattended"),
        "{status:#?}"
    );
    Ok(())
}

/// Scenario: A client has paused the writes of a Redis master. It still answers every poll, and a probe write detects
/// the pause.
#[test]
fn a_master_whose_writes_are_paused_is_found() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let keys = cluster.call("DBSIZE")?;
    cluster.master().call("CLIENT PAUSE 120000 WRITE")?;
    let output = cluster.finds("master.refuses")?;
    ensure!(output.contains("writes are paused"), "{output}");
    cluster.master().call("CLIENT UNPAUSE")?;
    until("the finding to clear", || {
        Ok(!cluster
            .control
            .output_of("status --verbose")?
            .contains("master.refuses"))
    })?;
    ensure!(cluster.call("DBSIZE")? == keys, "a test write has left a key");
    Ok(())
}

/// Scenario: The disk of a Redis master has no room for its AOF. It hands over to its replica, and no key is lost.
#[test]
fn a_master_whose_disk_is_full_hands_over() -> Result<()> {
    /// Room for its `nodes.conf`, and less than the keys need.
    const FILE_MAX: Option<u64> = Some(8192);
    let cluster = up(&Layout::of(6))?;
    let limit = Rlimit {
        current: FILE_MAX,
        maximum: FILE_MAX,
    };
    prlimit(Some(cluster.master().pid()?), Resource::Fsize, limit)?;
    let count = write_many(&cluster)?;
    promoted(cluster.replica())?;
    cluster.call(&format!("SET {TAG} 1"))?;
    ensure!(cluster.call(&count)? == "1000");
    Ok(())
}

/// Scenario: The disk of a Redis master fills up. It hands over before a write fails, and a finding is reported until
/// space is free again.
#[test]
fn a_master_hands_over_before_its_disk_is_full() -> Result<()> {
    /// In a mount namespace of its own the folder becomes a disk of 8 MiB, with the same files.
    const SMALL_DISK: &str = r#"cd "$0" && mount -t tmpfs -o size=8m tmpfs "$0" && cp -r . "$0/." && exec "$@""#;
    let mut cluster = up(&Layout {
        agents: true,
        ..Layout::of(6)
    })?;
    let small = cluster.replica_mut();
    small.kill()?;
    small.wrapper = ["unshare", "-rm", "sh", "-c", SMALL_DISK].map(PathBuf::from).into();
    small.wrapper.push(small.folder.clone());
    small.start()?;
    cluster.heals()?;
    let (roomy, small) = (cluster.master(), cluster.replica());
    // An election may time out, which Redis does not report. Nothing is written yet.
    small.call("CLUSTER FAILOVER TAKEOVER")?;
    until("the roles to change", || roomy.follows(small))?;
    let count = write_many(&cluster)?;

    let ballast = format!(
        "/proc/{}/root{}/ballast",
        small.pid()?.as_raw_nonzero(),
        small.folder.display()
    );
    fs::write(&ballast, vec![1; (8 << 20) / 100 * 96])?;
    promoted(roomy)?;
    ensure!(small.info("aof_last_write_status")? == "ok" && cluster.call(&count)? == "1000");
    let output = cluster.finds("disk.filling")?;
    ensure!(output.contains(&small.address()), "{output}");
    fs::remove_file(&ballast)?;
    until("the warning to end", || {
        let findings = cluster.control.leader()?.1.findings;
        Ok(!findings
            .iter()
            .any(|it| it.code.as_str() == "disk.filling" && it.problem.contains(&small.address())))
    })
}

/// Scenario: The disk of a Redis master without a replica is full for a while. Its AOF is rewritten, and it restarts
/// with all keys.
#[test]
fn an_aof_that_could_not_be_written_is_rewritten() -> Result<()> {
    let mut cluster = up(&Layout {
        agents: true,
        ..Layout::of(3)
    })?;
    let master = cluster.master();
    let limit = |current| {
        anyhow::Ok(prlimit(
            Some(master.pid()?),
            Resource::Fsize,
            Rlimit { current, maximum: None },
        )?)
    };
    let rewrites = master.info("aof_rewrites")?;
    limit(Some(8192))?;
    let count = write_many(&cluster)?;
    until("the agent to detect the write error", || {
        Ok(fs::read_to_string(master.folder.with_extension("log"))?.contains("cannot write its AOF"))
    })?;
    limit(None)?;
    until("an AOF rewrite", || {
        Ok(master.info("aof_rewrites")? != rewrites && master.info("aof_rewrite_in_progress")? == "0")
    })?;
    cluster.master_mut().kill()?;
    cluster.master_mut().start()?;
    until("all keys", || Ok(cluster.call(&count)? == "1000"))
}

/// Scenario: A Redis master is at `maxclients`. `doctor` names that limit, and the master is not replaced.
#[test]
fn a_master_at_maxclients_is_reported_as_full() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    cluster.master().call("CONFIG SET maxclients 1")?;
    until("the finding", || {
        let output = cluster.control.output_of("doctor")?;
        ensure!(
            output.contains("connections.full") && output.contains("`maxclients`"),
            "{output}"
        );
        Ok(true)
    })?;
    ensure!(!cluster.replica().leads()?);
    Ok(())
}
