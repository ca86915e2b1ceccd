//! Masters die, and clients go on.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::lab::Server;
use redis::Value;
use rustix::process::Signal;

use crate::Case;
use crate::load::{Load, Writes};
use crate::world::{Wire, World, text, words};

pub(crate) const CASES: &[Case] = &[
    ("a_master_dies_under_load", dies),
    ("a_master_dies_amid_increments", increments),
    ("a_frozen_master_wakes_up_replaced", frozen),
    ("a_host_with_two_masters_freezes", majority_frozen),
    ("a_frozen_server_is_replaced_by_its_parent", stopped),
    ("a_master_comes_back_on_an_empty_disk", disk),
    ("a_replica_wakes_up_at_a_master_without_a_disk", asleep),
    ("a_node_loses_its_memory_of_the_cluster", memory),
    ("slots_that_nobody_owns_find_their_keys", unowned),
    ("a_master_that_is_full_is_found", full),
    ("what_no_replica_has_is_confirmed_to_nobody", vouched),
    ("a_busy_master_is_waited_for", busy),
    ("a_master_and_its_replica_hang", both_hang),
    ("a_replica_that_stood_still_wakes_up_as_its_master_dies", stood_still),
    ("a_master_dies_amid_a_transaction", transaction),
    ("subscribers_of_a_dead_master_reconnect", channels),
    ("a_queue_is_waited_for_at_the_next_master", queue),
    ("a_walk_over_all_keys_goes_on", walk),
    ("replicas_answer_who_agreed_to_it", near),
    ("scripts_are_known_to_the_next_master", scripts),
    ("a_cache_without_its_master_has_nothing", cache),
];

/// Before and after a fault.
const MEANWHILE: Duration = Duration::from_secs(1);
/// Scenario: A Redis master is killed under load: no client sees an error, and no confirmed write is lost.
fn dies(world: &World) -> Result<()> {
    let load = Load::start(world, Writes::Set, 8)?;
    for key in ["a", "b", "c"] {
        sleep(MEANWHILE);
        world.kill(&world.master(key)?)?;
        sleep(MEANWHILE);
        world.whole()?;
    }
    load.check(world)?;
    Ok(())
}

/// Scenario: The same while clients increment counters: each increment is confirmed or reported as uncertain, and never
/// applied twice.
fn increments(world: &World) -> Result<()> {
    let load = Load::start(world, Writes::Increment, 8)?;
    for key in ["a", "b"] {
        sleep(MEANWHILE);
        world.kill(&world.master(key)?)?;
        world.whole()?;
    }
    load.check(world)?;
    Ok(())
}

/// Scenario: The machine of a Redis master hangs, the master is replaced, and wakes up: nothing that it confirms then reaches a client.
fn frozen(world: &World) -> Result<()> {
    let loads = [Writes::Set, Writes::Increment, Writes::Watched].map(|writes| Load::start(world, writes, 4));
    sleep(MEANWHILE);
    let master = world.master("a")?;
    let hanging = World::hang(std::slice::from_ref(&master));
    world.until("another master", || {
        Ok(world.master("a").is_ok_and(|now| now.id != master.id))
    })?;
    sleep(MEANWHILE);
    drop(hanging);
    sleep(MEANWHILE);
    for load in loads {
        load?.check(world)?;
    }
    world.whole()
}

/// After the node timeout, the third master would refuse all commands for at least another five seconds.
///
/// Scenario: A host with two of three Redis masters freezes while its kernel still accepts connections. No client sees an error.
fn majority_frozen(world: &World) -> Result<()> {
    let load = Load::start(world, Writes::Set, 4)?;
    sleep(MEANWHILE);
    let other = key_of_another_master(world, "a")?;
    let keys = ["a", &other];
    let masters = [world.master(keys[0])?, world.master(keys[1])?];
    ensure!(masters[0].id != masters[1].id, "both keys are in one shard");
    let hanging = World::hang(&masters);
    let mut others = world.servers()?;
    others.retain(|server| masters.iter().all(|master| master.id != server.id));
    world.until("two new masters", || {
        Ok(keys.iter().all(|key| World::master_among(&others, key).is_ok()))
    })?;
    sleep(MEANWHILE);
    drop(hanging);
    load.check(world)?;
    world.whole()
}

/// Scenario: A Redis master alone is frozen: its agent replaces and kills it.
fn stopped(world: &World) -> Result<()> {
    // Where nothing was ever written there is nothing to take over.
    Wire::open(&world.router()?)?.must("SET a 1", &Value::Okay)?;
    let load = Load::start(world, Writes::Set, 4)?;
    let master = world.master("a")?;
    let _frozen = World::freeze(&master);
    world.whole()?;
    ensure!(world.master("a")?.id != master.id, "the frozen server leads still");
    load.check(world)?;
    Ok(())
}

/// The replica notices the broken link only when it resumes, so it seems fresh although it lacks seconds of writes.
///
/// Scenario: The machine of a Redis replica stands still for some seconds of heavy writes, and wakes up as its master's server dies: the master leads again, with everything.
fn stood_still(world: &World) -> Result<()> {
    /// Together more than the buffers between two servers hold.
    const VALUES: usize = 60;
    const SIZE: usize = 1_000_000;
    let mut wire = Wire::open(&world.router()?)?;
    wire.must("SET a 1", &Value::Okay)?;
    let master = world.master("a")?;
    world.until("a replica", || Ok(!world.replicas(&master)?.is_empty()))?;
    let asleep = World::hang(&world.replicas(&master)?);
    let value = "x".repeat(SIZE);
    for nth in 0..VALUES {
        wire.must(&format!("SET {{a}}{nth} {value}"), &Value::Okay)?;
        sleep(MEANWHILE / 10);
    }
    World::signal(&master, Signal::KILL)?;
    drop(asleep);
    world.whole()?;
    let mut wire = Wire::open(&world.router()?)?;
    for nth in 0..VALUES {
        wire.must(&format!("STRLEN {{a}}{nth}"), &Value::Int(SIZE as i64))?;
        wire.must(&format!("DEL {{a}}{nth}"), &Value::Int(1))?;
    }
    Ok(())
}

/// Scenario: A Redis master's disk is replaced while no supervisor is available: its replica keeps the data and takes
/// over, and the server rejoins.
fn disk(world: &World) -> Result<()> {
    let load = Load::start(world, Writes::Set, 4)?;
    sleep(MEANWHILE);
    let master = world.master("a")?;
    let supervisors = world.freeze_supervisors()?;
    world.lose(&master, |_| true)?;
    world.until("another master", || {
        Ok(world.master("a").is_ok_and(|now| now.id != master.id))
    })?;
    drop(supervisors);
    load.check(world)?;
    world.whole()
}

/// Scenario: A Redis master's disk is replaced and an administrator adds it to the cluster, while the only replica
/// hangs: the replica keeps the data when it resumes.
fn asleep(world: &World) -> Result<()> {
    let mut wire = Wire::open(&world.router()?)?;
    wire.must("SET a kept", &Value::Okay)?;
    wire.call("WAIT 1 5000")?;
    let (master, member) = (world.master("a")?, another(world, "a")?);
    let supervisors = world.freeze_supervisors()?;
    // It may have become one just now.
    world.until("a replica", || Ok(!world.replicas(&master)?.is_empty()))?;
    let replicas = world.replicas(&master)?;
    let asleep = World::hang(&replicas);
    world.lose(&master, |_| true)?;
    let known = |to: &Server| match Wire::open(&to.address)?.call("CLUSTER NODES")? {
        Value::BulkString(known) => Ok(String::from_utf8(known)?),
        other => anyhow::bail!("{other:?}"),
    };
    let listed = known(&member)?;
    let bus = listed
        .split_once(&format!("{}@", master.address))
        .context("not listed")?
        .1;
    let bus: String = bus.chars().take_while(char::is_ascii_digit).collect();
    let meet = format!("CLUSTER MEET {} {bus}", master.address.replace(':', " "));
    world.until("a new member", || {
        Wire::open(&member.address)?.must(&meet, &Value::Okay)?;
        Ok(known(&master)?.contains(&replicas[0].address))
    })?;
    sleep(MEANWHILE);
    drop(asleep);
    world.until("another master", || {
        Ok(world.master("a").is_ok_and(|now| now.id != master.id))
    })?;
    drop(supervisors);
    world.whole()?;
    Wire::open(&world.router()?)?.must("GET a", &text("kept"))
}

/// A master that does not have the key.
pub(crate) fn another(world: &World, key: &str) -> Result<Server> {
    world.master(&key_of_another_master(world, key)?)
}

fn key_of_another_master(world: &World, key: &str) -> Result<String> {
    let master = world.master(key)?;
    // Which keys share a master depends on the slots that were moved before.
    (0..100)
        .map(|key| key.to_string())
        .find(|key| world.master(key).is_ok_and(|other| other.id != master.id))
        .context("one master has every key")
}

/// Scenario: A Redis server loses its `nodes.conf` and the copy of it, but keeps its data: the others are repaired as
/// usual, and an operator adds it again.
fn memory(world: &World) -> Result<()> {
    let load = Load::start(world, Writes::Set, 4)?;
    sleep(MEANWHILE);
    let lost = world.master("a")?;
    world.lose(&lost, |name| name.starts_with("nodes.conf"))?;
    let successor = || {
        let mut others = world.servers()?;
        others.retain(|server| server.id != lost.id);
        World::master_among(&others, "a")
    };
    world.until("another master", || Ok(successor().is_ok()))?;
    world.until("a finding", || {
        Ok(world.output_of("status --verbose")?.contains("node.stray"))
    })?;
    // A supervisor may have replaced it, or its own agent, and their messages differ.
    world.until("an event", || Ok(world.output_of("events")?.contains(&lost.address)))?;
    let (add, other) = (["redis", "add", "--delete-its-data", &lost.address], successor()?);
    let alias = lost.address.replace("127.0.0.1", "localhost");
    // For the supervisors, its own address names the cluster that it was part of. Without them, it would join itself.
    for wrong in [
        &[&*lost.address, "--direct"][..],
        &[&alias, "--direct"],
        &[&other.address, "--replica-of", "nobody"],
    ] {
        let added = world.must(&[&add, wrong].concat());
        let keys = Wire::open(&lost.address)?.call("DBSIZE")?;
        ensure!(
            added.is_err() && keys != Value::Int(0),
            "emptied for nothing: {wrong:?} gave {added:?}"
        );
    }
    world.must(&[&add[..], &[&other.address]].concat())?;
    world.whole()?;
    load.check(world)?;
    Ok(())
}

/// Scenario: An administrator unassigns slots on every Redis node (`CLUSTER DELSLOTS`): they return to the master that
/// has their keys.
fn unowned(world: &World) -> Result<()> {
    // `fix` assigns no slot while a known node is absent, and other cases leave the IDs of replaced nodes behind.
    for server in world.servers()? {
        world.until("replaced nodes to be forgotten", || {
            let nodes = Wire::open(&server.address)?.call("CLUSTER NODES")?;
            Ok(redis::from_redis_value::<String>(nodes)?.lines().count() == world.servers()?.len())
        })?;
    }
    let mut wire = Wire::open(&world.router()?)?;
    wire.must("SET a 1", &Value::Okay)?;
    let master = world.master("a")?;
    let Value::Int(slot) = Wire::open(&master.address)?.call("CLUSTER KEYSLOT a")? else {
        anyhow::bail!("no slot");
    };
    for server in world.servers()? {
        Wire::open(&server.address)?.must(&format!("CLUSTER DELSLOTS {slot}"), &Value::Okay)?;
    }
    // Supervisors would do it after a minute.
    world.must(&["redis", "fix", &master.address])?;
    world.whole()?;
    wire.must("GET a", &text("1"))
}

/// Scenario: A Redis master has reached its `maxmemory` and refuses writes: `doctor` reports it, and no slots are moved
/// to it.
fn full(world: &World) -> Result<()> {
    let (master, other) = (world.master("a")?, another(world, "a")?);
    let mut wire = Wire::open(&master.address)?;
    wire.must("CONFIG SET maxmemory 1mb", &Value::Okay)?;
    world.until("a finding", || {
        Ok(world.output_of("--json doctor")?.contains("refuses writes"))
    })?;
    let slots = ["--slots", "5", "--to", &master.address, "--from", &other.address];
    let moved = world.must(&[&["redis", "reshard"], &slots[..], &[master.address.as_str()]].concat());
    let refusal = moved.err().map(|error| format!("{error:#}")).unwrap_or_default();
    ensure!(refusal.contains("would get slots and refuses writes"), "{refusal}");
    wire.must("CONFIG SET maxmemory 0", &Value::Okay)?;
    world.whole()
}

/// Scenario: A Redis master is busy with one command for three seconds: it is waited for, not replaced.
fn busy(world: &World) -> Result<()> {
    let master = world.master("a")?;
    let mut wire = Wire::open(&world.router()?)?;
    let mut script = words("EVAL");
    script.push(b"local b=redis.call('TIME')[1]+0 while redis.call('TIME')[1]-b<3 do end return 1".to_vec());
    script.extend(words("1 a"));
    wire.send(&[script])?;
    ensure!(wire.next()? == Value::Int(1), "the script was not waited for");
    sleep(MEANWHILE);
    ensure!(world.master("a")?.id == master.id, "a busy master was replaced");
    world.whole()
}

/// Scenario: A Redis master and its replica hang together: their clients eventually get an error, others are served,
/// and `doctor` reports it.
fn both_hang(world: &World) -> Result<()> {
    let master = world.master("a")?;
    let mut servers = world.replicas(&master)?;
    servers.push(master);
    let hanging = World::hang(&servers);
    sleep(MEANWHILE);
    let mut wires = Vec::new();
    for command in ["GET a", "DBSIZE"] {
        let mut wire = Wire::open(&world.router()?)?;
        wire.send(&[words(command)])?;
        wires.push(wire);
    }
    let mut other = Wire::open(&world.router()?)?;
    ensure!(matches!(other.call("INFO server")?, Value::BulkString(_)));
    other.call("PUBLISH news 1")?;
    let mut cache = Wire::open(&world.cache()?)?;
    cache.must("GET a", &Value::Nil)?;
    ensure!(matches!(cache.call("DBSIZE")?, Value::ServerError(_)));
    for mut wire in wires {
        let reply = wire.next()?;
        ensure!(matches!(reply, Value::ServerError(_)), "{reply:?}");
    }
    let output = world.output_of("doctor")?;
    drop(hanging);
    ensure!(output.contains("Redis Cluster"), "the doctor finds nothing: {output}");
    world.whole()
}

/// Scenario: A Redis master dies between `MULTI` and `EXEC`, and between `WATCH` and `EXEC`.
fn transaction(world: &World) -> Result<()> {
    let mut wire = Wire::open(&world.router()?)?;
    wire.must("SET {t}a 1", &Value::Okay)?;
    wire.must("MULTI", &Value::Okay)?;
    wire.must("INCR {t}a", &Value::SimpleString("QUEUED".to_owned()))?;
    world.kill(&world.master("{t}a")?)?;
    wire.must("EXEC", &Value::Array(vec![Value::Int(2)]))?;
    world.whole()?;
    wire.must("WATCH {t}a", &Value::Okay)?;
    world.kill(&world.master("{t}a")?)?;
    wire.must("MULTI", &Value::Okay)?;
    wire.must("INCR {t}a", &Value::SimpleString("QUEUED".to_owned()))?;
    // It is no longer known whether the key has changed, so it counts as changed.
    wire.must("EXEC", &Value::Nil)?;
    wire.must("GET {t}a", &text("2"))?;
    world.whole()
}

/// Scenario: The master of a subscriber's channel is killed, three times. The subscriber is disconnected, subscribes again and receives messages.
fn channels(world: &World) -> Result<()> {
    let subscribe = || {
        let mut listener = Wire::open(&world.router()?)?;
        listener.call("SUBSCRIBE news")?;
        listener.call("SSUBSCRIBE shard")?;
        anyhow::Ok(listener)
    };
    let mut listener = subscribe()?;
    let mut speaker = Wire::open(&world.router()?)?;
    for key in ["a", "b", "c"] {
        world.kill(&world.master("shard")?)?;
        world.until("a disconnect", || Ok(listener.call("PING").is_err()))?;
        world.whole()?;
        listener = subscribe()?;
        for (verb, channel) in [("NUMSUB", "news"), ("SHARDNUMSUB", "shard")] {
            let one = Value::Array(vec![text(channel), Value::Int(1)]);
            world.until("a listener", || {
                Ok(speaker.call(&format!("PUBSUB {verb} {channel}"))? == one)
            })?;
        }
        speaker.call(&format!("PUBLISH news {key}"))?;
        let expected = Value::Array(vec![text("message"), text("news"), text(key)]);
        ensure!(listener.next()? == expected, "a message on a channel was missed");
        speaker.call(&format!("SPUBLISH shard {key}"))?;
        let expected = Value::Array(vec![text("smessage"), text("shard"), text(key)]);
        ensure!(
            listener.next()? == expected,
            "a message on a sharded channel was missed"
        );
    }
    Ok(())
}

/// Regression: the second `WAIT` went to another master, and after a takeover the new master vouched for a write that
/// it never had.
///
/// Scenario: A Redis master dies with a write that no replica has: `WAIT` never confirms it, however often it is
/// called.
fn vouched(world: &World) -> Result<()> {
    let mut wire = Wire::open(&world.router()?)?;
    for key in ["a", "b", "c"] {
        world.whole()?;
        wire.must(&format!("SET {key} old"), &Value::Okay)?;
        wire.must("WAIT 1 5000", &Value::Int(1))?;
        let master = world.master(key)?;
        let hanging = World::hang(&world.replicas(&master)?);
        // What was sent to them would still arrive.
        Wire::open(&master.address)?.call("CLIENT KILL TYPE replica")?;
        // The agent mistakes that for a takeover and keeps its fence. This test needs an unfenced master.
        world.until("a write without a replica", || {
            Wire::open(&master.address)?.call("CONFIG SET min-replicas-to-write 0")?;
            wire.must(&format!("SET {key} new"), &Value::Okay).map(|()| true)
        })?;
        for wait in ["WAIT 0 100", "WAIT 1 100", "WAIT 1 100"] {
            wire.must(wait, &Value::Int(0))?;
        }
        World::signal(&master, Signal::KILL)?;
        drop(hanging);
        world.whole()?;
        let kept = wire.call(&format!("GET {key}"))? == text("new");
        let confirmed = wire.call("WAIT 1 100")? == Value::Int(1);
        ensure!(kept || !confirmed, "a write that is gone was confirmed");
        wire.must(&format!("SET {key} again"), &Value::Okay)?;
        wire.must("WAIT 1 5000", &Value::Int(1))?;
    }
    Ok(())
}

/// Scenario: A client waits at a Redis queue whose master dies.
fn queue(world: &World) -> Result<()> {
    let master = world.master("queue")?;
    let mut successor = Wire::open(&world.replicas(&master)?[0].address)?;
    successor.must("MONITOR", &Value::Okay)?;
    let mut waiting = Wire::open(&world.router()?)?;
    waiting.send(&[words("BLPOP queue 60")])?;
    sleep(MEANWHILE);
    world.kill(&master)?;
    // Regression: the timeout restarted, and clients gave up on their sockets before it ended.
    let mut seen = String::new();
    world.until("BLPOP at the successor", || {
        seen = std::iter::repeat_with(|| successor.next().map(|line| format!("{line:?}")))
            .take(200)
            .find(|line| line.as_ref().map_or(true, |line| line.contains("BLPOP")))
            .transpose()?
            .unwrap_or_default();
        Ok(!seen.is_empty())
    })?;
    ensure!(!seen.contains(r#"\"60\""#), "{seen}");
    world.whole()?;
    Wire::open(&world.router()?)?.must("RPUSH queue job", &Value::Int(1))?;
    let expected = Value::Array(vec![text("queue"), text("job")]);
    ensure!(waiting.next()? == expected, "the element did not arrive");
    Ok(())
}

/// Scenario: A walk over all keys (`SCAN`) while a Redis master is replaced misses none.
fn walk(world: &World) -> Result<()> {
    const KEYS: usize = 3000;
    let mut wire = Wire::open(&world.router()?)?;
    wire.must("FLUSHALL", &Value::Okay)?;
    let sets: Vec<Vec<Vec<u8>>> = (0..KEYS).map(|nth| words(&format!("SET walk{nth} 1"))).collect();
    wire.send(&sets)?;
    for _ in 0..KEYS {
        ensure!(wire.next()? == Value::Okay, "a key was not written");
    }
    wire.call("WAIT 1 5000")?;
    let mut found = std::collections::BTreeSet::new();
    let (mut position, mut steps) = ("0".to_owned(), 0);
    loop {
        let Value::Array(reply) = wire.call(&format!("SCAN {position} COUNT 100"))? else {
            anyhow::bail!("no list after `SCAN {position}`");
        };
        let [Value::BulkString(next), Value::Array(keys)] = reply.as_slice() else {
            anyhow::bail!("{reply:?}");
        };
        found.extend(keys.iter().map(|key| format!("{key:?}")));
        position = String::from_utf8(next.clone())?;
        steps += 1;
        if steps == 5 {
            world.kill(&world.master("walk0")?)?;
        }
        if position == "0" {
            break;
        }
    }
    ensure!(found.len() == KEYS, "{} of {KEYS} keys were seen", found.len());
    world.whole()
}

/// Scenario: A Redis client lets replicas answer its reads (`READONLY`): they do, and when a replica hangs or dies, its master answers.
fn near(world: &World) -> Result<()> {
    let reads = |server: &Server| {
        let Value::BulkString(stats) = Wire::open(&server.address)?.call("INFO commandstats")? else {
            anyhow::bail!("no statistics");
        };
        let stats = String::from_utf8(stats)?;
        let calls = stats.split_once("cmdstat_get:calls=").map_or("0", |(_, rest)| rest);
        let digits: String = calls.chars().take_while(char::is_ascii_digit).collect();
        Ok(digits.parse::<u64>()?)
    };
    let mut wire = Wire::open(&world.router()?)?;
    wire.must("SET a 1", &Value::Okay)?;
    let replica = world.replicas(&world.master("a")?)?.remove(0);
    let before = reads(&replica)?;
    for _ in 0..100 {
        wire.must("GET a", &text("1"))?;
    }
    ensure!(reads(&replica)? == before, "a replica answered who did not agree to it");
    wire.must("READONLY", &Value::Okay)?;
    world.until("a replica that answers", || {
        wire.must("GET a", &text("1"))?;
        Ok(reads(&replica)? > before)
    })?;
    let other = wire.call("GET b")?;
    wire.must("MGET a b", &Value::Array(vec![text("1"), other]))?;
    for kills in [false, true] {
        let hanging = World::hang(std::slice::from_ref(&replica));
        if kills {
            drop(hanging);
            world.kill(&replica)?;
        }
        for value in 2..50 {
            wire.must(&format!("SET a {value}"), &Value::Okay)?;
            ensure!(matches!(wire.call("GET a")?, Value::BulkString(_)));
        }
        world.until("the last value", || Ok(wire.call("GET a")? == text("49")))?;
    }
    wire.must("READWRITE", &Value::Okay)?;
    wire.must("SET a 50", &Value::Okay)?;
    wire.must("GET a", &text("50"))?;
    world.whole()
}

/// Scenario: A script is called by its digest at a Redis master that never had it.
fn scripts(world: &World) -> Result<()> {
    let mut wire = Wire::open(&world.router()?)?;
    let Value::BulkString(digest) = wire.call("SCRIPT LOAD return(KEYS[1])")? else {
        anyhow::bail!("no digest");
    };
    let digest = String::from_utf8(digest)?;
    world.kill(&world.master("s")?)?;
    wire.must(&format!("EVALSHA {digest} 1 s"), &text("s"))?;
    world.whole()?;
    wire.must(&format!("EVALSHA {digest} 1 s"), &text("s"))
}

/// Scenario: An application uses Redis as a cache, and the master of a key is frozen or gone.
fn cache(world: &World) -> Result<()> {
    let mut wire = Wire::open(&world.cache()?)?;
    wire.must("WAIT 1 100", &Value::Int(0))?;
    // A cache may forget what it is slow to take.
    let mut store = Wire::open(&world.router()?)?;
    store.must("HSET tensor f v", &Value::Int(1))?;
    // What no replica has is gone with its master.
    store.must("WAIT 1 60000", &Value::Int(1))?;
    for frozen in [true, false] {
        let master = world.master("tensor")?;
        let wakes_up = frozen.then(|| World::freeze(&master));
        if !frozen {
            World::signal(&master, Signal::KILL)?;
        }
        let found = wire.call("HGETALL tensor")?;
        // A replica may have taken over already.
        let full = Value::Array(vec![text("f"), text("v")]);
        ensure!(found == Value::Array(Vec::new()) || found == full, "{found:?}");
        wire.must("HMSET other{tensor} f v", &Value::Okay)?;
        drop(wakes_up);
        world.whole()?;
        world.until("the cache's data", || Ok(wire.call("HGETALL tensor")? == full))?;
    }
    Ok(())
}
