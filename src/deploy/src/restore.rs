//! Fills a new tier from a backup: one MariaDB node before the tier starts, the other engines afterwards.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::LocalBoxFuture;
use quorate_agent::Config as AgentConfig;
use quorate_api::client::Client;
use quorate_api::rest::{ErrorCode, JobView, RestoreRequest};
use quorate_backup::mariadb::archive::{self, Target};
use quorate_backup::mariadb::restore::{Source, Workspace, into_directory};
use quorate_backup::repository::Lineage;
use quorate_backup::rfc3339;
use quorate_output::job::submit;
use quorate_output::{Console, Problem, Progress, interrupted};
use serde::Serialize;

const PROGRESS_EVERY: Duration = Duration::from_millis(200);
/// How long to wait for a backup worker that is still starting.
const WORKER_WAIT_MAX: Duration = Duration::from_secs(60);

const POLL: Duration = Duration::from_millis(200);

/// The result of restoring a cluster's first MariaDB node.
#[derive(Debug, Serialize)]
pub struct Seeded {
    lineage: String,
    cluster: String,
    /// The restored point in time, in RFC 3339.
    pub time: String,
    gtid: String,
    datadir: PathBuf,
    notes: Vec<String>,
}

impl Seeded {
    /// A summary, followed by the notes.
    pub fn lines(&self) -> Vec<String> {
        let Self {
            cluster, time, gtid, ..
        } = self;
        let summary = format!(
            "restored `{cluster}` as of {time} (GTID {gtid}) into {}",
            self.datadir.display()
        );
        [summary].into_iter().chain(self.notes.iter().cloned()).collect()
    }
}

/// The data directory of an agent's server.
pub fn datadir(agent: &AgentConfig) -> PathBuf {
    agent.server.home.join("data")
}

/// Whether that directory has any content.
pub fn has_data(agent: &AgentConfig) -> bool {
    datadir(agent)
        .read_dir()
        .is_ok_and(|mut entries| entries.next().is_some())
}

/// Replays a cluster's backup, and makes the result this node's data directory. It appears only once it is complete.
pub fn seed_node<'a>(
    lineage: &'a Lineage,
    cluster: &'a str,
    target: Target,
    agent: &'a AgentConfig,
    display: &'a mut Progress,
) -> LocalBoxFuture<'a, anyhow::Result<Seeded>> {
    Box::pin(async move {
        let scratch = agent.server.home.join("quorate-restore");
        let _lock =
            claim(&agent.server.home, &scratch).with_context(|| format!("cannot prepare `{}`", scratch.display()))?;
        let seeded = with_progress(display, async |progress| {
            let plan = archive::plan_unchecked(lineage, cluster, target, &scratch, progress).await?;
            let (point, replayed) = (plan.target, scratch.join("data"));
            let workspace = Workspace {
                directory: scratch.clone(),
                limit: None,
                buffer_pool_mib: agent.server.sizes.buffer_pool_mib,
                include: agent.server.include.clone(),
                settings: None,
            };
            let source = Source {
                lineage,
                plan: &plan,
                workspace: &workspace,
            };
            let outcome = Box::pin(into_directory(&source, &replayed, progress)).await?;
            progress.step("adopting the restored data directory");
            let adopted = Box::pin(quorate_agent::adopt_scratch_datadir(agent, &replayed)).await?;
            Ok(Seeded {
                lineage: lineage.id().to_owned(),
                cluster: cluster.to_owned(),
                time: rfc3339(point.time),
                gtid: point.gtid.to_string(),
                datadir: adopted.datadir,
                notes: [outcome.notes, adopted.notes].concat(),
            })
        })
        .await;
        if let Err(error) = std::fs::remove_dir_all(&scratch) {
            display.milestone(format_args!("warning: cannot remove `{}`: {error}", scratch.display()));
        }
        seeded
    })
}

/// Takes the lock that excludes a second restore, and removes the files of an interrupted one.
fn claim(home: &Path, scratch: &Path) -> anyhow::Result<std::fs::File> {
    std::fs::create_dir_all(home)?;
    let lock = std::fs::File::create(scratch.with_extension("lock"))?;
    lock.try_lock().context("another restore is running on this node")?;
    if scratch.exists() {
        std::fs::remove_dir_all(scratch)?;
    }
    std::fs::DirBuilder::new().mode(0o700).create(scratch)?;
    Ok(lock)
}

/// Gives a tier that has just started time to connect its worker. If that fails, the caller's next request reports the
/// error.
pub async fn wait_for_worker(client: &Client) {
    let is_final = |code| {
        matches!(
            code,
            ErrorCode::Unauthenticated | ErrorCode::Forbidden | ErrorCode::Unknown
        )
    };
    let connected = async {
        loop {
            match client.backup_status().await {
                Ok(status) if status.connected => return,
                Err(error) if error.code().is_some_and(is_final) => return,
                _ => tokio::time::sleep(POLL).await,
            }
        }
    };
    let _ = tokio::time::timeout(WORKER_WAIT_MAX, connected).await;
}

/// Restores the other engines once the tier is running. Returns no job if that was completed before.
pub async fn finish(console: Console, client: &Client, request: &RestoreRequest) -> anyhow::Result<Option<JobView>> {
    wait_for_worker(client).await;
    Ok(submit(console, client, "/v1/restore", request, true).await?.job)
}

/// Shows the steps of `work`. Ctrl-C drops it, which kills its scratch server and removes its files.
pub async fn with_progress<T>(
    display: &mut Progress,
    work: impl AsyncFnOnce(&quorate_backup::Progress) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let progress = quorate_backup::Progress::default();
    let (mut work, mut signal) = (Box::pin(work(&progress)), Box::pin(interrupted()));
    loop {
        tokio::select! {
            result = &mut work => return result,
            received = &mut signal => {
                received?;
                return Err(Problem::new("interrupted", "the command can be repeated").into());
            }
            () = tokio::time::sleep(PROGRESS_EVERY) => {}
        }
        let step = progress.state().step;
        if !step.is_empty() {
            display.stage(step);
        }
    }
}
