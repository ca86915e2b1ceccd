//! The steps of `restore --new-tier`, which a lab uses too.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use quorate_agent::Config as AgentConfig;
use quorate_api::client::Client;
use quorate_api::rest::{ErrorCode, JobView, RestoreRequest};
use quorate_backup::mariadb::archive::{self, Target};
use quorate_backup::mariadb::restore::{Source, Workspace, into_directory};
use quorate_backup::repository::{Kind, Lineage};
use quorate_backup::{inspect, new_tier, rfc3339};
use serde::Serialize;
use serde_json::json;

use super::RestoreOptions;
use crate::cli::backup::local::with_progress;
use crate::cli::backup::submit::submit;
use crate::config::read_checked;
use crate::output::{Console, Exit, Problem, Progress};

/// How long step 3 waits for a worker that is still starting.
const WORKER_WAIT_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(200);

/// The result of step 2.
#[derive(Debug, Serialize)]
pub(crate) struct Seeded {
    lineage: String,
    cluster: String,
    time: String,
    gtid: String,
    datadir: PathBuf,
    notes: Vec<String>,
}

impl Seeded {
    pub(crate) fn lines(&self) -> Vec<String> {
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

/// Runs step 1 or 2, or their dry run. They need no tier.
pub(super) async fn prepare(console: Console, options: &RestoreOptions) -> anyhow::Result<Exit> {
    let agent = options
        .step
        .agent_config
        .as_deref()
        .map(read_checked::<AgentConfig>)
        .transpose()?;
    if let Some(agent) = agent.as_ref().filter(|agent| has_data(agent)) {
        let what = format!(
            "node {} has data in `{}`; nothing was restored",
            agent.node,
            datadir(agent).display()
        );
        if options.step.if_empty {
            return print(console, &json!({"restored": false}), &[what]);
        }
        let remedy = "if an earlier run has restored it, start the tier. Otherwise stop all agents and supervisors, move their data away, and repeat";
        return Err(Problem::new(what, remedy).exiting(Exit::Refused).into());
    }
    let repository = options.source.open().await?;
    let repository = repository.ok_or_else(|| {
        Problem::usage(
            "--new-tier needs the repository",
            "give --repository and --key, or --config",
        )
    })?;
    if options.to_gtid.is_some() && options.lineage.is_none() && repository.lineages().await?.len() > 1 {
        let what = "the repository has several lineages, and the same GTID can occur in each";
        return Err(Problem::usage(what, "add --lineage; see `quorate backup list`").into());
    }
    let lineage = new_tier::source(&repository, options.lineage.as_deref(), options.to_time).await?;
    let target = options.to_time.map_or(Target::Latest, Target::Time);
    let target = options.to_gtid.map_or(target, Target::Gtid);
    if options.submit.dry_run {
        let lines = Box::pin(dry_run(&lineage, options, target)).await?;
        return print(console, &json!({"lineage": lineage.id(), "plan": lines}), &lines);
    }
    if let Some(into) = &options.step.files_to {
        let files = new_tier::files(&lineage, options.to_time, into, options.overwrite).await?;
        let lines = Vec::from_iter(files.iter().map(|path| path.display().to_string()));
        return print(console, &json!({"lineage": lineage.id(), "files": files}), &lines);
    }
    let agent = agent.ok_or_else(|| {
        Problem::usage(
            "--new-tier needs a step",
            "first --files-to DIR, then --agent-config FILE on one MariaDB node, and --finish once the tier is up. \
             `quorate lab up --restore` does all three on this machine",
        )
    })?;
    let cluster = inspect::mariadb_cluster(&lineage, options.cluster.as_deref()).await?;
    let mut display = Progress::new(console);
    let seeded = seed_node(&lineage, &cluster, target, &agent, &mut display).await?;
    display.done();
    let to_time = match target {
        Target::Latest => String::new(),
        Target::Time(time) => format!(" --to-time {}", rfc3339(time)),
        Target::Gtid(_) => format!(" --to-time {}", seeded.time),
    };
    let mut lines = seeded.lines();
    lines.push(format!(
        "start the tier, then run: quorate restore --new-tier --finish --lineage {}{to_time}",
        lineage.id()
    ));
    print(console, &seeded, &lines)
}

async fn dry_run(lineage: &Lineage, options: &RestoreOptions, target: Target) -> anyhow::Result<Vec<String>> {
    let (mut lines, progress) = (
        vec![format!("lineage {}", lineage.id())],
        quorate_backup::Progress::default(),
    );
    for (kind, cluster) in new_tier::check(lineage, options.to_time).await? {
        let time = if kind == Kind::Mariadb {
            if options.cluster.as_ref().is_some_and(|only| *only != cluster) {
                continue;
            }
            let plan = archive::plan(lineage, &cluster, target, &std::env::temp_dir(), &progress).await?;
            for segment in &plan.segments {
                lineage.check(&segment.file, &progress).await?;
            }
            plan.target.time
        } else {
            lineage.latest(kind, &cluster, options.to_time).await?.time
        };
        lines.push(format!("would restore {kind}/{cluster} as of {}", rfc3339(time)));
    }
    Ok(lines)
}

fn print(console: Console, document: &impl Serialize, lines: &[String]) -> anyhow::Result<Exit> {
    if console.json {
        console.document(document)?;
    } else {
        lines.iter().for_each(|line| console.line(line));
    }
    Ok(Exit::Ok)
}

fn datadir(agent: &AgentConfig) -> PathBuf {
    agent.server.home.join("data")
}

pub(crate) fn has_data(agent: &AgentConfig) -> bool {
    datadir(agent)
        .read_dir()
        .is_ok_and(|mut entries| entries.next().is_some())
}

/// Replays a cluster's backup, and makes the result this node's data directory. It appears only once it is complete.
pub(crate) async fn seed_node(
    lineage: &Lineage,
    cluster: &str,
    target: Target,
    agent: &AgentConfig,
    display: &mut Progress,
) -> anyhow::Result<Seeded> {
    let scratch = agent.server.home.join("quorate-restore");
    let _lock =
        claim(&agent.server.home, &scratch).with_context(|| format!("cannot prepare `{}`", scratch.display()))?;
    let seeded = with_progress(display, async |progress| {
        let plan = archive::plan_unchecked(lineage, cluster, target, &scratch, progress).await?;
        let (point, replayed) = (plan.target, scratch.join("data"));
        let workspace = Workspace {
            directory: scratch.clone(),
            include: agent.server.include.clone(),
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
}

/// Locks out a second restore, and removes what an interrupted one has left.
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

/// Gives a tier that has just started time to connect its worker. The request that follows reports what is still wrong.
pub(super) async fn wait_for_worker(client: &Client) {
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

/// Runs step 3. Returns no job if it was completed before.
pub(crate) async fn finish(
    console: Console,
    client: &Client,
    request: &RestoreRequest,
) -> anyhow::Result<Option<JobView>> {
    wait_for_worker(client).await;
    Ok(submit(console, client, "/v1/restore", request, true).await?.job)
}
