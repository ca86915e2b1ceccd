//! Random commands, to one server and through the router.

use std::fmt::Write as _;

use anyhow::{Result, ensure};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use redis::Value;

use crate::Case;
use crate::world::{Wire, World, words};

pub(crate) const CASES: &[Case] = &[("random_commands_resp2", resp2), ("random_commands_resp3", resp3)];

/// Commands of one run.
const COMMANDS: usize = 4000;
/// Most of them at once.
const PIPELINE: usize = 24;

/// When `EXPIREAT` lets keys end.
const AT_UNIX_S: i64 = 4_102_444_800;

/// `k` is a key, `t` one of a few keys of one slot, `v` a value, `i` a small number, `f` a field.
const COMMON: &[&str] = &[
    "SET k v",
    "SET k v NX",
    "SET k v XX GET",
    "GET k",
    "GETSET k v",
    "GETDEL k",
    "APPEND k v",
    "STRLEN k",
    "INCR k",
    "INCRBY k i",
    "DECR k",
    "INCRBYFLOAT k 1.5",
    "SETRANGE k i v",
    "GETRANGE k 0 i",
    "SETBIT k i 1",
    "BITCOUNT k",
    "GETBIT k i",
    "SETNX k v",
    "MSET k v k v k v",
    "MGET k k k k",
    "DEL k",
    "DEL k k k",
    "UNLINK k k",
    "EXISTS k k k",
    "TOUCH k k",
    "TYPE k",
    "PERSIST k",
    "EXPIREAT k 4102444800",
    "EXPIRETIME k",
    "HSET k f v",
    "HSET k f v f v",
    "HMSET k f v f v",
    "HGET k f",
    "HMGET k f f f",
    "HGETALL k",
    "HDEL k f",
    "HLEN k",
    "HINCRBY k f i",
    "HEXISTS k f",
    "HKEYS k",
    "LPUSH k v v",
    "RPUSH k v",
    "LPOP k",
    "RPOP k i",
    "LRANGE k 0 -1",
    "LLEN k",
    "LINDEX k i",
    "LSET k 0 v",
    "LTRIM k 0 i",
    "LINSERT k BEFORE v v",
    "SADD k v v",
    "SREM k v",
    "SCARD k",
    "SISMEMBER k v",
    "SMISMEMBER k v v",
    "ZADD k i v i v",
    "ZADD k NX CH i v",
    "ZINCRBY k i v",
    "ZSCORE k v",
    "ZRANGE k 0 -1 WITHSCORES",
    "ZRANK k v",
    "ZREM k v",
    "ZCARD k",
    "ZPOPMIN k",
    "XADD k 1-* f v",
    "XLEN k",
    "XRANGE k - +",
    "XREAD COUNT 2 STREAMS k 0-0",
    "PFADD k v v",
    "PFCOUNT k",
    "RENAME t t",
    "SUNIONSTORE t t t",
    "SINTERCARD 2 t t",
    "ZUNIONSTORE t 2 t t",
    "LMOVE t t LEFT RIGHT",
    "COPY t t REPLACE",
    "BITOP OR t t t",
    "MSETNX t v t v",
    "SORT k ALPHA",
    "LCS t t",
    "OBJECT ENCODING k",
    "LPOS k v",
    "EVAL return{KEYS[1],ARGV[1]} 1 k v",
    "EVAL return(redis.call('GET',KEYS[1])) 1 k",
    "EVAL return(1) 0",
    "PING",
    "PING v",
    "ECHO v",
    "SELECT 0",
    "DBSIZE",
    "GET",
    "SET k",
    "NOSUCH k v",
    "INCRBY k v",
    "SET k v EX 0",
    "HSET k f",
    "EXPIRE k soon",
    "EXPIRE k 100000",
    "BLPOP k 0.01",
    "BRPOPLPUSH t t 0.01",
    "CLIENT GETNAME",
    "CLIENT SETNAME v",
    "BITFIELD k GET u8 0",
    "GEOADD k 13.361389 38.115556 v",
    "GEOPOS k v",
    "WAIT 0 10",
    "SCRIPT EXISTS 0000000000000000000000000000000000000000",
];

/// A block that is sent together.
const BLOCKS: &[&str] = &[
    "MULTI|SET t v|GET t|INCR t|EXEC",
    "MULTI|SET t v|DISCARD|GET t",
    "MULTI|SET t|GET t|EXEC",
    "MULTI|EXEC",
    "EXEC",
    "DISCARD",
    "MULTI|MULTI|EXEC",
    "MULTI|HGETALL t|LPUSH t v|EXEC",
    "WATCH t|MULTI|SET t v|EXEC",
    "WATCH t|SET t v|MULTI|GET t|EXEC",
    "WATCH t|UNWATCH|SET t v|MULTI|GET t|EXEC",
    "MULTI|PING|ECHO v|EXEC",
    "MULTI|WATCH t|EXEC",
];

/// After these Redis 7 executes the rest, and so does the router; Valkey 9 discards it.
const NESTED: [&str; 2] = ["MULTI|MULTI|EXEC", "MULTI|WATCH t|EXEC"];

fn filled(template: &str, rng: &mut StdRng) -> String {
    let mut command = String::new();
    for (nth, word) in template.split(' ').enumerate() {
        let blank = if nth == 0 { "" } else { " " };
        let _ = match word {
            "k" => write!(command, "{blank}key{}", rng.random_range(0..40)),
            "t" => write!(command, "{blank}{{tag}}{}", rng.random_range(0..6)),
            "v" => write!(
                command,
                "{blank}{}",
                ["1", "17", "abc", "é", "-3", "x1"].choose(rng).unwrap_or(&"")
            ),
            "i" => write!(command, "{blank}{}", rng.random_range(0..9)),
            "f" => write!(command, "{blank}field{}", rng.random_range(0..4)),
            word => write!(command, "{blank}{word}"),
        };
    }
    command
}

/// Sets and maps have no order, and only a cluster has replicas that a write may have reached.
fn ordered(command: &str, value: Value) -> Value {
    const WITHOUT_ORDER: [&str; 5] = ["SUNION", "SMEMBERS", "HGETALL", "HKEYS", "SORT"];
    match value {
        Value::Array(mut items) if WITHOUT_ORDER.iter().any(|name| command.starts_with(name)) => {
            items.sort_by_key(|item| format!("{item:?}"));
            Value::Array(items)
        }
        Value::Map(mut items) => {
            items.sort_by_key(|item| format!("{item:?}"));
            Value::Map(items)
        }
        Value::Int(_) if command.starts_with("WAIT") => Value::Int(0),
        // A relative TTL reached the two servers at different times.
        Value::Int(at) if command.starts_with("EXPIRETIME") && at > 0 && at != AT_UNIX_S => Value::Int(1),
        value => value,
    }
}

fn compare(world: &World, hello: &str, seed: u64) -> Result<()> {
    let mut rng = StdRng::seed_from_u64(seed);
    let (mut alone, mut through) = (Wire::open(world.alone())?, Wire::open(&world.router()?)?);
    for wire in [&mut alone, &mut through] {
        wire.call(hello)?;
        wire.call("FLUSHALL")?;
    }
    let valkey = format!("{:?}", alone.call("INFO server")?).contains("valkey_version");
    let blocks: Vec<&str> = BLOCKS
        .iter()
        .copied()
        .filter(|block| !valkey || !NESTED.contains(block))
        .collect();
    let mut done = 0;
    while done < COMMANDS {
        let mut batch = Vec::new();
        for _ in 0..rng.random_range(1..PIPELINE) {
            if rng.random_ratio(1, 12) {
                let block = blocks.choose(&mut rng).copied().unwrap_or_default();
                batch.extend(block.split('|').map(|template| filled(template, &mut rng)));
            } else {
                batch.push(filled(COMMON.choose(&mut rng).copied().unwrap_or_default(), &mut rng));
            }
        }
        let packed: Vec<Vec<Vec<u8>>> = batch.iter().map(|command| words(command)).collect();
        alone.send(&packed)?;
        through.send(&packed)?;
        for command in &batch {
            let (expected, found) = (alone.next()?, through.next()?);
            let (expected, found) = (ordered(command, expected), ordered(command, found));
            ensure!(
                expected == found,
                "seed {seed}, command {done}, `{command}`: {found:?} through the router, {expected:?} of one server; sent together: {batch:?}"
            );
            done += 1;
        }
    }
    Ok(())
}

/// Scenario: Thousands of random Redis commands, alone, in pipelines and in transactions: the cluster answers as one server does.
fn resp2(world: &World) -> Result<()> {
    compare(world, "HELLO 2", 1)?;
    compare(world, "HELLO 2", 2)
}

/// Scenario: The same with version 3 of the protocol.
fn resp3(world: &World) -> Result<()> {
    compare(world, "HELLO 3", 3)?;
    compare(world, "HELLO 3", 4)
}
