//! Backups in the Raft log: the settings, the active worker and the results of jobs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::{JobOutcome, Routine, Task};
use crate::cluster::{Engine, EngineKind, JobId, JobState, RecordChange, Records, Shared};
use crate::{FindingCode, Refusal, Tier, UnixMillis};

/// A job fails after this many worker restarts, since it may be their cause.
pub const ATTEMPTS_MAX: usize = 4;
/// Job results that are kept.
const RESULTS_MAX: usize = 8;

/// The [`Engine`] of the backup record, which lets backups use the same jobs, pauses and events as a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backup;

/// Settings from the supervisors' configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Spec {
    /// Seconds between backups; 0: no scheduled jobs.
    pub interval_s: u32,
    /// Aligns backups to this many seconds after midnight UTC.
    pub at_s: Option<u32>,
    /// Seconds between drills; 0: off.
    pub drill_interval_s: u32,
    /// What pruning keeps.
    pub retention: Retention,
    /// Whether binlogs are archived.
    pub archive: bool,
    /// Clusters that are backed up only on request.
    pub exclude: BTreeSet<String>,
}

/// Pruning keeps whatever either rule needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// The newest backups of each cluster; at least 1.
    pub keep: u32,
    /// Days that stay restorable.
    pub keep_days: u32,
}

impl Default for Retention {
    fn default() -> Self {
        Self { keep: 2, keep_days: 7 }
    }
}

/// The replicated facts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct State {
    /// See [`Order::lineage`](super::Order::lineage). Set with the first worker.
    pub lineage: Option<String>,
    /// The only worker that may use the repository.
    pub worker: Option<Worker>,
    /// Log indices of the latest changes of `worker`, newest first.
    pub activations: VecDeque<u64>,
    /// The last runs of each scheduled job.
    pub history: BTreeMap<Routine, History>,
    /// The latest results, newest first.
    pub results: VecDeque<Shared<Finished>>,
    /// Codes of the findings whose beginning has an event, and whose end has none.
    pub incidents: BTreeSet<FindingCode>,
}

impl State {
    /// The last runs of a scheduled job.
    #[must_use]
    pub fn history(&self, routine: Routine) -> History {
        self.history.get(&routine).cloned().unwrap_or_default()
    }

    /// The result of a recent job.
    #[must_use]
    pub fn result(&self, job: JobId) -> Option<&JobOutcome> {
        self.results
            .iter()
            .find(|result| result.job == job)
            .map(|result| &result.outcome)
    }
}

/// A worker process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Worker {
    /// The name in its certificate.
    pub name: String,
    /// See [`Report::instance`](super::Report::instance).
    pub instance: u64,
}

/// The last runs of a scheduled job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// The last job; 0 before the first.
    pub job: JobId,
    /// When it started.
    pub started: Option<UnixMillis>,
    /// When it ended.
    pub ended: Option<UnixMillis>,
    /// Whether an operator cancelled it.
    pub cancelled: bool,
    /// When a job last succeeded.
    pub succeeded: Option<UnixMillis>,
    /// Failures since then.
    pub failures: u32,
    /// The summary or error of the last job that was not cancelled.
    pub detail: String,
}

/// A job's result. It is committed before the job ends, so a client that sees the end can read it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finished {
    /// The job.
    pub job: JobId,
    /// See [`Task::routine`].
    pub routine: Option<Routine>,
    /// When it started.
    pub started: UnixMillis,
    /// Its result.
    pub outcome: JobOutcome,
}

/// A change of the [`State`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Replaces the active worker.
    Activated(Worker),
    /// Stores a result.
    Finished(Finished),
    /// Replaces [`State::incidents`].
    Incidents(BTreeSet<FindingCode>),
}

impl History {
    fn record(&mut self, at: UnixMillis, finished: &Finished) {
        (self.job, self.started, self.ended) = (finished.job, Some(finished.started), Some(at));
        self.cancelled = finished.outcome.state == JobState::Cancelled;
        if self.cancelled {
            return;
        }
        self.detail.clone_from(&finished.outcome.detail);
        if finished.outcome.state == JobState::Succeeded {
            (self.succeeded, self.failures) = (Some(at), 0);
        } else {
            self.failures = self.failures.saturating_add(1);
        }
    }
}

impl Engine for Backup {
    const KIND: EngineKind = EngineKind::Backup;
    type Spec = Spec;
    type State = State;
    type Change = Change;
    type Job = Task;

    fn apply(state: &mut State, index: u64, at: UnixMillis, change: &Change) -> Result<(), Refusal> {
        match change {
            Change::Activated(worker) if state.worker.as_ref() != Some(worker) => {
                // The random instance separates tiers that start in the same millisecond.
                state
                    .lineage
                    .get_or_insert_with(|| format!("{:013}-{:04}", at.0, worker.instance % 10_000));
                state.worker = Some(worker.clone());
                state.activations.push_front(index);
                state.activations.truncate(ATTEMPTS_MAX);
            }
            Change::Finished(finished) if state.result(finished.job).is_none() => {
                if let Some(routine) = finished.routine {
                    state.history.entry(routine).or_default().record(at, finished);
                }
                state.results.push_front(Shared::new(finished.clone()));
                state.results.truncate(RESULTS_MAX);
            }
            Change::Incidents(codes) if *codes != state.incidents => state.incidents.clone_from(codes),
            Change::Activated(_) | Change::Finished(_) | Change::Incidents(_) => return Err(Refusal::NoChange),
        }
        Ok(())
    }

    fn records(tier: &Tier) -> &Records<Self> {
        &tier.backup_records
    }

    fn to_log_change(change: Box<RecordChange<Self>>, why: Option<String>) -> crate::Change {
        crate::Change::Backup { change, why }
    }
}
