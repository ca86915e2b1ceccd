//! Tracks the active worker, and replaces it after a restart.

use std::time::Duration;

use quorate_model::Moment;
use quorate_model::backup::{Backup, Change, Report, Worker};
use quorate_model::cluster::{Note, RecordChange};
use quorate_model::mariadb::Timestamped;

use super::Context;
use crate::runner::Agent;

/// Workers report every second.
const REPORT_TTL: Duration = Duration::from_secs(10);
/// The wait before a new process replaces a worker of the same name, so that two such processes do not alternate.
const RESTART_DELAY: Duration = Duration::from_secs(2);
/// The wait before a worker of another name takes over.
const TAKEOVER_DELAY: Duration = Duration::from_secs(60);

/// The current report of the active worker, if it is connected.
pub(super) fn active<'a>(cx: &Context<'a>) -> Option<&'a Report> {
    let worker = cx.record.state.worker.as_ref()?;
    let agent = cx.agents.get(&worker.name)?;
    (is_live(agent, cx.now) && agent.report.instance == worker.instance).then_some(&agent.report)
}

pub(super) fn is_live(agent: &Agent<Report>, now: Moment) -> bool {
    agent.connected && now.since(agent.at) < REPORT_TTL
}

/// This supervisor's observations of the active worker.
#[derive(Debug, Default)]
pub(super) struct WorkerTracker {
    last: Option<Timestamped<Report>>,
    /// Counted only while leading: a follower may have been cut off from a healthy worker.
    down_since: Option<Moment>,
}

impl WorkerTracker {
    pub(super) fn observe(&mut self, cx: &Context<'_>) {
        let report = active(cx);
        self.down_since = (report.is_none() && cx.leads).then_some(self.down_since.unwrap_or(cx.now));
        if let Some(agent) = report.and_then(|it| cx.agents.get(&it.worker)) {
            self.last = Some(Timestamped {
                at: agent.at,
                value: agent.report.clone(),
            });
        }
    }

    /// For how long the active worker has not been reporting; zero while it reports.
    pub(super) fn worker_downtime(&self, now: Moment) -> Duration {
        self.down_since.map_or(Duration::ZERO, |since| now.since(since))
    }

    /// The last report, with its age added to the archive lag.
    pub(super) fn last_report(&self, now: Moment) -> Option<Report> {
        let Timestamped { at, mut value } = self.last.clone()?;
        let age_ms = u64::try_from(now.since(at).as_millis()).unwrap_or(u64::MAX);
        for archive in value.clusters.iter_mut().filter_map(|it| it.archive.as_mut()) {
            archive.lag_ms = archive.lag_ms.saturating_add(age_ms);
        }
        Some(value)
    }

    /// The change that makes a connected worker the active one.
    pub(super) fn activation(&self, cx: &Context<'_>) -> Option<RecordChange<Backup>> {
        let delay = |name: &str| match &cx.record.state.worker {
            None => Duration::ZERO,
            Some(previous) if previous.name == name => RESTART_DELAY,
            Some(_) => TAKEOVER_DELAY,
        };
        let (name, agent) = cx
            .agents
            .iter()
            .find(|(name, agent)| is_live(agent, cx.now) && self.worker_downtime(cx.now) >= delay(name))?;
        Some(RecordChange::Engine {
            change: Change::Activated(Worker {
                name: name.clone(),
                instance: agent.report.instance,
            }),
            event: Some(Note::new("worker_started", format!("backup worker {name} started"))),
        })
    }
}
