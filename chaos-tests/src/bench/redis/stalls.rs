//! Servers that are slow but alive: none may be replaced, and no client may get an error.

use std::collections::BTreeMap;
use std::hint::spin_loop;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{available_parallelism, scope, sleep};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use quorate_api::clock::Clock;

use crate::bench::{Figure, Unit};
use crate::lab::Lab;
use crate::standalone::{Connection, until};

/// One for each key: some in every shard.
const CLIENTS: u32 = 6;
/// Megabytes that the servers hold, so that a fork has something to write.
const BALLAST_MB: u32 = 60;
/// Lengths of stalls, in turn. Their number shares no factor with those of servers and kinds, so every combination comes.
const LENGTHS_MS: [u64; 7] = [1000, 150, 700, 300, 1000, 500, 850];
const KINDS: [Stall; 5] = [Stall::Lua, Stall::Sleep, Stall::Snapshot, Stall::Sleep, Stall::Rewrite];
/// Between stalls.
const PAUSE: Duration = Duration::from_millis(200);
/// Every core is busy during so many stalls, and then not for as many.
const BUSY_FOR: usize = 11;
/// Runs for `ARGV[1]` milliseconds.
const SPIN: &str = "local\tfunction\tnow()local\tt=redis.call('time')return\tt[1]*1000+t[2]/1000\tend\t\
                    local\tlast=now()+ARGV[1]\twhile\tnow()<last\tdo\tend\treturn'OK'";

#[derive(Debug, Clone, Copy)]
enum Stall {
    Lua,
    Sleep,
    Snapshot,
    Rewrite,
}

/// What one client has seen.
#[derive(Debug, Default)]
struct Seen {
    longest: Duration,
    errors: Vec<String>,
}

/// Stalls masters and replicas in turn for `time`, while clients count through the router.
///
/// # Errors
/// If a stall cannot be made.
pub fn stalls(lab: &Lab, time: Duration, progress: impl Fn(&str)) -> Result<Vec<Figure>> {
    let info = lab.info()?;
    let router = info.routers.first().and_then(|router| router.redis.clone());
    let router = router.context("the lab has no Redis")?;
    let servers: Vec<&str> = info.redis.iter().map(|server| server.address.as_str()).collect();
    let mut client = Connection::open(&router)?;
    let megabyte = "x".repeat(1_000_000);
    (0..BALLAST_MB).try_for_each(|nth| client.must(&format!("SET ballast{nth} {megabyte}"), "OK"))?;
    until("replicas that have everything", || {
        Ok(client.call("WAIT 1 1000")? == "1")
    })?;
    let done = AtomicBool::new(false);
    let (stalled, seen) = scope(|threads| {
        let (router, done) = (&router, &done);
        let clients: Vec<_> = (0..CLIENTS)
            .map(|key| threads.spawn(move || count(router, key, done)))
            .collect();
        let stalled = stall_all(&servers, time, &progress);
        done.store(true, Ordering::Relaxed);
        let seen = clients
            .into_iter()
            .map(|client| client.join().map_err(|_| anyhow!("a client panicked"))?);
        (stalled, seen.collect::<Result<Vec<Seen>>>())
    });
    let ((stalls, failovers), seen) = (stalled?, seen?);
    let errors: Vec<&String> = seen.iter().flat_map(|seen| &seen.errors).collect();
    errors
        .iter()
        .take(10)
        .for_each(|error| progress(&format!("  a client got: {error}")));
    let waits: Vec<Duration> = seen.iter().map(|seen| seen.longest).collect();
    let mut figures = Vec::new();
    for (name, number, targets) in [
        ("stalls: made", stalls, &[][..]),
        (
            "stalls: servers that changed role or process",
            failovers,
            &[("max", 0.0)],
        ),
        ("stalls: client errors", errors.len(), &[("max", 0.0)]),
    ] {
        let number = vec![f64::from(u32::try_from(number)?)];
        figures.extend(Figure::of(name, Unit::Count, number, targets));
    }
    figures.extend(Figure::of_gaps("stalls: longest wait of a client", &waits, &[]));
    Ok(figures)
}

/// Returns how many stalls were made, and how often a server was another one afterwards.
fn stall_all(servers: &[&str], time: Duration, progress: &impl Fn(&str)) -> Result<(usize, usize)> {
    let begun = Clock.now();
    let (mut before, mut made, mut failovers) = (identities(servers)?, 0, 0);
    let turns = servers
        .iter()
        .cycle()
        .zip(KINDS.iter().cycle())
        .zip(LENGTHS_MS.iter().cycle());
    for ((server, kind), length_ms) in turns.take_while(|_| Clock.now().since(begun) < time) {
        let busy = AtomicBool::new(made / BUSY_FOR % 2 == 1);
        let stalled = scope(|threads| {
            for _ in 0..available_parallelism().map_or(1, usize::from) {
                threads.spawn(|| {
                    while busy.load(Ordering::Relaxed) {
                        spin_loop();
                    }
                });
            }
            let stalled = stall(server, *kind, *length_ms);
            sleep(PAUSE);
            busy.store(false, Ordering::Relaxed);
            stalled
        });
        made += 1;
        let now = identities(servers)?;
        let changed = now
            .iter()
            .filter(|(server, now)| before.get(*server) != Some(now))
            .count();
        if changed > 0 {
            progress(&format!(
                "  {changed} servers changed after {kind:?} of {length_ms} ms at {server}"
            ));
        } else {
            // A server that is killed does not answer; that is counted above.
            stalled.with_context(|| format!("{kind:?} at {server}"))?;
        }
        (before, failovers) = (now, failovers + changed);
    }
    Ok((made, failovers))
}

fn stall(address: &str, kind: Stall, length_ms: u64) -> Result<()> {
    let mut server = Connection::open(address)?;
    let fork = match kind {
        Stall::Lua => return server.must(&format!("EVAL {SPIN} 0 {length_ms}"), "OK"),
        Stall::Sleep => return server.must(&format!("DEBUG SLEEP {length_ms}e-3"), "OK"),
        Stall::Snapshot => "BGSAVE SCHEDULE",
        Stall::Rewrite => "BGREWRITEAOF",
    };
    let reply = server.call(fork)?;
    ensure!(!reply.starts_with('-') || reply.contains("in progress"), "{reply}");
    sleep(Duration::from_millis(length_ms));
    Ok(())
}

/// Process and role of each server.
fn identities<'a>(servers: &[&'a str]) -> Result<BTreeMap<&'a str, [String; 2]>> {
    let mut all = BTreeMap::new();
    for address in servers {
        until("a server that answers", || {
            let mut server = Connection::open(address)?;
            let identity = [
                server.field("INFO server", "run_id")?,
                server.field("INFO replication", "role")?,
            ];
            all.insert(*address, identity);
            Ok(true)
        })?;
    }
    Ok(all)
}

/// Increments one key: a command that the router cannot repeat, so that no lost connection is hidden.
fn count(address: &str, key: u32, done: &AtomicBool) -> Result<Seen> {
    let (mut client, mut seen) = (Connection::open(address)?, Seen::default());
    let increment = format!("INCR stalled{key}");
    let mut last: u64 = client.call(&increment)?.parse()?;
    while !done.load(Ordering::Relaxed) {
        let sent = Clock.now();
        let reply = client.call(&increment)?;
        seen.longest = seen.longest.max(Clock.now().since(sent));
        let number = reply.parse().ok();
        if number != Some(last + 1) {
            seen.errors.push(format!("`{reply}` after {last}"));
        }
        last = number.unwrap_or(last);
        sleep(Duration::from_millis(5));
    }
    Ok(seen)
}
