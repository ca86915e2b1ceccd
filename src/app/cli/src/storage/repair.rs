//! `storage repair`, `scrub` and `drain`: jobs of the supervisors, or else direct operations.

use clap::Args;
use quorate_api::rest::{OperationReply, SeverityView, StorageDrainRequest, StorageRepairRequest, StorageScrubRequest};
use quorate_output::{Console, Exit, Problem};
use quorate_planner::seaweedfs::{Restrictions, drain_steps};
use quorate_supervisor::seaweedfs::DirectOptions;
use serde::Serialize;

use super::survey::{LimitOptions, inspect, report};
use super::target::{Target, failure, status};
use crate::global::Global;
use crate::operation::{self, ApiOptions, Supervised};

#[derive(Debug, Args)]
pub(super) struct JobOptions {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    api: ApiOptions,
    #[command(flatten)]
    limits: LimitOptions,
    /// Show the plan and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(super) struct RepairOptions {
    #[command(flatten)]
    job: JobOptions,
    /// First verify the checksums of all objects
    #[arg(long)]
    scrub: bool,
}

#[derive(Debug, Args)]
pub(super) struct DrainOptions {
    /// The volume server: its `host:port`, or its agent's name
    server: String,
    /// Let a drained server hold volumes again
    #[arg(long)]
    undo: bool,
    #[command(flatten)]
    job: JobOptions,
}

impl JobOptions {
    /// None means: act directly.
    async fn submit(
        &self,
        console: Console,
        global: &Global,
        path: &str,
        body: &impl Serialize,
    ) -> anyhow::Result<Option<(Supervised, OperationReply)>> {
        let Some(supervised) = self.target.connect(console, global, &self.api).await? else {
            return Ok(None);
        };
        Ok(supervised.submit(path, body).await?.map(|reply| (supervised, reply)))
    }

    fn target(&self, global: &Global) -> anyhow::Result<Target> {
        let mut target = self.target.clone();
        target.complete(global, self.api.cluster.as_deref()).map(|()| target)
    }
}

fn has_ended(reply: &OperationReply) -> bool {
    reply.job.as_ref().is_some_and(|job| job.state.has_ended())
}

/// Prints the reply and, after a completed job, the remaining findings.
async fn conclude(console: Console, supervised: &Supervised, reply: &OperationReply) -> anyhow::Result<Exit> {
    let mut exit = operation::print(console, reply)?;
    if has_ended(reply) {
        for finding in status(supervised)
            .await?
            .findings
            .iter()
            .filter(|it| it.severity != SeverityView::Notice)
        {
            console.remark(format_args!("{} ({})", finding.problem, finding.code));
            exit = Exit::Degraded;
        }
    }
    Ok(exit)
}

pub(super) async fn repair(console: Console, global: &Global, options: RepairOptions) -> anyhow::Result<Exit> {
    let RepairOptions { job, scrub } = options;
    // Wherever the masters are known, the output is the report of `storage check`.
    let target = job.target(global);
    if job.dry_run
        && let Ok(target) = &target
    {
        return inspect(console, target, job.limits.direct(scrub)).await;
    }
    let body = StorageRepairRequest {
        cluster: None,
        why: job.api.why(),
        dry_run: job.dry_run,
        scrub,
        rate_mib: job.limits.rate,
    };
    if let Some((supervised, reply)) = job.submit(console, global, "/v1/storage/repair", &body).await? {
        let Some(target) = target.ok().filter(|_| has_ended(&reply)) else {
            return conclude(console, &supervised, &reply).await;
        };
        let exit = inspect(console, &target, job.limits.direct(false)).await?;
        return operation::succeeded(&reply).map(|()| exit);
    }
    let (seen, failed) = Box::pin(target?.direct(console, job.limits.direct(scrub)).repair())
        .await
        .map_err(failure)?;
    let exit = report(console, &seen)?;
    if failed > 0 && !seen.due.is_empty() {
        return Err(Problem::new(
            format!("{failed} steps failed"),
            "see the errors above, and repeat the command",
        )
        .into());
    }
    Ok(exit)
}

pub(super) async fn scrub(console: Console, global: &Global, job: JobOptions) -> anyhow::Result<Exit> {
    let body = StorageScrubRequest {
        cluster: None,
        why: job.api.why(),
        dry_run: job.dry_run,
        rate_mib: job.limits.rate,
    };
    match job.submit(console, global, "/v1/storage/scrub", &body).await? {
        Some((supervised, reply)) => conclude(console, &supervised, &reply).await,
        None => inspect(console, &job.target(global)?, job.limits.direct(!job.dry_run)).await,
    }
}

pub(super) async fn drain(console: Console, global: &Global, options: DrainOptions) -> anyhow::Result<Exit> {
    let DrainOptions { server, undo, job } = options;
    let body = StorageDrainRequest {
        cluster: None,
        why: job.api.why(),
        dry_run: job.dry_run,
        server: server.clone(),
        undo,
        rate_mib: job.limits.rate,
    };
    if let Some((_, reply)) = job.submit(console, global, "/v1/storage/drain", &body).await? {
        return operation::print(console, &reply);
    }
    if undo {
        return Err(Problem::usage("--undo needs the supervisors", "a direct drain leaves nothing to undo").into());
    }
    let mut direct = job.target(global)?.direct(
        console,
        DirectOptions {
            drain: Some(server.clone()),
            ..job.limits.direct(false)
        },
    );
    let seen = Box::pin(direct.check()).await.map_err(failure)?;
    drain_steps(&seen.topology, &server, &Restrictions::default())
        .map_err(|it| Problem::new(it.why, it.hint).exiting(Exit::Refused))?;
    if job.dry_run {
        return report(console, &seen).map(|_| Exit::Ok);
    }
    let (seen, _) = Box::pin(direct.repair()).await.map_err(failure)?;
    report(console, &seen)?;
    if seen
        .topology
        .servers
        .get(&server)
        .is_none_or(|it| !it.volumes.is_empty())
    {
        return Err(Problem::new(
            format!("{server} was not emptied"),
            "see the findings above, and repeat the command",
        )
        .into());
    }
    console.remark(format_args!(
        "{server} is empty; stop it before the masters give it new volumes"
    ));
    Ok(Exit::Ok)
}
