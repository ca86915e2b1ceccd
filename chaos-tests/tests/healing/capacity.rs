//! The target of a slot migration lacks memory.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout, Server};
use quorate_chaos::standalone::Connection;
use quorate_chaos::wait::until;

use crate::{SLOT, TAG, up};

const KEYS: usize = 120;
const VALUE_BYTES: usize = 100_000;
/// Keys with this tag belong to shard 1.
const TARGET_TAG: &str = "{c}";

/// The masters of shards 0 and 1 have 12 MB each, in one slot.
fn filled() -> Result<Cluster> {
    let mut layout = Layout::of(6);
    layout.grace.open_slot_s = 600;
    let cluster = up(&layout)?;
    for (server, tag) in cluster.servers.iter().zip([TAG, TARGET_TAG]) {
        for nth in 0..KEYS {
            server.call(&format!("SETRANGE {tag}{nth} {} x", VALUE_BYTES - 1))?;
        }
    }
    Ok(cluster)
}

fn limit(server: &Server) -> Result<()> {
    server.call("CONFIG SET maxmemory 24mb").map(drop)
}

fn reshard(cluster: &Cluster, options: &str) -> Result<String> {
    let to = cluster.shard_master(1).address();
    cluster
        .control
        .output_of(&format!("redis reshard --range {SLOT} --to {to} {to}{options}"))
}

fn keys_at(server: &Server) -> Result<usize> {
    Ok(server.call(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))?.parse()?)
}

/// The source's shard has all keys, no slot is open, and the target accepts writes.
fn is_unmoved(cluster: &Cluster, output: &str) -> Result<()> {
    ensure!(
        keys_at(cluster.master())? == KEYS && keys_at(cluster.shard_master(1))? == 0,
        "{output}"
    );
    cluster.heals()?;
    until("the replica's copy", || Ok(keys_at(cluster.replica())? == KEYS))?;
    for nth in 0..KEYS {
        ensure!(cluster.master().call(&format!("STRLEN {TAG}{nth}"))? == VALUE_BYTES.to_string());
    }
    cluster.call(&format!("SET {TARGET_TAG}new 1")).map(drop)
}

/// Migrates keys as another tool would, until the target is full.
fn get_stuck(cluster: &Cluster) -> Result<()> {
    let (source, target) = (cluster.master(), cluster.shard_master(1));
    limit(target)?;
    target.call(&format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", source.id))?;
    source.call(&format!("CLUSTER SETSLOT {SLOT} MIGRATING {}", target.id))?;
    let migrate = |nth| source.call(&format!("MIGRATE {} {} {TAG}{nth} 0 60000", target.host, target.port));
    let error = (0..KEYS).find_map(|nth| migrate(nth).err());
    ensure!(format!("{error:?}").contains("OOM"), "{error:?}");
    Ok(())
}

/// Runs `work` while a client increments a counter in every key. No increment may be lost, and no key may appear missing.
fn under_load(cluster: &Cluster, work: impl FnOnce() -> Result<String>) -> Result<String> {
    let (done, router) = (AtomicBool::new(false), &cluster.control.router);
    thread::scope(|scope| {
        let client = scope.spawn(|| {
            let (mut connection, mut counts) = (Connection::open(router)?, [0; KEYS]);
            while !done.load(Ordering::Relaxed) {
                for (nth, count) in counts.iter_mut().enumerate() {
                    connection.must(&format!("STRLEN {TAG}{nth}"), &VALUE_BYTES.to_string())?;
                    let reply = connection.call(&format!("BITFIELD {TAG}{nth} INCRBY u32 0 1"))?;
                    if !reply.starts_with("-OOM") {
                        *count += 1;
                        ensure!(reply == count.to_string(), "key {nth}: {reply}, not {count}");
                    }
                }
            }
            Ok(())
        });
        let output = work();
        done.store(true, Ordering::Relaxed);
        client
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            .and(output)
    })
}

/// Valkey supports only the offline rollback, which the error must state.
fn finish_on_valkey(cluster: &Cluster, output: String) -> Result<String> {
    if cluster.master().info("valkey_version").is_err() {
        return Ok(output);
    }
    ensure!(output.contains("rollback --offline"), "{output}");
    cluster
        .control
        .output_of(&format!("redis rollback --offline {}", cluster.master().address()))
}

/// Scenario: A Redis slot does not fit into its target. The dry run counts its keys, and the migration is refused until there is room.
#[test]
fn a_migration_that_does_not_fit_is_refused() -> Result<()> {
    let cluster = filled()?;
    limit(cluster.shard_master(1))?;
    let output = reshard(&cluster, " --dry-run")?;
    ensure!(
        output.contains("(120 keys") && output.contains("has room for"),
        "{output}"
    );
    let output = reshard(&cluster, "")?;
    ensure!(output.contains("maxmemory 24.00 MiB"), "{output}");
    is_unmoved(&cluster, &output)?;
    cluster.shard_master(1).call("CONFIG SET maxmemory 48mb")?;
    let output = reshard(&cluster, "")?;
    ensure!(keys_at(cluster.shard_master(1))? == KEYS, "{output}");
    Ok(())
}

/// Scenario: The target of a Redis slot runs out of memory after the capacity check. The migration is rolled back under load.
#[test]
fn a_migration_that_fills_its_target_is_rolled_back() -> Result<()> {
    let cluster = filled()?;
    let source = cluster.master();
    source.call("CLIENT PAUSE 600000 WRITE")?;
    let output = thread::scope(|scope| {
        let command = scope.spawn(|| reshard(&cluster, ""));
        until("an open slot", || {
            Ok(cluster.shard_master(1).call("CLUSTER NODES")?.contains("-<-"))
        })?;
        limit(cluster.shard_master(1))?;
        under_load(&cluster, || {
            source.call("CLIENT UNPAUSE")?;
            command.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    })?;
    ensure!(output.contains("has reached `maxmemory`"), "{output}");
    is_unmoved(&cluster, &finish_on_valkey(&cluster, output)?)
}

/// Scenario: A Redis slot migration is stuck at a full target. `fix` rolls it back under load.
#[test]
fn fix_rolls_back_a_stuck_migration() -> Result<()> {
    let cluster = filled()?;
    get_stuck(&cluster)?;
    let fix = format!("redis fix {}", cluster.master().address());
    let output = under_load(&cluster, || cluster.control.output_of(&fix))?;
    is_unmoved(&cluster, &finish_on_valkey(&cluster, output)?)
}

/// Scenario: An operator rolls back a Redis slot migration. That is refused while the source is full, and then succeeds under load.
#[test]
fn a_rollback_needs_room_at_the_source() -> Result<()> {
    let cluster = filled()?;
    get_stuck(&cluster)?;
    let (source, migrated) = (cluster.master(), keys_at(cluster.shard_master(1))?);
    let rollback = format!("redis rollback {}", source.address());
    let output = cluster.control.output_of(&format!("{rollback} --dry-run"))?;
    ensure!(output.contains(&format!("({migrated} keys")), "{output}");
    source.call("CONFIG SET maxmemory 12mb")?;
    let output = cluster.control.output_of(&rollback)?;
    ensure!(
        output.contains("has no room") && keys_at(cluster.shard_master(1))? == migrated,
        "{output}"
    );
    limit(source)?;
    let output = under_load(&cluster, || cluster.control.output_of(&rollback))?;
    is_unmoved(&cluster, &finish_on_valkey(&cluster, output)?)
}

/// Scenario: The rollback of a Redis slot migration dies after its first step. The repairs leave every key at the source.
#[test]
fn an_interrupted_rollback_loses_no_key() -> Result<()> {
    let cluster = filled()?;
    get_stuck(&cluster)?;
    let (source, to) = (cluster.master(), &cluster.shard_master(1).id);
    let set = |state: &str| format!("CLUSTER SETSLOT {SLOT} {state}");
    let mut steps = vec![set("STABLE")];
    if source.info("valkey_version").is_err() {
        steps.extend([
            format!("CLUSTER DELSLOTS {SLOT}"),
            set(&format!("NODE {to}")),
            set(&format!("IMPORTING {to}")),
        ]);
    }
    let mut connection = Connection::open(&source.address())?;
    connection.send(&steps.iter().map(String::as_str).collect::<Vec<_>>())?;
    for step in &steps {
        ensure!(connection.reply()? == "OK", "{step}");
    }
    cluster.heals()?;
    is_unmoved(&cluster, "keys are not at the source")
}
