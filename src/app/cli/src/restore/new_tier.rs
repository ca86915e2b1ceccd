//! The steps of `restore --new-tier` that run before the tier starts.

use std::path::{Path, PathBuf};

use quorate_agent::Config as AgentConfig;
use quorate_backup::mariadb::archive::{self, Target};
use quorate_backup::repository::{Kind, Lineage};
use quorate_backup::{inspect, new_tier, rfc3339};
use quorate_deploy::config::read_checked;
use quorate_deploy::restore::{datadir, has_data, seed_node};
use quorate_deploy::secrets::revoked_later;
use quorate_output::{Console, Exit, Problem, Progress};
use serde::Serialize;
use serde_json::json;

use super::RestoreOptions;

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
        let revoked = Box::pin(revoked_secrets(console, &lineage, into, &files)).await?;
        return print(
            console,
            &json!({"lineage": lineage.id(), "files": files, "revoked_secrets": revoked}),
            &lines,
        );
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

/// Warns that the restored `files` have the secrets of their time, and returns those that a later backup has replaced.
async fn revoked_secrets(
    console: Console,
    lineage: &Lineage,
    into: &Path,
    files: &[PathBuf],
) -> anyhow::Result<Vec<String>> {
    if !files.iter().any(|it| it.starts_with(into.join("secrets"))) {
        return Ok(Vec::new());
    }
    let latest = tempfile::tempdir_in(into)?;
    // The newest backup may be damaged, and that may be why an older one is restored.
    let latest_files = new_tier::files(lineage, None, latest.path(), false)
        .await
        .unwrap_or_default();
    let revoked = revoked_later(into, latest.path(), &latest_files)?;
    console.remark(match revoked.join(" ") {
        names if names.is_empty() => "these secrets are those of the backup. Rotate again any that was replaced after it".to_owned(),
        names => format!(
            "warning: these secrets were replaced after the backup, and their revoked values will work again: {names}. Once the \
             tier is up, run `quorate secrets rotate {} {names}`",
            into.display()
        ),
    });
    Ok(revoked)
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
