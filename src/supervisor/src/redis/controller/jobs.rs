//! Runs operators' jobs on the leader, one at a time, and records their progress and result.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::cluster::{Job, JobId, JobState, Note, Record, RecordChange};
use quorate_model::redis::{Members, NodeId, Observation, Policy, Redis, Task};

use super::{AssessedPoll, Cx, Effects};
use crate::redis::operation::{ErrorKind, OperationError, with_addresses};
use crate::redis::{Action, Outcome, Request};
use crate::runner::{ActionId, Denied, Effect, Prepared};

/// The interval between commits of a job's progress, and between attempts to run it.
const STEP_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Jobs {
    attempt: Option<Attempt>,
    /// A result that the record does not show yet.
    ended: Option<(JobId, JobState, String)>,
    /// A term in which this leader has seen no active job since its last attempt. A job that appears then is new.
    idle_term: Option<u64>,
    /// Slots done in this round and slots left, if not yet proposed.
    progress: Option<(u64, u64)>,
    next_at: Option<Moment>,
}

#[derive(Debug)]
struct Attempt {
    action: ActionId,
    job: JobId,
    term: Option<u64>,
    maintenance: BTreeSet<NodeId>,
    is_stopping: bool,
}

impl Jobs {
    pub(super) const fn progress(&mut self, done: u64, left: u64) {
        self.progress = Some((done, left));
    }

    /// An interrupted `fix --policy cache` fails: its consent does not cover shards that were lost since. This must be proposed before
    /// any loss.
    pub(super) fn fail_interrupted_lossy_fix(&mut self, cx: &Cx<'_>, out: &mut Effects) {
        let is_current = self.idle_term == cx.term || self.attempt.as_ref().is_some_and(|it| it.term == cx.term);
        let mut lossy = cx
            .record
            .active_jobs()
            .filter(|job| job.task == Task::Fix { policy: Policy::Cache });
        if cx.leads
            && !is_current
            && let Some(job) = lossy.next()
        {
            self.ended.take_if(|(id, ..)| *id != job.id);
            let why = "interrupted, and not resumed because it gives up data; check its dry run and repeat the command";
            let (id, state, detail) = self
                .ended
                .get_or_insert_with(|| (job.id, JobState::Failed, why.to_owned()))
                .clone();
            out.push(Effect::Propose(RecordChange::JobEnded { id, state, detail }));
        }
    }

    pub(super) fn drive(&mut self, cx: &Cx<'_>, latest: Option<&AssessedPoll>, out: &mut Effects) {
        let Some(job) = cx.record.active_jobs().next() else {
            (self.idle_term, self.ended, self.progress, self.next_at) = (cx.term, None, None, None);
            return;
        };
        if !cx.leads {
            self.progress = None;
            return;
        }
        let is_due = self.next_at <= Some(cx.now);
        if let Some((done, left)) = self.progress.take_if(|_| is_due || self.attempt.is_none()) {
            let total = job.total.max(done + left);
            let detail = "migrating slots".to_owned();
            out.push(Effect::Propose(RecordChange::JobProgressed {
                id: job.id,
                done: total - left,
                total,
                detail,
                task: None,
            }));
            self.next_at = Some(cx.now.after(STEP_INTERVAL));
        }
        if let Some(attempt) = &mut self.attempt {
            // After a change of maintenance the job starts again, with the new restrictions.
            let must_stop =
                job.state == JobState::Cancelling || attempt.maintenance != cx.record.eligibility().maintenance;
            if must_stop && !std::mem::replace(&mut attempt.is_stopping, true) {
                out.execute(Action::StopJob(attempt.job));
            }
        } else if let Some((id, state, detail)) = self.ended.clone().filter(|(id, ..)| *id == job.id) {
            out.push(Effect::Propose(RecordChange::JobEnded { id, state, detail }));
        } else if job.state == JobState::Cancelling {
            self.ended = Some((job.id, JobState::Cancelled, describe(&OperationError::cancelled())));
        } else if let Some(latest) = latest.filter(|_| is_due) {
            self.start(cx, job, latest, out);
        }
    }

    fn start(&mut self, cx: &Cx<'_>, job: &Job<Task>, latest: &AssessedPoll, out: &mut Effects) {
        let reachable = latest
            .observations
            .iter()
            .filter(|(_, observation)| matches!(observation, Observation::Reachable(view) if view.is_partial || view.nodes.len() > 1));
        let eligibility = cx.record.eligibility();
        let maintenance = eligibility.maintenance.clone();
        let action = out.execute(Action::Job {
            id: job.id,
            task: job.task.clone(),
            seeds: reachable.map(|(address, _)| address.clone()).collect(),
            eligibility,
            resumed: self.idle_term.take() != cx.term,
        });
        self.attempt = Some(Attempt {
            action,
            job: job.id,
            term: cx.term,
            maintenance,
            is_stopping: false,
        });
    }

    pub(super) fn finished(&mut self, cx: &Cx<'_>, id: ActionId, outcome: Option<&Outcome>) {
        let Some(attempt) = self.attempt.take_if(|it| it.action == id) else {
            return;
        };
        self.next_at = Some(cx.now.after(STEP_INTERVAL));
        // Another leader may have worked on the job since an earlier term.
        let Some(Outcome::Job { result, output }) = outcome.filter(|_| attempt.term == cx.term) else {
            return;
        };
        let is_cancelled = cx
            .record
            .jobs
            .get(&attempt.job)
            .is_some_and(|job| job.state == JobState::Cancelling);
        let state = match result.as_ref().map_err(|error| error.kind) {
            Ok(()) => JobState::Succeeded,
            Err(ErrorKind::Cancelled) if is_cancelled => JobState::Cancelled,
            Err(ErrorKind::Cancelled | ErrorKind::NoQuorum) => return,
            Err(ErrorKind::Refused) => JobState::Refused,
            Err(ErrorKind::Invalid | ErrorKind::Failed) => JobState::Failed,
        };
        let lines: Vec<String> = result
            .as_ref()
            .err()
            .map(describe)
            .into_iter()
            .chain(output.iter().cloned())
            .collect();
        self.ended = Some((attempt.job, state, lines.join("; ")));
    }
}

fn describe(error: &OperationError) -> String {
    format!("{} ({})", error.what, error.remedy)
}

/// Checks a planned operation and turns it into the start of a job.
pub(super) fn prepare_job(
    record: &Record<Redis>,
    request: &Request,
    members: &Members,
) -> Result<Prepared<Redis>, Denied> {
    if let Some(job) = record.active_jobs().next().filter(|_| !request.dry_run) {
        return Err(Denied::PreconditionFailed {
            why: format!(
                "job {} ({}) is running, and a Redis cluster runs one job at a time",
                job.id, job.what
            ),
            hint: format!("run `quorate job wait {0}` or `quorate job cancel {0}`", job.id),
        });
    }
    let preview = request.preview.clone().map_err(
        |OperationError {
             kind,
             what: why,
             remedy: hint,
         }| match kind {
            ErrorKind::Invalid => Denied::Invalid { why, hint },
            ErrorKind::NoQuorum => Denied::NoQuorum,
            ErrorKind::Refused => Denied::PreconditionFailed { why, hint },
            ErrorKind::Failed | ErrorKind::Cancelled => Denied::ServerFailed { why, hint },
        },
    )?;
    if let Some(refusal) = preview.refusal {
        return Err(Denied::PreconditionFailed {
            why: format!("{}. The plan: {}", refusal.what, preview.lines.join("; ")),
            hint: refusal.remedy,
        });
    }
    let note = Note::new(preview.task.kind(), with_addresses(&preview.task, members));
    Ok(Prepared {
        plan: preview.lines,
        details: preview.details,
        change: Some(RecordChange::JobStarted {
            task: preview.task,
            note,
            total: preview.slots as u64,
        }),
    })
}
