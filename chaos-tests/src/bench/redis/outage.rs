//! For how long no write is accepted when masters are lost.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{sleep, spawn};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use quorate_api::clock::Clock;
use quorate_api::rest::StatusView;
use rustix::process::{Pid, Signal, kill_process};

use crate::bench::{Figure, Unit};
use crate::lab::{Lab, Server};

/// Keys that are written in turn: some in every shard.
const KEYS: u32 = 12;
/// Before a fault.
const WARM: Duration = Duration::from_millis(500);
/// Until the lab must be whole again.
const WHOLE_MAX: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a frozen master stays so.
const FROZEN: Duration = Duration::from_secs(4);

/// What happens to masters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// This many are killed at once.
    Kill(usize),
    /// One is stopped, and goes on later.
    Freeze,
}

impl Fault {
    const fn name(self) -> &'static str {
        match self {
            Self::Kill(1) => "one of three masters killed",
            Self::Kill(2) => "two of three masters killed",
            Self::Kill(_) => "three of three masters killed",
            Self::Freeze => "one of three masters frozen",
        }
    }

    const fn most_ms(self) -> f64 {
        match self {
            Self::Kill(1) => 300.0,
            Self::Kill(_) => 1500.0,
            Self::Freeze => 2000.0,
        }
    }
}

/// The longest time without an accepted write through the router, for each of `rounds` faults.
///
/// # Errors
/// If a client gets an error, or the cluster does not become whole again.
pub fn outages(lab: &Lab, fault: Fault, rounds: usize, progress: impl Fn(&str)) -> Result<Option<Figure>> {
    let mut samples = Vec::new();
    for round in 1..=rounds {
        let masters = whole(lab)?;
        let address = lab.info()?.routers.first().and_then(|router| router.redis.clone());
        let address = address.context("the lab has no Redis")?;
        let stop = Arc::new(AtomicBool::new(false));
        let writers: Vec<_> = (0..KEYS)
            .map(|key| {
                let (address, stop) = (address.clone(), stop.clone());
                spawn(move || write(&address, key, &stop))
            })
            .collect();
        sleep(WARM);
        let count = if let Fault::Kill(count) = fault { count } else { 1 };
        let hit: Vec<&Server> = masters.iter().take(count).collect();
        for master in &hit {
            let how = if fault == Fault::Freeze {
                Signal::STOP
            } else {
                Signal::KILL
            };
            signal(master, how)?;
        }
        sleep(FROZEN);
        if fault == Fault::Freeze {
            // Its agent has replaced and killed it by now.
            hit.iter().for_each(|master| drop(signal(master, Signal::CONT)));
        }
        stop.store(true, Ordering::Relaxed);
        let mut longest = Duration::ZERO;
        for writer in writers {
            longest = longest.max(writer.join().map_err(|_| anyhow!("a writer panicked"))??);
        }
        progress(&format!(
            "  {round}/{rounds} {}: {longest:.1?} without a write",
            fault.name()
        ));
        samples.push(longest.as_secs_f64() * 1000.0);
    }
    whole(lab)?;
    Ok(Figure::of(
        fault.name(),
        Unit::Milliseconds,
        samples,
        &[("p99", fault.most_ms())],
    ))
}

/// Writes one key again and again; the longest time from one confirmation to the next.
fn write(address: &str, key: u32, stop: &AtomicBool) -> Result<Duration> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(WHOLE_MAX))?;
    let mut replies = BufReader::new(stream.try_clone()?);
    let (mut stream, mut longest, mut last) = (stream, Duration::ZERO, Clock.now());
    while !stop.load(Ordering::Relaxed) {
        stream.write_all(format!("SET outage{key} 1\r\n").as_bytes())?;
        let mut reply = String::new();
        replies.read_line(&mut reply)?;
        if reply != "+OK\r\n" {
            bail!("a write was answered: {reply}");
        }
        let now = Clock.now();
        longest = longest.max(now.since(last));
        last = now;
        // Twelve writers are no load.
        sleep(Duration::from_millis(1));
    }
    Ok(longest)
}

fn signal(server: &Server, signal: Signal) -> Result<()> {
    let pid = server.pid.and_then(Pid::from_raw).context("it does not run")?;
    Ok(kill_process(pid, signal)?)
}

/// The masters, once every one serves and has a replica.
fn whole(lab: &Lab) -> Result<Vec<Server>> {
    for _ in 0..WHOLE_MAX.as_millis() / POLL_INTERVAL.as_millis() {
        let status: StatusView = serde_json::from_slice(&lab.run(&["--json", "status"])?.stdout)?;
        let shards = status.redis.iter().flat_map(|redis| &redis.shards);
        let full: Vec<&str> = shards
            .filter(|shard| shard.serves && !shard.replicas.is_empty())
            .filter_map(|shard| shard.master.as_deref())
            .collect();
        if full.len() == 3 {
            let servers = lab.info()?.redis;
            return Ok(servers
                .into_iter()
                .filter(|server| full.contains(&server.address.as_str()))
                .collect());
        }
        sleep(POLL_INTERVAL);
    }
    bail!("the Redis Cluster is not whole after {WHOLE_MAX:?}")
}
