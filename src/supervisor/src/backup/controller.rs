//! The backup controller.
//!
//! Inputs: the backup record, the clusters' replicated state and the workers' reports. Rule: the leader proposes the
//! first of these that applies: activating a worker, ending or advancing a job, recording an incident, starting a
//! scheduled job. It sends the workers an order with the runnable jobs. Invariant: each proposal is planned on a record
//! that contains all earlier ones.

use std::time::Duration;

use quorate_api::rest::BackupStatus;
use quorate_model::Moment;
use quorate_model::backup::{Backup, Order, Report, Routine, Task};
use quorate_model::cluster::JobId;
use quorate_planner::backup::{due, is_fully_backed_up};

use super::jobs::{self, Jobs};
use super::sources::{Sources, are_serving};
use super::status::{self, Findings};
use super::worker::{WorkerTracker, active};
use super::{Context, Effect, requests};
use crate::config::Config;
use crate::runner::{Controller, Denied, Input, Prepared};

/// The planning interval, which bounds how soon the worker's order reflects a failover.
const PLAN_EVERY: Duration = Duration::from_millis(200);
/// How long a due job waits for a cluster that is forming or failing over. After that, the other clusters are backed up anyway.
const SERVING_TIMEOUT: Duration = Duration::from_secs(60);

/// Decides when a tier's backup jobs run, and on which worker.
#[derive(Debug)]
pub(crate) struct BackupController {
    sources: Sources,
    worker_tracker: WorkerTracker,
    findings: Findings,
    jobs: Jobs,
    /// The last backup after which every cluster was restorable (`is_fully_backed_up`).
    covered_by: Option<JobId>,
    /// Since when some cluster has not been serving.
    outage_since: Option<Moment>,
    plan_due: Moment,
}

impl BackupController {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            sources: Sources::new(config),
            worker_tracker: WorkerTracker::default(),
            findings: Findings::default(),
            jobs: Jobs::default(),
            covered_by: None,
            outage_since: None,
            plan_due: Moment::ZERO,
        }
    }

    fn scheduled(&mut self, cx: &Context<'_>, order: &Order) -> Option<Task> {
        let report = active(cx)?;
        let last_backup = Some(cx.record.state.history(Routine::Backup).job);
        if !report.clusters.is_empty() && is_fully_backed_up(report) {
            self.covered_by = last_backup;
        }
        if are_serving(cx.tier, order) {
            self.outage_since = None;
        } else if cx.now.since(*self.outage_since.get_or_insert(cx.now)) < SERVING_TIMEOUT {
            return None;
        }
        due(cx.record, report, self.covered_by == last_backup, cx.unix)
    }
}

impl Controller for BackupController {
    type Engine = Backup;
    type Observation = !;
    type Poll = ();
    type Action = !;
    type Outcome = ();
    type Vote = ();
    type Request = Task;
    type Report = Report;
    type Order = Order;
    type Status = BackupStatus;

    fn handle(&mut self, cx: &Context<'_>, input: Input<Self>) -> Vec<Effect> {
        let mut effects = Vec::new();
        if matches!(input, Input::Tick) && cx.now < self.plan_due {
            return effects;
        }
        self.plan_due = cx.now.after(PLAN_EVERY);
        self.worker_tracker.observe(cx);
        self.findings
            .update(cx, self.worker_tracker.last_report(cx.now).as_ref());
        if !cx.leads || !cx.is_replicated {
            return effects;
        }
        let order = Order {
            jobs: jobs::runnable(cx.record),
            ..self.sources.order(cx)
        };
        // Each proposal is planned on a record that has all earlier ones.
        if cx.pending.is_empty() {
            let next = self
                .worker_tracker
                .activation(cx)
                .or_else(|| self.jobs.advance(cx, self.worker_tracker.worker_downtime(cx.now)));
            let next = next.or_else(|| self.findings.event(cx));
            effects.extend(
                next.or_else(|| self.scheduled(cx, &order).map(jobs::start))
                    .map(Effect::Propose),
            );
        }
        let mut reported = cx.record.active_jobs().filter_map(|job| jobs::reported(cx, job.id));
        effects.extend(reported.find_map(|job| jobs::missing_policy(cx.tier, job)));
        if cx.record.state.worker.is_some() {
            effects.extend(cx.agents.keys().map(|node| Effect::Order {
                node: node.clone(),
                order: order.clone(),
            }));
        }
        effects
    }

    fn request(&self, cx: &Context<'_>, task: &Task) -> Result<Prepared<Backup>, Denied> {
        requests::prepare(cx, &self.sources.order(cx), task.clone())
    }

    fn maintenance_node(&self, _: &Context<'_>, _: &str, _: bool) -> Result<String, Denied> {
        Err(Denied::Invalid {
            why: "the backup worker has no maintenance mode".to_owned(),
            hint: "use `quorate pause --cluster backup` to suspend the schedule".to_owned(),
        })
    }

    fn status(&self, cx: &Context<'_>) -> Option<BackupStatus> {
        Some(status::view(
            cx,
            self.worker_tracker.last_report(cx.now).as_ref(),
            &self.findings,
        ))
    }
}
