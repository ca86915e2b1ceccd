//! Repair, scrub and drain jobs. A drain moves all volumes off a server.
//!
//! Inputs: the jobs in the Raft record, the current view (the latest survey with its plan) and the running repairs.
//! Rule: a job only changes which steps are planned and permitted, so any leader can continue it from the record. It
//! fails after two minutes without progress. Invariant: a scrub's checkpoint advances only once the corruption found so
//! far is committed.
//!
//! A step stays unconfirmed until a survey shows its result.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::cluster::{Job, JobId, JobState, RecordChange};
use quorate_model::seaweedfs::{BrokenObjects, Change, Goal, Step, Task, VolumeId};
use quorate_planner::seaweedfs::WaitReason;

use super::active_jobs::running;
use super::effects::{Effects, Purpose, is_pending};
use super::repairs::Repairs;
use super::scrubber::Scrubber;
use super::survey::ClusterView;
use super::waits::{describe_lock_error, describe_wait};
use super::{Action, Context};
use crate::runner::Effect;

/// A job fails after this long without progress.
const STALL_MAX: Duration = Duration::from_mins(2);
/// Volumes between two checkpoints of a scrub.
const SCRUB_BATCH: usize = 8;
const SCRUB_ATTEMPTS_MAX: u32 = 5;
const SCRUB_RETRY_AFTER: Duration = Duration::from_secs(3);
/// A step that has run for this long has obtained the lock.
const LOCK_OBTAINED_AFTER: Duration = Duration::from_secs(1);

/// This leader's progress with the active jobs.
#[derive(Debug, Default)]
pub(super) struct Jobs(BTreeMap<JobId, Run>);

#[derive(Debug, Default)]
struct Run {
    /// When a complete survey first found the job.
    tracked_since: Option<Moment>,
    last_progress: Moment,
    unscrubbed: VecDeque<VolumeId>,
    /// The result of the search for missing chunks, which is the last phase of a scrub job.
    search_summary: Option<String>,
    scrub_failures: u32,
    scrub_error: Option<String>,
    not_before: Moment,
}

enum Progress {
    /// The remaining units of work, and a description of the current activity.
    Remaining(usize, String),
    Ended(JobState, String),
}

impl Jobs {
    fn run(&mut self, id: JobId, now: Moment) -> &mut Run {
        self.0.entry(id).or_insert_with(|| Run {
            last_progress: now,
            ..Run::default()
        })
    }

    /// Starts tracking new jobs, and returns whether there were any.
    pub(super) fn track_new(&mut self, cx: &Context<'_>, view: &ClusterView) -> bool {
        let mut any = false;
        for job in running(cx).filter(|_| cx.leads && !view.listed.servers.is_empty()) {
            let run = self.run(job.id, cx.now);
            if run.tracked_since.is_none() {
                (run.tracked_since, any) = (Some(cx.now), true);
                run.unscrubbed.extend(
                    job.task
                        .scrub_from
                        .into_iter()
                        .flat_map(|from| view.listed.volumes().split_off(&from)),
                );
            }
        }
        any
    }

    /// A job's repairs follow its scrub, so that they copy no corrupt objects.
    pub(super) fn forces_repair(&self, cx: &Context<'_>) -> bool {
        running(cx).any(|job| {
            job.task.goal == Goal::Repair && self.0.get(&job.id).is_some_and(|run| run.unscrubbed.is_empty())
        })
    }

    pub(super) fn act(&self, cx: &Context<'_>, view: &ClusterView, scrubber: &Scrubber, effects: &mut Effects) {
        for job in running(cx) {
            let is_due = |run: &&Run| {
                let must_search =
                    job.task.goal == Goal::Scrub && run.tracked_since.is_some() && run.search_summary.is_none();
                (must_search || !run.unscrubbed.is_empty())
                    && cx.now >= run.not_before
                    && !effects.is_running(Purpose::Scrub(job.id))
            };
            let Some(run) = self.0.get(&job.id).filter(is_due) else {
                continue;
            };
            let checks = run
                .unscrubbed
                .iter()
                .take(SCRUB_BATCH)
                .flat_map(|id| scrubber.scrub.verification(&view.usable, *id));
            let rate = u64::from(job.task.rate_mib.unwrap_or(cx.record.spec.rate_mib)) << 20;
            let action = if run.unscrubbed.is_empty() {
                Action::FindBroken(rate, view.usable.clone())
            } else {
                Action::Check(checks.collect(), rate, view.listed.clone())
            };
            effects.execute(Purpose::Scrub(job.id), action);
        }
    }

    pub(super) fn record_scrub_batch(&mut self, id: JobId, error: Option<String>, now: Moment) {
        let Some(run) = self.0.get_mut(&id) else { return };
        if error.is_some() {
            (run.scrub_failures, run.not_before) = (run.scrub_failures + 1, now.after(SCRUB_RETRY_AFTER));
        } else {
            run.unscrubbed.drain(..run.unscrubbed.len().min(SCRUB_BATCH));
            (run.scrub_failures, run.last_progress) = (0, now);
        }
        run.scrub_error = error;
    }

    pub(super) fn record_search(&mut self, id: JobId, result: &Result<Option<BrokenObjects>, String>, now: Moment) {
        let Some(run) = self.0.get_mut(&id).filter(|run| run.unscrubbed.is_empty()) else {
            return;
        };
        run.search_summary = match result {
            Ok(Some(broken)) => Some(format!("{} objects have missing chunks", broken.count)),
            Ok(None) => Some("no filer runs, so objects were not checked for missing chunks".to_owned()),
            Err(_) => None,
        };
        self.record_scrub_batch(id, result.as_ref().err().cloned(), now);
    }

    /// Commits the progress or the end of each job. `view` is none without a complete survey.
    pub(super) fn advance(
        &mut self,
        cx: &Context<'_>,
        view: Option<&ClusterView>,
        repairs: &Repairs,
        scrubber: &Scrubber,
        effects: &mut Effects,
    ) {
        self.0.retain(|id, _| cx.record.active_jobs().any(|job| job.id == *id));
        for job in cx.record.active_jobs().filter(|_| cx.leads) {
            let (id, run) = (job.id, self.run(job.id, cx.now));
            let is_suspended = job.state == JobState::Cancelling || cx.record.paused.is_some();
            if is_suspended {
                effects.cancel(Purpose::Scrub(id));
            }
            let is_copying = repairs.active().any(|(_, at)| cx.now.since(at) >= LOCK_OBTAINED_AFTER);
            let is_busy =
                is_suspended || is_copying || effects.is_running(Purpose::Scrub(id)) || scrubber.is_verifying(effects);
            run.last_progress = if is_busy {
                cx.now
            } else {
                run.last_progress.max(repairs.last_success)
            };
            let change = match run.progress(cx, job, view, repairs, scrubber, effects) {
                Progress::Ended(state, detail) => RecordChange::JobEnded { id, state, detail },
                Progress::Remaining(_, detail) if cx.now.since(run.last_progress) >= STALL_MAX => {
                    let detail = format!("no progress for {} s: {detail}", STALL_MAX.as_secs());
                    RecordChange::JobEnded {
                        id,
                        state: JobState::Failed,
                        detail,
                    }
                }
                Progress::Remaining(left, detail) => {
                    let total = job.total.max(job.done + left as u64);
                    let done = total - left as u64;
                    // The checkpoint must not pass corruption that is not committed yet, or the next leader would miss
                    // it.
                    let may_advance =
                        run.tracked_since.is_some() && scrubber.corrupt().is_subset(&cx.record.state.corrupt);
                    let task = Task {
                        scrub_from: run.unscrubbed.front().copied(),
                        ..job.task.clone()
                    };
                    let task = (may_advance && task != job.task).then_some(task);
                    if task.is_none() && (done, total, &detail) == (job.done, job.total, &job.detail) {
                        continue;
                    }
                    RecordChange::JobProgressed {
                        id,
                        done,
                        total,
                        detail,
                        task,
                    }
                }
            };
            effects.push(Effect::Propose(change));
        }
    }
}

impl Run {
    fn progress(
        &self,
        cx: &Context<'_>,
        job: &Job<Task>,
        view: Option<&ClusterView>,
        repairs: &Repairs,
        scrubber: &Scrubber,
        effects: &mut Effects,
    ) -> Progress {
        let unchanged = |detail: &str| {
            Progress::Remaining(
                usize::try_from(job.total.saturating_sub(job.done)).unwrap_or_default(),
                detail.to_owned(),
            )
        };
        if job.state == JobState::Cancelling {
            // An interrupted copy would leave a torn volume, so running steps finish.
            let detail = if repairs.is_running() {
                "running copies will finish"
            } else {
                ""
            };
            return Progress::Ended(JobState::Cancelled, detail.to_owned());
        }
        if cx.record.paused.is_some() {
            return unchanged("the cluster is paused");
        }
        let Some(view) = view
            .filter(|view| self.tracked_since.is_some_and(|at| view.started > at) && !view.usable.servers.is_empty())
        else {
            return unchanged("waiting for the masters' list of volumes");
        };
        if let Some(why) = self
            .scrub_error
            .as_ref()
            .filter(|_| self.scrub_failures >= SCRUB_ATTEMPTS_MAX)
        {
            return Progress::Ended(JobState::Failed, format!("a copy could not be read: {why}"));
        }
        if let Some(next) = self.unscrubbed.front() {
            return Progress::Remaining(self.unscrubbed.len(), format!("reading volume {next}"));
        }
        match &job.task.goal {
            Goal::Scrub => scrub_progress(cx, self.search_summary.as_deref(), scrubber),
            Goal::Repair => repair_progress(view, repairs, scrubber),
            Goal::Drain(server) => match view.usable.servers.get(server).map(|it| it.volumes.len()) {
                None => unchanged(&format!("{server} does not answer")),
                Some(0) if cx.record.state.drained.contains(server) => {
                    Progress::Ended(JobState::Succeeded, format!("{server} is empty and can be stopped"))
                }
                Some(0) => {
                    effects.propose(
                        Change::Drained {
                            server: server.clone(),
                            on: true,
                        },
                        None,
                    );
                    Progress::Remaining(0, String::new())
                }
                Some(left) => Progress::Remaining(left, activity(view, repairs)),
            },
        }
    }
}

/// The job ends only after the commit, so that the status shows its findings by then.
fn scrub_progress(cx: &Context<'_>, search_summary: Option<&str>, scrubber: &Scrubber) -> Progress {
    match search_summary.filter(|_| !is_pending(cx, |it| matches!(it, Change::Broken(_)))) {
        Some(summary) => Progress::Ended(
            JobState::Succeeded,
            format!(
                "{} volumes have an unrepaired corrupt copy; {summary}",
                scrubber.corrupt().len()
            ),
        ),
        None => Progress::Remaining(0, "searching for objects with missing chunks".to_owned()),
    }
}

fn repair_progress(view: &ClusterView, repairs: &Repairs, scrubber: &Scrubber) -> Progress {
    let plan = &view.plan;
    // A `Reconcile` step compares a volume's copies. One that has ended needs no confirmation, and periodic ones
    // (`plan.routine`) never stop while clients write.
    let ended = repairs
        .unconfirmed()
        .filter(|step| !matches!(step, Step::Reconcile { .. }));
    let steps = plan
        .due
        .iter()
        .map(|(step, _)| step)
        .chain(repairs.active().map(|(step, _)| step));
    let volumes: BTreeSet<VolumeId> = steps
        .filter(|step| !plan.routine.contains(&step.volume()))
        .chain(ended)
        .map(Step::volume)
        .collect();
    let unverified = scrubber
        .unverified
        .iter()
        .filter(|id| view.usable.volume(**id).is_some());
    let left = volumes.len() + unverified.count();
    if left > 0 {
        return Progress::Remaining(left, activity(view, repairs));
    }
    if scrubber.has_backlog() {
        return Progress::Remaining(0, "checking copies".to_owned());
    }
    let mut failed = plan.waiting.iter().filter_map(|(step, wait, _)| match wait {
        WaitReason::Failed { why, .. } => Some(format!("{step}: {why}")),
        _ => None,
    });
    match failed.next() {
        Some(example) => Progress::Ended(
            JobState::Failed,
            format!("{} steps failed, for example {example}", 1 + failed.count()),
        ),
        None => Progress::Ended(
            JobState::Succeeded,
            format!(
                "{} of {} volumes have all their copies",
                plan.report.fully_replicated, plan.report.volumes
            ),
        ),
    }
}

fn activity(view: &ClusterView, repairs: &Repairs) -> String {
    let next = repairs
        .unconfirmed()
        .chain(view.plan.due.iter().map(|(step, _)| step))
        .next();
    match (&repairs.lock_error, next, view.plan.waiting.first()) {
        (Some(error), ..) => format!("waiting for {}", describe_lock_error(error)),
        (None, Some(step), _) => step.to_string(),
        (None, None, Some((step, wait, _))) => format!("{step} waits for {}", describe_wait(wait)),
        (None, None, None) => "no step is possible now; see `quorate doctor`".to_owned(),
    }
}
