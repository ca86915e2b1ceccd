//! Locks, invalidation and TTLs on the cache port.

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Connection, Masters, Router};

use crate::cases::Alone;

pub(crate) const CASES: &[Alone] = &[
    ("the_cache_port_fakes_no_condition_or_invalidation", never_faked),
    ("every_key_created_through_the_cache_port_expires", created_keys_expire),
];

const NEVER_FAKED: &[&str] = &[
    "SET lock B NX",
    "SET lock B PX 100000 nx",
    "SET a 1 XX",
    "SET a 1 GET",
    "SETNX lock B",
    "ZADD z NX 1 a",
    "DEL a",
    "DEL a b",
    "UNLINK a",
    "GETDEL a",
    "GETEX a PX 1",
    "EXPIRE a 0",
    "PERSIST a",
    "HDEL h f",
    "SREM s a",
    "ZREM z a",
];

/// Scenario: A Redis master is slow or refuses writes. On the cache port, locks and invalidations get its real reply or an error.
fn never_faked() -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let mut master = masters.open(0)?;
    let connect = |wait_ms, cache_wait_ms| {
        let router = Router::start(&binary()?, &masters.addresses, |side| {
            (side.wait_ms, side.cache_wait_ms) = (wait_ms, cache_wait_ms);
        })?;
        anyhow::Ok((Connection::open(&router.cache)?, router))
    };
    master.must("SET lock A", "OK")?;
    let (mut cache, _router) = connect(600_000, 10)?;
    master.must("SET page old", "OK")?;
    master.must("CLIENT PAUSE 600000 WRITE", "OK")?;
    // It times out but stays queued, on the connection for large values.
    cache.must(&format!("SET page {}", "x".repeat(1_000_000)), "OK")?;
    cache.send(&["SET lock B NX", "DEL page"])?;
    std::thread::sleep(std::time::Duration::from_millis(200));
    master.must("CLIENT UNPAUSE", "OK")?;
    let replies = [cache.reply()?, cache.reply()?];
    ensure!(replies == ["nil", "1"], "{replies:?}");
    master.must("EXISTS page", "0")?;

    let (mut cache, _router) = connect(600_000, 600_000)?;
    master.must("CONFIG SET min-replicas-to-write 1", "OK")?;
    NEVER_FAKED
        .iter()
        .try_for_each(|command| cache.must_fail(command, "CLUSTERDOWN"))?;
    cache.must("SET a 1 EX 10", "OK")?;
    master.must("CONFIG SET min-replicas-to-write 0", "OK")?;

    let (mut cache, _router) = connect(10, 10)?;
    master.must("CLIENT PAUSE 600000 WRITE", "OK")?;
    NEVER_FAKED
        .iter()
        .try_for_each(|command| cache.must_fail(command, "UNCERTAIN"))?;
    master.must("GET lock", "A")
}

/// Scenario: With `cache_keep_s`, keys get a TTL however they are created through the cache port. Persistent keys that are only read or modified get none.
fn created_keys_expire() -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |side| {
        (side.cache_keep_s, side.cache_wait_ms) = (3600, 600_000);
    })?;
    let (mut master, mut cache) = (masters.open(0)?, Connection::open(&router.cache)?);
    master.must("SADD {k}set 1", "1")?;
    master.must("RPUSH {k}list 1 2 3", "3")?;
    let digest = cache.call("SCRIPT LOAD return(redis.call('set',KEYS[1],redis.call('scard',KEYS[2])))")?;
    // The call is retried with the script's text, and the TTL must follow the retry.
    master.must("SCRIPT FLUSH", "OK")?;
    for (commands, keys) in [
        ("SET plain 1|HSET hash f 1|HSET hash g 1|SADD set 1", "plain hash set"),
        ("MSET a 1 b 2 c 3", "a b c"),
        ("INCR n|LPUSH l 1|ZADD z 1 a|XADD x * f 1|SET lock 1 NX", "n l z x lock"),
        ("GETSET plain 2", "plain"),
        ("SUNIONSTORE {k}1 {k}set|COPY {k}set {k}2", "{k}1 {k}2"),
        ("SORT {k}list STORE {k}3|BLMOVE {k}list {k}4 LEFT LEFT 0", "{k}3 {k}4"),
        (&format!("EVALSHA {digest} 2 {{k}}5 {{k}}set"), "{k}5"),
        ("MULTI|DEL {k}1|SADD {k}1 1|SET {k}6 1|SADD {k}set 2|EXEC", "{k}1 {k}6"),
        ("WATCH {k}7|MULTI|INCR {k}7|SET {k}list 1 NX|EXEC", "{k}7"),
    ] {
        cache.send(&commands.split('|').collect::<Vec<_>>())?;
        for command in commands.split('|') {
            let reply = cache.reply()?;
            ensure!(!reply.starts_with('-'), "{command}: {reply}");
        }
        for key in keys.split(' ') {
            let ttl: i64 = cache.call(&format!("TTL {key}"))?.parse()?;
            ensure!((1..=3600).contains(&ttl), "`{key}` has TTL {ttl} after {commands}");
        }
    }
    cache.must("SET n 1 EXAT 4102444800", "OK")?;
    cache.must("INCR n", "2")?;
    cache.must("EXPIRETIME n", "4102444800")?;
    cache.must("TTL {k}set", "-1")?;
    cache.must("TTL {k}list", "-1")
}
