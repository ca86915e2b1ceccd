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
        .ask(&format!("CLUSTER SETSLOT {SLOT} {state} {}", other.id))
        .map(drop)
}

fn keys(server: &Server) -> Result<String> {
    server.ask(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))
}

fn fix(cluster: &Cluster) -> Result<()> {
    cluster.finds("slot.open")?;
    cluster
        .control
        .says(&format!("redis fix {}", cluster.servers[2].address()))?;
    cluster.heals()
}

/// An abandoned migration: half of a thousand keys have moved from server 0 to server 1.
fn half_moved() -> Result<(Cluster, String)> {
    half_moved_in(&Layout::of(6))
}

pub(crate) fn half_moved_in(layout: &Layout) -> Result<(Cluster, String)> {
    let cluster = up(layout)?;
    let count = write_many(&cluster)?;
    let (from, to) = (&cluster.servers[0], &cluster.servers[1]);
    set_slot(to, "IMPORTING", from)?;
    set_slot(from, "MIGRATING", to)?;
    move_half(from, to)?;
    Ok((cluster, count))
}

fn move_half(from: &Server, to: &Server) -> Result<()> {
    let half: String = (0..500).map(|nth| format!(" {TAG}many{nth}")).collect();
    let command = format!("MIGRATE {} {}  0 30000 KEYS{half}", to.host, to.port);
    from.ask(&command).map(drop)
}

/// Scenario: Two Redis masters each take a slot for the other's, and send clients back and forth. It gets an owner again, with every key.
#[test]
fn a_slot_that_two_masters_take_for_each_others_is_served_again() -> Result<()> {
    let (cluster, count) = half_moved()?;
    let (from, to) = (&cluster.servers[0], &cluster.servers[1]);
    let rest = from.ask(&format!("CLUSTER GETKEYSINSLOT {SLOT} 10000"))?;
    from.ask(&format!("MIGRATE {} {}  0 30000 KEYS {rest}", to.host, to.port))?;
    to.ask(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    set_slot(from, "NODE", to)?;
    until("the keys, through the router", || Ok(cluster.ask(&count)? == "1000"))?;
    cluster.heals()
}

/// Scenario: A repair of a Redis slot runs after another client has finished its migration. It is refused, and the slot
/// keeps its owner.
#[test]
fn a_repair_that_comes_too_late_takes_no_slot_from_its_new_owner() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    let (client, runtime) = (Client::default(), tokio::runtime::Runtime::new()?);
    let [old, new] = [0, 1].map(|nth| NodeId::new(cluster.servers[nth].id.as_str()));
    let sights = runtime.block_on(client.poll_with_retries(&[cluster.servers[0].address()]));
    runtime.block_on(async { client.slot_migrator(&old, &new, &sights).await?.slots(&[SLOT]).await })?;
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
        let done = runtime.block_on(client.execute(&step, &sights));
        ensure!(matches!(done, Err(StepError::Changed(_))), "{step}: {done:?}");
    }
    cluster.servers[1].ask(&format!("SET {TAG}late 1"))?;
    cluster.heals()
}

/// Scenario: The process that was migrating a Redis slot has died halfway. The migration is finished, and every key
/// exists once.
#[test]
fn a_half_moved_slot_is_finished() -> Result<()> {
    let (cluster, count) = half_moved()?;
    explains(&cluster, &format!("holds back: slot {SLOT} moves on"))?;
    fix(&cluster)?;
    ensure!(cluster.ask(&count)? == "1000" && keys(&cluster.servers[0])? == "0");
    Ok(())
}

/// Scenario: A Redis slot migration was abandoned. After the grace period the supervisors finish it without an operator.
#[test]
fn a_half_moved_slot_is_finished_after_the_grace_period() -> Result<()> {
    let mut layout = Layout::of(6);
    layout.grace.open_slot_s = 3;
    let (cluster, count) = half_moved_in(&layout)?;
    cluster.heals()?;
    ensure!(cluster.ask(&count)? == "1000" && keys(&cluster.servers[0])? == "0");
    Ok(())
}

/// Scenario: The same, and then the slot's owner dies. No key is missing, and of a key that both sides have the owner's counts.
#[test]
fn the_owner_of_a_half_moved_slot_dies() -> Result<()> {
    let (mut cluster, count) = half_moved()?;
    // A copy whose transfer was not confirmed, and a later write to the original.
    Cluster::asking(&cluster.servers[1], &format!("SET {TAG}many999 stale"))?;
    cluster.ask(&format!("SET {TAG}many999 newer"))?;
    Cluster::replicated(&cluster.servers[0])?;
    cluster.servers[0].kill()?;
    promoted(&cluster.servers[3])?;
    ensure!(
        cluster.ask(&format!("GET {TAG}many0"))? == "1",
        "a key that had left reads as missing"
    );
    cluster
        .control
        .says(&format!("redis fix {}", cluster.servers[2].address()))?;
    cluster.heals()?;
    ensure!(cluster.ask(&count)? == "1000" && cluster.ask(&format!("GET {TAG}many999"))? == "newer");
    Ok(())
}

/// The successor deleted its own, and then sent clients to the receiver's.
///
/// Scenario: The same while a key is on its way, so that both have it. A client deletes it, and it stays deleted.
#[test]
fn a_key_that_was_on_its_way_does_not_return_after_its_deletion() -> Result<()> {
    let (mut cluster, count) = half_moved()?;
    let (key, to) = (format!("{TAG}many999"), &cluster.servers[1]);
    cluster.servers[0].ask(&format!("MIGRATE {} {} {key} 0 30000 COPY", to.host, to.port))?;
    Cluster::replicated(&cluster.servers[0])?;
    cluster.servers[0].kill()?;
    // Its report follows the whole takeover, and the move goes on only later.
    until("the takeover's end", || Ok(takeovers(&cluster)? > 0))?;
    ensure!(cluster.ask(&format!("DEL {key}"))? == "1");
    ensure!(cluster.ask(&format!("EXISTS {key}"))? == "0", "the key is back");
    cluster
        .control
        .says(&format!("redis fix {}", cluster.servers[2].address()))?;
    cluster.heals()?;
    ensure!(cluster.ask(&count)? == "999");
    Ok(())
}

/// The slot was closed at its owner, and the keys that had left were never seen again.
///
/// Scenario: The receiver of a half moved Redis slot dies and stays away. The slot moves on to its successor, with every key.
#[test]
fn the_receiver_of_a_half_moved_slot_dies() -> Result<()> {
    let (mut cluster, count) = half_moved()?;
    Cluster::replicated(&cluster.servers[1])?;
    cluster.servers[1].kill()?;
    // A Valkey's replica knows of the move and serves its part, so nothing hurries the supervisors.
    let is_valkey = cluster.servers[4].info("valkey_version").is_ok();
    until("the slot at the successor", || {
        if is_valkey {
            cluster
                .control
                .says(&format!("redis fix {}", cluster.servers[2].address()))?;
        }
        Ok(cluster.servers[4].ask(&count)? == "1000")
    })
}

/// Scenario: The same while a key is on its way, so that both shards have it. After the takeover only one has it, before the move goes on.
#[test]
fn a_key_that_was_on_its_way_to_a_dead_receiver_is_at_one_master() -> Result<()> {
    let (mut cluster, _) = half_moved()?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let (key, to) = (format!("{TAG}many999"), &cluster.servers[1]);
    cluster.servers[0].ask(&format!("MIGRATE {} {} {key} 0 30000 COPY", to.host, to.port))?;
    Cluster::replicated(to)?;
    cluster.servers[0].ask(&format!("SET {key} newer"))?;
    cluster.servers[1].kill()?;
    crate::torn::replace_dead(&cluster, 1)?;
    let (sender, successor) = (&cluster.servers[0], &cluster.servers[4]);
    ensure!(Cluster::asking(successor, &format!("GET {key}"))? == "newer");
    ensure!(
        sender
            .ask(&format!("GET {key}"))
            .is_err_and(|error| format!("{error:#}").contains("ASK"))
    );
    Ok(())
}

/// Scenario: The same, but another client promotes the replica. The keys that had already moved are found and reunited
/// with the others.
#[test]
fn keys_are_found_at_a_successor_that_knows_of_no_move() -> Result<()> {
    let (mut cluster, count) = half_moved()?;
    Cluster::replicated(&cluster.servers[1])?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    cluster.servers[1].kill()?;
    cluster.servers[4].ask("CLUSTER FAILOVER TAKEOVER")?;
    until("every key in one place", || {
        cluster
            .control
            .says(&format!("redis fix {}", cluster.servers[2].address()))?;
        Ok(cluster.ask(&count)? == "1000")
    })
}

/// No flag was left, the keys read as missing, and all was called well.
///
/// Scenario: Both masters of a half moved Redis slot die, and are replaced. Every key is found again.
#[test]
fn both_masters_of_a_half_moved_slot_die() -> Result<()> {
    let (mut cluster, count) = half_moved()?;
    (0..2).try_for_each(|nth| Cluster::replicated(&cluster.servers[nth]))?;
    (0..2).try_for_each(|nth| cluster.servers[nth].kill())?;
    (3..5).try_for_each(|nth| promoted(&cluster.servers[nth]))?;
    until("every key in one place", || {
        cluster
            .control
            .says(&format!("redis fix {}", cluster.servers[2].address()))?;
        Ok(cluster.ask(&count)? == "1000")
    })
}

/// The move was ended, the receiver forgotten, and the keys that had left were gone.
///
/// Scenario: A new Redis master dies while its first slot arrives. It is waited for, and no key is lost.
#[test]
fn a_receiver_without_slots_is_waited_for() -> Result<()> {
    let mut cluster = up(&Layout::of(7))?;
    let count = write_many(&cluster)?;
    let (from, to) = (&cluster.servers[0], &cluster.servers[6]);
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    let member = cluster.servers[2].address();
    // It joins again under another name, as a master without slots.
    cluster
        .control
        .says(&format!("redis remove {} {member}", to.address()))?;
    let id = to.ask("CLUSTER MYID")?;
    cluster.announce(to)?;
    for server in &cluster.servers[..6] {
        until("a meeting", || Ok(server.ask("CLUSTER NODES")?.contains(&id)))?;
    }
    until("a whole cluster", || {
        Ok(to.ask("CLUSTER INFO")?.contains("cluster_state:ok"))
    })?;
    set_slot(to, "IMPORTING", from)?;
    from.ask(&format!("CLUSTER SETSLOT {SLOT} MIGRATING {id}"))?;
    // Else it may confirm keys before they are in its log, while the disk is busy.
    to.ask("CONFIG SET appendfsync always")?;
    move_half(from, to)?;
    cluster.servers[6].kill()?;
    let fix = format!("redis fix {member}");
    until("the advice", || {
        Ok(cluster
            .control
            .says(&fix)?
            .contains("the only copy of the migrated keys"))
    })?;
    cluster.servers[6].start()?;
    until("every key in one place", || {
        cluster.control.says(&fix)?;
        Ok(cluster.servers[6].ask(&count)? == "1000")
    })
}

/// Scenario: A Redis slot is marked as leaving only, then as arriving only. Both are closed, and no key moves.
#[test]
fn a_slot_that_is_open_on_one_side_is_closed() -> Result<()> {
    let cluster = up(&Layout::of(6))?;
    write_many(&cluster)?;
    let (owner, other) = (&cluster.servers[0], &cluster.servers[1]);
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
    cluster.ask(&format!("SET {TAG}0 own"))?;
    let (owner, stray) = (&cluster.servers[0], &cluster.servers[1]);
    stray.ask("CONFIG SET appendfsync always")?;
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
    cluster.servers[1].kill()?;
    cluster.servers[1].start()?;
    if valkey {
        // It deletes such keys when it starts.
        cluster.heals()?;
    } else {
        until("the keys at their owner", || Ok(keys(&cluster.servers[1])? == "0"))?;
        cluster.heals()?;
        ensure!(cluster.servers[0].ask(&format!("GET {TAG}4"))? == "foreign");
    }
    ensure!(cluster.servers[0].ask(&format!("GET {TAG}0"))? == "own" && keys(&cluster.servers[1])? == "0");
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
    let (owner, claimant) = (&cluster.servers[0], &cluster.servers[1]);
    cluster.cut(claimant, &cluster.servers);
    for words in [
        format!("DELSLOTS {SLOT}"),
        format!("ADDSLOTS {SLOT}"),
        "BUMPEPOCH".to_owned(),
    ] {
        claimant.ask(&format!("CLUSTER {words}"))?;
    }
    until("the end of the claim", || {
        Ok(cluster
            .control
            .steps()?
            .iter()
            .any(|step| step.contains("leaves slots")))
    })?;
    cluster.mend_cuts()?;
    cluster.heals()?;
    ensure!(owner.ask(&count)? == "1000" && cluster.ask(&count)? == "1000");
    Ok(())
}

/// Regression: the leader did not poll the cluster until the last key had moved.
///
/// Scenario: A Redis master dies while the supervisors finish migrating a large slot between two others. It is replaced
/// first.
#[test]
fn a_long_move_holds_up_no_takeover() -> Result<()> {
    let mut cluster = up(&Layout::of(6))?;
    let (from, to) = (&cluster.servers[0], &cluster.servers[1]);
    let fill = "for\tn=1,500000\tdo\tredis.call('SET',KEYS[1]..n,1)\tend";
    from.ask(&format!("EVAL {fill} 1 {TAG}many"))?;
    // Valkey refuses `CLUSTER SETSLOT` while a replica lags.
    until("the replica", || Ok(keys(&cluster.servers[3])? == keys(from)?))?;
    set_slot(to, "IMPORTING", from)?;
    set_slot(from, "MIGRATING", to)?;
    move_half(from, to)?;
    let left = keys(from)?;
    until("the repair", || Ok(keys(from)? != left))?;
    let polled = cluster.control.leader()?.1.at_unix_ms;
    until("a newer status during the repair", || {
        Ok(cluster.control.leader()?.1.at_unix_ms > polled)
    })?;
    cluster.servers[2].kill()?;
    promoted(&cluster.servers[5])?;
    ensure!(
        keys(&cluster.servers[0])? != "0",
        "the takeover has waited for the move"
    );
    Ok(())
}
