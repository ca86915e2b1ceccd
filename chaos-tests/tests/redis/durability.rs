//! `durability: replicated` on servers without agents or supervisors, so that only the router protects the writes.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::free_port;
use quorate_chaos::lab::binary;
use quorate_chaos::redis::call;
use quorate_chaos::signals::send_signal;
use quorate_chaos::standalone::{Connection, Masters, Router, until};
use quorate_chaos::workloads::{LedgerWorkload, Sink};
use quorate_router::Durability;
use rustix::process::{Pid, Signal};

use crate::{cases, world};

pub(crate) const CASES: &[cases::Alone] = &[
    ("replicated_writes_of_every_kind_wait_for_the_replica", every_kind),
    ("replicated_writes_survive_a_deposed_master", deposed_master),
    ("replicated_writes_follow_ask_to_the_importers_replica", migration),
];

const WAIT_MAX: Duration = Duration::from_secs(60);
const SETTINGS: [&str; 4] = ["--repl-diskless-sync-delay", "0", "--cluster-node-timeout", "600000"];
/// Stops a replica from applying the stream, while it still answers and keeps its link. It would otherwise need a slow network.
const STALL: &str = "CLIENT PAUSE 600000 WRITE";

/// Pipelines that end with a write, and its reply. None depends on another.
const WRITES: [(&[&str], &str); 12] = [
    (&["SET a 1"], "OK"),
    (&["GET b", "PING", "INCRBY zero 0"], "0"),
    (&["MULTI", "SET c 1", "EXEC"], "OK"),
    (&["WATCH d", "MULTI", "SET d 1", "EXEC"], "OK"),
    (&["EVAL return(redis.call('set',KEYS[1],1)) 1 e"], "OK"),
    (&["EVAL return(redis.call('set','f',1)) 0"], "OK"),
    (&["EVAL redis.call('set',KEYS[1],1)return{err='OWN'} 1 g"], "-OWN"),
    (&["MSET h 1 i 1"], "OK"),
    (&["FUNCTION FLUSH"], "OK"),
    (&["BLPOP queue 0"], "queue job"),
    (&["BLMOVE queue {queue}done LEFT LEFT 0"], "job"),
    (&["XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS stream >"], "stream "),
];

/// Starts a replica, and returns when it applies the stream and its master lists it.
fn replica_of(master: &str) -> Result<world::Alone> {
    let bus = free_port()?.to_string();
    let own = [
        "--bind",
        "127.0.0.1",
        "--cluster-enabled",
        "yes",
        "--cluster-port",
        &bus,
    ];
    let replica = world::Alone::start(&[&own[..], &SETTINGS].concat())?;
    until("a server", || Ok(call(&replica.address, "PING")? == "PONG"))?;
    let (id, own_id) = (call(master, "CLUSTER MYID")?, call(&replica.address, "CLUSTER MYID")?);
    call(
        master,
        &format!("CLUSTER MEET {} {bus}", replica.address.replace(':', " ")),
    )?;
    until("a replica", || {
        Ok(call(&replica.address, &format!("CLUSTER REPLICATE {id}"))? == "OK")
    })?;
    until("a known replica", || {
        Ok(call(master, &format!("CLUSTER REPLICAS {id}"))?.contains(&own_id))
    })?;
    until("a link", || Ok(call(&replica.address, "ROLE")?.contains(" connected ")))?;
    Ok(replica)
}

fn router(masters: &Masters, wait_ms: u64) -> Result<Router> {
    Router::start(&binary()?, &masters.addresses, |side| {
        (side.durability, side.wait_ms, side.cache_wait_ms) = (Durability::Replicated, wait_ms, 60_000);
    })
}

fn await_reply(router: &Router, command: &str, start: &str) -> Result<()> {
    until(command, || {
        let reply = router.open()?.call(command)?;
        ensure!(reply.starts_with(start), "{reply}");
        Ok(true)
    })
}

fn signal(server: &str, signal: Signal) -> Result<Pid> {
    let pid = Connection::open(server)?.field("INFO server", "process_id")?;
    let pid = Pid::from_raw(pid.parse()?).context("no pid")?;
    send_signal(pid, signal).map(|()| pid)
}

/// Sends all of [`WRITES`] at once. Each must fail with `error`, or else succeed.
fn write_all(router: &Router, error: Option<&str>) -> Result<()> {
    let mut clients = Vec::new();
    for (commands, _) in WRITES {
        let mut client = router.open()?;
        client.send(commands)?;
        clients.push(client);
    }
    for (mut client, (commands, success)) in clients.into_iter().zip(WRITES) {
        let reply = commands.iter().try_fold(String::new(), |_, _| client.reply())?;
        let is_expected = error.map_or_else(|| reply.starts_with(success), |error| reply.contains(error));
        ensure!(is_expected, "{commands:?}: `{reply}`, expected the error {error:?}");
    }
    Ok(())
}

/// Scenario: A Redis master has no replica, then a healthy, a stalled and a barred one. Only with the healthy one does a replicated
/// listener acknowledge commands, transactions, scripts, split commands and blocking pops.
fn every_kind() -> Result<()> {
    let masters = Masters::start(1, &SETTINGS)?;
    let (hasty, patient, mut master) = (router(&masters, 500)?, router(&masters, 60_000)?, masters.open(0)?);
    master.must("XGROUP CREATE stream g 0 MKSTREAM", "OK")?;
    for _ in 0..8 {
        master.call("RPUSH queue job job")?;
        master.call("XADD stream * f v")?;
    }
    await_reply(&hasty, "SET a 1", "-NOREPLICAS")?;
    let changes = master.field("INFO", "rdb_changes_since_last_save")?;
    write_all(&hasty, Some("NOREPLICAS master"))?;
    ensure!(
        master.field("INFO", "rdb_changes_since_last_save")? == changes,
        "a refused write was executed"
    );
    let mut client = hasty.open()?;
    client.must("LLEN queue", "16")?;
    client.must("PUBLISH news 1", "0")?;
    client.must("XREAD BLOCK 1 STREAMS stream $", "nil")?;
    Connection::open(&hasty.cache)?.must("INCR cached", "1")?;

    let mut waiting = patient.open()?;
    waiting.send(&["INCR n", "GET n"].repeat(100))?;
    let replica = replica_of(&masters.addresses[0])?;
    for nth in 2..202 {
        ensure!(waiting.reply()? == (nth / 2).to_string(), "the pipeline was reordered");
    }
    write_all(&patient, None)?;

    await_reply(&hasty, "SET a 1", "OK")?;
    call(&replica.address, STALL)?;
    write_all(&hasty, Some("-UNCERTAIN master"))?;
    waiting.send(&["INCR n"])?;
    until("the write", || Ok(master.call("GET n")? == "101"))?;
    call(&replica.address, "CLIENT UNPAUSE")?;
    ensure!(waiting.reply()? == "101");

    call(
        &replica.address,
        "CONFIG SET cluster-replica-no-failover yes replica-priority 65001",
    )?;
    await_reply(&hasty, "SET a 1", "-NOREPLICAS")
}

/// Scenario: The replica that lags most is promoted while its Redis master and the other replica run on. No replicated write is lost.
fn deposed_master() -> Result<()> {
    let masters = Masters::start(1, &SETTINGS)?;
    let master = &masters.addresses[0];
    let (lagging, other) = (replica_of(master)?, replica_of(master)?);
    let router = router(&masters, 500)?;
    let workload = LedgerWorkload::start(&Sink::lists(&router.store), 1, Duration::from_millis(1));
    workload.wait_for(20, WAIT_MAX)?;

    call(&lagging.address, STALL)?;
    await_reply(&router, "INCR unconfirmed", "-UNCERTAIN")?;
    call(&lagging.address, "CLUSTER FAILOVER TAKEOVER")?;
    call(&lagging.address, "CLIENT UNPAUSE")?;
    // In Redis 7.0, a replica that learns of the demotion before the promotion keeps following the old master.
    let id = call(&lagging.address, "CLUSTER MYID")?;
    until("a known new master", || {
        Ok(call(&other.address, &format!("CLUSTER REPLICATE {id}"))? == "OK")
    })?;
    until("two known replicas", || {
        Ok(call(&lagging.address, &format!("CLUSTER REPLICAS {id}"))?
            .matches(id.as_str())
            .count()
            == 2)
    })?;
    let follows = format!("slave {} connected", lagging.address.replace(':', " "));
    for server in [master, &other.address] {
        until("a replica of the new master", || {
            Ok(call(server, "ROLE")?.starts_with(&follows))
        })?;
    }
    workload.wait_for(20, WAIT_MAX)?;
    router.open()?.must("GET unconfirmed", "nil")?;

    // A silent replica could be promoted, and a dead one cannot.
    let frozen = signal(&other.address, Signal::STOP)?;
    await_reply(&router, "SET a 1", "-NOREPLICAS")?;
    send_signal(frozen, Signal::KILL)?;
    workload.wait_for(20, WAIT_MAX)?;
    let lost = workload.lost(WAIT_MAX)?;
    ensure!(lost.is_empty(), "{} acknowledged writes are lost", lost.len());

    // The ledger does notice a loss.
    call(&lagging.address, "LPOP ledger{a} 100000")?;
    ensure!(!workload.lost(WAIT_MAX)?.is_empty());
    Ok(())
}

/// Scenario: A replicated write is redirected during a slot migration. The target's replica must have it, not the source's.
fn migration() -> Result<()> {
    let masters = Masters::start(2, &SETTINGS)?;
    let (source, target) = (&masters.addresses[0], &masters.addresses[1]);
    let _of_source = replica_of(source)?;
    let (hasty, patient) = (router(&masters, 500)?, router(&masters, 60_000)?);
    await_reply(&hasty, "SET {b}old 1", "OK")?;
    hasty.open()?.must_fail("MSET {b}old 2 a 2", "UNCERTAIN")?;
    call(
        target,
        &format!("CLUSTER SETSLOT 3300 IMPORTING {}", call(source, "CLUSTER MYID")?),
    )?;
    call(
        source,
        &format!("CLUSTER SETSLOT 3300 MIGRATING {}", call(target, "CLUSTER MYID")?),
    )?;
    await_reply(&hasty, "INCR b", &format!("-NOREPLICAS master {target}"))?;

    let mut waiting = patient.open()?;
    waiting.send(&["INCR b", "GET b"].repeat(50))?;
    let replica = replica_of(target)?;
    for nth in 2..102 {
        ensure!(waiting.reply()? == (nth / 2).to_string(), "the pipeline was reordered");
    }
    ensure!(call(&replica.address, "DBSIZE")? == "1");
    await_reply(&hasty, "SET b 1", "OK")?;
    call(&replica.address, STALL)?;
    hasty
        .open()?
        .must_fail("SET b 2", &format!("UNCERTAIN master {target}"))?;
    waiting.must("SET {b}old 3", "OK")?;
    hasty.open()?.must_fail("FLUSHALL", "UNCERTAIN")
}
