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
/// Keys with this tag belong to server 1.
const TARGET_TAG: &str = "{c}";

/// Servers 0 and 1 have 12 MB each, in one slot.
fn filled() -> Result<Cluster> {
    let mut layout = Layout::of(6);
    layout.grace.open_slot_s = 600;
    let cluster = up(&layout)?;
    for (server, tag) in cluster.servers.iter().zip([TAG, TARGET_TAG]) {
        for nth in 0..KEYS {
            server.ask(&format!("SETRANGE {tag}{nth} {} x", VALUE_BYTES - 1))?;
        }
    }
    Ok(cluster)
}

fn limit(server: &Server) -> Result<()> {
    server.ask("CONFIG SET maxmemory 24mb").map(drop)
}

fn reshard(cluster: &Cluster, options: &str) -> Result<String> {
    let to = cluster.servers[1].address();
    cluster
        .control
        .says(&format!("redis reshard --range {SLOT} --to {to} {to}{options}"))
}

fn keys_at(server: &Server) -> Result<usize> {
    Ok(server.ask(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))?.parse()?)
}

/// The source's shard has all keys, no slot is open, and the target accepts writes.
fn is_unmoved(cluster: &Cluster, said: &str) -> Result<()> {
    ensure!(
        keys_at(&cluster.servers[0])? == KEYS && keys_at(&cluster.servers[1])? == 0,
        "{said}"
    );
    cluster.heals()?;
    until("the replica's copy", || Ok(keys_at(&cluster.servers[3])? == KEYS))?;
    for nth in 0..KEYS {
        ensure!(cluster.servers[0].ask(&format!("STRLEN {TAG}{nth}"))? == VALUE_BYTES.to_string());
    }
    cluster.ask(&format!("SET {TARGET_TAG}new 1")).map(drop)
}

/// Migrates keys as another tool would, until the target is full.
fn get_stuck(cluster: &Cluster) -> Result<()> {
    let (source, target) = (&cluster.servers[0], &cluster.servers[1]);
    limit(target)?;
    target.ask(&format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", source.id))?;
    source.ask(&format!("CLUSTER SETSLOT {SLOT} MIGRATING {}", target.id))?;
    let migrate = |nth| source.ask(&format!("MIGRATE {} {} {TAG}{nth} 0 60000", target.host, target.port));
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
                    let reply = connection.ask(&format!("BITFIELD {TAG}{nth} INCRBY u32 0 1"))?;
                    if !reply.starts_with("-OOM") {
                        *count += 1;
                        ensure!(reply == count.to_string(), "key {nth}: {reply}, not {count}");
                    }
                }
            }
            Ok(())
        });
        let said = work();
        done.store(true, Ordering::Relaxed);
        client
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            .and(said)
    })
}

/// Valkey supports only the offline rollback, which the error must state.
fn finish_on_valkey(cluster: &Cluster, said: String) -> Result<String> {
    if cluster.servers[0].info("valkey_version").is_err() {
        return Ok(said);
    }
    ensure!(said.contains("rollback --offline"), "{said}");
    cluster
        .control
        .says(&format!("redis rollback --offline {}", cluster.servers[0].address()))
}

/// Scenario: A Redis slot does not fit into its target. The dry run counts its keys, and the migration is refused until there is room.
#[test]
fn a_migration_that_does_not_fit_is_refused() -> Result<()> {
    let cluster = filled()?;
    limit(&cluster.servers[1])?;
    let said = reshard(&cluster, " --dry-run")?;
    ensure!(said.contains("(120 keys") && said.contains("has room for"), "{said}");
    let said = reshard(&cluster, "")?;
    ensure!(said.contains("maxmemory 24.00 MiB"), "{said}");
    is_unmoved(&cluster, &said)?;
    cluster.servers[1].ask("CONFIG SET maxmemory 48mb")?;
    let said = reshard(&cluster, "")?;
    ensure!(keys_at(&cluster.servers[1])? == KEYS, "{said}");
    Ok(())
}

/// Scenario: The target of a Redis slot runs out of memory after the capacity check. The migration is rolled back under load.
#[test]
fn a_migration_that_fills_its_target_is_rolled_back() -> Result<()> {
    let cluster = filled()?;
    let source = &cluster.servers[0];
    source.ask("CLIENT PAUSE 600000 WRITE")?;
    let said = thread::scope(|scope| {
        let command = scope.spawn(|| reshard(&cluster, ""));
        until("an open slot", || {
            Ok(cluster.servers[1].ask("CLUSTER NODES")?.contains("-<-"))
        })?;
        limit(&cluster.servers[1])?;
        under_load(&cluster, || {
            source.ask("CLIENT UNPAUSE")?;
            command.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    })?;
    ensure!(said.contains("has reached `maxmemory`"), "{said}");
    is_unmoved(&cluster, &finish_on_valkey(&cluster, said)?)
}

/// Scenario: A Redis slot migration is stuck at a full target. `fix` rolls it back under load.
#[test]
fn fix_rolls_back_a_stuck_migration() -> Result<()> {
    let cluster = filled()?;
    get_stuck(&cluster)?;
    let fix = format!("redis fix {}", cluster.servers[0].address());
    let said = under_load(&cluster, || cluster.control.says(&fix))?;
    is_unmoved(&cluster, &finish_on_valkey(&cluster, said)?)
}

/// Scenario: An operator rolls back a Redis slot migration. That is refused while the source is full, and then succeeds under load.
#[test]
fn a_rollback_needs_room_at_the_source() -> Result<()> {
    let cluster = filled()?;
    get_stuck(&cluster)?;
    let (source, migrated) = (&cluster.servers[0], keys_at(&cluster.servers[1])?);
    let rollback = format!("redis rollback {}", source.address());
    let said = cluster.control.says(&format!("{rollback} --dry-run"))?;
    ensure!(said.contains(&format!("({migrated} keys")), "{said}");
    source.ask("CONFIG SET maxmemory 12mb")?;
    let said = cluster.control.says(&rollback)?;
    ensure!(
        said.contains("has no room") && keys_at(&cluster.servers[1])? == migrated,
        "{said}"
    );
    limit(source)?;
    let said = under_load(&cluster, || cluster.control.says(&rollback))?;
    is_unmoved(&cluster, &finish_on_valkey(&cluster, said)?)
}

/// Scenario: The rollback of a Redis slot migration dies after its first step. The repairs leave every key at the source.
#[test]
fn an_interrupted_rollback_loses_no_key() -> Result<()> {
    let cluster = filled()?;
    get_stuck(&cluster)?;
    let (source, to) = (&cluster.servers[0], &cluster.servers[1].id);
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
