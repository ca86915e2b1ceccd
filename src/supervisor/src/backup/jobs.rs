//! Selects the jobs for the worker's order, and commits their progress and results.

use std::time::Duration;

use quorate_model::backup::{Backup, Change, Finished, JobOrder, JobReport, Task};
use quorate_model::cluster::{Engine as _, Job, JobId, JobState, Note, Record, RecordChange};
use quorate_model::seaweedfs::{self, PolicyEdit, Seaweedfs};
use quorate_model::{ClusterId, Moment, Tier};
use quorate_planner::backup::{blocker, outcome};

use super::worker::active;
use super::{Context, Effect};

/// Limits the log entries for progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);
const STEP_CHARS_MAX: usize = 500;

/// The leader's progress reporting.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    progress_due: Moment,
    /// The job whose progress was committed last. Jobs take turns.
    last: JobId,
}

impl Jobs {
    /// The next change of any active job.
    pub(super) fn advance(&mut self, cx: &Context<'_>, worker_downtime: Duration) -> Option<RecordChange<Backup>> {
        let ending = cx.record.active_jobs().find_map(|job| end(cx, job, worker_downtime));
        if ending.is_some() || cx.now < self.progress_due {
            return ending;
        }
        let changed = cx
            .record
            .active_jobs()
            .filter_map(|job| Some((job.id, progress(cx, job)?)));
        let (id, change) = changed.min_by_key(|(id, _)| *id <= self.last)?;
        (self.last, self.progress_due) = (id, cx.now.after(PROGRESS_EVERY));
        Some(change)
    }
}

pub(super) fn start(task: Task) -> RecordChange<Backup> {
    RecordChange::JobStarted {
        note: Note::new(task.kind(), task.to_string()),
        task,
        total: 0,
    }
}

pub(super) fn runnable(record: &Record<Backup>) -> Vec<JobOrder> {
    let jobs = record
        .active_jobs()
        .filter(|job| blocker(record, job).is_none() && record.state.result(job.id).is_none());
    jobs.map(|job| JobOrder {
        id: job.id,
        task: job.task.clone(),
        cancel: job.state == JobState::Cancelling,
    })
    .collect()
}

pub(super) fn reported<'a>(cx: &Context<'a>, id: JobId) -> Option<&'a JobReport> {
    active(cx)?.jobs.iter().find(|job| job.id == id)
}

/// The next change that ends a job. Its result is committed first, and `JobEnded` afterwards.
fn end(cx: &Context<'_>, job: &Job<Task>, worker_downtime: Duration) -> Option<RecordChange<Backup>> {
    if let Some(result) = cx.record.state.result(job.id) {
        return Some(RecordChange::JobEnded {
            id: job.id,
            state: result.state,
            detail: result.detail.clone(),
        });
    }
    let report = reported(cx, job.id).filter(|it| missing_policy(cx.tier, it).is_none());
    let finished = Finished {
        job: job.id,
        routine: job.task.routine(),
        started: job.started,
        outcome: outcome(cx.record, job, report, worker_downtime)?,
    };
    Some(RecordChange::Engine {
        change: Change::Finished(finished),
        event: None,
    })
}

fn progress(cx: &Context<'_>, job: &Job<Task>) -> Option<RecordChange<Backup>> {
    let (done, total, detail) = if let Some(earlier) = blocker(cx.record, job) {
        (0, 0, format!("waiting for job {earlier}"))
    } else if active(cx).is_none() {
        (job.done, job.total, "waiting for the backup worker".to_owned())
    } else {
        let report = reported(cx, job.id)?;
        (
            report.done,
            report.total,
            report.detail.chars().take(STEP_CHARS_MAX).collect(),
        )
    };
    let has_changed = (done, total) != (job.done, job.total) || detail != job.detail;
    has_changed.then_some(RecordChange::JobProgressed {
        id: job.id,
        done,
        total,
        detail,
        task: None,
    })
}

/// The commit of the next storage policy that a restore needs.
pub(super) fn missing_policy(tier: &Tier, job: &JobReport) -> Option<Effect> {
    job.policies.iter().find_map(|(name, wanted)| {
        let cluster = ClusterId::new(name);
        let current = &tier.seaweedfs_records.get(&cluster)?.state.policies;
        let bucket = wanted
            .buckets
            .iter()
            .find(|(collection, policy)| policy.is_valid() && current.buckets.get(*collection) != Some(*policy));
        let edit = match bucket {
            Some((collection, policy)) => PolicyEdit::Bucket {
                collection: collection.clone(),
                policy: Some(*policy),
            },
            None => PolicyEdit::Default(wanted.default.filter(|it| current.default != Some(*it))?),
        };
        let change = RecordChange::Engine {
            event: Some(Note::new("policy_changed", edit.to_string())),
            change: seaweedfs::Change::Policy(edit),
        };
        let change = Seaweedfs::to_log_change(Box::new(change), Some(format!("restored by job {}", job.id)));
        Some(Effect::CommitTo { cluster, change })
    })
}
