//! A master refuses writes, because `min-replicas-to-write` is set and it has no replica.

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Connection, Masters, Router, until};

use crate::Case;
use crate::world::World;

pub(crate) const CASES: &[Case] = &[
    ("writes_wait_for_a_replica", wait),
    ("no_replica_comes_in_time", give_up),
    ("a_worker_outlasts_an_outage", worker),
];

const REFUSE: &str = "CONFIG SET min-replicas-to-write 1";
const ACCEPT: &str = "CONFIG SET min-replicas-to-write 0";
const COUNT: &str = "return(redis.call('incr',KEYS[1]))";

/// How many writes the master has refused.
fn refusals(master: &mut Connection) -> Result<u64> {
    let info = master.call("INFO errorstats")?;
    let count = info
        .lines()
        .find_map(|line| line.strip_prefix("errorstat_NOREPLICAS:count="));
    Ok(count.unwrap_or("0").parse()?)
}

/// Scenario: A Redis master refuses writes until it has a replica again: commands, pipelines, transactions and scripts wait, and each is executed once and in order.
fn wait(_: &World) -> Result<()> {
    let masters = Masters::start(1, &[])?;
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
        master.must(REFUSE, "OK")?;
        let before = refusals(&mut master)?;
        client.send(commands)?;
        until(&format!("further attempts at {commands:?}"), || {
            Ok(refusals(&mut master)? > before + 4)
        })?;
        master.must(ACCEPT, "OK")?;
        for expected in replies {
            let found = client.reply()?;
            ensure!(found == *expected, "{commands:?}: `{found}`, not `{expected}`");
        }
    }
    client.must("GET n", "8")?;

    // A script that has published must not run twice.
    master.must(REFUSE, "OK")?;
    client.must_fail(&format!("EVAL redis.call('publish','c','m');{COUNT} 1 n"), "NOREPLICAS")?;
    // A later write is accepted first: the earlier one must not overwrite it.
    client.send(&["SET n early", "GET n", ACCEPT, "SET n late"])?;
    let replies = [client.reply()?, client.reply()?, client.reply()?, client.reply()?];
    ensure!(
        replies[0].starts_with("-NOREPLICAS") && replies[1..] == ["8", "OK", "OK"],
        "{replies:?}"
    );
    client.must("GET n", "late")
}

/// Scenario: A Redis master goes on refusing writes for lack of a replica: the cache drops them, the store passes `NOREPLICAS` on after `wait_ms`, and reads work.
fn give_up(_: &World) -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |side| {
        (side.wait_ms, side.cache_wait_ms) = (300, 600_000);
    })?;
    let (mut store, mut cache) = (router.open()?, Connection::open(&router.cache)?);
    store.must("SET a 1", "OK")?;
    masters.open(0)?.must(REFUSE, "OK")?;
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
        replies[0].starts_with("-NOREPLICAS") && replies[1] == "1",
        "{replies:?}"
    );
    store.must_fail("BLPOP queue 0", "NOREPLICAS")?;
    for first in ["UNWATCH", "WATCH a"] {
        store.must(first, "OK")?;
        store.must("MULTI", "OK")?;
        store.must("INCR a", "QUEUED")?;
        store.must_fail("EXEC", "NOREPLICAS")?;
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
