//! Which jobs may run together, and when a job has ended. This replaces lock files in the repository.

use std::time::Duration;

use quorate_model::backup::{ATTEMPTS_MAX, Backup, JobOutcome, JobReport, OUTPUT_BYTES_MAX, Routine, Task};
use quorate_model::cluster::{Job, JobId, JobState, Record};

use super::problem::Abort;
use super::text;

/// How long a job waits for a lost worker.
const WORKER_TIMEOUT: Duration = Duration::from_mins(10);
/// How long a cancellation waits for it.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(10);
const DETAIL_BYTES_MAX: usize = 4000;

/// Jobs of one queue run in turn. A restore has its own, so that it never waits for a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Queue {
    Backup,
    Restore,
    List,
}

/// None if the job must run alone, as the restore of a whole new tier does.
fn queue(task: &Task) -> Option<Queue> {
    match task {
        Task::Restore(_) | Task::Find(_) => (task.routine() != Some(Routine::NewTier)).then_some(Queue::Restore),
        Task::Create { .. } | Task::Verify | Task::Drill { .. } | Task::Prune { .. } => Some(Queue::Backup),
        Task::List => Some(Queue::List),
    }
}

/// The job that `job` waits for.
///
/// Pruning may delete what a restore reads. It can take hours and is safe to interrupt, so it gives way even to a later restore.
#[must_use]
pub fn blocker(record: &Record<Backup>, job: &Job<Task>) -> Option<JobId> {
    let found = record
        .active_jobs()
        .find(|it| match (queue(&it.task), queue(&job.task)) {
            (Some(Queue::Restore), _) if matches!(job.task, Task::Prune { .. }) => blocker(record, it).is_none(),
            (Some(one), Some(other)) => it.id < job.id && one == other,
            (None, _) | (_, None) => it.id < job.id,
        });
    found.map(|it| it.id)
}

/// The result of an active job, if it has ended. `since_last_report` is the age of the active worker's last report.
#[must_use]
pub fn outcome(
    record: &Record<Backup>,
    job: &Job<Task>,
    report: Option<&JobReport>,
    since_last_report: Duration,
) -> Option<JobOutcome> {
    if let Some(reported) = report
        .and_then(|it| it.outcome.as_ref())
        .filter(|it| !it.state.is_active())
    {
        return Some(bounded(reported.clone()));
    }
    let is_cancelling = job.state == JobState::Cancelling;
    // `activations` has the log index of each change of the active worker, and a job's id is the index of its start.
    let restarts = record.state.activations.iter().filter(|index| **index > job.id).count();
    let abort = if is_cancelling && blocker(record, job).is_some() {
        Abort::CancelledInQueue
    } else if is_cancelling && since_last_report >= CANCEL_TIMEOUT {
        Abort::CancelledWithoutWorker
    } else if since_last_report >= WORKER_TIMEOUT {
        Abort::WorkerSilent {
            timeout: WORKER_TIMEOUT,
        }
    } else if restarts >= ATTEMPTS_MAX {
        Abort::WorkerKeepsRestarting { restarts }
    } else {
        return None;
    };
    Some(JobOutcome {
        state: abort.state(),
        detail: abort.to_string(),
        output: None,
    })
}

fn bounded(mut outcome: JobOutcome) -> JobOutcome {
    outcome
        .detail
        .truncate(outcome.detail.floor_char_boundary(DETAIL_BYTES_MAX));
    if outcome
        .output
        .take_if(|output| output.len() > OUTPUT_BYTES_MAX)
        .is_some()
    {
        outcome.detail = text::without_output(&outcome.detail);
    }
    outcome
}
