//! A master refuses writes, because it lacks the replica that `min-replicas-to-write` requires, or cannot write its files.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Connection, Masters, Router, until};

use crate::Case;
use crate::world::World;

pub(crate) const CASES: &[Case] = &[
    ("writes_wait_for_a_replica", wait_for_replica),
    ("writes_wait_for_the_disk", wait_for_disk),
    ("no_replica_comes_in_time", no_replica),
    ("the_disk_does_not_recover_in_time", no_disk),
    ("a_worker_outlasts_an_outage", worker),
];

/// Why a master refuses writes.
struct Cause {
    /// The code of its error.
    code: &'static str,
    /// The commands that make it refuse writes, and accept them again.
    refuse: &'static str,
    accept: &'static str,
}

const NO_REPLICA: Cause = Cause {
    code: "NOREPLICAS",
    refuse: "CONFIG SET min-replicas-to-write 1",
    accept: "CONFIG SET min-replicas-to-write 0",
};
/// For a master from `master_that_cannot_save`.
const NO_DISK: Cause = Cause {
    code: "MISCONF",
    refuse: "CONFIG SET stop-writes-on-bgsave-error yes",
    accept: "CONFIG SET stop-writes-on-bgsave-error no",
};
const COUNT: &str = "return(redis.call('incr',KEYS[1]))";

/// How many writes the master has refused.
fn refusals(master: &mut Connection, cause: &Cause) -> Result<u64> {
    let (info, prefix) = (
        master.call("INFO errorstats")?,
        format!("errorstat_{}:count=", cause.code),
    );
    let count = info.lines().find_map(|line| line.strip_prefix(&prefix));
    Ok(count.unwrap_or("0").parse()?)
}

/// A master whose last snapshot has failed, because a directory is in the way. It still accepts writes.
fn master_that_cannot_save() -> Result<Masters> {
    let masters = Masters::start(1, &["--save", "3600 1", "--stop-writes-on-bgsave-error", "no"])?;
    let mut master = masters.open(0)?;
    let mut setting = |name: &str| -> Result<String> {
        let reply = master.call(&format!("CONFIG GET {name}"))?;
        Ok(reply.trim_start_matches(name).trim().to_owned())
    };
    fs::create_dir(Path::new(&setting("dir")?).join(setting("dbfilename")?))?;
    master.call("BGSAVE")?;
    until("the snapshot to fail", || {
        Ok(master.call("INFO persistence")?.contains("rdb_last_bgsave_status:err"))
    })?;
    Ok(masters)
}

/// Scenario: A Redis master refuses writes until it has a replica again: commands, pipelines, transactions and scripts wait, and each is executed once and in order.
fn wait_for_replica(_: &World) -> Result<()> {
    wait(&Masters::start(1, &[])?, &NO_REPLICA)
}

/// Regression: while a master with a full disk handed over, its `MISCONF` reached clients after the replica had taken over.
///
/// Scenario: A Redis master refuses writes until it can write its files again. They wait, and each is executed once and in order.
fn wait_for_disk(_: &World) -> Result<()> {
    wait(&master_that_cannot_save()?, &NO_DISK)
}

fn wait(masters: &Masters, cause: &Cause) -> Result<()> {
    let router = Router::start(&binary()?, &masters.addresses, |side| side.wait_ms = 600_000)?;
    let (mut master, mut client) = (masters.open(0)?, router.open()?);
    let digest = client.call(&format!("SCRIPT LOAD {COUNT}"))?;
    let library = "#!lua\tname=l\nredis.register_function('count',function(k)return(redis.call('incr',k[1]))end)";
    client.must(&format!("FUNCTION LOAD {library}"), "l")?;
    client.must("RPUSH queue job", "1")?;
    // As ioredis does it: the router sees no `SCRIPT LOAD`.
    let evaluated = master.call(&format!("SCRIPT LOAD {COUNT};"))?;
    client.must(&format!("EVAL {COUNT}; 1 m"), "1")?;
    let scripts = [
        format!("EVAL {COUNT} 1 n"),
        format!("EVALSHA {digest} 1 n"),
        format!("EVAL #!lua\nredis.call('publish','c','m');{COUNT} 1 n"),
        format!("EVALSHA {evaluated} 1 m"),
    ];
    let rounds: [(&[&str], &[&str]); 10] = [
        (&["INCR n"], &["1"]),
        (&["INCR n", "GET n", "INCR n", "GET n"], &["2", "2", "3", "3"]),
        (
            &["MULTI", "INCR n", "GET n", "EXEC"],
            &["OK", "QUEUED", "QUEUED", "4 4"],
        ),
        (&[&scripts[0]], &["5"]),
        (&[&scripts[1]], &["6"]),
        (&[&scripts[2]], &["7"]),
        (&[&scripts[3]], &["2"]),
        (&["FCALL count 1 n"], &["8"]),
        (&["BLPOP queue 0"], &["queue job"]),
        // The master has forgotten the watched key: the client tries again.
        (&["WATCH n", "MULTI", "INCR n", "EXEC"], &["OK", "OK", "QUEUED", "nil"]),
    ];
    for (commands, replies) in rounds {
        master.must(cause.refuse, "OK")?;
        let before = refusals(&mut master, cause)?;
        client.send(commands)?;
        until(&format!("further attempts at {commands:?}"), || {
            Ok(refusals(&mut master, cause)? > before + 4)
        })?;
        master.must(cause.accept, "OK")?;
        for expected in replies {
            let found = client.reply()?;
            ensure!(found == *expected, "{commands:?}: `{found}`, not `{expected}`");
        }
    }
    client.must("GET n", "8")?;

    // A script that has published must not run twice.
    master.must(cause.refuse, "OK")?;
    client.must_fail(&format!("EVAL redis.call('publish','c','m');{COUNT} 1 n"), cause.code)?;
    // A later write is accepted first: the earlier one must not overwrite it.
    client.send(&["SET n early", "GET n", cause.accept, "SET n late"])?;
    let replies = [client.reply()?, client.reply()?, client.reply()?, client.reply()?];
    ensure!(
        replies[0].starts_with(&format!("-{}", cause.code)) && replies[1..] == ["8", "OK", "OK"],
        "{replies:?}"
    );
    client.must("GET n", "late")
}

/// Scenario: A Redis master goes on refusing writes for lack of a replica: the cache drops them, the store passes `NOREPLICAS` on after `wait_ms`, and reads work.
fn no_replica(_: &World) -> Result<()> {
    give_up(&Masters::start(1, &[])?, &NO_REPLICA)
}

/// Scenario: A Redis master goes on refusing writes because of its disk: the store passes `MISCONF` on after `wait_ms`, and reads work.
fn no_disk(_: &World) -> Result<()> {
    give_up(&master_that_cannot_save()?, &NO_DISK)
}

fn give_up(masters: &Masters, cause: &Cause) -> Result<()> {
    let router = Router::start(&binary()?, &masters.addresses, |side| {
        (side.wait_ms, side.cache_wait_ms) = (300, 600_000);
    })?;
    let (mut store, mut cache) = (router.open()?, Connection::open(&router.cache)?);
    store.must("SET a 1", "OK")?;
    masters.open(0)?.must(cause.refuse, "OK")?;
    let waited = router.metric("redis_waited_total")?;
    cache.must("HMSET tensor field value", "OK")?;
    cache.must("HGETALL tensor", "")?;
    cache.must_fail("INCR a", "CLUSTERDOWN")?;
    cache.must_fail("BLPOP queue 0", "CLUSTERDOWN")?;
    ensure!(router.metric("redis_waited_total")? == waited, "the cache has waited");
    ensure!(router.metric("redis_missed_total")? == 2);

    store.send(&["SET a 2", "GET a"])?;
    let replies = [store.reply()?, store.reply()?];
    ensure!(
        replies[0].starts_with(&format!("-{}", cause.code)) && replies[1] == "1",
        "{replies:?}"
    );
    store.must_fail("BLPOP queue 0", cause.code)?;
    for first in ["UNWATCH", "WATCH a"] {
        store.must(first, "OK")?;
        store.must("MULTI", "OK")?;
        store.must("INCR a", "QUEUED")?;
        store.must_fail("EXEC", cause.code)?;
    }
    store.must("GET a", "1")
}

/// Regression: the worker got `CLUSTERDOWN`, on which a Celery worker exits.
///
/// Scenario: A worker polls a Redis queue whose slot is not served for longer than `wait_ms`. It gets its job
/// afterwards, and no error.
fn worker(_: &World) -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |side| side.wait_ms = 500)?;
    let (mut master, mut worker, mut other) = (masters.open(0)?, router.open()?, router.open()?);
    master.must("RPUSH queue job", "1")?;
    until("the queue", || Ok(worker.call("LLEN queue")? == "1"))?;
    let slot = master.call("CLUSTER KEYSLOT queue")?;
    master.must(&format!("CLUSTER DELSLOTS {slot}"), "OK")?;
    worker.send(&["BRPOP queue 0.1"])?;
    // Each takes `wait_ms`.
    (0..4).try_for_each(|_| other.must_fail("LLEN queue", "CLUSTERDOWN"))?;
    master.must(&format!("CLUSTER ADDSLOTS {slot}"), "OK")?;
    let reply = worker.reply()?;
    ensure!(reply == "queue job", "{reply}");
    Ok(())
}
