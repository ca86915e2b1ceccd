//! Starts the planned steps as their servers become free.
//!
//! Inputs: the audited plan, the running jobs and the committed approvals. Rule: due steps start in order, as far as
//! automation or a job permits them, and pause regularly so that other clients can take the admin lock. Invariant: a
//! step that takes a copy out of use is committed to Raft before it starts, and a volume gets no new step until a
//! survey shows the result of its last one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::rest::RunningView;
use quorate_model::cluster::Note;
use quorate_model::seaweedfs::{Change, Goal, Removal, RepairLimiter, Step, Topology, VolumeId};
use quorate_model::{FindingCode, Moment};
use quorate_planner::seaweedfs::{PlannerState, RETRY_AFTER};

use super::active_jobs::{drained_by, running};
use super::effects::{Effects, Purpose, is_automatic, is_pending};
use super::journal::{STEPS_MAX, summarize_steps};
use super::survey::ClusterView;
use super::{Action, ChangeReport, Context, Outcome, RepairError};

/// The time until the masters' topology shows the result of a repair.
pub(super) const TOPOLOGY_LAG: Duration = Duration::from_millis(300);
/// Results are collected into one event for this long.
const REPORT_EVERY: Duration = Duration::from_secs(5);
/// After a minute of repairs none is started for five seconds, so that another client can get the lock.
const BUSY_S: u64 = 60;
const LOCK_YIELD_S: u64 = 5;
/// A former leader releases the lock within moments, so the first retry comes early.
const FIRST_LOCK_RETRY: Duration = Duration::from_secs(1);
/// Removals per commit.
const APPROVALS_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Repairs {
    /// Steps stay here until a survey shows their result.
    started: BTreeMap<VolumeId, StartedStep>,
    /// The load that running steps put on each server.
    server_load: RepairLimiter,
    busy_since: Moment,
    is_due: bool,
    not_before: Moment,
    pub(super) lock_error: Option<RepairError>,
    /// When a repair last changed something.
    pub(super) last_success: Moment,
    /// Results that have no event yet: the problems by code, the steps, and the first failure.
    problems: BTreeMap<Option<FindingCode>, String>,
    changed: Vec<Step>,
    failure: Option<ChangeReport>,
    reported: Moment,
}

#[derive(Debug)]
struct StartedStep {
    step: Step,
    rate: u64,
    topology: Arc<Topology>,
    /// The code and text of its finding.
    problem: (Option<FindingCode>, String),
    at: Moment,
    ended: Option<Moment>,
}

impl Repairs {
    pub(super) fn is_idle(&self) -> bool {
        self.started.is_empty()
    }

    pub(super) fn is_running(&self) -> bool {
        self.active().next().is_some()
    }

    /// The running steps, and when they began.
    pub(super) fn active(&self) -> impl Iterator<Item = (&Step, Moment)> {
        self.started
            .values()
            .filter(|it| it.ended.is_none())
            .map(|it| (&it.step, it.at))
    }

    /// The steps whose result no survey has shown yet.
    pub(super) fn unconfirmed(&self) -> impl Iterator<Item = &Step> {
        self.started.values().map(|it| &it.step)
    }

    pub(super) fn views(&self, now: Moment) -> Vec<RunningView> {
        let view = |it: &StartedStep| RunningView {
            what: it.step.to_string(),
            running_ms: millis(now.since(it.at)),
            expected_ms: it
                .step
                .bytes()
                .saturating_mul(1000)
                .checked_div(it.rate)
                .filter(|ms| *ms > 0),
        };
        self.started
            .values()
            .filter(|it| it.ended.is_none())
            .map(view)
            .collect()
    }

    /// The steps whose result a survey that started at `surveyed` may not show. It releases the other volumes.
    pub(super) fn unobserved(&mut self, surveyed: Moment) -> BTreeMap<VolumeId, Step> {
        for (volume, _) in self.started.extract_if(.., |_, it| {
            it.ended.is_some_and(|at| surveyed.since(at) >= TOPOLOGY_LAG)
        }) {
            self.server_load.release(volume);
        }
        self.started
            .iter()
            .map(|(volume, it)| (*volume, it.step.clone()))
            .collect()
    }

    pub(super) fn on_new_plan(&mut self, view: &ClusterView) {
        let has_the_lock = self.active().any(|(_, at)| view.started.since(at) > FIRST_LOCK_RETRY);
        if has_the_lock || view.plan.due.is_empty() && self.is_idle() {
            self.lock_error = None;
        }
        self.wake();
    }

    pub(super) const fn wake(&mut self) {
        self.is_due = true;
    }

    pub(super) fn act(&mut self, cx: &Context<'_>, view: &ClusterView, effects: &mut Effects) {
        if !std::mem::take(&mut self.is_due) || cx.now < self.not_before {
            return;
        }
        if self.is_idle() {
            self.busy_since = cx.now;
        }
        if cx.now.since(self.busy_since).as_secs() % (BUSY_S + LOCK_YIELD_S) >= BUSY_S {
            return;
        }
        let is_permitted = permission(cx, view);
        let due = view
            .plan
            .due
            .iter()
            .filter(|(step, _)| !self.started.contains_key(&step.volume()) && is_permitted(step));
        let mut due: Vec<(Step, u64)> = due.cloned().collect();
        self.approve(cx, &due, effects);
        due.retain(|(step, _)| {
            Removal::of(step).is_none_or(|removal| cx.record.state.approved_removals.contains(&removal))
        });
        for (step, rate) in self.server_load.begin_all(&mut due) {
            let finding = view
                .plan
                .report
                .findings
                .iter()
                .find(|candidate| candidate.steps.contains(&step));
            let default_problem = || (None, "copies differed after an outage or a move".to_owned());
            let problem = finding.map_or_else(default_problem, |it| (Some(it.code.clone()), it.problem.clone()));
            let topology = view.usable.clone();
            effects.execute(
                Purpose::Repair(step.volume()),
                Action::Repair(step.clone(), rate, topology.clone()),
            );
            self.started.insert(
                step.volume(),
                StartedStep {
                    step,
                    rate,
                    topology,
                    problem,
                    at: cx.now,
                    ended: None,
                },
            );
        }
    }

    /// Commits the next removals once the previous ones have started, and withdraws approvals that are used up.
    fn approve(&self, cx: &Context<'_>, due: &[(Step, u64)], effects: &mut Effects) {
        let approved = &cx.record.state.approved_removals;
        let removals = due.iter().filter_map(|(step, _)| Some((step, Removal::of(step)?)));
        let (steps, mut next): (Vec<&Step>, BTreeSet<Removal>) = removals.take(APPROVALS_MAX).unzip();
        let has_new = !next.is_subset(approved) && (next.len() < APPROVALS_MAX || next.is_disjoint(approved));
        next.extend(self.active().filter_map(|(step, _)| Removal::of(step)));
        if (has_new || next.is_empty() && !approved.is_empty())
            && !is_pending(cx, |it| matches!(it, Change::Approved(_)))
        {
            let event = has_new.then(|| Note::new("repair_approved", summarize_steps(&steps, STEPS_MAX).join("; ")));
            effects.propose(Change::Approved(next), event);
        }
    }

    pub(super) fn finish(&mut self, volume: VolumeId, outcome: Outcome, planner_state: &mut PlannerState, now: Moment) {
        let Some(started) = self.started.get_mut(&volume) else {
            return;
        };
        started.ended = Some(now);
        self.server_load.end(&started.step);
        let Outcome::Repaired(step, result) = outcome else {
            return;
        };
        self.is_due = true;
        let (code, problem) = started.problem.clone();
        let (problem, why) = match &result {
            Ok(has_changed) => {
                planner_state.record_success(&step, &started.topology, now);
                self.lock_error = None;
                if *has_changed {
                    self.problems.entry(code).or_insert(problem);
                    self.changed.push(step);
                    self.last_success = now;
                }
                return;
            }
            Err(RepairError::Failed(why)) => {
                planner_state.record_failure(&step, why.clone(), now);
                self.lock_error = None;
                (problem, why)
            }
            Err(error @ (RepairError::LockHeld(why) | RepairError::LockUnavailable(why))) => {
                if now >= self.not_before {
                    self.not_before = now.after(if self.lock_error.is_some() {
                        RETRY_AFTER
                    } else {
                        FIRST_LOCK_RETRY
                    });
                }
                self.lock_error = Some(error.clone());
                ("repairs need SeaweedFS's lock".to_owned(), why)
            }
        };
        self.failure.get_or_insert_with(|| ChangeReport {
            problem,
            steps: Vec::new(),
            failed: Some(why.clone()),
        });
    }

    /// The events that are due.
    pub(super) fn reports(&mut self, now: Moment) -> Vec<ChangeReport> {
        if self.changed.is_empty() && self.failure.is_none()
            || !self.is_idle() && now.since(self.reported) < REPORT_EVERY
        {
            return Vec::new();
        }
        self.reported = now;
        let problem = Vec::from_iter(std::mem::take(&mut self.problems).into_values()).join("; ");
        let steps = summarize_steps(&std::mem::take(&mut self.changed), STEPS_MAX);
        let repaired = (!steps.is_empty()).then_some(ChangeReport {
            problem,
            steps,
            failed: None,
        });
        repaired.into_iter().chain(self.failure.take()).collect()
    }
}

/// Returns a predicate for whether a step of the view's plan may start.
pub(super) fn permission(cx: &Context<'_>, view: &ClusterView) -> impl Fn(&Step) -> bool + use<> {
    let all = if view.is_forced {
        running(cx).any(|job| job.task.goal == Goal::Repair)
    } else {
        is_automatic(cx)
    };
    let (draining, topology) = (
        running(cx).filter_map(drained_by).collect::<BTreeSet<_>>(),
        view.usable.clone(),
    );
    move |step| all || topology.copies(step.volume()).any(|(at, _, _)| draining.contains(at))
}

pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
