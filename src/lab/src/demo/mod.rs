//! `lab demo`: kills a primary under load and checks that no acknowledged write is lost.
//!
//! `writers` write through the router as any application would and record each outcome; `account` reads all rows
//! back from the new primary and compares. If Redis is installed, one of its masters is killed too (`redis`), and if
//! SeaweedFS is, one of its volume servers (`seaweedfs`). With `--model`, the demo shows the inference `platform`
//! instead. The output fits one `screen` and ends with the `summary`; `--verbose` or a failure adds the details.

mod account;
mod bucket;
mod inference;
mod load;
mod platform;
mod redis;
mod screen;
mod seaweedfs;
mod summary;
mod writers;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::LocalBoxFuture;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Opts};
use quorate_api::rest::{Health, NodeStateView, PhaseView, StatusView};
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
use screen::Screen;
use writers::Writers;

/// Concurrent writers, as in the acceptance tests.
const WRITERS: u32 = 4;
/// How long the writers run before the kill.
const BEFORE_KILL: Duration = Duration::from_secs(3);
/// How long the writers continue after the recovery.
const AFTER_RECOVERY: Duration = Duration::from_secs(2);
/// The longest write outage before the demo fails.
const RECOVERY_MAX: Duration = Duration::from_secs(30);
/// How long the killed servers may take to rejoin.
const REJOIN_MAX: Duration = Duration::from_secs(30);
/// How often the status is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The options of `lab demo`.
#[derive(Debug, Clone, clap::Args)]
pub struct DemoOptions {
    /// Tear everything down at the end; ends with 0 only if nothing was lost
    #[arg(long)]
    once: bool,
    /// Print every stage, the status before and after, and all of the lab's addresses
    #[arg(long)]
    verbose: bool,
    /// Show the inference platform with this Triton model directory, which needs a samples.json; repeat it to roll out further versions
    #[arg(long, value_name = "DIR")]
    model: Vec<PathBuf>,
    /// Finally deploy this version, which must fail its checks and be rolled back
    #[arg(long, value_name = "DIR", requires = "model")]
    broken_model: Option<PathBuf>,
}

/// How a demo ended, unless with an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Passed,
    Failed,
    Interrupted,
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
        let screen = Screen {
            console,
            verbose: options.verbose,
        };
        let verdict = match options.model.first() {
            Some(first) => Box::pin(platform::perform(screen, &dir, first, &options)).await,
            None => Box::pin(perform(screen, &dir, &options)).await,
        };
        down::stop(&dir).await?;
        // A failed demo keeps its logs.
        let logs = dir.path().join("log");
        if matches!(verdict, Ok(Verdict::Passed | Verdict::Interrupted)) {
            if temporary {
                down::purge(&dir)?;
            }
        } else if !console.json && logs.exists() {
            console.remark(format_args!("the demo failed; its logs are in {}", logs.display()));
        }
        Ok(if verdict? == Verdict::Passed {
            Exit::Ok
        } else {
            Exit::Failure
        })
    })
}

async fn perform(screen: Screen, dir: &LabDir, options: &DemoOptions) -> anyhow::Result<Verdict> {
    let servers = if lab_redis::check(redis::SERVERS, None).is_ok() {
        redis::SERVERS
    } else {
        0
    };
    let volume_servers = seaweedfs::volume_servers(screen.console, dir)?;
    let cluster = if servers > 0 { ", a Redis Cluster" } else { "" };
    let store = if volume_servers > 0 { ", SeaweedFS" } else { "" };
    screen.detail(format_args!(
        "starting three supervisors, three MariaDB servers with their agents{cluster}{store} and a router in {} (10 to 60 s)",
        dir.path().display()
    ));
    let up = UpOptions {
        redis: servers,
        seaweedfs: volume_servers,
        ..lab_options()
    };
    screen.step("starting the lab (10 to 60 s)").done();
    let runner = up::start(screen.stages(), dir, &up, Until::ProcessExits).await?;
    let failovers = async {
        let account = show_failover(screen, dir).await?;
        // Boxed to keep this future small.
        let keys = Box::pin(redis::show_failover(screen, dir)).await?;
        let objects = Box::pin(seaweedfs::show_failover(screen, dir)).await?;
        report(screen, dir, &account, keys.as_ref(), objects.as_ref()).await
    };
    conclude(screen, dir, options, runner, Box::pin(failovers)).await
}

/// Runs `failovers` unless the user interrupts them, then keeps the lab up if that is wanted.
async fn conclude(
    screen: Screen,
    dir: &LabDir,
    options: &DemoOptions,
    runner: Child,
    failovers: LocalBoxFuture<'_, anyhow::Result<Verdict>>,
) -> anyhow::Result<Verdict> {
    let verdict = tokio::select! {
        verdict = failovers => verdict,
        signal = quorate_output::interrupted() => return signal.map(|()| Verdict::Interrupted),
    };
    if verdict.is_err() {
        screen.status_after_error(dir).await;
    } else if !options.once {
        stay(screen, dir, runner).await?;
    }
    verdict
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
async fn show_failover(screen: Screen, dir: &LabDir) -> anyhow::Result<FailoverReport> {
    let inventory = Inventory::require(dir)?;
    let opts = database::writing(&inventory)?;
    let status = ready(&inventory).await?;
    if screen.verbose && !screen.console.json {
        print_status(screen.console, &status);
    }
    let mut progress = screen.step("MariaDB: killing the primary under load");
    prepare(&opts).await?;
    progress.stage(format_args!("{WRITERS} writers insert rows through the router"));
    let writers = Writers::start(&opts, WRITERS);
    sleep(BEFORE_KILL).await;

    let (victim, pid) = primary(dir, &status).await?;
    screen.milestone(
        &mut progress,
        format_args!(
            "{} writes acknowledged; now killing the primary {victim} (mariadbd, pid {pid}) with SIGKILL",
            writers.acknowledged()
        ),
    );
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
            Ok(view) if late || is_complete(&view) => return Ok(view),
            Err(error) if late => return Err(error),
            Ok(_) | Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

fn is_complete(status: &StatusView) -> bool {
    let redis = status.redis.iter().flat_map(|cluster| &cluster.members);
    let mut servers = redis.chain(status.seaweedfs.iter().flat_map(|cluster| &cluster.members));
    status.summarize().state != Health::Unavailable
        && status.clusters.iter().all(is_fully_healthy)
        && servers.all(|server| server.state == NodeStateView::Healthy)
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
    screen: Screen,
    dir: &LabDir,
    account: &FailoverReport,
    keys: Option<&redis::FailoverReport>,
    objects: Option<&seaweedfs::FailoverReport>,
) -> anyhow::Result<Verdict> {
    let (console, inventory) = (screen.console, Inventory::require(dir)?);
    let progress = screen.step("waiting for the killed servers to rejoin");
    let status = ready(&inventory).await;
    progress.done();
    let status = status?;
    let cluster = status.clusters.first();
    let primary = cluster.and_then(|cluster| cluster.primary.clone());
    let epoch = cluster.map(|cluster| cluster.epoch);
    let mut rows = vec![account.row()];
    rows.extend(keys.map(redis::FailoverReport::row));
    rows.extend(objects.map(seaweedfs::FailoverReport::row));
    let has_passed = rows.iter().all(|row| row.lost == 0);
    let verdict = if has_passed { Verdict::Passed } else { Verdict::Failed };
    if console.json {
        console.document(&account.document(primary, epoch, keys, objects))?;
        return Ok(verdict);
    }
    if screen.verbose || !has_passed {
        print_status(console, &status);
        console.line("");
        account.print(console);
        console.line(format_args!(
            "primary now:          {} (epoch {})",
            primary.as_deref().unwrap_or("none"),
            epoch.unwrap_or_default()
        ));
    }
    console.line(summary::page(console, &rows, &status));
    Ok(verdict)
}

async fn stay(screen: Screen, dir: &LabDir, runner: Child) -> anyhow::Result<()> {
    let console = screen.console;
    if !console.json {
        let inventory = Inventory::require(dir)?;
        if screen.verbose {
            console.line("");
            show::print_addresses(console, dir, &inventory);
        } else if let Some(api) = inventory.apis().first() {
            console.line(format_args!("status page: {api}/"));
            console.line(format_args!("its token:   {}", inventory.token_file.display()));
            console.line(format_args!(
                "addresses:   quorate --lab {} lab status",
                dir.path().display()
            ));
        }
        console.remark("the lab stays up until Ctrl-C");
    }
    up::hold(dir, runner).await.map(|_| ())
}
