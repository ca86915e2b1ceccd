//! Slots that are open, or claimed twice.
//!
//! Supervisors leave an open slot alone for ten minutes unless clients are affected, so some tests request the repair.

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout, Server};
use quorate_chaos::standalone::Connection;
use quorate_chaos::wait::until;
use quorate_model::redis::{NodeId, Step};
use quorate_redis::{Client, StepError};
use rustix::process::Signal;

use crate::{SLOT, TAG, explains, promoted, takeovers, up, write_many};

fn set_slot(server: &Server, state: &str, other: &Server) -> Result<()> {
    server
        .call(&format!("CLUSTER SETSLOT {SLOT} {state} {}", other.id))
        .map(drop)
}

fn keys(server: &Server) -> Result<String> {
    server.call(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))
}

fn fix(cluster: &Cluster) -> Result<()> {
    cluster.finds("slot.open")?;
    cluster
        .control
        .output_of(&format!("redis fix {}", cluster.shard_master(2).address()))?;
    cluster.heals()
}

/// An abandoned migration: half of a thousand keys have moved from shard 0 to shard 1.
fn half_moved() -> Result<(Cluster, String)> {
    half_moved_in(&Layout::of(6))
}

pub(crate) fn half_moved_in(layout: &Layout) -> Result<(Cluster, String)> {
    let cluster = up(layout)?;
    let count = write_many(&cluster)?;
    let (from, to) = (cluster.master(), cluster.shard_master(1));
    set_slot(to, "IMPORTING", from)?;
    set_slot(from, "MIGRATING", to)?;
    move_half(from, to)?;
    Ok((cluster, count))
}

fn move_half(from: &Server, to: &Server) -> Result<()> {
    let half: String = (0..500).map(|nth| format!(" {TAG}many{nth}")).collect();
    let command = format!("MIGRATE {} {}  0 30000 KEYS{half}", to.host, to.port);
    from.call(&command).map(drop)
}

/// Scenario: Two Redis masters each consider the other the owner of a slot, and redirect clients in a loop. It gets an
/// owner again, with every key.
#[test]
fn a_slot_that_two_masters_take_for_each_others_is_served_again() -> Result<()> {
    let (cluster, count) = half_moved()?;
    let (from, to) = (cluster.master(), cluster.shard_master(1));
    let rest = from.call(&format!("CLUSTER GETKEYSINSLOT {SLOT} 10000"))?;
    from.call(&format!("MIGRATE {} {}  0 30000 KEYS {rest}", to.host, to.port))?;
    to.call(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    set_slot(from, "NODE", to)?;
    until("the keys, through the router", || Ok(cluster.call(&count)? == "1000"))?;
    cluster.heals()
}

/// Scenario: A repair of a Redis slot runs after another client has finished its migration. It is refused, and the slot
/// keeps its owner.
#[test]
fn a_repair_that_comes_too_late_takes_no_slot_from_its_new_owner() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let (client, runtime) = (Client::default(), tokio::runtime::Runtime::new()?);
    let [old, new] = [0, 1].map(|shard| NodeId::new(cluster.shard_master(shard).id.as_str()));
    let observations = runtime.block_on(client.poll_with_retries(&[cluster.master().address()]));
    runtime.block_on(async {
        client
            .slot_migrator(&old, &new, &observations)
            .await?
            .slots(&[SLOT])
            .await
    })?;
    let back = Step::ReturnKeys {
        slot: SLOT,
        from: new,
        to: old.clone(),
    };
    let claim = Step::Claim {
        node: old,
        slots: std::iter::once(SLOT).collect(),
    };
    for step in [back, claim] {
        let done = runtime.block_on(client.execute(&step, &observations));
        ensure!(matches!(done, Err(StepError::Changed(_))), "{step}: {done:?}");
    }
    cluster.shard_master(1).call(&format!("SET {TAG}late 1"))?;
    cluster.heals()
}

/// Scenario: The process that was migrating a Redis slot has died halfway. The migration is finished, and every key
/// exists once.
#[test]
fn a_half_moved_slot_is_finished() -> Result<()> {
    let (cluster, count) = half_moved()?;
    explains(&cluster, &format!("holds back: slot {SLOT} moves on"))?;
    fix(&cluster)?;
    ensure!(cluster.call(&count)? == "1000" && keys(cluster.master())? == "0");
    Ok(())
}

/// Scenario: A Redis slot migration was abandoned. After the grace period the supervisors finish it without an operator.
#[test]
fn a_half_moved_slot_is_finished_after_the_grace_period() -> Result<()> {
    let mut layout = Layout::of(6);
    layout.grace.open_slot_s = 3;
    let (cluster, count) = half_moved_in(&layout)?;
    cluster.heals()?;
    ensure!(cluster.call(&count)? == "1000" && keys(cluster.master())? == "0");
    Ok(())
}

/// Scenario: The same, and then the slot's owner dies. No key is missing, and for a key that both sides have, the
/// owner's value wins.
#[test]
fn the_owner_of_a_half_moved_slot_dies() -> Result<()> {
    let (mut cluster, count) = half_moved()?;
    // A copy whose transfer was not confirmed, and a later write to the original.
    Cluster::asking(cluster.shard_master(1), &format!("SET {TAG}many999 stale"))?;
    cluster.call(&format!("SET {TAG}many999 newer"))?;
    Cluster::replicated(cluster.master())?;
    cluster.master_mut().kill()?;
    promoted(cluster.replica())?;
    ensure!(
        cluster.call(&format!("GET {TAG}many0"))? == "1",
        "a key that had left reads as missing"
    );
    cluster
        .control
        .output_of(&format!("redis fix {}", cluster.shard_master(2).address()))?;
    cluster.heals()?;
    ensure!(cluster.call(&count)? == "1000" && cluster.call(&format!("GET {TAG}many999"))? == "newer");
    Ok(())
}

/// The successor must not delete only its own copy and then redirect clients to the target's.
///
/// Scenario: The same while a key is in transit, so that both have it. A client deletes it, and it stays deleted.
#[test]
fn a_key_in_transit_does_not_return_after_its_deletion() -> Result<()> {
    let (mut cluster, count) = half_moved()?;
    let (key, to) = (format!("{TAG}many999"), cluster.shard_master(1));
    cluster
        .master()
        .call(&format!("MIGRATE {} {} {key} 0 30000 COPY", to.host, to.port))?;
    Cluster::replicated(cluster.master())?;
    cluster.master_mut().kill()?;
    // Its report follows the whole takeover, and the migration continues only later.
    until("the end of the takeover", || Ok(takeovers(&cluster)? > 0))?;
    ensure!(cluster.call(&format!("DEL {key}"))? == "1");
    ensure!(cluster.call(&format!("EXISTS {key}"))? == "0", "the key is back");
    cluster
        .control
        .output_of(&format!("redis fix {}", cluster.shard_master(2).address()))?;
    cluster.heals()?;
    ensure!(cluster.call(&count)? == "999");
    Ok(())
}

/// Closing the slot at its owner would strand the keys that have already migrated.
///
/// Scenario: The target of a half migrated Redis slot dies and stays away. The slot moves on to its successor, with
/// every key.
#[test]
fn the_target_of_a_half_moved_slot_dies() -> Result<()> {
    let (mut cluster, count) = half_moved()?;
    Cluster::replicated(cluster.shard_master(1))?;
    cluster.shard_master_mut(1).kill()?;
    // A Valkey replica knows of the migration and serves its part, so nothing hurries the supervisors.
    let is_valkey = cluster.shard_replica(1).info("valkey_version").is_ok();
    until("the slot at the successor", || {
        if is_valkey {
            cluster
                .control
                .output_of(&format!("redis fix {}", cluster.shard_master(2).address()))?;
        }
        Ok(cluster.shard_replica(1).call(&count)? == "1000")
    })
}

/// Scenario: The same while a key is in transit, so that both shards have it. After the takeover only one has it,
/// before the migration continues.
#[test]
fn a_key_in_transit_to_a_dead_target_is_at_one_master() -> Result<()> {
    let (mut cluster, _) = half_moved()?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let (key, to) = (format!("{TAG}many999"), cluster.shard_master(1));
    cluster
        .master()
        .call(&format!("MIGRATE {} {} {key} 0 30000 COPY", to.host, to.port))?;
    Cluster::replicated(to)?;
    cluster.master().call(&format!("SET {key} newer"))?;
    cluster.shard_master_mut(1).kill()?;
    crate::torn::replace_dead(&cluster, 1)?;
    let (source, successor) = (cluster.master(), cluster.shard_replica(1));
    ensure!(Cluster::asking(successor, &format!("GET {key}"))? == "newer");
    ensure!(
        source
            .call(&format!("GET {key}"))
            .is_err_and(|error| format!("{error:#}").contains("ASK"))
    );
    Ok(())
}

/// Scenario: The same, but another client promotes the replica. The keys that had already moved are found and reunited
/// with the others.
#[test]
fn keys_are_found_at_a_successor_that_knows_of_no_move() -> Result<()> {
    let (mut cluster, count) = half_moved()?;
    Cluster::replicated(cluster.shard_master(1))?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    cluster.shard_master_mut(1).kill()?;
    cluster.shard_replica(1).call("CLUSTER FAILOVER TAKEOVER")?;
    until("every key in one place", || {
        cluster
            .control
            .output_of(&format!("redis fix {}", cluster.shard_master(2).address()))?;
        Ok(cluster.call(&count)? == "1000")
    })
}

/// No node has a `MIGRATING` or `IMPORTING` flag then, so the cluster appears healthy while keys read as missing.
///
/// Scenario: Both masters of a half migrated Redis slot die, and are replaced. Every key is found again.
#[test]
fn both_masters_of_a_half_moved_slot_die() -> Result<()> {
    let (mut cluster, count) = half_moved()?;
    (0..2).try_for_each(|shard| Cluster::replicated(cluster.shard_master(shard)))?;
    (0..2).try_for_each(|shard| cluster.shard_master_mut(shard).kill())?;
    (0..2).try_for_each(|shard| promoted(cluster.shard_replica(shard)))?;
    until("every key in one place", || {
        cluster
            .control
            .output_of(&format!("redis fix {}", cluster.shard_master(2).address()))?;
        Ok(cluster.call(&count)? == "1000")
    })
}

/// Ending the migration and forgetting the target would lose the keys that have already migrated.
///
/// Scenario: A new Redis master dies while its first slot arrives. It is waited for, and no key is lost.
#[test]
fn a_target_without_slots_is_waited_for() -> Result<()> {
    let mut cluster = up(&Layout::of(7))?;
    let count = write_many(&cluster)?;
    let (from, to) = (cluster.master(), cluster.second_replica(0));
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let member = cluster.shard_master(2).address();
    // It joins again under another node id, as a master without slots.
    cluster
        .control
        .output_of(&format!("redis remove {} {member}", to.address()))?;
    let id = to.call("CLUSTER MYID")?;
    cluster.announce(to)?;
    for server in &cluster.servers[..6] {
        until("a meeting", || Ok(server.call("CLUSTER NODES")?.contains(&id)))?;
    }
    until("a whole cluster", || {
        Ok(to.call("CLUSTER INFO")?.contains("cluster_state:ok"))
    })?;
    set_slot(to, "IMPORTING", from)?;
    from.call(&format!("CLUSTER SETSLOT {SLOT} MIGRATING {id}"))?;
    // Else it may confirm keys before they are in its AOF, while the disk is busy.
    to.call("CONFIG SET appendfsync always")?;
    move_half(from, to)?;
    cluster.second_replica_mut(0).kill()?;
    let fix = format!("redis fix {member}");
    until("the advice", || {
        Ok(cluster
            .control
            .output_of(&fix)?
            .contains("the only copy of the migrated keys"))
    })?;
    cluster.second_replica_mut(0).start()?;
    until("every key in one place", || {
        cluster.control.output_of(&fix)?;
        Ok(cluster.second_replica(0).call(&count)? == "1000")
    })
}

/// Scenario: A Redis slot is marked only `MIGRATING`, then only `IMPORTING`. Both are closed, and no key moves.
#[test]
fn a_slot_that_is_open_on_one_side_is_closed() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    write_many(&cluster)?;
    let (owner, other) = (cluster.master(), cluster.shard_master(1));
    let before = keys(owner)?;
    for (server, state, peer) in [(owner, "MIGRATING", other), (other, "IMPORTING", owner)] {
        set_slot(server, state, peer)?;
        fix(&cluster)?;
        ensure!(keys(owner)? == before && keys(other)? == "0");
    }
    Ok(())
}

/// `redis-cli --cluster fix` would give the slot to the node that has most of its keys.
///
/// Scenario: A Redis master starts with keys of another master's slot in its AOF. They move to the owner, whose own
/// values take precedence.
#[test]
fn foreign_keys_go_to_the_slots_owner() -> Result<()> {
    let mut cluster = up(&Layout::of(3))?;
    cluster.call(&format!("SET {TAG}0 own"))?;
    let (owner, stray) = (cluster.master(), cluster.shard_master(1));
    stray.call("CONFIG SET appendfsync always")?;
    // In one batch, or the supervisors would repair the intermediate state.
    let mut commands = vec![format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", owner.id)];
    commands.extend((0..5).flat_map(|nth| ["ASKING".to_owned(), format!("SET {TAG}{nth} foreign")]));
    commands.push(format!("CLUSTER SETSLOT {SLOT} STABLE"));
    let mut direct = Connection::open(&stray.address())?;
    direct.send(&commands.iter().map(String::as_str).collect::<Vec<_>>())?;
    for command in &commands {
        ensure!(direct.reply()? == "OK", "{command}");
    }
    let valkey = stray.info("valkey_version").is_ok();
    cluster.shard_master_mut(1).kill()?;
    cluster.shard_master_mut(1).start()?;
    if valkey {
        // It deletes such keys when it starts.
        cluster.heals()?;
    } else {
        until("the keys at their owner", || Ok(keys(cluster.shard_master(1))? == "0"))?;
        cluster.heals()?;
        ensure!(cluster.master().call(&format!("GET {TAG}4"))? == "foreign");
    }
    ensure!(cluster.master().call(&format!("GET {TAG}0"))? == "own" && keys(cluster.shard_master(1))? == "0");
    Ok(())
}

/// The owner deletes the keys as soon as it learns of the claim, which takes up to a second on a working bus. Here it
/// does not learn of it.
///
/// Scenario: A Redis master claims another master's slot with a higher epoch. It is made to give the slot up, and the
/// keys stay.
#[test]
fn a_wrong_claim_on_a_slot_is_withdrawn() -> Result<()> {
    let cluster = up(&Layout {
        relays: true,
        ..Layout::of(6)
    })?;
    let count = write_many(&cluster)?;
    let (owner, claimant) = (cluster.master(), cluster.shard_master(1));
    cluster.cut(claimant, &cluster.servers);
    for words in [
        format!("DELSLOTS {SLOT}"),
        format!("ADDSLOTS {SLOT}"),
        "BUMPEPOCH".to_owned(),
    ] {
        claimant.call(&format!("CLUSTER {words}"))?;
    }
    until("the end of the claim", || {
        Ok(cluster
            .control
            .steps()?
            .iter()
            .any(|step| step.contains("leaves slots")))
    })?;
    cluster.heal_cuts()?;
    cluster.heals()?;
    ensure!(owner.call(&count)? == "1000" && cluster.call(&count)? == "1000");
    Ok(())
}

/// Regression: the leader did not poll the cluster until the last key had moved.
///
/// Scenario: A Redis master dies while the supervisors finish migrating a large slot between two others. It is replaced
/// first.
#[test]
fn a_long_move_holds_up_no_takeover() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    let (from, to) = (cluster.master(), cluster.shard_master(1));
    let fill = "for\tn=1,500000\tdo\tredis.call('SET',KEYS[1]..n,1)\tend";
    from.call(&format!("EVAL {fill} 1 {TAG}many"))?;
    // Valkey refuses `CLUSTER SETSLOT` while a replica lags.
    until("the replica", || Ok(keys(cluster.replica())? == keys(from)?))?;
    set_slot(to, "IMPORTING", from)?;
    set_slot(from, "MIGRATING", to)?;
    move_half(from, to)?;
    let left = keys(from)?;
    until("the repair", || Ok(keys(from)? != left))?;
    let polled = cluster.control.leader()?.1.at_unix_ms;
    until("a newer status during the repair", || {
        Ok(cluster.control.leader()?.1.at_unix_ms > polled)
    })?;
    cluster.shard_master_mut(2).kill()?;
    promoted(cluster.shard_replica(2))?;
    ensure!(
        keys(cluster.master())? != "0",
        "the takeover has waited for the migration"
    );
    Ok(())
}
