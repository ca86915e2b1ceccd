//! The tasks of the active worker. Dropping the session aborts them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::tls::Tls;
use quorate_model::UnixMillis;
use quorate_model::backup::{Order, Report};
use quorate_model::cluster::JobId;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use super::jobs::Job;
use super::tier::Tier;
use super::{coverage, tables};
use crate::repository::Kind;
use crate::{Config, now};

/// How often the catalog is read when no job changes it, and how often after a failure.
const REFRESH_EVERY: Duration = Duration::from_secs(60);
const RETRY_EVERY: Duration = Duration::from_secs(2);

pub(super) struct Session {
    tier: Arc<Tier>,
    started: UnixMillis,
    jobs: BTreeMap<JobId, Job>,
    /// The running archivers, by cluster.
    archiving: BTreeMap<String, AbortOnDropHandle<()>>,
    /// Runs from the start until it is done, or a job takes its place.
    settling: Option<AbortOnDropHandle<()>>,
    _monitor: AbortOnDropHandle<()>,
}

impl Session {
    pub(super) fn start(config: Arc<Config>, tls: Arc<Tls>, order: &Order, tasks: &TaskTracker) -> Self {
        let settling = (!has_exchange(order))
            .then(|| AbortOnDropHandle::new(tasks.spawn(tables::settle_abandoned(config.clone()))));
        let tier = Arc::new(Tier::new(config, tls, order.clone()));
        Self {
            _monitor: AbortOnDropHandle::new(tasks.spawn(monitor(tier.clone()))),
            tier,
            settling,
            started: now(),
            jobs: BTreeMap::new(),
            archiving: BTreeMap::new(),
        }
    }

    /// Starts and stops archivers and jobs to match the order.
    pub(super) fn apply(&mut self, order: &Order, tasks: &TaskTracker) {
        self.tier.set_order(order);
        self.settling.take_if(|_| has_exchange(order));
        // An archiver ends only by a panic.
        self.archiving
            .retain(|name, task| order.mariadb.contains_key(name) && !task.is_finished());
        for name in order.mariadb.keys() {
            if !self.archiving.contains_key(name)
                && let Ok(archiver) = self.tier.archiver(name)
            {
                let task = tasks.spawn(async move {
                    Box::pin(archiver.run()).await;
                });
                self.archiving.insert(name.clone(), AbortOnDropHandle::new(task));
            }
        }
        self.jobs.retain(|id, _| order.jobs.iter().any(|job| job.id == *id));
        for ordered in &order.jobs {
            let job = self
                .jobs
                .entry(ordered.id)
                .or_insert_with(|| Job::start(self.tier.clone(), ordered, tasks));
            if ordered.cancel {
                job.cancel();
            }
        }
    }

    pub(super) fn report(&self, report: &mut Report) {
        // Jobs first: a finished job has refreshed the catalog, and the schedule must see both.
        report.jobs = self.jobs.values().map(Job::report).collect();
        let (catalog, error) = self.tier.catalog();
        report.repository_error = error;
        let Some(catalog) = catalog else { return };
        report.awaiting_restore = catalog.awaiting_restore;
        for (kind, name) in self.tier.included() {
            let mut covered = catalog.coverage(kind, &name);
            if self.tier.archives(&name)
                && kind == Kind::Mariadb
                && let Ok(archiver) = self.tier.archiver(&name)
            {
                coverage::add_archive(&mut covered, archiver.state(), self.started, now());
            }
            report.clusters.push(covered);
            report.findings.extend(catalog.finding(kind, &name));
        }
    }
}

fn has_exchange(order: &Order) -> bool {
    order.jobs.iter().any(|job| tables::is_exchange(&job.task))
}

async fn monitor(tier: Arc<Tier>) {
    loop {
        tier.refresh().await;
        for _ in 0..REFRESH_EVERY.as_secs() / RETRY_EVERY.as_secs() {
            tokio::time::sleep(RETRY_EVERY).await;
            if tier.catalog().1.is_some() {
                break;
            }
        }
    }
}
