//! The Redis failover: a master is killed while applications write, and every key that a replica acknowledged is
//! read back.

use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::{join_all, try_join_all};
use quorate_output::Problem;
use quorate_redis::{Application, Client};
use rustix::process::Signal;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::load::Load;
use super::screen::Screen;
use super::summary::Row;
use super::{RECOVERY_MAX, WRITERS};
use crate::dir::LabDir;
use crate::inventory::Inventory;
use crate::{accounts, process, show};

/// Servers: three masters with a replica each.
pub(super) const SERVERS: u16 = 6;
/// Confirmed writes before the kill, and again after it. A third of them go to the killed master's slots.
const WRITES_MIN: usize = 500;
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
    /// Accepted by a master, but not confirmed by its replica.
    #[serde(skip)]
    unconfirmed: usize,
}

/// One writer's keys.
#[derive(Debug, Default)]
struct Written {
    /// Random, so that a key of an earlier run cannot stand in for a lost one.
    prefix: String,
    /// Keys that a replica has too.
    confirmed: Vec<u64>,
    unconfirmed: usize,
    errors: usize,
    /// Longest time that a write took.
    gap: Duration,
}

/// Kills the first master under load; none if the lab has no Redis.
pub(super) async fn show_failover(screen: Screen, dir: &LabDir) -> anyhow::Result<Option<FailoverReport>> {
    let inventory = Inventory::require(dir)?;
    let Some(address) = inventory.routers.first().and_then(|router| router.redis.clone()) else {
        return Ok(None);
    };
    let mut progress = screen.step("Redis: killing a master under load");
    let client = Client::default();
    let connected = try_join_all((0..WRITERS).map(|_| client.application(&address, REQUEST_TIMEOUT))).await;
    let mut applications = connected.context("connecting to Redis through the router")?;
    let load = Load::new(WRITES_MIN);
    let writing = async { Ok(join_all(applications.iter_mut().map(|it| write(it, &load))).await) };
    let killing = async {
        load.warm_up().await;
        let (victim, pid) = master(&inventory).await?;
        let text = format!("now killing the Redis master {victim} (pid {pid}) with SIGKILL");
        screen.milestone(&mut progress, text);
        if !process::signal(pid, dir, Signal::KILL) {
            return Err(Problem::new(format!("cannot kill {victim} (pid {pid})"), "run the demo again").into());
        }
        load.killed();
        anyhow::Ok(victim)
    };
    let (written, killed) = tokio::try_join!(writing, killing)?;
    if !load.has_recovered() {
        let limit = RECOVERY_MAX.as_secs();
        let problem = format!("Redis confirmed no write within {limit} s after {killed} was killed");
        return Err(Problem::new(problem, format!("the logs are in {}", dir.path().join("log").display())).into());
    }
    progress.stage("reading every key back");
    let reading = applications.iter_mut().zip(&written);
    let lost = try_join_all(reading.map(|(application, keys)| count_lost(application, keys))).await?;
    progress.done();
    Ok(Some(FailoverReport {
        killed,
        write_gap_ms: written.iter().map(|it| it.gap.as_millis()).max().unwrap_or_default(),
        acknowledged: written.iter().map(|it| it.confirmed.len()).sum(),
        lost: lost.into_iter().sum(),
        errors: written.iter().map(|it| it.errors).sum(),
        unconfirmed: written.iter().map(|it| it.unconfirmed).sum(),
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

impl Written {
    fn name(&self, key: u64) -> String {
        format!("demo:{}:{key}", self.prefix)
    }
}

async fn write(application: &mut Application, load: &Load) -> Written {
    let mut written = Written {
        prefix: accounts::random_id(),
        ..Written::default()
    };
    let mut last = Instant::now();
    for key in (0..u64::MAX).take_while(|_| !load.is_over()) {
        let sent = Instant::now();
        if application.write(&written.name(key), key).await.is_ok() {
            written.gap = written.gap.max(last.elapsed());
            // A key without a replica's acknowledgement may be lost with the master.
            if application
                .replicas(CONFIRM_MAX_MS)
                .await
                .is_ok_and(|replicas| replicas > 0)
            {
                written.confirmed.push(key);
                load.acknowledge(sent);
            } else {
                written.unconfirmed += 1;
            }
            last = Instant::now();
        } else {
            written.errors += 1;
        }
        sleep(PAUSE).await;
    }
    written
}

async fn count_lost(application: &mut Application, written: &Written) -> anyhow::Result<usize> {
    let mut lost = 0;
    for key in &written.confirmed {
        let stored = application.read(&written.name(*key)).await;
        lost += usize::from(stored.context("reading the keys back")? != Some(*key));
    }
    Ok(lost)
}

impl FailoverReport {
    /// The report as a row of the summary.
    pub(super) fn row(&self) -> Row {
        Row {
            engine: "Redis",
            killed: format!("master {}", self.killed),
            write_gap_ms: self.write_gap_ms,
            acknowledged: self.acknowledged,
            lost: self.lost,
            others: vec![
                (self.errors, "returned an error"),
                (self.unconfirmed, "not confirmed by a replica (WAIT)"),
            ],
        }
    }
}
