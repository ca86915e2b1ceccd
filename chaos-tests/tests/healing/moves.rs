//! Slot migrations whose target fails. The source deletes the keys that the target confirms, however old they are.

use std::fs::{self, File};
use std::process::Command;
use std::thread;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::redis::{Cluster, Layout, persisted};
use quorate_chaos::standalone::Connection;
use quorate_chaos::wait::{stays, until};
use quorate_model::redis::NodeId;
use quorate_redis::Client;
use rustix::process::Signal;

use crate::{SLOT, TAG, WATCHED, break_replication, promoted, up, write_many};

/// Keys that had two copies for minutes were lost with a failover a moment after their move.
///
/// Scenario: Slots are to go to a Redis master whose replica has just lost its stream. Nothing moves until that one is in sync again.
#[test]
fn no_keys_move_to_a_master_whose_replica_does_not_keep_up() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let count = write_many(&cluster)?;
    break_replication(&cluster.servers[4])?;
    let to = cluster.servers[1].address();
    let reshard = format!("redis reshard --range {SLOT} --to {to} {to}");
    let said = cluster.control.says(&reshard)?;
    ensure!(said.contains("is lagging, so a failover"), "{said}");
    ensure!(cluster.servers[0].ask(&count)? == "1000");
    cluster.servers[4].ask("CONFIG SET masterauth  masteruser ")?;
    cluster.heals()?;
    let said = cluster.control.says(&reshard)?;
    ensure!(cluster.servers[1].ask(&count)? == "1000", "{said}");
    Ok(())
}

/// Scenario: The receiver's replica loses its stream after a move was planned. The move stops after a hundred keys.
#[test]
fn a_move_stops_when_the_receivers_replica_falls_behind() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    write_many(&cluster)?;
    move_without_replica(&cluster)
}

/// Leaves a hundred keys that only server 1 has.
fn move_without_replica(cluster: &Cluster) -> Result<()> {
    let (client, runtime) = (Client::default(), tokio::runtime::Runtime::new()?);
    let [from, to] = [0, 1].map(|nth| NodeId::new(cluster.servers[nth].id.as_str()));
    let sights = runtime.block_on(client.poll_with_retries(&[cluster.servers[0].address()]));
    break_replication(&cluster.servers[4])?;
    let moved = runtime.block_on(async { client.slot_migrator(&from, &to, &sights).await?.slots(&[SLOT]).await });
    let arrived = cluster.servers[1].ask(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))?;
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
    persisted(&cluster.servers[1].address())?;
    cluster.servers[1].signal(Signal::STOP)?;
    stays("a replica", 3 * WATCHED, || Ok(!cluster.servers[4].leads()?))?;
    cluster.servers[1].kill()?;
    let fix = format!("redis fix {}", cluster.servers[0].address());
    let said = cluster.control.says(&fix)?;
    ensure!(said.contains("is barred") && !cluster.servers[4].leads()?, "{said}");
    cluster.servers[1].start()?;
    cluster.servers[4].ask("CONFIG SET masterauth  masteruser ")?;
    until("all keys, and a replica that may be elected", || {
        cluster.control.says(&fix)?;
        Ok(cluster.ask(&count)? == "1000" && cluster.servers[4].info("slave_priority")? == "100")
    })
}

/// Scenario: A client of the router waits for a stream while its slot moves. It gets the next entry from the new master.
#[test]
fn a_reader_of_a_stream_follows_its_slot() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    cluster.ask(&format!("XGROUP CREATE {TAG}s g $ MKSTREAM"))?;
    let mut reader = Connection::open(&cluster.control.router)?;
    reader.send(&[&format!("XREADGROUP GROUP g c BLOCK 0 STREAMS {TAG}s >")])?;
    until("a blocked client", || {
        Ok(cluster.servers[0].info("blocked_clients")? == "1")
    })?;
    let to = cluster.servers[1].address();
    cluster
        .control
        .says(&format!("redis reshard --range {SLOT} --to {to} {to}"))?;
    cluster.servers[1].ask(&format!("XADD {TAG}s 1-1 f v"))?;
    let said = reader.reply()?;
    ensure!(said.ends_with("1-1 f v"), "{said}");
    Ok(())
}

/// The receiver freezes amid a slot, and wakes up as soon as its replica leads.
fn loses_nothing_to_a_frozen_receiver(layout: &Layout) -> Result<()> {
    const KEYS: usize = 30_000;
    let cluster = up(layout)?;
    let fill = format!("for\tn=1,{KEYS}\tdo\tredis.call('SET',KEYS[1]..n,n)\tend\treturn\t1");
    cluster.servers[0].ask(&format!("EVAL {fill} 1 {TAG}"))?;
    Cluster::replicated(&cluster.servers[0])?;
    let count = |nth: usize| -> Result<usize> {
        Ok(cluster.servers[nth]
            .ask(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))?
            .parse()?)
    };
    let (before, to) = (count(0)?, cluster.servers[1].address());
    thread::scope(|scope| {
        scope.spawn(|| {
            cluster
                .control
                .says(&format!("redis reshard --range {SLOT} --to {to} {to}"))
        });
        until("the first keys", || Ok(count(1)? > 0))?;
        cluster.servers[1].signal(Signal::STOP)?;
        let replaced = promoted(&cluster.servers[4]);
        // Its parent may have killed it.
        let _ = cluster.servers[1].signal(Signal::CONT);
        replaced
    })?;
    until("the slot in one place", || {
        cluster
            .control
            .says(&format!("redis fix {}", cluster.servers[2].address()))?;
        Ok(count(0)? == 0 || count(4)? == 0)
    })?;
    let after = count(0)? + count(4)?;
    ensure!(after == before, "{after} of {before} keys");
    Ok(())
}

/// Scenario: A Redis master freezes while keys move to it, and wakes up replaced. Their sender has given up before, and no key is lost.
#[test]
fn a_frozen_receiver_confirms_no_keys_after_its_replacement() -> Result<()> {
    loses_nothing_to_a_frozen_receiver(&Layout {
        node_timeout_ms: 5000,
        ..Layout::of(6)
    })
}

/// Scenario: The same under a parent, which replaces it much sooner, and therefore kills it first.
#[test]
fn a_frozen_receiver_is_killed_before_it_is_replaced() -> Result<()> {
    loses_nothing_to_a_frozen_receiver(&Layout {
        parents: true,
        ..Layout::of(6)
    })
}

/// Regression: the command reported no problem.
///
/// Scenario: The target of a Redis slot migration is replaced by a replica that lacks the first keys. `reshard` fails,
/// names them, and leaves a file that restores them.
#[test]
fn keys_that_are_lost_with_their_receiver_can_be_restored() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let count = write_many(&cluster)?;
    let mut connection = Connection::open(&cluster.control.router)?;
    let (value, expires) = ("\"it's\\ä\0", 4_102_444_800_000_u64);
    for nth in 0..1000 {
        connection.ask(&format!("SET {TAG}many{nth} {value}{nth} PXAT {expires}"))?;
    }
    let (receiver, replica) = (&cluster.servers[1], &cluster.servers[4]);
    let reshard = format!(
        "redis reshard --range {SLOT} --to {} {}",
        receiver.address(),
        cluster.servers[0].address()
    );
    cluster.servers[0].ask("CLIENT PAUSE 600000 WRITE")?;
    let said = thread::scope(|scope| {
        let command = scope.spawn(|| cluster.control.says(&reshard));
        until("a move that is planned", || {
            Ok(cluster.servers[0].info("blocked_clients")? != "0")
        })?;
        break_replication(replica)?;
        cluster.servers[0].ask("CLIENT UNPAUSE")?;
        until("the first keys", || {
            Ok(receiver.ask(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))? == "100")
        })?;
        replica.ask("CLUSTER FAILOVER TAKEOVER")?;
        command.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    ensure!(
        said.contains("100 keys that were moving") && said.contains("{b}many"),
        "{said}"
    );
    ensure!(cluster.ask(&count)? == "900");
    let early = said.split_whitespace().find(|word| word.contains("quorate-moving-"));
    ensure!(!fs::exists(early.context("the keys were in memory only")?)?, "{said}");
    let file = said.split_whitespace().find(|word| word.contains("quorate-keys-"));
    let file = file.with_context(|| format!("no file is named: {said}"))?;
    let mut restore = Command::new("redis-cli");
    restore.args(["-c", "-h", &receiver.host, "-p", &receiver.port.to_string()]);
    let restored = restore.stdin(File::open(file)?).output()?;
    fs::remove_file(file)?;
    ensure!(cluster.ask(&count)? == "1000", "{restored:?}");
    for nth in 0..1000 {
        ensure!(connection.ask(&format!("GET {TAG}many{nth}"))? == format!("{value}{nth}"));
        // `MIGRATE` adds the time that a key is on its way.
        let now: u64 = connection.ask(&format!("PEXPIRETIME {TAG}many{nth}"))?.parse()?;
        ensure!(now.abs_diff(expires) < 60_000, "{now}");
    }
    Ok(())
}

/// The source deletes what the target confirms, so the target must have it on disk by then.
#[test]
fn the_target_syncs_its_aof_while_it_receives_keys() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    write_many(&cluster)?;
    let (target, to) = (&cluster.servers[1], cluster.servers[1].address());
    target.ask("CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 100000")?;
    cluster
        .control
        .says(&format!("redis reshard --range {SLOT} --to {to} {to}"))?;
    // Newest first.
    let log = target.ask("SLOWLOG GET -1")?;
    let (after, rest) = log.split_once("SET appendfsync everysec").context("not restored")?;
    let (during, before) = rest.split_once("SET appendfsync always").context("not set")?;
    ensure!([before, during, after].map(|part| part.matches("RESTORE").count()) == [0, 1000, 0]);
    Ok(())
}
