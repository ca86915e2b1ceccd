//! Clients write to keys that have moved ahead of their slot. A master that reports such a key as missing creates a
//! duplicate.

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::redis::{Cluster, Layout};
use quorate_chaos::standalone::Connection;
use quorate_chaos::wait::until;
use quorate_model::redis::{ConflictWinner, NodeId, Step};
use quorate_redis::Client;
use rustix::process::Signal;

use crate::slots::half_moved_in;
use crate::{SLOT, TAG, promoted};

/// `many0` is 1, and has migrated from shard 0 to shard 1. No supervisor runs.
fn half_moved_unattended() -> Result<Cluster> {
    let (cluster, _) = half_moved_in(&Layout::of(6))?;
    (0..3).try_for_each(|nth| cluster.control.signal(nth, Signal::KILL))?;
    cluster.servers[..2].iter().try_for_each(Cluster::replicated)?;
    Ok(cluster)
}

/// Promotes the replica of the shard `dead`, whose master is down. Returns the report of conflicts, if any.
pub(crate) fn replace_dead(cluster: &Cluster, dead: usize) -> Result<Option<String>> {
    let successor = cluster.shard_replica(dead);
    until("the replication link to go down", || {
        Ok(successor.info("master_link_status")? == "down")
    })?;
    let step = Step::TakeOver {
        node: NodeId::new(&successor.id),
        from: NodeId::new(&cluster.shard_master(dead).id),
    };
    let (client, runtime) = (Client::default(), tokio::runtime::Runtime::new()?);
    let observations = runtime.block_on(client.poll_with_retries(&[successor.address()]));
    runtime.block_on(client.execute(&step, &observations))?;
    Ok(client.take_conflicts().map(|conflicts| conflicts.to_string()))
}

/// An increment may be refused. If it is confirmed, it has incremented the old value, and survives the repair.
fn increments_the_moved_key(cluster: &Cluster) -> Result<()> {
    let reply = cluster.call(&format!("INCR {TAG}many0"));
    let expected = if reply.is_ok() { "2" } else { "1" };
    ensure!(
        reply.as_ref().ok().is_none_or(|it| it == expected),
        "1 + 1 is {reply:?}"
    );
    until("the key, after the repair", || {
        let fix = format!("redis fix {}", cluster.shard_master(2).address());
        cluster.control.output_of(&fix)?;
        Ok(cluster.call(&format!("GET {TAG}many0"))? == expected)
    })
}

/// Scenario: Redis itself replaces the source of a half migrated slot. The router takes no write for a moved key that
/// the repair would drop.
#[test]
fn no_write_goes_to_a_successor_that_knows_of_no_move() -> Result<()> {
    let cluster = half_moved_unattended()?;
    cluster.replica().call("CLUSTER FAILOVER TAKEOVER")?;
    promoted(cluster.replica())?;
    until("the former master's demotion", || Ok(!cluster.master().leads()?))?;
    increments_the_moved_key(&cluster)
}

/// Scenario: Both masters of a half migrated Redis slot die, and the source is replaced first. Its successor reports no
/// migrated key as missing.
#[test]
fn a_successor_learns_of_a_move_whose_target_is_dead_too() -> Result<()> {
    let mut cluster = half_moved_unattended()?;
    cluster.master_mut().kill()?;
    cluster.shard_master_mut(1).kill()?;
    replace_dead(&cluster, 0)?;
    increments_the_moved_key(&cluster)
}

/// The promotion must not mistake the key for one in transit and silently overwrite the target's value.
///
/// Scenario: The source or the target of a half migrated Redis slot dies while they have different values of a key.
/// Both values outlast the takeover.
#[test]
fn a_takeover_keeps_the_value_that_it_replaces() -> Result<()> {
    for dead in [0, 1] {
        let mut cluster = half_moved_unattended()?;
        let (key, to) = (format!("{TAG}many999"), cluster.shard_master(1));
        let equal = format!("MIGRATE {} {} {TAG}many998 0 30000 COPY", to.host, to.port);
        cluster.master().call(&equal)?;
        Cluster::asking(to, &format!("SET {key} other"))?;
        cluster.servers[..2].iter().try_for_each(Cluster::replicated)?;
        cluster.shard_master_mut(dead).kill()?;
        let output = replace_dead(&cluster, dead)?.context("no conflict is reported")?;
        ensure!(output.contains("may lack writes now: 1;"), "{output}");
        let target = if dead == 0 {
            cluster.shard_master(1)
        } else {
            cluster.shard_replica(1)
        };
        let keys = target.call(&format!("CLUSTER GETKEYSINSLOT {SLOT} 2000"))?;
        let kept = keys.split_whitespace().find(|it| it.starts_with("quorate:conflict:"));
        ensure!(Cluster::asking(target, &format!("GET {}", kept.context("no copy")?))? == "other");
        ensure!(Cluster::asking(target, &format!("GET {key}"))? == "1");
    }
    Ok(())
}

/// Regression: `WAIT` returned 0 once the target had raised its epoch, as it does for the first slots of a migration.
///
/// Scenario: A client writes a key that has moved ahead of its Redis slot. `WAIT` counts the target's replica.
#[test]
fn wait_counts_the_replica_of_a_target() -> Result<()> {
    let cluster = half_moved_unattended()?;
    let mut client = Connection::open(&cluster.control.router)?;
    client.must(&format!("SET {TAG}many0 before"), "OK")?;
    until("a higher epoch", || {
        cluster.shard_master(2).call("CLUSTER BUMPEPOCH")?;
        Ok(cluster.shard_master(1).call("CLUSTER BUMPEPOCH")?.starts_with("BUMPED"))
    })?;
    // There is no second replica. `WAIT` ends when the router sees the new epoch, because no node vouches for a write
    // under the old one.
    client.must("WAIT 2 0", "0")?;
    until("a confirmed write", || {
        client.must(&format!("SET {TAG}many0 after"), "OK")?;
        Ok(client.call("WAIT 1 0")? == "1")
    })
}

/// Regression: the repair silently deleted one of the two values.
///
/// Scenario: The owner of an open Redis slot forgets the migration, and a client writes a migrated key again. Both
/// values survive the repair, which reports the conflict.
#[test]
fn a_repair_keeps_the_value_that_does_not_count() -> Result<()> {
    let cluster = half_moved_unattended()?;
    let (owner, target) = (cluster.master(), cluster.shard_master(1));
    // As a successor that Redis 7 has elected.
    owner.call(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    owner.call(&format!("MSET {TAG}many0 next {TAG}many1 1"))?;
    // The value that counts may have any size.
    owner.call(&format!("SETRANGE {TAG}many0 40000000 x"))?;
    let mut output = String::new();
    until("the repair", || {
        output += &cluster.control.output_of(&format!("redis fix {}", owner.address()))?;
        Ok(target.call(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))? == "0")
    })?;
    ensure!(output.contains("may lack writes now: 1;"), "{output}");
    let kept = owner.call("KEYS quorate:conflict:*")?;
    ensure!(
        kept.ends_with("many0") && owner.call(&format!("GET {kept}"))? == "1",
        "{kept}"
    );
    ensure!(owner.call(&format!("TTL {kept}"))? != "-1");
    ensure!(owner.call(&format!("GETRANGE {TAG}many0 0 3"))? == "next");
    Ok(())
}

/// `fix` continues after a failed step, so the source may have missed its command.
///
/// Scenario: The migration of a Redis slot is finished although its source has forgotten it. The source never reports a
/// migrated key as missing.
#[test]
fn a_move_is_not_finished_behind_the_back_of_its_source() -> Result<()> {
    let cluster = half_moved_unattended()?;
    let (owner, target) = (cluster.master(), cluster.shard_master(1));
    owner.call(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    // That stops the migration at its first keys.
    target.call("ACL SETUSER default -restore-asking")?;
    let step = Step::FinishMigration {
        slot: SLOT,
        from: NodeId::new(&owner.id),
        to: NodeId::new(&target.id),
        winner: ConflictWinner::Source,
    };
    let (client, runtime) = (Client::default(), tokio::runtime::Runtime::new()?);
    let observations = runtime.block_on(client.poll_with_retries(&[owner.address()]));
    ensure!(runtime.block_on(client.execute(&step, &observations)).is_err());
    Connection::open(&owner.address())?.must_fail(&format!("GET {TAG}many0"), "ASK")
}

/// Regression: the migration continued with `MIGRATE … REPLACE`, overwriting the keys that had already arrived.
///
/// Scenario: Both masters of an open Redis slot forget the migration, a client writes a migrated key again, and the
/// slot is migrated again. Both values survive.
#[test]
fn a_move_keeps_the_value_that_it_replaces() -> Result<()> {
    let cluster = half_moved_unattended()?;
    let (owner, target) = (cluster.master(), cluster.shard_master(1));
    for master in [owner, target] {
        master.call(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    }
    owner.call(&format!("SET {TAG}many0 next"))?;
    let mut output = String::new();
    until("the migration", || {
        output += &cluster.control.output_of(&format!(
            "redis reshard --range {SLOT} --to {} {}",
            target.id,
            owner.address()
        ))?;
        Ok(target.call(&format!("GET {TAG}many0"))? == "next")
    })?;
    ensure!(output.contains("may lack writes now: 1;"), "{output}");
    let kept = target.call("KEYS quorate:conflict:*")?;
    ensure!(target.call(&format!("GET {kept}"))? == "1", "{kept}");
    Ok(())
}

/// Scenario: No Redis node knows of a slot migration any more, and Redis itself replaces its target. The supervisors
/// find the moved keys, and bring them back; Valkey has deleted them.
#[test]
fn keys_are_found_at_a_successor_that_redis_has_elected() -> Result<()> {
    let (cluster, count) = half_moved_in(&Layout::of(6))?;
    Cluster::replicated(cluster.shard_master(1))?;
    for master in &cluster.servers[..2] {
        master.call(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    }
    cluster.shard_replica(1).call("CLUSTER FAILOVER TAKEOVER")?;
    if cluster.shard_replica(1).info("valkey_version").is_ok() {
        // Nothing is left to find. This keeps the warning in `docs/redis.md` true.
        let log = cluster.shard_replica(1).folder.with_extension("log");
        return until("Valkey's log line", || {
            Ok(std::fs::read_to_string(&log)?.contains("Deleting keys in the slot"))
        });
    }
    until("all keys", || Ok(cluster.call(&count)? == "1000"))
}
