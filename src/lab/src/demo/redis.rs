//! The Redis failover: a master is killed while an application writes, and every key that a replica acknowledged is
//! read back.

use std::time::Duration;

use anyhow::Context as _;
use quorate_output::{Console, Problem, Progress};
use quorate_redis::{Application, Client};
use rustix::process::Signal;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::{AFTER_RECOVERY, RECOVERY_MAX};
use crate::dir::LabDir;
use crate::inventory::Inventory;
use crate::{process, show};

/// Servers: three masters with a replica each.
pub(super) const SERVERS: u16 = 6;
/// How long the application writes before the kill.
const BEFORE_KILL: Duration = Duration::from_secs(1);
/// The request timeout; longer than the router waits for a new master.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for a replica's acknowledgement, in milliseconds.
const CONFIRM_MAX_MS: u32 = 1000;
/// Pause after each write.
const PAUSE: Duration = Duration::from_millis(1);

/// The outcome of all writes.
#[derive(Debug, Serialize)]
pub(super) struct FailoverReport {
    killed: String,
    write_gap_ms: u128,
    acknowledged: usize,
    pub(super) lost: usize,
    errors: usize,
}

#[derive(Debug, Default)]
struct Written {
    /// Keys that a replica has too.
    confirmed: Vec<u64>,
    errors: usize,
    /// Longest time that a write took.
    gap: Duration,
}

/// Kills the first master under load; none if the lab has no Redis.
pub(super) async fn show_failover(console: Console, dir: &LabDir) -> anyhow::Result<Option<FailoverReport>> {
    let inventory = Inventory::require(dir)?;
    let Some(address) = inventory.routers.first().and_then(|router| router.redis.clone()) else {
        return Ok(None);
    };
    let connected = Client::default().application(&address, REQUEST_TIMEOUT).await;
    let mut application = connected.context("connecting to Redis through the router")?;
    let (victim, pid) = master(&inventory).await?;
    let mut progress = Progress::new(console);
    progress.stage("an application writes to Redis through the router");
    let begun = Instant::now();
    let mut writer = application.clone();
    let writing = write(&mut writer, begun + BEFORE_KILL + AFTER_RECOVERY);
    let killing = async {
        sleep(BEFORE_KILL).await;
        progress.milestone(format_args!(
            "now killing the Redis master {victim} (pid {pid}) with SIGKILL"
        ));
        process::signal(pid, dir, Signal::KILL)
    };
    let (written, killed) = tokio::join!(writing, killing);
    if !killed {
        return Err(Problem::new(format!("cannot kill {victim} (pid {pid})"), "run the demo again").into());
    }
    let mut lost = 0;
    for key in &written.confirmed {
        let stored = application.read(&name(*key)).await.context("reading the keys back")?;
        lost += usize::from(stored != Some(*key));
    }
    progress.done();
    Ok(Some(FailoverReport {
        killed: victim,
        write_gap_ms: written.gap.as_millis(),
        acknowledged: written.confirmed.len(),
        lost,
        errors: written.errors,
    }))
}

/// The first master, as the supervisors see it, and its process.
async fn master(inventory: &Inventory) -> anyhow::Result<(String, u32)> {
    let status = show::status(inventory).await?;
    let shards = status.redis.iter().flat_map(|cluster| &cluster.shards);
    let mut masters = shards.filter_map(|shard| shard.master.as_ref());
    let server = masters.find_map(|master| inventory.redis.iter().find(|server| server.address == *master));
    server
        .and_then(|server| Some((server.id.clone(), server.pid?)))
        .ok_or_else(|| Problem::new("there is no Redis master to kill", "see `quorate status`").into())
}

fn name(key: u64) -> String {
    format!("demo:{key}")
}

async fn write(application: &mut Application, until: Instant) -> Written {
    let mut written = Written::default();
    let mut last = Instant::now();
    for key in 0.. {
        // On a busy machine the failover can outlast `until` before any write is confirmed.
        let overtime = if written.confirmed.is_empty() {
            RECOVERY_MAX
        } else {
            Duration::ZERO
        };
        if Instant::now() >= until + overtime {
            break;
        }
        if application.write(&name(key), key).await.is_err() {
            written.errors += 1;
            continue;
        }
        written.gap = written.gap.max(last.elapsed());
        let replicas = application.replicas(CONFIRM_MAX_MS).await;
        // A key without a replica's acknowledgement may be lost with the master.
        if replicas.is_ok_and(|replicas| replicas > 0) {
            written.confirmed.push(key);
        }
        last = Instant::now();
        sleep(PAUSE).await;
    }
    written
}

impl FailoverReport {
    /// Prints the result as one line.
    pub(super) fn print(&self, console: Console) {
        console.line(format_args!(
            "Redis:                killed {}, write gap {} ms, {} writes confirmed, {} lost, {} errors",
            self.killed, self.write_gap_ms, self.acknowledged, self.lost, self.errors
        ));
    }
}
