//! `lab up`: prepares the folder, starts the runner and returns when the tier is open for writes.

use std::process::Stdio;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::LocalBoxFuture;
use quorate_api::rest::{ClusterSummary, Health};
use quorate_output::Progress;
use quorate_output::interrupted;
use quorate_output::{Console, Exit, Problem};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::Instant;

use super::dir::LabDir;
use super::inventory::Inventory;
use super::options::UpOptions;
use super::restore::Restore;
use super::seaweedfs::{self};
use super::spec::LabSpec;
use super::{backup, create, database, down, form, logs, platform, show};

/// How often the startup is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout of one probe through the router.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long SeaweedFS may take to accept writes once its filers listen.
const SEAWEEDFS_TIMEOUT: Duration = Duration::from_secs(60);
/// Lines of a log shown when the lab does not come up.
const TAIL_LINES: usize = 15;

/// How long a lab stays up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// Until this process ends.
    ProcessExits,
    /// Until `lab down`.
    Stopped,
    /// Until `lab down`, or until this process's standard input is closed.
    StdinCloses,
}

/// Starts the lab in `dir`. With `Until::ProcessExits`, then waits until the lab is stopped.
pub fn up<'a>(
    console: Console,
    dir: &'a LabDir,
    options: &'a UpOptions,
    until: Until,
) -> LocalBoxFuture<'a, anyhow::Result<Exit>> {
    Box::pin(async move {
        let runner = start(console, dir, options, until).await?;
        if console.json {
            console.document(&Inventory::require(dir)?)?;
        } else {
            show::print(console, dir).await?;
        }
        if until != Until::ProcessExits {
            return Ok(Exit::Ok);
        }
        if !console.json {
            console.remark("the lab stays up until Ctrl-C");
        }
        hold(dir, runner).await
    })
}

/// Waits for Ctrl-C or the runner's exit, then stops the lab.
pub(crate) async fn hold(dir: &LabDir, mut runner: Child) -> anyhow::Result<Exit> {
    // The runner exits when its stdin closes, and `Child::wait` would close it.
    let _attached = runner.stdin.take();
    let exit = tokio::select! {
        signal = interrupted() => {
            signal?;
            Exit::Ok
        }
        _ = runner.wait() => Exit::Failure,
    };
    down::stop(dir).await?;
    match exit {
        Exit::Ok => Ok(exit),
        _ => Err(Problem::new("the lab's runner ended", format!("see {}", dir.log("runner").display())).into()),
    }
}

/// Starts the lab and waits until it is open for writes; on failure everything is taken down again.
pub(crate) async fn start(console: Console, dir: &LabDir, options: &UpOptions, until: Until) -> anyhow::Result<Child> {
    if let Some(inventory) = Inventory::load(dir)?
        && inventory.is_live(dir)
    {
        return Err(Problem::usage(
            format!("a lab is up in `{}` already", dir.path().display()),
            "check it with `quorate lab status`, stop it with `quorate lab down`, or use another folder: --dir DIR",
        )
        .into());
    }
    let mut progress = Progress::new(console);
    // Processes left by an earlier runner would hold the ports.
    down::stop(dir).await?;
    let restore = Box::pin(Restore::open(&options.backup)).await?;
    let options = &restore
        .as_ref()
        .map_or_else(|| Ok(options.clone()), |restore| restore.complete(options))?;
    let spec = Box::pin(create::create(dir, options, restore.as_ref(), &mut progress)).await?;
    progress.stage("starting the processes");
    let mut runner = spawn_runner(dir, until)?;
    let limit = options.timeout;
    let opening = Box::pin(async {
        open(dir, &spec, &mut runner, limit, &mut progress).await?;
        backup::start_worker(dir, &spec)?;
        if let Some(restore) = &restore {
            restore.finish(console, dir, &mut progress).await?;
        }
        platform::open(dir, &spec, limit, &mut progress).await?;
        backup::first_backup(dir, &spec, limit, &mut progress).await
    });
    let opened = tokio::select! {
        opened = opening => opened,
        signal = interrupted() => signal.and_then(|()| Err(Problem::new("interrupted", "").into())),
    };
    progress.done();
    if let Err(error) = opened {
        print_log_tails(console, dir, &spec);
        down::stop(dir).await?;
        return Err(error);
    }
    Ok(runner)
}

fn spawn_runner(dir: &LabDir, until: Until) -> anyhow::Result<Child> {
    let program = std::env::current_exe().context("finding this program's own file")?;
    let log = std::fs::OpenOptions::new()
        .create(true)
        .append(true)
        .open(dir.log("runner"))
        .context("opening the runner's log")?;
    let mut command = Command::new(program);
    // Keep this order: `lab down` recognises a runner by these four arguments.
    command.args(["lab", "run", "--dir"]).arg(dir.path());
    if until != Until::Stopped {
        command.arg("--attached");
    }
    command
        .current_dir(dir.path())
        .stdin(match until {
            Until::ProcessExits => Stdio::piped(),
            Until::Stopped => Stdio::null(),
            Until::StdinCloses => Stdio::inherit(),
        })
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
        .context("starting the lab's runner")
}

async fn open(
    dir: &LabDir,
    spec: &LabSpec,
    runner: &mut Child,
    limit: Duration,
    progress: &mut Progress,
) -> anyhow::Result<()> {
    let deadline = Instant::now() + limit;
    let mut has_formed = spec.redis == 0;
    while Instant::now() < deadline {
        if let Some(status) = runner.try_wait().context("waiting for the lab's runner")? {
            return Err(Problem::new(
                format!("the lab's runner ended: {status}"),
                format!("see {}", dir.log("runner").display()),
            )
            .into());
        }
        if let Some(inventory) = Inventory::load(dir)? {
            progress.stage(stage(&inventory).await);
            // Redis need not wait for MariaDB, whose replicas can take long to copy.
            if !has_formed && all_vote(&inventory).await {
                progress.stage("forming the Redis Cluster");
                form::form(dir, &inventory).await?;
                has_formed = true;
            }
            // In existing data, `app` may have a password that the lab does not know.
            let accounts = &inventory.accounts;
            let account = if spec.origin.is_some() {
                &accounts.admin
            } else {
                &accounts.app
            };
            if has_formed
                && database::are_writable(&inventory, account, PROBE_TIMEOUT).await
                && all_vote(&inventory).await
                && routers_listen(&inventory).await
            {
                if inventory.seaweedfs.is_some() {
                    progress.stage("waiting for SeaweedFS");
                    seaweedfs::prepare(dir, &inventory).await?;
                    await_seaweedfs(&inventory, spec, progress).await;
                }
                return Ok(());
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let last_stage = anyhow::anyhow!("the last stage was: {}", progress.current());
    Err(Problem::new(
        format!(
            "the tier did not open for writes, with all its supervisors, within {} s",
            limit.as_secs()
        ),
        format!(
            "the last lines of the logs are above; the whole logs are in {}; a slow machine may need --timeout",
            dir.path().join("log").display()
        ),
    )
    .because(last_stage)
    .into())
}

/// The filers listen before the masters have a leader and the supervisors have observed a gateway. If SeaweedFS
/// remains unavailable, the lab stays up so that it can be repaired.
async fn await_seaweedfs(inventory: &Inventory, spec: &LabSpec, progress: &Progress) {
    let deadline = Instant::now() + SEAWEEDFS_TIMEOUT;
    while Instant::now() < deadline {
        let clusters = show::status(inventory).await.map(|view| view.seaweedfs);
        let states = clusters.iter().flatten().map(|it| ClusterSummary::from(it).state);
        if states.filter(|state| *state != Health::Unavailable).count() >= spec.seaweedfs_clusters().len() {
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    progress.milestone(format_args!(
        "warning: SeaweedFS is still unavailable after {} s; see `quorate doctor`",
        SEAWEEDFS_TIMEOUT.as_secs()
    ));
}

/// Two supervisors open the tier. Until the third has joined, the loss of one of them ends the quorum.
async fn all_vote(inventory: &Inventory) -> bool {
    show::status(inventory).await.is_ok_and(|view| {
        let voters = view.supervisors().iter().filter(|supervisor| supervisor.role.votes());
        view.has_quorum() && voters.count() == inventory.supervisors.len()
    })
}

async fn routers_listen(inventory: &Inventory) -> bool {
    for listener in inventory.routers.iter().flat_map(|router| &router.listeners) {
        if TcpStream::connect(&listener.address).await.is_err() {
            return false;
        }
    }
    true
}

async fn stage(inventory: &Inventory) -> String {
    // Filers are started only once MariaDB is open.
    let is_filer = |id: &str| {
        inventory
            .seaweedfs
            .iter()
            .flat_map(|it| &it.filers)
            .any(|filer| filer.id == id)
    };
    if let Some(id) = inventory.missing().into_iter().find(|id| !is_filer(id)) {
        return format!("starting {id}; if this lasts, its log shows why");
    }
    let servers = inventory.mariadb.iter().filter(|node| node.pid.is_some()).count();
    let wanted = inventory.mariadb.len();
    if inventory.mariadb.iter().any(|node| !node.datadir.exists()) {
        return "initialising the data directories".to_owned();
    }
    if servers < wanted {
        return format!("starting MariaDB: {servers} of {wanted} run");
    }
    show::waiting(inventory)
        .await
        .unwrap_or_else(|| "waiting for the supervisors to elect a leader".to_owned())
}

/// Prints the last lines of every log.
fn print_log_tails(console: Console, dir: &LabDir, spec: &LabSpec) {
    let processes = spec.processes().into_iter().map(|(id, _)| id);
    let mut files = vec![dir.log("runner")];
    files.extend(processes.map(|id| dir.log(&id)));
    files.extend(spec.node_ports().into_iter().map(|it| dir.server_log(&it.id)));
    for file in files {
        let lines = logs::tail(&file, TAIL_LINES);
        if !lines.is_empty() {
            console.remark(format_args!("--- {}", file.display()));
            lines.into_iter().for_each(|line| console.remark(line));
        }
    }
}
