//! Connection state that the router cannot provide must not be pretended.

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Connection, Masters, Router};

use crate::cases::Alone;

pub(crate) const CASES: &[Alone] = &[
    ("a_refused_select_blocks_data_commands", refused_select),
    ("a_subscriber_is_disconnected_after_a_gap", subscription_gap),
];

/// Scenario: A Redis client ignores a refused `SELECT 1`, as `redis-cli -n 1 flushdb` does. Database 0 is untouched.
fn refused_select() -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |side| side.cache_wait_ms = 600_000)?;
    for (address, recover, recovered) in [(&router.store, "SELECT 0", "OK"), (&router.cache, "RESET", "RESET")] {
        let mut client = Connection::open(address)?;
        client.must("SET a kept", "OK")?;
        client.must_fail("SELECT 1", "ERR DB index")?;
        for command in [
            "FLUSHDB",
            "FLUSHALL",
            "GET a",
            "DEL a b",
            "SCAN 0",
            "KEYS *",
            "DBSIZE",
            "BLPOP b 0",
            "WATCH a",
            "EVAL redis.call('flushdb') 0",
        ] {
            client.must_fail(command, "ERR the last SELECT")?;
        }
        client.must("MULTI", "OK")?;
        client.must_fail("DEL a", "ERR the last SELECT")?;
        client.must_fail("EXEC", "EXECABORT")?;
        client.must("PING", "PONG")?;
        client.must("PUBLISH news 1", "0")?;
        client.must(recover, recovered)?;
        client.must("GET a", "kept")?;
        client.must("MULTI", "OK")?;
        client.must_fail("SELECT 1", "ERR DB index")?;
        client.must_fail("EXEC", "EXECABORT")?;
        client.must_fail("FLUSHDB", "ERR the last SELECT")?;
    }
    Ok(())
}

/// Scenario: A Redis node closes the router's Pub/Sub connections, as in a restart. The subscribers are disconnected so that they catch up.
fn subscription_gap() -> Result<()> {
    let masters = Masters::start(1, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let (mut master, mut former) = (masters.open(0)?, router.open()?);
    former.must("SUBSCRIBE a", "subscribe a 1")?;
    former.must("UNSUBSCRIBE", "unsubscribe a 0")?;
    master.call("CLIENT KILL TYPE normal")?;
    for command in ["subscribe a", "psubscribe a*", "ssubscribe a", "psubscribe __keyspace*"] {
        let mut subscriber = router.open()?;
        subscriber.must(command, &format!("{command} 1"))?;
        master.call("CLIENT KILL TYPE pubsub")?;
        let end = subscriber.reply().map_err(|error| error.to_string());
        ensure!(end == Err("the connection is closed".to_owned()), "{command}: {end:?}");
    }
    ensure!(router.metric("redis_subscriptions_lost_total")? == 4);
    former.must("SUBSCRIBE a", "subscribe a 1")
}
