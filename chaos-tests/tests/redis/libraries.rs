//! Client libraries of five languages do what applications do, beside one server and through the router: they must not notice.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Write as _};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::clients::{Clients, output, same};
use redis::{Commands as _, Connection, RedisError, Value, cmd, pipe};

use crate::Case;
use crate::world::{ANSWER_MAX, World};

pub(crate) const CASES: &[Case] = &[
    ("libraries_redis_py", python),
    ("libraries_ioredis_and_node_redis", node),
    ("libraries_go_redis", go),
    ("libraries_jedis", java),
    ("libraries_redis_rs", rust),
];
/// Fewer lines mean that a program gave up.
const LINES_MIN: usize = 40;

fn clients() -> Result<Clients> {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/redis/libraries");
    Clients::new(&sources, "redis")
}

/// Runs a program that takes host and port on both ways.
fn compare(world: &World, command: &Command) -> Result<()> {
    both(world, |address| {
        let (host, port) = address.rsplit_once(':').context("address without port")?;
        let mut again = Command::new(command.get_program());
        output(again.args(command.get_args()).args([host, port]))
    })
}

fn both(world: &World, run: impl Fn(&str) -> Result<String>) -> Result<()> {
    let directly = run(world.alone())?;
    ensure!(directly.lines().count() > LINES_MIN, "too little was done:\n{directly}");
    same(&directly, &run(&world.router()?)?)
}

/// Scenario: An application uses Redis with redis-py, over RESP2 and RESP3: pipelines, transactions, streams, locks, scripts, channels, walks.
fn python(world: &World) -> Result<()> {
    compare(world, &clients()?.python()?)
}

/// Scenario: An application uses Redis with ioredis, auto-pipelining and key prefixes included, and with node-redis.
fn node(world: &World) -> Result<()> {
    compare(world, &clients()?.node()?)
}

/// Scenario: An application uses Redis with go-redis.
fn go(world: &World) -> Result<()> {
    compare(world, &clients()?.go()?)
}

/// Scenario: An application uses Redis with Jedis.
fn java(world: &World) -> Result<()> {
    compare(world, &clients()?.java()?)
}

/// Scenario: An application uses Redis with the `redis` crate.
fn rust(world: &World) -> Result<()> {
    both(world, |address| {
        let mut transcript = String::new();
        for protocol in ["", "?protocol=resp3"] {
            let client = redis::Client::open(format!("redis://{address}/{protocol}"))?;
            let mut connection = client.get_connection()?;
            connection.set_read_timeout(Some(ANSWER_MAX))?;
            cmd("FLUSHALL").exec(&mut connection)?;
            suite(&client, &mut connection, &mut transcript)?;
        }
        Ok(transcript)
    })
}

/// One step and what it got.
fn step<T: Debug>(transcript: &mut String, name: &str, got: Result<T, RedisError>) -> Result<()> {
    match got {
        Ok(got) => writeln!(transcript, "{name}\n  {got:?}")?,
        Err(error) => writeln!(transcript, "{name}\n  error {:?} {error}", error.kind())?,
    }
    Ok(())
}

fn suite(client: &redis::Client, on: &mut Connection, transcript: &mut String) -> Result<()> {
    step(transcript, "set", on.set::<_, _, Value>("rs:a", "zwölf"))?;
    step(transcript, "get", on.get::<_, Option<String>>("rs:a"))?;
    step(transcript, "get nothing", on.get::<_, Option<String>>("rs:none"))?;
    step(
        transcript,
        "mset",
        on.mset::<_, _, Value>(&[("rs:1", 1), ("rs:2", 2), ("rs:3", 3)]),
    )?;
    step(
        transcript,
        "mget",
        on.mget::<_, Vec<Option<i32>>>(&["rs:3", "rs:none", "rs:1"]),
    )?;
    step(transcript, "del", on.del::<_, i32>(&["rs:1", "rs:2", "rs:none"]))?;
    step(
        transcript,
        "hash",
        on.hset_multiple::<_, _, _, Value>("rs:h", &[("a", 1), ("b", 2)]),
    )?;
    step(transcript, "hgetall", on.hgetall::<_, BTreeMap<String, i32>>("rs:h"))?;
    step(
        transcript,
        "zset",
        on.zadd_multiple::<_, _, _, Value>("rs:z", &[(1.5, "a"), (2.0, "b")]),
    )?;
    step(
        transcript,
        "zrange",
        on.zrange_withscores::<_, Vec<(String, f64)>>("rs:z", 0, -1),
    )?;
    step(transcript, "wrong type", on.lpush::<_, _, i32>("rs:h", 1))?;
    together(on, transcript)?;
    let found = on.scan_match::<_, String>("rs:p*");
    step(
        transcript,
        "scan",
        found.and_then(Iterator::collect::<Result<BTreeSet<_>, _>>),
    )?;
    let mut listener = client.get_connection()?;
    listener.set_read_timeout(Some(ANSWER_MAX))?;
    let mut listener = listener.as_pubsub();
    step(transcript, "subscribe", listener.subscribe("rs:news"))?;
    on.publish::<_, _, Value>("rs:news", "extra")?;
    step(
        transcript,
        "message",
        listener.get_message().and_then(|it| it.get_payload::<String>()),
    )?;
    step(transcript, "unknown", cmd("NONSENSE").arg("a").query::<Value>(on))
}

fn together(on: &mut Connection, transcript: &mut String) -> Result<()> {
    let mut many = pipe();
    for nth in 0..50 {
        many.incr(format!("rs:p{}", nth % 9), nth);
    }
    step(transcript, "pipeline", many.query::<Vec<i32>>(on))?;
    let mut transaction = pipe();
    transaction.atomic().set("{rs}x", 1).ignore().incr("{rs}x", 1);
    step(transcript, "transaction", transaction.query::<Vec<i32>>(on))?;
    let watched = redis::transaction(on, &["{rs}x"], |on, transaction| {
        let value: i32 = on.get("{rs}x")?;
        transaction
            .set("{rs}x", value * 2)
            .get("{rs}x")
            .query::<Option<Vec<Value>>>(on)
    });
    step(transcript, "watch", watched)?;
    let script = redis::Script::new("return {KEYS[1], ARGV[1], redis.call('INCR', KEYS[1])}");
    for _ in 0..2 {
        step(transcript, "script", script.key("rs:s").arg("x").invoke::<Value>(on))?;
    }
    step(transcript, "queue", on.rpush::<_, _, i32>("rs:q", "job"))?;
    step(transcript, "blpop", on.blpop::<_, Value>("rs:q", 20.0))
}
