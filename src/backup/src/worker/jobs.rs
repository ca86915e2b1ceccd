//! Runs one ordered job, and turns its progress and result into a report.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_model::backup::{JobOrder, JobOutcome, JobReport, OUTPUT_BYTES_MAX, Task};
use quorate_model::cluster::JobState;
use serde_json::Value;
use tokio::sync::{Semaphore, watch};
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use super::job_context::{Done, JobContext};
use super::tier::Tier;
use super::{restores, routines, tables};
use crate::{Error, ErrorKind, Progress, ProgressState, Result, scratch_space};

/// Time for a cancelled job to clean up before it is dropped.
const CANCEL_GRACE: Duration = Duration::from_secs(3);

/// A running or finished job. Dropping it aborts the job.
pub(super) struct Job {
    context: Arc<JobContext>,
    task: AbortOnDropHandle<()>,
}

impl Job {
    pub(super) fn start(tier: Arc<Tier>, order: &JobOrder, tasks: &TaskTracker) -> Self {
        let context = Arc::new(JobContext {
            id: order.id,
            tier,
            progress: Progress::default(),
            policies: watch::Sender::default(),
            uninterrupted: Semaphore::new(1),
            outcome: OnceLock::new(),
        });
        if order.cancel {
            context.progress.token().cancel();
        }
        let task = AbortOnDropHandle::new(tasks.spawn(run(context.clone(), order.task.clone())));
        Self { context, task }
    }

    pub(super) fn cancel(&self) {
        self.context.progress.token().cancel();
    }

    pub(super) fn report(&self) -> JobReport {
        let panicked = || outcome(Err(Error::failed("internal error; see the backup worker's log")));
        let outcome = self
            .task
            .is_finished()
            .then(|| self.context.outcome.get_or_init(panicked).clone());
        // The counts of the last step mean nothing once the job has ended.
        let progress = if outcome.is_none() {
            self.context.progress.state()
        } else {
            ProgressState::default()
        };
        JobReport {
            id: self.context.id,
            done: progress.done,
            total: progress.total.unwrap_or_default(),
            detail: progress.step,
            policies: self.context.policies.borrow().clone(),
            outcome,
        }
    }
}

async fn run(job: Arc<JobContext>, task: Task) {
    tracing::info!(job = job.id, %task, "job started");
    let abandoned = async {
        job.progress.token().cancelled().await;
        tokio::time::sleep(CANCEL_GRACE).await;
        drop(job.uninterrupted.acquire().await);
    };
    let result = tokio::select! {
        result = execute(&job, &task) => result,
        Some(error) = out_of_space(&job, &task) => Err(error),
        () = abandoned => Err(Error::cancelled()),
    };
    let outcome = outcome(result);
    tracing::info!(job = job.id, state = ?outcome.state, detail = outcome.detail, "job ended");
    job.outcome.get_or_init(|| outcome);
}

/// Ends a job before the kubelet would evict the worker, and the archivers with it. A drill gives way before a restore does.
async fn out_of_space(job: &JobContext, task: &Task) -> Option<Error> {
    let limit = job.tier.config.scratch_limit()?;
    let limit = match task {
        Task::Drill { .. } => limit,
        Task::Restore(_) => limit + limit / 20,
        _ => return None,
    };
    let error = scratch_space::exceeded(&job.tier.config.scratch_dir(), limit).await;
    // A job that exchanges tables needs no further space.
    job.uninterrupted.try_acquire().is_ok().then_some(error)
}

async fn execute(job: &JobContext, task: &Task) -> Result<Done> {
    if !tables::is_exchange(task) {
        job.progress.check()?;
    }
    let work = match task {
        Task::Create { cluster } => routines::create(job, cluster.as_deref()).boxed(),
        Task::List => routines::list(job).boxed(),
        Task::Verify => routines::verify(job).boxed(),
        Task::Drill { cluster } => routines::drill(job, cluster.as_deref()).boxed(),
        Task::Prune { dry_run } => routines::prune(job, *dry_run).boxed(),
        Task::Find(find) => routines::find(job, find).boxed(),
        Task::Restore(restore) => restores::run(job, restore).boxed(),
    };
    let result = work.await;
    if matches!(task, Task::Verify | Task::Prune { .. }) {
        job.tier.refresh_archives();
    }
    if matches!(task, Task::Create { .. } | Task::Verify | Task::Prune { .. }) {
        job.tier.refresh().await;
    }
    result
}

fn outcome(result: Result<Done>) -> JobOutcome {
    match result {
        Ok(done) => JobOutcome {
            state: JobState::Succeeded,
            detail: done.summary,
            output: bounded(done.output),
        },
        Err(error) => JobOutcome {
            state: match error.kind() {
                ErrorKind::Cancelled => JobState::Cancelled,
                ErrorKind::Invalid | ErrorKind::Exists => JobState::Refused,
                _ => JobState::Failed,
            },
            detail: error.to_string(),
            output: None,
        },
    }
}

/// Encodes a result for the Raft log. One that is too large loses the start of its longest list, and gets `truncated: true`.
fn bounded(mut output: Value) -> Option<String> {
    loop {
        let text = output.to_string();
        if text.len() <= OUTPUT_BYTES_MAX {
            return Some(text);
        }
        let fields = output.as_object_mut()?;
        let lists = fields.values_mut().filter_map(Value::as_array_mut);
        let longest = lists.max_by_key(|list| list.len()).filter(|list| !list.is_empty())?;
        let dropped = longest.len().div_ceil(4);
        longest.drain(..dropped);
        fields.insert("truncated".to_owned(), true.into());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_large_result_keeps_its_newest_entries_and_is_marked() {
        let text = bounded(json!({"windows": [1], "backups": Vec::from_iter(0..50_000)})).unwrap();
        let kept: Value = serde_json::from_str(&text).unwrap();
        assert!(text.len() <= OUTPUT_BYTES_MAX);
        assert_eq!(kept["backups"].as_array().unwrap().last(), Some(&json!(49_999)));
        assert_eq!((&kept["truncated"], &kept["windows"]), (&json!(true), &json!([1])));
        assert_eq!(bounded(json!({"backups": [1]})).unwrap(), r#"{"backups":[1]}"#);
        assert_eq!(
            bounded(json!({"backups": [], "text": "x".repeat(OUTPUT_BYTES_MAX)})),
            None
        );
    }
}
