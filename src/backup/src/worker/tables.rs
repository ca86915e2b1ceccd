//! The job that restores a table or database. It starts again after a worker restart, but exchanges the tables at most once.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_model::backup::{Restore, Scope, Target, Task};
use quorate_model::cluster::JobId;
use serde_json::json;

use super::access;
use super::job_context::{Done, JobContext};
use super::restore_order::{cluster, verb};
use crate::mariadb::archive;
use crate::mariadb::restore::{self, Outcome, Request, Resumed, Selection, Settings, Source, Staged, Tier};
use crate::{Config, Result};

/// The record of the last job that exchanged tables. It outlives the journal, until the supervisors have the result.
const PUBLISHED: &str = "published";
const SETTLE_RETRY: Duration = Duration::from_secs(60);

/// Whether a task can exchange tables. It first settles earlier exchanges, even if it is cancelled.
pub(super) fn is_exchange(task: &Task) -> bool {
    matches!(task, Task::Restore(it) if !it.dry_run && matches!(it.scope, Scope::Table { .. } | Scope::Database { .. }))
}

/// Settles what an earlier worker has left, in case the supervisors have ended its job meanwhile.
pub(super) async fn settle_abandoned(config: Arc<Config>) {
    for cluster in config.mariadb.keys() {
        while let Err(error) = async { restore::resume(None, &access::mariadb(&config, cluster)?).await }
            .boxed()
            .await
        {
            tracing::warn!(cluster, %error, "cannot settle interrupted restores");
            tokio::time::sleep(SETTLE_RETRY).await;
        }
    }
}

pub(super) async fn run(job: &JobContext, order: &Restore, selection: Selection) -> Result<Done> {
    let login = &access::mariadb(&job.tier.config, cluster(order)?)?;
    let turn = job.uninterrupted.acquire().await;
    let settings = login.settings().await?;
    let request = &Request {
        job: job.id,
        point: order.point.clone(),
        selection: if settings.folds_names {
            selection.in_lower_case()
        } else {
            selection
        },
        overwrite: order.overwrite,
        allow_changes: order.allow_changes,
        dry_run: order.dry_run,
    };
    let Resumed { outcome, warnings } = if order.dry_run {
        Resumed::default()
    } else {
        resume(job, request, login).boxed().await?
    };
    if let Some(outcome) = outcome {
        return Ok(done(order, &conclude(job, request, login, outcome, &warnings).await));
    }
    drop(turn);
    let staged = job.progress.run(stage(job, order, request, login, settings)).await?;
    if order.dry_run {
        return Ok(done(order, &staged.outcome()));
    }
    let _turn = job.uninterrupted.acquire().await;
    job.progress.step("exchanging the tables");
    let outcome = staged.publish(login).boxed().await?;
    Ok(done(order, &conclude(job, request, login, outcome, &warnings).await))
}

async fn resume(job: &JobContext, request: &Request, login: &Tier) -> Result<Resumed> {
    let mut resumed = restore::resume(Some(request), login).await?;
    if resumed.outcome.is_none() {
        let last: Option<(JobId, Outcome)> = job.tier.lineage().await?.record(PUBLISHED).await?;
        resumed.outcome = last.filter(|(id, _)| *id == job.id).map(|(_, outcome)| outcome);
    }
    Ok(resumed)
}

async fn stage(
    job: &JobContext,
    order: &Restore,
    request: &Request,
    login: &Tier,
    settings: Settings,
) -> Result<Staged> {
    let (cluster, workspace) = (cluster(order)?, &access::workspace(&job.tier.config, Some(settings)));
    let lineage = &job.tier.source(order.point.lineage.as_deref()).await?;
    let target = match order.point.target {
        Target::Latest => archive::Target::Latest,
        Target::Time(time) => archive::Target::Time(time),
        Target::Gtid(gtid) => archive::Target::Gtid(gtid),
    };
    job.tier.catch_up(lineage, cluster, target).await?;
    let plan = &archive::plan_unchecked(lineage, cluster, target, &workspace.directory, &job.progress).await?;
    restore::stage(
        &Source {
            lineage,
            plan,
            workspace,
        },
        request,
        login,
        &job.progress,
    )
    .boxed()
    .await
}

/// Records the success and drops the replaced tables. The restore stands even if that fails.
async fn conclude(
    job: &JobContext,
    request: &Request,
    login: &Tier,
    mut outcome: Outcome,
    warnings: &[String],
) -> Outcome {
    for warning in warnings {
        outcome.warn(warning);
    }
    // Records are not encrypted, so they hold no names.
    let record = (
        job.id,
        Outcome {
            notes: Vec::new(),
            changes: Vec::new(),
            ..outcome
        },
    );
    let recorded = async { job.tier.lineage().await?.put_record(PUBLISHED, &record).await };
    if let Err(error) = recorded.boxed().await {
        tracing::warn!(%error, "cannot record the restore in the repository");
    }
    if let Err(error) = restore::clean_up(request, login).boxed().await {
        outcome.notes.push(format!("warning: {error}"));
    }
    outcome
}

fn done(order: &Restore, outcome: &Outcome) -> Done {
    let mut lines = vec![format!("{} {outcome}", verb(order))];
    lines.extend((!outcome.changes.is_empty()).then(|| quorate_copy::sample(&outcome.changes)));
    lines.extend(outcome.notes.iter().cloned());
    Done {
        summary: lines.join("; "),
        output: json!(outcome),
    }
}
