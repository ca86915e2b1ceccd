//! What applications do.

use anyhow::{Result, bail, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Masters, Router};
use redis::Value;

use crate::Case;
use crate::world::{Wire, World, text, words};

pub(crate) const CASES: &[Case] = &[
    ("greetings", greetings),
    ("a_cache_of_tensors", tensors),
    ("keys_of_many_slots", many_slots),
    ("transactions_and_watched_keys", transactions),
    ("channels_and_patterns", channels),
    ("a_slow_reader_of_large_values", slow_reader),
    ("logins", logins),
    ("what_happens_to_keys", notifications),
    ("a_waiting_client_leaves", leaves),
    ("a_browser_comes_to_the_wrong_port", browser),
];

/// Scenario: A Redis client introduces itself in every usual way.
fn greetings(world: &World) -> Result<()> {
    let mut wire = Wire::open(&world.router()?)?;
    wire.must("PING hello", &text("hello"))?;
    wire.must("SELECT 0", &Value::Okay)?;
    wire.must("CLIENT SETNAME app", &Value::Okay)?;
    wire.must("CLIENT GETNAME", &text("app"))?;
    wire.must("CLIENT SETINFO LIB-NAME x", &Value::Okay)?;
    ensure!(matches!(wire.call("COMMAND COUNT")?, Value::Int(200..)));
    ensure!(matches!(wire.call("HELLO 3 SETNAME other")?, Value::Map(_)));
    wire.must("CLIENT GETNAME", &text("other"))?;
    ensure!(matches!(wire.call("HELLO 9")?, Value::ServerError(error) if error.code() == "NOPROTO"));
    ensure!(matches!(wire.call("MONITOR")?, Value::ServerError(_)));
    wire.must("RESET", &Value::SimpleString("RESET".to_owned()))?;
    wire.must("QUIT", &Value::Okay)?;
    ensure!(wire.next().is_err(), "the connection is open after QUIT");
    Ok(())
}

/// Scenario: A model server keeps tensors of up to 8 MB in Redis, and gets back every byte.
fn tensors(_: &World) -> Result<()> {
    let masters = Masters::start(1, &[])?;
    // A busy server needs more than the default wait to prepare the largest reply, which would then be a miss.
    let router = Router::start(&binary()?, &masters.addresses, |side| side.cache_wait_ms = 600_000)?;
    let mut wire = Wire::open(&router.cache)?;
    wire.must("PING cache", &text("cache"))?;
    wire.must("HGETALL nothing", &Value::Array(Vec::new()))?;
    for size in [1, 1000, 70_000, 8 * 1024 * 1024] {
        let mut insert = words("HMSET");
        insert.push(format!("tensor{size}").into_bytes());
        for field in ["0_size", "0_type", "0_id", "0_buffer"] {
            insert.push(field.as_bytes().to_vec());
            // Every byte there is, line ends included.
            insert.push((0..size).map(|nth: usize| (nth % 251) as u8).collect());
        }
        wire.send(std::slice::from_ref(&insert))?;
        ensure!(wire.next()? == Value::Okay);
        let Value::Array(found) = wire.call(&format!("HGETALL tensor{size}"))? else {
            bail!("fields of {size} bytes did not come back as an array");
        };
        let sent: Vec<Value> = insert.drain(2..).map(Value::BulkString).collect();
        // Fields have no order.
        let pairs = |fields: &[Value]| {
            let mut pairs: Vec<Vec<Value>> = fields.chunks(2).map(<[Value]>::to_vec).collect();
            pairs.sort_by_key(|pair| format!("{:?}", pair.first()));
            pairs
        };
        ensure!(
            pairs(&found) == pairs(&sent),
            "fields of {size} bytes came back otherwise, {} of them",
            found.len()
        );
    }
    Ok(())
}

/// Scenario: One Redis command names keys of a hundred slots.
fn many_slots(world: &World) -> Result<()> {
    const KEYS: usize = 200;
    let mut wire = Wire::open(&world.router()?)?;
    let with = |name: &str, value: bool| {
        let mut command = words(name);
        for nth in 0..KEYS {
            command.push(format!("many{nth}").into_bytes());
            if value {
                command.push(nth.to_string().into_bytes());
            }
        }
        command
    };
    wire.send(&[
        with("MSET", true),
        with("MGET", false),
        with("EXISTS", false),
        with("UNLINK", false),
        with("TOUCH", false),
    ])?;
    ensure!(wire.next()? == Value::Okay);
    let values: Vec<Value> = (0..KEYS).map(|nth| text(&nth.to_string())).collect();
    ensure!(
        wire.next()? == Value::Array(values),
        "values in another order than their keys"
    );
    for expected in [KEYS as i64, KEYS as i64, 0] {
        ensure!(wire.next()? == Value::Int(expected));
    }
    ensure!(matches!(wire.call("SUNION a b")?, Value::ServerError(error) if error.code() == "CROSSSLOT"));
    Ok(())
}

/// Scenario: Two Redis clients change the same key, one of them in a transaction that watches it.
fn transactions(world: &World) -> Result<()> {
    let (mut one, mut other) = (Wire::open(&world.router()?)?, Wire::open(&world.router()?)?);
    let queued = Value::SimpleString("QUEUED".to_owned());
    one.must("SET {w}a 1", &Value::Okay)?;
    for (meddles, expected) in [(true, Value::Nil), (false, Value::Array(vec![Value::Okay]))] {
        one.must("WATCH {w}a {w}b", &Value::Okay)?;
        if meddles {
            other.must("SET {w}b 5", &Value::Okay)?;
        }
        one.must("MULTI", &Value::Okay)?;
        one.must("SET {w}a 2", &queued)?;
        one.must("EXEC", &expected)?;
    }
    one.must("MULTI", &Value::Okay)?;
    one.must("GET {w}a", &queued)?;
    ensure!(matches!(one.call("GET elsewhere")?, Value::ServerError(error) if error.code() == "CROSSSLOT"));
    ensure!(matches!(one.call("EXEC")?, Value::ServerError(error) if error.code() == "EXECABORT"));
    one.must("GET {w}a", &text("2"))
}

/// Scenario: Redis clients listen to channels, patterns and sharded channels.
fn channels(world: &World) -> Result<()> {
    let count = Value::Int;
    let (mut listener, mut speaker) = (Wire::open(&world.router()?)?, Wire::open(&world.router()?)?);
    listener.must(
        "SUBSCRIBE a",
        &Value::Array(vec![text("subscribe"), text("a"), count(1)]),
    )?;
    listener.must(
        "PSUBSCRIBE b*",
        &Value::Array(vec![text("psubscribe"), text("b*"), count(2)]),
    )?;
    ensure!(matches!(listener.call("GET x")?, Value::ServerError(_)));
    listener.must("PING", &Value::Array(vec![text("pong"), text("")]))?;
    speaker.call("PUBLISH a 1")?;
    speaker.call("PUBLISH bb 2")?;
    ensure!(listener.next()? == Value::Array(vec![text("message"), text("a"), text("1")]));
    ensure!(listener.next()? == Value::Array(vec![text("pmessage"), text("b*"), text("bb"), text("2")]));
    listener.must(
        "UNSUBSCRIBE",
        &Value::Array(vec![text("unsubscribe"), text("a"), count(1)]),
    )?;
    listener.must(
        "PUNSUBSCRIBE b*",
        &Value::Array(vec![text("punsubscribe"), text("b*"), count(0)]),
    )?;
    listener.must("GET x", &Value::Nil)?;
    listener.must(
        "UNSUBSCRIBE",
        &Value::Array(vec![text("unsubscribe"), Value::Nil, count(0)]),
    )
}

/// Scenario: A Redis client requests 1 GB at once and reads slowly: others are served meanwhile.
fn slow_reader(world: &World) -> Result<()> {
    const SIZE: usize = 1_000_000;
    let mut slow = Wire::open(&world.router()?)?;
    let mut set = words("SET large");
    set.push(vec![b'x'; SIZE]);
    slow.send(&[set])?;
    ensure!(slow.next()? == Value::Okay);
    slow.send(&vec![words("GET large"); 1000])?;
    let mut other = Wire::open(&world.router()?)?;
    for nth in 0..1000 {
        other.must("SET small 1", &Value::Okay)?;
        ensure!(
            matches!(slow.next()?, Value::BulkString(value) if value.len() == SIZE),
            "value {nth}"
        );
    }
    Ok(())
}

/// Scenario: A Redis client logs in with a user of its own, and may do what that user may.
fn logins(world: &World) -> Result<()> {
    let mut wire = Wire::open(&world.router()?)?;
    // The router sends this to every node.
    wire.must("ACL SETUSER reader on >secret ~open:* +@read +ping", &Value::Okay)?;
    wire.must("SET open:a 1", &Value::Okay)?;
    ensure!(matches!(wire.call("AUTH reader wrong")?, Value::ServerError(error) if error.code() == "WRONGPASS"));
    wire.must("AUTH reader secret", &Value::Okay)?;
    wire.must("GET open:a", &text("1"))?;
    for refused in ["GET closed", "SET open:a 2"] {
        let found = wire.call(refused)?;
        ensure!(
            matches!(&found, Value::ServerError(error) if error.code() == "NOPERM"),
            "{refused}: {found:?}"
        );
    }
    wire.must("RESET", &Value::SimpleString("RESET".to_owned()))?;
    wire.must("ACL DELUSER reader", &Value::Int(1))
}

/// Scenario: A Redis client listens to what happens to keys, on every master.
fn notifications(world: &World) -> Result<()> {
    const KEYS: usize = 12;
    let (mut listener, mut writer) = (Wire::open(&world.router()?)?, Wire::open(&world.router()?)?);
    writer.must("CONFIG SET notify-keyspace-events KEA", &Value::Okay)?;
    listener.call("PSUBSCRIBE __keyspace@0__:watched*")?;
    for nth in 0..KEYS {
        writer.must(&format!("SET watched{nth} 1"), &Value::Okay)?;
    }
    let mut received = std::collections::BTreeSet::new();
    for _ in 0..KEYS {
        received.insert(format!("{:?}", listener.next()?));
    }
    ensure!(received.len() == KEYS, "{received:?}");
    writer.must("CONFIG SET notify-keyspace-events ", &Value::Okay)
}

/// Scenario: A client that is blocked on a Redis queue disconnects: the next element stays for another client.
fn leaves(world: &World) -> Result<()> {
    let mut writer = Wire::open(&world.router()?)?;
    for nth in 0..5 {
        let mut waiting = Wire::open(&world.router()?)?;
        waiting.send(&[words(&format!("BLPOP left{nth} 0"))])?;
        let master = world.master(&format!("left{nth}"))?;
        let mut server = Wire::open(&master.address)?;
        let mut waits = |count: u32| {
            let info_text = format!("{:?}", server.call("INFO clients")?);
            Ok(info_text.contains(&format!("blocked_clients:{count}\\r")))
        };
        world.until("a client that waits", || waits(1))?;
        drop(waiting);
        world.until("its end", || waits(0))?;
        writer.must(&format!("RPUSH left{nth} job"), &Value::Int(1))?;
        writer.must(&format!("LLEN left{nth}"), &Value::Int(1))?;
    }
    Ok(())
}

/// Scenario: A browser is directed to the Redis port: only its own connection is closed.
fn browser(world: &World) -> Result<()> {
    let mut writer = Wire::open(&world.router()?)?;
    for _ in 0..20 {
        let mut browser = Wire::open(&world.router()?)?;
        browser.raw(b"POST / HTTP/1.1\r\nHost: redis\r\n\r\nSET stolen 1\r\n")?;
        ensure!(browser.next().is_err(), "a browser was answered");
        ensure!(
            matches!(writer.call("INCR counted")?, Value::Int(_)),
            "another client was disturbed"
        );
    }
    writer.must("EXISTS stolen", &Value::Int(0))
}
