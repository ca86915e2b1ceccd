//! Runs a Redis operation as a job of the supervisors, or in this process. Output and exit codes are the same.

use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::Context as _;
use quorate_api::rest::{EngineView, OperationReply, RedisFixRequest};
use quorate_deploy::redis_cluster::problem;
use quorate_model::redis::HealthReport;
use quorate_output::{Console, Exit, Progress};
use quorate_supervisor::redis::operation::{Operation, OperationHost, Session, not_converging, prepare, repair, run};
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};

use super::operations::Common;
use super::show::{exit, exit_after_operation, show};
use super::target::Target;
use crate::global::Global;
use crate::operation::{Supervised, print, succeeded};

pub(super) async fn execute(
    console: Console,
    global: &Global,
    operation: &Operation,
    mut common: Common,
) -> anyhow::Result<Exit> {
    common.target.validate()?;
    if let Some(supervised) = common
        .supervisors
        .connect(console, global, EngineView::Redis, &common.target.nodes)
        .await?
        && let Some(reply) = supervised.submit(operation.path(), operation).await?
    {
        return report(console, &supervised, operation, reply).await;
    }
    common.target.complete(global, common.supervisors.cluster.as_deref())?;
    Box::pin(direct(console, &common.target, operation)).await
}

async fn report(
    console: Console,
    supervised: &Supervised,
    operation: &Operation,
    reply: OperationReply,
) -> anyhow::Result<Exit> {
    if operation.is_dry_run() {
        return show_plan(console, operation, &reply.plan, reply.details);
    }
    let Some(job) = reply.job.as_ref().filter(|job| job.state.has_ended()) else {
        return print(console, &reply);
    };
    succeeded(&reply)?;
    if !job.detail.is_empty() {
        console.remark(&job.detail);
    }
    // The dry run of `fix` is a fresh poll, for which this process needs no Redis password.
    let check = Operation::Fix(RedisFixRequest {
        why: job.why.clone(),
        dry_run: true,
        ..RedisFixRequest::default()
    });
    let unknown = "the job has succeeded, but the state of the cluster is unknown";
    let state = supervised
        .submit(check.path(), &check)
        .await
        .context(unknown)?
        .context(unknown)?;
    show_result(console, operation, &serde_json::from_value(state.details)?)
}

async fn direct(console: Console, target: &Target, operation: &Operation) -> anyhow::Result<Exit> {
    let (client, terminal) = (target.client()?, Terminal::new(console));
    let mut session = Session::new(&client, &target.nodes, &terminal);
    // A plan would wait for unresponsive nodes, and delay a failover.
    if let Operation::Fix(request) = operation
        && !request.dry_run
    {
        let (found, is_done) = repair(&mut session, request.policy).await.map_err(problem)?;
        let exit = show_result(console, operation, &found)?;
        return if is_done {
            Ok(exit)
        } else {
            Err(problem(not_converging()))
        };
    }
    let preview = prepare(&mut session, operation).await.map_err(problem)?;
    let allowed = preview.refusal.map_or(Ok(()), |refusal| Err(problem(refusal)));
    if operation.is_dry_run() {
        let exit = show_plan(console, operation, &preview.lines, preview.details)?;
        return allowed.map(|()| exit);
    }
    allowed?;
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let stop = session.stop.clone();
    let mut running = Box::pin(run(&mut session, &preview.task));
    let ended = tokio::select! {
        ended = &mut running => ended,
        () = async { tokio::select! { _ = terminate.recv() => {} _ = interrupt.recv() => {} } } => {
            terminal.note("stopping after the slots that are open".to_owned());
            stop.cancel();
            running.await
        }
    };
    terminal.clear();
    show_result(console, operation, &ended.map_err(problem)?)
}

fn show_plan(console: Console, operation: &Operation, lines: &[String], details: Value) -> anyhow::Result<Exit> {
    if matches!(operation, Operation::Fix(_)) {
        return show_result(console, operation, &serde_json::from_value(details)?);
    }
    if console.json {
        console.document(&details)?;
    } else {
        lines.iter().for_each(|line| console.line(line));
    }
    Ok(Exit::Ok)
}

fn show_result(console: Console, operation: &Operation, found: &HealthReport) -> anyhow::Result<Exit> {
    show(console, found)?;
    Ok(if matches!(operation, Operation::Fix(_) | Operation::Rollback(_)) {
        exit(found)
    } else {
        exit_after_operation(found)
    })
}

/// Shows an operation's steps and progress on standard error.
#[derive(Debug)]
pub(super) struct Terminal {
    console: Console,
    progress: Mutex<Option<Progress>>,
}

impl Terminal {
    pub(super) const fn new(console: Console) -> Self {
        Self {
            console,
            progress: Mutex::new(None),
        }
    }

    fn shown(&self) -> MutexGuard<'_, Option<Progress>> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn clear(&self) {
        if let Some(progress) = self.shown().take() {
            progress.done();
        }
    }
}

impl OperationHost for Terminal {
    fn note(&self, line: String) {
        self.clear();
        self.console.remark(line);
    }

    fn progress(&self, done: usize, total: usize, keys: usize) {
        let stage = if self.console.live {
            format!("{done} of {total} slots, {keys} keys")
        } else {
            format!("{} % of {total} slots moved", done * 10 / total.max(1) * 10)
        };
        self.shown()
            .get_or_insert_with(|| Progress::new(self.console))
            .stage(stage);
    }
}
