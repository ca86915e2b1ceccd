//! `lab demo`: kills a primary under load and checks that no acknowledged write is lost.
//!
//! [`writers`] write through the router as any application would and record each outcome; [`account`] reads all rows
//! back from the new primary and compares. If Redis is installed, one of its masters is killed too ([`redis`]), and if
//! SeaweedFS is, one of its volume servers ([`seaweedfs`]). With `--model`, the demo shows the inference [`platform`]
//! instead.

mod account;
mod bucket;
mod inference;
mod platform;
mod redis;
mod seaweedfs;
mod writers;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::LocalBoxFuture;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Opts};
use quorate_api::rest::{NodeStateView, PhaseView, StatusView};
use quorate_output::Progress;
use quorate_output::status::print as print_status;
use quorate_output::{Console, Exit, Problem};
use rustix::process::Signal;
use tokio::process::Child;
use tokio::time::{Instant, sleep, timeout};

use super::UpOptions;
use super::dir::LabDir;
use super::inventory::Inventory;
use super::spec::{EngineOptions, RestartDelay};
use super::up::{self, Until};
use super::{accounts, database, down, process, redis as lab_redis, show};
use account::FailoverReport;
use writers::Writers;

/// Concurrent writers, as in the acceptance tests.
const WRITERS: u32 = 4;
/// How long the writers run before the kill.
const BEFORE_KILL: Duration = Duration::from_secs(3);
/// How long the writers continue after the recovery.
const AFTER_RECOVERY: Duration = Duration::from_secs(2);
/// The longest write outage before the demo fails.
const RECOVERY_MAX: Duration = Duration::from_secs(30);
/// How long the old primary may take to come back as a replica.
const REJOIN_MAX: Duration = Duration::from_secs(30);
/// How often the status is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The options of `lab demo`.
#[derive(Debug, Clone, clap::Args)]
pub struct DemoOptions {
    /// Tear everything down at the end; ends with 0 only if nothing was lost
    #[arg(long)]
    once: bool,
    /// Show the inference platform with this Triton model directory, which needs a samples.json; repeat it to roll out further versions
    #[arg(long, value_name = "DIR")]
    model: Vec<PathBuf>,
    /// Finally deploy this version, which must fail its checks and be rolled back
    #[arg(long, value_name = "DIR", requires = "model")]
    broken_model: Option<PathBuf>,
}

/// Shows a failover; in `dir` if one is named, else in a temporary folder that is deleted afterwards.
pub fn demo(console: Console, dir: Option<&Path>, options: DemoOptions) -> LocalBoxFuture<'_, anyhow::Result<Exit>> {
    Box::pin(async move {
        let temporary = dir.is_none();
        let path = dir.map_or_else(
            || std::env::temp_dir().join(format!("quorate-demo-{}", accounts::random_id())),
            Path::to_path_buf,
        );
        let dir = LabDir::at(&path)?;
        let outcome = match options.model.first() {
            Some(first) => Box::pin(platform::perform(console, &dir, first, &options)).await,
            None => perform(console, &dir, &options).await,
        };
        down::stop(&dir).await?;
        // A failed demo keeps its logs.
        if temporary && outcome.is_ok() {
            down::purge(&dir)?;
        }
        outcome
    })
}

async fn perform(console: Console, dir: &LabDir, options: &DemoOptions) -> anyhow::Result<Exit> {
    let servers = if lab_redis::check(redis::SERVERS, None).is_ok() {
        redis::SERVERS
    } else {
        0
    };
    let volume_servers = seaweedfs::volume_servers(console, dir)?;
    let cluster = if servers > 0 { ", a Redis Cluster" } else { "" };
    let store = if volume_servers > 0 { ", SeaweedFS" } else { "" };
    console.remark(format_args!(
        "starting three supervisors, three MariaDB servers with their agents{cluster}{store} and a router in {} (10 to 60 s)",
        dir.path().display()
    ));
    let up = UpOptions {
        redis: servers,
        seaweedfs: volume_servers,
        ..lab_options()
    };
    let runner = up::start(console, dir, &up, Until::ProcessExits).await?;
    let failovers = async {
        let account = show_failover(console, dir).await?;
        let keys = redis::show_failover(console, dir).await?;
        // Boxed to keep this future small.
        let objects = Box::pin(seaweedfs::show_failover(console, dir)).await?;
        anyhow::Ok((account, keys, objects))
    };
    let (account, keys, objects) = tokio::select! {
        accounts = failovers => accounts?,
        signal = quorate_output::interrupted() => {
            signal?;
            return Ok(Exit::Failure);
        }
    };
    report(console, dir, &account, keys.as_ref(), objects.as_ref()).await?;
    if !options.once {
        stay(console, dir, runner).await?;
    }
    let no_key_lost = keys.is_none_or(|keys| keys.lost == 0);
    let no_object_lost = objects.is_none_or(|objects| objects.lost == 0);
    Ok(if account.lost.is_empty() && no_key_lost && no_object_lost {
        Exit::Ok
    } else {
        Exit::Failure
    })
}

/// A lab with MariaDB alone.
fn lab_options() -> UpOptions {
    UpOptions {
        base_port: None,
        cluster: Vec::new(),
        mariadb: 3,
        redis: 0,
        redis_tls: false,
        seaweedfs: 0,
        seaweedfs_tls: false,
        encrypt_content: false,
        registry: false,
        triton: 0,
        engines: EngineOptions::default(),
        backup: super::options::BackupOptions::default(),
        routers: 1,
        restart_delay: RestartDelay::After(Duration::from_secs(1)),
        raft_profile: quorate_supervisor::config::RaftProfile::default(),
        timeout: Duration::from_secs(180),
    }
}

/// Kills the primary under write load, waits for the recovery, and verifies the writes.
async fn show_failover(console: Console, dir: &LabDir) -> anyhow::Result<FailoverReport> {
    let inventory = Inventory::require(dir)?;
    let opts = database::writing(&inventory)?;
    let status = ready(&inventory).await?;
    if !console.json {
        print_status(console, &status);
    }
    prepare(&opts).await?;
    let mut progress = Progress::new(console);
    progress.stage(format_args!("{WRITERS} writers insert rows through the router"));
    let writers = Writers::start(&opts, WRITERS);
    sleep(BEFORE_KILL).await;

    let (victim, pid) = primary(dir, &status).await?;
    progress.milestone(format_args!(
        "{} writes acknowledged; now killing the primary {victim} (mariadbd, pid {pid}) with SIGKILL",
        writers.acknowledged()
    ));
    let killed_at = Instant::now();
    if !process::signal(pid, dir, Signal::KILL) {
        return Err(Problem::new(format!("cannot kill {victim} (pid {pid})"), "run the demo again").into());
    }
    progress.stage("waiting for writes to flow again");
    let recovered = writers.flowing_after(killed_at, RECOVERY_MAX).await;
    if recovered {
        progress.stage("writes flow again");
        sleep(AFTER_RECOVERY).await;
    }
    let outcomes = writers.stop().await;
    progress.stage("reading everything back from the new primary");
    let account = FailoverReport::verify(&opts, victim, killed_at, outcomes).await;
    progress.done();
    let account = account?;
    if !recovered {
        let waiting = show::waiting(&inventory)
            .await
            .unwrap_or_else(|| "no supervisor answers".to_owned());
        return Err(Problem::new(
            format!(
                "no write was acknowledged within {} s after the kill ({waiting})",
                RECOVERY_MAX.as_secs()
            ),
            format!("the logs are in {}", dir.path().join("log").display()),
        )
        .into());
    }
    Ok(account)
}

/// Waits until every node is healthy, so that the failover starts from a complete cluster. After the timeout, returns
/// the status as it is.
async fn ready(inventory: &Inventory) -> anyhow::Result<StatusView> {
    let deadline = Instant::now() + REJOIN_MAX;
    loop {
        let status = show::status(inventory).await;
        let late = Instant::now() >= deadline;
        match status {
            Ok(view) if late || view.clusters.iter().all(is_fully_healthy) => return Ok(view),
            Err(error) if late => return Err(error),
            Ok(_) | Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

fn is_fully_healthy(cluster: &quorate_api::rest::ClusterStatus) -> bool {
    cluster.phase == PhaseView::Open
        && cluster.nodes.iter().all(|node| node.state == NodeStateView::Healthy)
        && cluster.ack_set.len() + 1 == cluster.nodes.len()
}

async fn prepare(opts: &Opts) -> anyhow::Result<()> {
    let work = async {
        let mut conn = Conn::new(opts.clone()).await?;
        conn.query_drop("CREATE DATABASE IF NOT EXISTS app").await?;
        conn.query_drop(
            "CREATE TABLE IF NOT EXISTS app.demo (id BIGINT UNSIGNED PRIMARY KEY, writer INT UNSIGNED NOT NULL, \
             at TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6)) ENGINE=InnoDB",
        )
        .await?;
        conn.query_drop("DELETE FROM app.demo").await?;
        conn.disconnect().await
    };
    timeout(RECOVERY_MAX, work)
        .await
        .context("creating the demo's table took too long")?
        .context("creating the demo's table")
}

async fn primary(dir: &LabDir, status: &StatusView) -> anyhow::Result<(String, u32)> {
    let inventory = Inventory::require(dir)?;
    let current = show::status(&inventory).await;
    let view = current.as_ref().unwrap_or(status);
    let victim = view.clusters.first().and_then(|cluster| cluster.primary.clone());
    let node = inventory
        .mariadb
        .into_iter()
        .find(|node| Some(&node.id) == victim.as_ref());
    node.and_then(|node| Some((node.id, node.pid?)))
        .ok_or_else(|| Problem::new("there is no primary to kill", "see `quorate explain`").into())
}

async fn report(
    console: Console,
    dir: &LabDir,
    account: &FailoverReport,
    keys: Option<&redis::FailoverReport>,
    objects: Option<&seaweedfs::FailoverReport>,
) -> anyhow::Result<()> {
    let inventory = Inventory::require(dir)?;
    let mut progress = Progress::new(console);
    progress.stage(format_args!("waiting for {} to come back as a replica", account.killed));
    let status = ready(&inventory).await;
    progress.done();
    let status = status?;
    let cluster = status.clusters.first();
    let primary = cluster.and_then(|cluster| cluster.primary.clone());
    let epoch = cluster.map(|cluster| cluster.epoch);
    if console.json {
        return console.document(&account.document(primary, epoch, keys, objects));
    }
    print_status(console, &status);
    console.line("");
    account.print(console);
    console.line(format_args!(
        "primary now:          {} (epoch {})",
        primary.as_deref().unwrap_or("none"),
        epoch.unwrap_or_default()
    ));
    if let Some(keys) = keys {
        keys.print(console);
    }
    if let Some(objects) = objects {
        objects.print(console);
    }
    Ok(())
}

async fn stay(console: Console, dir: &LabDir, runner: Child) -> anyhow::Result<()> {
    if !console.json {
        console.line("");
        show::print_addresses(console, dir, &Inventory::require(dir)?);
        console.remark("the lab stays up until Ctrl-C");
    }
    up::hold(dir, runner).await.map(|_| ())
}
