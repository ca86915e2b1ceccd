//! Slot migrations whose target fails. The source deletes the keys that the target confirms, however old they are.

use std::fs::{self, File};
use std::process::Command;
use std::thread;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::redis::{Cluster, Layout, Server, persisted};
use quorate_chaos::standalone::Connection;
use quorate_chaos::wait::{stays, until};
use quorate_model::redis::NodeId;
use quorate_redis::Client;
use rustix::process::Signal;

use crate::{SLOT, TAG, WATCHED, break_replication, promoted, up, write_many};

/// Otherwise a failover just after the migration would lose keys that had long been replicated.
///
/// Scenario: Slots are to migrate to a Redis master whose replica has just lost its link. Nothing moves until the
/// replica is in sync again.
#[test]
fn no_keys_move_to_a_master_whose_replica_does_not_keep_up() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let count = write_many(&cluster)?;
    break_replication(cluster.shard_replica(1))?;
    let to = cluster.shard_master(1).address();
    let reshard = format!("redis reshard --range {SLOT} --to {to} {to}");
    let output = cluster.control.output_of(&reshard)?;
    ensure!(output.contains("is lagging, so a failover"), "{output}");
    ensure!(cluster.master().call(&count)? == "1000");
    cluster.shard_replica(1).call("CONFIG SET masterauth  masteruser ")?;
    cluster.heals()?;
    let output = cluster.control.output_of(&reshard)?;
    ensure!(cluster.shard_master(1).call(&count)? == "1000", "{output}");
    Ok(())
}

/// Scenario: The target's replica loses its link after a slot migration was planned. The migration stops after a
/// hundred keys.
#[test]
fn a_move_stops_when_the_targets_replica_falls_behind() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    write_many(&cluster)?;
    move_without_replica(&cluster)
}

/// Leaves a hundred keys that only the master of shard 1 has.
fn move_without_replica(cluster: &Cluster) -> Result<()> {
    let (client, runtime) = (Client::default(), tokio::runtime::Runtime::new()?);
    let [from, to] = [0, 1].map(|shard| NodeId::new(cluster.shard_master(shard).id.as_str()));
    let observations = runtime.block_on(client.poll_with_retries(&[cluster.master().address()]));
    break_replication(cluster.shard_replica(1))?;
    let moved = runtime.block_on(async {
        client
            .slot_migrator(&from, &to, &observations)
            .await?
            .slots(&[SLOT])
            .await
    });
    let arrived = cluster
        .shard_master(1)
        .call(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))?;
    ensure!(moved.is_err() && arrived == "100", "{arrived} keys: {moved:?}");
    Ok(())
}

/// Regression: only the migrating process knew that the replica lacked the keys, and `fix` or Redis promoted it.
///
/// Scenario: The target of a Redis slot migration freezes and dies while its replica lacks migrated keys. The replica
/// is not promoted, and all keys come back.
#[test]
fn a_replica_that_lacks_moved_keys_does_not_take_over() -> Result<()> {
    let mut cluster = up(&Layout {
        node_timeout_ms: 2000,
        ..Layout::of(6)
    })?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let count = write_many(&cluster)?;
    move_without_replica(&cluster)?;
    persisted(&cluster.shard_master(1).address())?;
    cluster.shard_master(1).signal(Signal::STOP)?;
    stays("a replica", 3 * WATCHED, || Ok(!cluster.shard_replica(1).leads()?))?;
    cluster.shard_master_mut(1).kill()?;
    let fix = format!("redis fix {}", cluster.master().address());
    let output = cluster.control.output_of(&fix)?;
    ensure!(
        output.contains("is barred") && !cluster.shard_replica(1).leads()?,
        "{output}"
    );
    cluster.shard_master_mut(1).start()?;
    cluster.shard_replica(1).call("CONFIG SET masterauth  masteruser ")?;
    until("all keys, and a replica that may be elected", || {
        cluster.control.output_of(&fix)?;
        Ok(cluster.call(&count)? == "1000" && cluster.shard_replica(1).info("slave_priority")? == "100")
    })
}

/// Scenario: A client of the router waits for a stream while its slot moves. It gets the next entry from the new master.
#[test]
fn a_reader_of_a_stream_follows_its_slot() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    cluster.call(&format!("XGROUP CREATE {TAG}s g $ MKSTREAM"))?;
    let mut reader = Connection::open(&cluster.control.router)?;
    reader.send(&[&format!("XREADGROUP GROUP g c BLOCK 0 STREAMS {TAG}s >")])?;
    until("a blocked client", || {
        Ok(cluster.master().info("blocked_clients")? == "1")
    })?;
    let to = cluster.shard_master(1).address();
    cluster
        .control
        .output_of(&format!("redis reshard --range {SLOT} --to {to} {to}"))?;
    cluster.shard_master(1).call(&format!("XADD {TAG}s 1-1 f v"))?;
    let output = reader.reply()?;
    ensure!(output.ends_with("1-1 f v"), "{output}");
    Ok(())
}

/// The target freezes in the middle of a slot, and resumes as soon as its replica is promoted.
fn loses_nothing_to_a_frozen_receiver(layout: &Layout) -> Result<()> {
    const KEYS: usize = 30_000;
    let cluster = up(layout)?;
    let fill = format!("for\tn=1,{KEYS}\tdo\tredis.call('SET',KEYS[1]..n,n)\tend\treturn\t1");
    cluster.master().call(&format!("EVAL {fill} 1 {TAG}"))?;
    Cluster::replicated(cluster.master())?;
    let (source, target, successor) = (cluster.master(), cluster.shard_master(1), cluster.shard_replica(1));
    let count =
        |server: &Server| -> Result<usize> { Ok(server.call(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))?.parse()?) };
    let (before, to) = (count(source)?, cluster.shard_master(1).address());
    thread::scope(|scope| {
        scope.spawn(|| {
            cluster
                .control
                .output_of(&format!("redis reshard --range {SLOT} --to {to} {to}"))
        });
        until("the first keys", || Ok(count(target)? > 0))?;
        cluster.shard_master(1).signal(Signal::STOP)?;
        let replaced = promoted(cluster.shard_replica(1));
        // Its agent may have killed it.
        let _ = cluster.shard_master(1).signal(Signal::CONT);
        replaced
    })?;
    until("the slot in one place", || {
        cluster
            .control
            .output_of(&format!("redis fix {}", cluster.shard_master(2).address()))?;
        Ok(count(source)? == 0 || count(successor)? == 0)
    })?;
    let after = count(source)? + count(successor)?;
    ensure!(after == before, "{after} of {before} keys");
    Ok(())
}

/// Scenario: A Redis master freezes while keys move to it, and wakes up replaced. The source has timed out by then, and
/// no key is lost.
#[test]
fn a_frozen_target_confirms_no_keys_after_its_replacement() -> Result<()> {
    loses_nothing_to_a_frozen_receiver(&Layout {
        node_timeout_ms: 5000,
        ..Layout::of(6)
    })
}

/// Scenario: The same under an agent, which replaces it much sooner, and therefore kills it first.
#[test]
fn a_frozen_target_is_killed_before_it_is_replaced() -> Result<()> {
    loses_nothing_to_a_frozen_receiver(&Layout {
        agents: true,
        ..Layout::of(6)
    })
}

/// Regression: the command reported no problem.
///
/// Scenario: The target of a Redis slot migration is replaced by a replica that lacks the first keys. `reshard` fails,
/// names them, and leaves a file that restores them.
#[test]
fn keys_that_are_lost_with_their_target_can_be_restored() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let count = write_many(&cluster)?;
    let mut connection = Connection::open(&cluster.control.router)?;
    let (value, expires) = ("\"it's\\ä\0", 4_102_444_800_000_u64);
    for nth in 0..1000 {
        connection.call(&format!("SET {TAG}many{nth} {value}{nth} PXAT {expires}"))?;
    }
    let (target, replica) = (cluster.shard_master(1), cluster.shard_replica(1));
    let reshard = format!(
        "redis reshard --range {SLOT} --to {} {}",
        target.address(),
        cluster.master().address()
    );
    cluster.master().call("CLIENT PAUSE 600000 WRITE")?;
    let output = thread::scope(|scope| {
        let command = scope.spawn(|| cluster.control.output_of(&reshard));
        until("a planned migration", || {
            Ok(cluster.master().info("blocked_clients")? != "0")
        })?;
        break_replication(replica)?;
        cluster.master().call("CLIENT UNPAUSE")?;
        until("the first keys", || {
            Ok(target.call(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))? == "100")
        })?;
        replica.call("CLUSTER FAILOVER TAKEOVER")?;
        command.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    ensure!(
        output.contains("100 keys that were moving") && output.contains("{b}many"),
        "{output}"
    );
    ensure!(cluster.call(&count)? == "900");
    let early = output.split_whitespace().find(|word| word.contains("quorate-moving-"));
    ensure!(!fs::exists(early.context("the keys were in memory only")?)?, "{output}");
    let file = output.split_whitespace().find(|word| word.contains("quorate-keys-"));
    let file = file.with_context(|| format!("no file is named: {output}"))?;
    let mut restore = Command::new("redis-cli");
    restore.args(["-c", "-h", &target.host, "-p", &target.port.to_string()]);
    let restored = restore.stdin(File::open(file)?).output()?;
    fs::remove_file(file)?;
    ensure!(cluster.call(&count)? == "1000", "{restored:?}");
    for nth in 0..1000 {
        ensure!(connection.call(&format!("GET {TAG}many{nth}"))? == format!("{value}{nth}"));
        // `MIGRATE` adds the time that a key is in transit.
        let now: u64 = connection.call(&format!("PEXPIRETIME {TAG}many{nth}"))?.parse()?;
        ensure!(now.abs_diff(expires) < 60_000, "{now}");
    }
    Ok(())
}

/// The source deletes what the target confirms, so the target must have it on disk by then.
#[test]
fn the_target_syncs_its_aof_while_it_receives_keys() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    write_many(&cluster)?;
    let (target, to) = (cluster.shard_master(1), cluster.shard_master(1).address());
    target.call("CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 100000")?;
    cluster
        .control
        .output_of(&format!("redis reshard --range {SLOT} --to {to} {to}"))?;
    // Newest first.
    let log = target.call("SLOWLOG GET -1")?;
    let (after, rest) = log.split_once("SET appendfsync everysec").context("not restored")?;
    let (during, before) = rest.split_once("SET appendfsync always").context("not set")?;
    ensure!([before, during, after].map(|part| part.matches("RESTORE").count()) == [0, 1000, 0]);
    Ok(())
}
