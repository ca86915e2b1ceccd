//! The router's memory, with many idle clients and with one that reads slowly.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Resource, getrlimit, setrlimit};

use crate::bench::process::resident_kib;
use crate::bench::{Figure, Unit};
use crate::lab::Lab;
use crate::standalone::{Connection, Router};

const IDLE_CLIENTS: u32 = 10_000;
/// Clients that connect together.
const AT_ONCE: usize = 100;
/// 40 KB.
const IDLE_MOST_KIB: f64 = 39.0;
/// Together 1 GB.
const VALUES: usize = 1000;
const VALUE_BYTES: usize = 1_000_000;
/// After each value: at most 100 MB a second, far below what a server delivers.
const READ_PAUSE: Duration = Duration::from_millis(10);
/// The limit for "flat" memory use: the 32 values that the router requests before it knows their size, plus a margin.
const GROWTH_MOST_MIB: f64 = 48.0;

/// Both figures.
///
/// # Errors
/// If a client is not served.
pub fn memory(lab: &Lab) -> Result<Vec<Figure>> {
    let nodes: Vec<String> = lab.info()?.redis.into_iter().map(|server| server.address).collect();
    // A new router for each: memory that was used once is used again without showing.
    let start = || Router::start(lab.binary(), &nodes, |_| {});
    let growth = start().and_then(|router| slow_reader(&router.store, router.pid()))?;
    let idle = vec![start().and_then(|router| idle_kib(&router.store, router.pid(), IDLE_CLIENTS))?];
    let figures = [
        (
            "1 GB to a slow reader: router grows by",
            Unit::Mebibytes,
            growth,
            GROWTH_MOST_MIB,
        ),
        (
            "10,000 idle clients: memory of each",
            Unit::Kibibytes,
            idle,
            IDLE_MOST_KIB,
        ),
    ];
    let figure = |(name, unit, samples, most)| Figure::of(name, unit, samples, &[("max", most)]);
    Ok(figures.into_iter().filter_map(figure).collect())
}

/// Resident memory of the router `pid` for each of `count` clients that have written once and are idle, in KiB.
///
/// # Errors
/// If one of them is not served, before or afterwards.
pub fn idle_kib(address: &str, pid: i32, count: u32) -> Result<f64> {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit)?;
    let before = resident_kib(pid)?;
    let mut clients = Vec::new();
    for nth in 0..count {
        let mut client = Connection::open(address).with_context(|| format!("client {nth}; see `ulimit -Hn`"))?;
        client.send(&[&format!("SET idle{} 1", nth % 10)])?;
        clients.push(client);
        // Not one by one, which is slow on a busy machine; and no more than a listener's queue holds.
        if clients.len() % AT_ONCE == 0 || nth + 1 == count {
            let first = (clients.len() - 1) / AT_ONCE * AT_ONCE;
            all_reply(clients.get_mut(first..).unwrap_or_default(), "OK")?;
        }
    }
    let grown = grown_kib(pid, before)?;
    clients.iter_mut().try_for_each(|client| client.send(&["PING"]))?;
    all_reply(&mut clients, "PONG")?;
    Ok(grown / f64::from(count))
}

fn all_reply(clients: &mut [Connection], expected: &str) -> Result<()> {
    for client in clients {
        let reply = client.reply()?;
        ensure!(reply == expected, "a client received `{reply}`");
    }
    Ok(())
}

/// By how many MiB the router has grown, after each value that the client has read.
fn slow_reader(address: &str, pid: i32) -> Result<Vec<f64>> {
    let (mut slow, mut other) = (Connection::open(address)?, Connection::open(address)?);
    let before = resident_kib(pid)?;
    other.must(&format!("SET large {}", "x".repeat(VALUE_BYTES)), "OK")?;
    slow.send(&vec!["GET large"; VALUES])?;
    let mut growth = Vec::new();
    for nth in 0..VALUES {
        sleep(READ_PAUSE);
        other.must("SET small 1", "OK")?;
        growth.push(grown_kib(pid, before)? / 1024.0);
        ensure!(slow.reply()?.len() == VALUE_BYTES, "value {nth} is not whole");
    }
    other.must("DEL large", "1")?;
    Ok(growth)
}

fn grown_kib(pid: i32, before: u64) -> Result<f64> {
    Ok(f64::from(u32::try_from(resident_kib(pid)?.saturating_sub(before))?))
}
