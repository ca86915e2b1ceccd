//! A master starts with less than its replica has, and that one is not known to be fit.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout};
use quorate_chaos::wait::until;

use crate::{up, write_many};

const LOG: &str = "appendonlydir/appendonly.aof.1.incr.aof";

/// Master and replica lose their power together, and `damage` befalls the master's folder. It must wait, and say `why`.
fn waits_for_its_replica(damage: fn(&Path) -> Result<()>, why: &str) -> Result<()> {
    let mut cluster = up(&Layout {
        parents: true,
        ..Layout::of(6)
    })?;
    let count = write_many(&cluster)?;
    Cluster::replicated(&cluster.servers[0])?;
    let folder = cluster.servers[0].folder.clone();
    let note = folder.join("quorate-log-end");
    let bytes = fs::metadata(folder.join(LOG))?.len();
    until("a note of the log's end", || {
        Ok(fs::read_to_string(&note)?.contains(&format!(" {bytes}\n")))
    })?;
    cluster.servers[0].ask("SAVE")?;
    cluster.servers[3].kill()?;
    cluster.servers[0].kill()?;
    damage(&folder)?;
    cluster.servers[3].start()?;
    cluster.servers[0].launch()?;
    let mut said = String::new();
    until("the parent's word", || {
        said = fs::read_to_string(folder.with_extension("log"))?;
        Ok(said.contains(" waits: ") || said.contains(" starts: "))
    })?;
    ensure!(said.contains(why), "{said}");
    // As it advises.
    cluster.servers[3].ask("CLUSTER FAILOVER TAKEOVER")?;
    until("a replica", || cluster.servers[0].follows(&cluster.servers[3]))?;
    ensure!(cluster.ask(&count)? == "1000");
    cluster.heals()
}

/// Scenario: A Redis master has lost its log, and still has a snapshot, which it would not load. It does not wipe its replica.
#[test]
fn s09_a_snapshot_beside_a_lost_log_is_no_data() -> Result<()> {
    let damage = |folder: &Path| Ok(fs::remove_dir_all(folder.join("appendonlydir"))?);
    waits_for_its_replica(damage, "waits: it has no data")
}

/// Scenario: The log of a Redis master has lost its second half. It does not overwrite the replica that has all of it.
#[test]
fn s09_a_log_that_was_cut_short_does_not_overwrite_a_whole_one() -> Result<()> {
    let damage = |folder: &Path| {
        let log = fs::OpenOptions::new().write(true).open(folder.join(LOG))?;
        Ok(log.set_len(log.metadata()?.len() / 2)?)
    };
    waits_for_its_replica(damage, "waits: its log has lost its end")
}

/// The advice was to delete its data.
///
/// Scenario: A Redis master has lost `nodes.conf` and its copy, and its replica is gone. It gets its name back as the guide says, with every key.
#[test]
fn s10_a_master_that_has_lost_its_name_gets_it_back() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    cluster.servers[3].kill()?;
    cluster.servers[0].kill()?;
    let file = cluster.servers[0].folder.join("nodes.conf");
    fs::remove_file(&file)?;
    cluster.servers[0].start()?;
    let said = cluster.finds("node.stray")?;
    ensure!(said.contains("delete nothing") && !said.contains("--delete"), "{said}");

    cluster.servers[0].kill()?;
    let theirs = fs::read_to_string(cluster.servers[1].folder.join("nodes.conf"))?.replace("myself,", "");
    let own = |line: &str| {
        let mut words: Vec<&str> = line.split(' ').collect();
        if words[0] == cluster.servers[0].id {
            words[2] = "myself,master";
        }
        words.join(" ") + "\n"
    };
    fs::write(&file, theirs.lines().map(own).collect::<String>())?;
    cluster.servers[0].start()?;
    cluster.servers[3].start()?;
    cluster.heals()
}
