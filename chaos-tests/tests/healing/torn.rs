//! Clients write to keys that have moved ahead of their slot. A master that calls such a key absent makes a second one of it.

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::redis::{Cluster, Layout};
use quorate_chaos::standalone::Connection;
use quorate_chaos::wait::until;
use quorate_model::redis::{ConflictWinner, NodeId, Step};
use quorate_redis::Client;
use rustix::process::Signal;

use crate::slots::half_moved_in;
use crate::{SLOT, TAG, promoted};

/// `many0` is 1, and has gone from server 0 to server 1. No supervisor runs.
fn half_moved_unattended() -> Result<Cluster> {
    let (cluster, _) = half_moved_in(&Layout::of(6))?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    cluster.servers[..2].iter().try_for_each(Cluster::replicated)?;
    Ok(cluster)
}

/// Promotes the replica of the `dead` one of three masters. Returns the report of conflicts, if any.
pub(crate) fn replace_dead(cluster: &Cluster, dead: usize) -> Result<Option<String>> {
    let successor = &cluster.servers[dead + 3];
    until("the stream's end", || {
        Ok(successor.info("master_link_status")? == "down")
    })?;
    let step = Step::TakeOver {
        node: NodeId::new(&successor.id),
        from: NodeId::new(&cluster.servers[dead].id),
    };
    let (client, runtime) = (Client::default(), tokio::runtime::Runtime::new()?);
    let sights = runtime.block_on(client.poll_with_retries(&[successor.address()]));
    runtime.block_on(client.execute(&step, &sights))?;
    Ok(client.take_conflicts().map(|conflicts| conflicts.to_string()))
}

/// An increment may be refused. If it is confirmed, it has counted on from the old value, and outlasts the repair.
fn increments_the_moved_key(cluster: &Cluster) -> Result<()> {
    let said = cluster.ask(&format!("INCR {TAG}many0"));
    let expected = if said.is_ok() { "2" } else { "1" };
    ensure!(said.as_ref().ok().is_none_or(|it| it == expected), "1 + 1 is {said:?}");
    until("the key, after the repair", || {
        let fix = format!("redis fix {}", cluster.servers[2].address());
        cluster.control.says(&fix)?;
        Ok(cluster.ask(&format!("GET {TAG}many0"))? == expected)
    })
}

/// Scenario: Redis itself replaces the sender of a half moved slot. The router takes no write for a moved key that the repair would drop.
#[test]
fn no_write_goes_to_a_successor_that_knows_of_no_move() -> Result<()> {
    let cluster = half_moved_unattended()?;
    cluster.servers[3].ask("CLUSTER FAILOVER TAKEOVER")?;
    promoted(&cluster.servers[3])?;
    until("the former master's end", || Ok(!cluster.servers[0].leads()?))?;
    increments_the_moved_key(&cluster)
}

/// Scenario: Both masters of a half moved Redis slot die, and the sender is replaced first. Its successor calls no moved key absent.
#[test]
fn a_successor_learns_of_a_move_whose_receiver_is_dead_too() -> Result<()> {
    let mut cluster = half_moved_unattended()?;
    cluster.servers[0].kill()?;
    cluster.servers[1].kill()?;
    replace_dead(&cluster, 0)?;
    increments_the_moved_key(&cluster)
}

/// The promotion took the key for one in flight, and overwrote the receiver's value.
///
/// Scenario: Sender or receiver of a half moved Redis slot dies while they have different values of a key. Both values outlast the takeover.
#[test]
fn a_takeover_keeps_the_value_that_it_replaces() -> Result<()> {
    for (dead, receiver) in [(0, 1), (1, 4)] {
        let mut cluster = half_moved_unattended()?;
        let (key, to) = (format!("{TAG}many999"), &cluster.servers[1]);
        let equal = format!("MIGRATE {} {} {TAG}many998 0 30000 COPY", to.host, to.port);
        cluster.servers[0].ask(&equal)?;
        Cluster::asking(to, &format!("SET {key} other"))?;
        cluster.servers[..2].iter().try_for_each(Cluster::replicated)?;
        cluster.servers[dead].kill()?;
        let said = replace_dead(&cluster, dead)?.context("no conflict is reported")?;
        ensure!(said.contains("may lack writes now: 1;"), "{said}");
        let receiver = &cluster.servers[receiver];
        let keys = receiver.ask(&format!("CLUSTER GETKEYSINSLOT {SLOT} 2000"))?;
        let kept = keys.split_whitespace().find(|it| it.starts_with("quorate:conflict:"));
        ensure!(Cluster::asking(receiver, &format!("GET {}", kept.context("no copy")?))? == "other");
        ensure!(Cluster::asking(receiver, &format!("GET {key}"))? == "1");
    }
    Ok(())
}

/// Regression: `WAIT` returned 0 once the target had raised its epoch, as it does for the first slots of a migration.
///
/// Scenario: A client writes a key that has moved ahead of its Redis slot. `WAIT` counts the target's replica.
#[test]
fn wait_counts_the_replica_of_a_receiver() -> Result<()> {
    let cluster = half_moved_unattended()?;
    let mut client = Connection::open(&cluster.control.router)?;
    client.must(&format!("SET {TAG}many0 before"), "OK")?;
    until("a higher epoch", || {
        cluster.servers[2].ask("CLUSTER BUMPEPOCH")?;
        Ok(cluster.servers[1].ask("CLUSTER BUMPEPOCH")?.starts_with("BUMPED"))
    })?;
    // There is no second replica. `WAIT` ends when the router sees the new epoch, because no node vouches for a write
    // under the old one.
    client.must("WAIT 2 0", "0")?;
    until("a confirmed write", || {
        client.must(&format!("SET {TAG}many0 after"), "OK")?;
        Ok(client.ask("WAIT 1 0")? == "1")
    })
}

/// Regression: the repair silently deleted one of the two values.
///
/// Scenario: The owner of an open Redis slot forgets the migration, and a client writes a migrated key again. Both
/// values survive the repair, which reports the conflict.
#[test]
fn a_repair_keeps_the_value_that_does_not_count() -> Result<()> {
    let cluster = half_moved_unattended()?;
    let (owner, receiver) = (&cluster.servers[0], &cluster.servers[1]);
    // As a successor that Redis 7 has elected.
    owner.ask(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    owner.ask(&format!("MSET {TAG}many0 anew {TAG}many1 1"))?;
    // The value that counts may have any size.
    owner.ask(&format!("SETRANGE {TAG}many0 40000000 x"))?;
    let mut said = String::new();
    until("the repair", || {
        said += &cluster.control.says(&format!("redis fix {}", owner.address()))?;
        Ok(receiver.ask(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))? == "0")
    })?;
    ensure!(said.contains("may lack writes now: 1;"), "{said}");
    let kept = owner.ask("KEYS quorate:conflict:*")?;
    ensure!(
        kept.ends_with("many0") && owner.ask(&format!("GET {kept}"))? == "1",
        "{kept}"
    );
    ensure!(owner.ask(&format!("TTL {kept}"))? != "-1");
    ensure!(owner.ask(&format!("GETRANGE {TAG}many0 0 3"))? == "anew");
    Ok(())
}

/// `fix` continues after a failed step, so the source may have missed its command.
///
/// Scenario: The migration of a Redis slot is finished although its source has forgotten it. The source never reports a
/// migrated key as missing.
#[test]
fn a_move_is_not_finished_behind_the_back_of_its_sender() -> Result<()> {
    let cluster = half_moved_unattended()?;
    let (owner, receiver) = (&cluster.servers[0], &cluster.servers[1]);
    owner.ask(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    // That stops the move at its first keys.
    receiver.ask("ACL SETUSER default -restore-asking")?;
    let step = Step::FinishMigration {
        slot: SLOT,
        from: NodeId::new(&owner.id),
        to: NodeId::new(&receiver.id),
        winner: ConflictWinner::Source,
    };
    let (client, runtime) = (Client::default(), tokio::runtime::Runtime::new()?);
    let sights = runtime.block_on(client.poll_with_retries(&[owner.address()]));
    ensure!(runtime.block_on(client.execute(&step, &sights)).is_err());
    Connection::open(&owner.address())?.must_fail(&format!("GET {TAG}many0"), "ASK")
}

/// Regression: the migration continued with `MIGRATE … REPLACE`, overwriting the keys that had already arrived.
///
/// Scenario: Both masters of an open Redis slot forget the migration, a client writes a migrated key again, and the
/// slot is migrated again. Both values survive.
#[test]
fn a_move_keeps_the_value_that_it_replaces() -> Result<()> {
    let cluster = half_moved_unattended()?;
    let (owner, receiver) = (&cluster.servers[0], &cluster.servers[1]);
    for master in [owner, receiver] {
        master.ask(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    }
    owner.ask(&format!("SET {TAG}many0 anew"))?;
    let mut said = String::new();
    until("the move", || {
        said += &cluster.control.says(&format!(
            "redis reshard --range {SLOT} --to {} {}",
            receiver.id,
            owner.address()
        ))?;
        Ok(receiver.ask(&format!("GET {TAG}many0"))? == "anew")
    })?;
    ensure!(said.contains("may lack writes now: 1;"), "{said}");
    let kept = receiver.ask("KEYS quorate:conflict:*")?;
    ensure!(receiver.ask(&format!("GET {kept}"))? == "1", "{kept}");
    Ok(())
}

/// Scenario: No Redis node knows of a move any more, and Redis itself replaces its receiver. The supervisors find the moved keys, and bring them back; Valkey has deleted them.
#[test]
fn keys_are_found_at_a_successor_that_redis_has_elected() -> Result<()> {
    let (cluster, count) = half_moved_in(&Layout::of(6))?;
    Cluster::replicated(&cluster.servers[1])?;
    for master in &cluster.servers[..2] {
        master.ask(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    }
    cluster.servers[4].ask("CLUSTER FAILOVER TAKEOVER")?;
    if cluster.servers[4].info("valkey_version").is_ok() {
        // Nothing is left to find. This keeps the warning in `docs/redis.md` true.
        let log = cluster.servers[4].folder.with_extension("log");
        return until("Valkey's word", || {
            Ok(std::fs::read_to_string(&log)?.contains("Deleting keys in the slot"))
        });
    }
    until("all keys", || Ok(cluster.ask(&count)? == "1000"))
}
