//! Commands that concern all masters or a busy one. Most of these faults were found by `make compat-redis`.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Masters, Router, until};

use crate::Case;
use crate::world::World;

pub(crate) const CASES: &[Case] = &[
    ("rare_commands_work_as_at_one_server", rare),
    ("what_is_all_or_nothing_is_not_split", whole),
    ("channels_of_several_masters_are_counted_together", counts),
    ("the_first_command_reaches_all_masters", first),
];

/// Scenario: A client requests the number of keys from a router that has just started, while one master is slow to
/// respond: all masters are counted.
fn first(_: &World) -> Result<()> {
    let masters = Masters::start(2, &[])?;
    masters.open(0)?.must("SET b 1", "OK")?;
    masters.open(1)?.must("SET a 1", "OK")?;
    // The router's first poll waits for it.
    masters.open(1)?.must("CLIENT PAUSE 1500", "OK")?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    ensure!(router.keys_at_start == 2, "{} keys were counted", router.keys_at_start);
    Ok(())
}

/// Scenario: `MSETNX` over two masters, and an `MSET` that lacks a value, are refused and set nothing.
fn whole(_: &World) -> Result<()> {
    let masters = Masters::start(2, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let mut client = router.open()?;
    client.must("SET b old", "OK")?;
    client.must_fail("MSETNX a 1 b 2", "CROSSSLOT")?;
    client.must_fail("MSET a 1 b", "ERR")?;
    client.must("EXISTS a", "0")?;
    client.must("MSETNX {a}1 1 {a}2 2", "1")
}

/// Scenario: A client listens to sharded channels of two masters. Each confirmation counts all of them, as one server would.
fn counts(_: &World) -> Result<()> {
    let masters = Masters::start(2, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let mut client = router.open()?;
    for (command, reply) in [
        ("SSUBSCRIBE a", "ssubscribe a 1"),
        ("SSUBSCRIBE b", "ssubscribe b 2"),
        ("SUBSCRIBE c", "subscribe c 1"),
        ("PSUBSCRIBE __keyspace*", "psubscribe __keyspace* 2"),
        ("SUNSUBSCRIBE a", "sunsubscribe a 1"),
        ("SUNSUBSCRIBE", "sunsubscribe b 0"),
        ("SUNSUBSCRIBE", "sunsubscribe nil 0"),
    ] {
        client.must(command, reply)?;
    }
    Ok(())
}

/// Scenario: Through the router endless Redis functions and scripts are killed, flushed scripts are gone, a deleted stream ends its readers' wait, and `RANDOMKEY` finds the keys of all masters.
fn rare(_: &World) -> Result<()> {
    let masters = Masters::start(2, &["--busy-reply-threshold", "10"])?;
    let router = Router::start(&binary()?, &masters.addresses, |_| {})?;
    let (mut client, mut other, mut master) = (router.open()?, router.open()?, masters.open(0)?);

    client.must("MSET a 1 b 1", "OK")?;
    let keys: Result<BTreeSet<String>> = (0..64).map(|_| client.call("RANDOMKEY")).collect();
    ensure!(keys?.len() == 2, "one master's key never comes");

    let digest = client.call("SCRIPT LOAD return(1)")?;
    client.must("SCRIPT FLUSH", "OK")?;
    client.must_fail(&format!("EVALSHA {digest} 0"), "NOSCRIPT")?;

    let library = "#!lua\tname=l\nredis.register_function('spin',function()while(true)do\tend\tend)";
    client.must(&format!("FUNCTION LOAD {library}"), "l")?;
    other.send(&["FCALL spin 1 b"])?;
    until("a busy master", || Ok(master.call("PING")?.starts_with("-BUSY")))?;
    ensure!(client.call("FUNCTION STATS")?.starts_with("running_script name spin"));
    client.must("FUNCTION KILL", "OK")?;
    ensure!(other.reply()?.contains("killed"));

    other.send(&["EVAL while(true)do\tend 1 b"])?;
    until("a busy master", || Ok(master.call("PING")?.starts_with("-BUSY")))?;
    client.must("SCRIPT KILL", "OK")?;
    ensure!(other.reply()?.contains("killed"));

    client.must("XGROUP CREATE {b}s g $ MKSTREAM", "OK")?;
    other.send(&["XREADGROUP GROUP g c BLOCK 0 STREAMS {b}s >"])?;
    until("a blocked client", || {
        Ok(master.field("INFO clients", "blocked_clients")? == "1")
    })?;
    client.must("DEL {b}s", "1")?;
    let reply = other.reply()?;
    // Later versions have another error for it, which the router never took for a failover.
    let is_7_0 = master.field("INFO server", "redis_version")?.starts_with("7.0.");
    ensure!(
        reply.starts_with(if is_7_0 { "-UNBLOCKED" } else { "-NOGROUP" }),
        "{reply}"
    );
    Ok(())
}
