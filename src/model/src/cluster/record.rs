//! One cluster's record and its state machine.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::{Engine, EngineKind, Job, JobId, JobState, Note, RecordChange, Shared};
use crate::mariadb::{EVENT_LOG_MAX, EventDetail, EventLogEntry, Pause};
use crate::{Epoch, OperationId, Refusal, Reply, UnixMillis};

/// Jobs kept per cluster. The oldest finished job is dropped first.
pub const JOBS_MAX: usize = 64;
/// Jobs that can be active in one cluster.
pub const ACTIVE_JOBS_MAX: usize = 16;
/// Longer event texts are truncated, which bounds the size of a snapshot.
const EVENT_BYTES_MAX: usize = 4096;

/// The replicated state of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Record<E: Engine> {
    /// Log index of the last change.
    pub index: u64,
    /// Key of the last change. A leader has one proposal in flight, so only that one can be repeated.
    pub last_key: Option<OperationId>,
    /// The policy in force.
    pub spec: E::Spec,
    /// While set, nothing is done automatically.
    pub paused: Option<Pause>,
    /// Nodes in maintenance.
    pub maintenance: BTreeMap<String, Pause>,
    /// The latest events, oldest first.
    pub events: Shared<VecDeque<EventLogEntry>>,
    /// Active and recent jobs.
    pub jobs: Shared<BTreeMap<JobId, Job<E::Job>>>,
    /// The engine's own facts.
    pub state: Shared<E::State>,
}

/// The log entry that carries a change.
#[derive(Debug, Clone, Copy)]
pub struct Origin<'a> {
    /// Its index.
    pub index: u64,
    /// Its idempotency key.
    pub key: &'a OperationId,
    /// When it was proposed.
    pub at: UnixMillis,
    /// `planner`, or an operator.
    pub by: &'a str,
    /// The operator's reason.
    pub why: Option<&'a str>,
}

impl Origin<'_> {
    /// Appends an event to a bounded event log.
    pub(crate) fn log(&self, events: &mut VecDeque<EventLogEntry>, note: Note) {
        let detail = EventDetail {
            node: None,
            warning: note.is_warning(),
        };
        let Note { kind, mut what } = note;
        what.truncate(what.floor_char_boundary(EVENT_BYTES_MAX));
        if let Some(why) = self.why {
            what = format!("{what}: {why}");
        }
        if events.len() >= EVENT_LOG_MAX {
            events.pop_front();
        }
        events.push_back(EventLogEntry {
            index: self.index,
            at: self.at,
            by: self.by.to_owned(),
            key: self.key.clone(),
            epoch: Epoch::default(),
            kind,
            what,
            detail: Some(detail),
        });
    }

    fn pause(&self, until: Option<UnixMillis>) -> Pause {
        Pause {
            by: self.by.to_owned(),
            why: self.why.unwrap_or_default().to_owned(),
            at: self.at,
            until,
        }
    }
}

impl<E: Engine> Record<E> {
    /// A record without history.
    pub fn new(spec: E::Spec) -> Self {
        Self {
            index: 0,
            last_key: None,
            spec,
            paused: None,
            maintenance: BTreeMap::new(),
            events: Shared::default(),
            jobs: Shared::default(),
            state: Shared::default(),
        }
    }

    /// The jobs that have not ended, oldest first.
    pub fn active_jobs(&self) -> impl Iterator<Item = &Job<E::Job>> {
        self.jobs.values().filter(|job| job.state.is_active())
    }

    /// Applies a change. A refused or repeated change has no effect.
    pub fn apply(&mut self, origin: &Origin<'_>, change: &RecordChange<E>) -> Reply {
        if self.last_key.as_ref() == Some(origin.key) {
            return Reply::Repeated { index: self.index };
        }
        match self.change(origin, change) {
            Ok(event) => {
                self.index = origin.index;
                self.last_key = Some(origin.key.clone());
                if let Some(note) = event {
                    origin.log(&mut self.events, note);
                }
                Reply::Applied { index: origin.index }
            }
            Err(why) => Reply::Refused { why },
        }
    }

    fn change(&mut self, origin: &Origin<'_>, change: &RecordChange<E>) -> Result<Option<Note>, Refusal> {
        let event = match change {
            RecordChange::Declared { spec } => self.declare(spec)?,
            // The tier deletes records.
            RecordChange::Removed => return Err(Refusal::NoChange),
            RecordChange::Paused { until } => {
                self.paused = Some(origin.pause(*until));
                Note::new("paused", "paused")
            }
            RecordChange::Resumed => {
                self.paused.take().ok_or(Refusal::NoChange)?;
                Note::new("resumed", "resumed")
            }
            RecordChange::Maintenance { node, on: true, until } => {
                self.maintenance.insert(node.clone(), origin.pause(*until));
                Note::new("maintenance_began", format!("{node} entered maintenance"))
            }
            RecordChange::Maintenance { node, on: false, .. } => {
                self.maintenance.remove(node).ok_or(Refusal::NoChange)?;
                Note::new("maintenance_ended", format!("{node} left maintenance"))
            }
            RecordChange::JobStarted { task, note, total } => self.start_job(origin, task, note, *total)?,
            RecordChange::JobProgressed {
                id,
                done,
                total,
                detail,
                task,
            } => {
                let job = self.active_job(*id)?;
                (job.done, job.total) = (*done, *total);
                job.detail.clone_from(detail);
                if let Some(task) = task {
                    job.task = task.clone();
                }
                return Ok(None);
            }
            RecordChange::JobCancelRequested { id } => {
                let job = self.active_job(*id)?;
                job.state = JobState::Cancelling;
                Note::new("job_cancel_requested", format!("cancelling job {id} ({})", job.kind))
            }
            RecordChange::JobEnded { id, state, detail } => self.end_job(origin, *id, *state, detail)?,
            RecordChange::Engine { change, event } => {
                let mut state = self.state.clone();
                E::apply(&mut state, origin.index, origin.at, change)?;
                self.state = state;
                return Ok(event.clone());
            }
            RecordChange::Noted(note) => note.clone(),
        };
        Ok(Some(event))
    }

    fn declare(&mut self, spec: &E::Spec) -> Result<Note, Refusal> {
        let what = match (self.spec == *spec, self.last_key.is_some()) {
            (true, true) => return Err(Refusal::NoChange),
            (true, false) if E::KIND == EngineKind::Backup => "backup schedule declared".to_owned(),
            (true, false) => format!("{} cluster declared", E::KIND),
            (false, _) => "settings changed in the configuration of a majority of the supervisors".to_owned(),
        };
        self.spec = spec.clone();
        Ok(Note::new("declared", what))
    }

    fn start_job(&mut self, origin: &Origin<'_>, task: &E::Job, note: &Note, total: u64) -> Result<Note, Refusal> {
        if self.active_jobs().count() >= ACTIVE_JOBS_MAX {
            let why = format!("the limit of {ACTIVE_JOBS_MAX} active jobs is reached; wait for one, or cancel it");
            return Err(Refusal::WrongPhase { why });
        }
        let oldest = self.jobs.values().find(|job| !job.state.is_active()).map(|job| job.id);
        if let Some(oldest) = oldest.filter(|_| self.jobs.len() >= JOBS_MAX) {
            self.jobs.remove(&oldest);
        }
        let id = origin.index;
        let job = Job {
            id,
            kind: note.kind.clone(),
            what: note.what.clone(),
            task: task.clone(),
            by: origin.by.to_owned(),
            why: origin.why.unwrap_or_default().to_owned(),
            started: origin.at,
            ended: None,
            done: 0,
            total,
            detail: String::new(),
            state: JobState::Running,
        };
        self.jobs.insert(id, job);
        Ok(Note::new(
            "job_started",
            format!("job {id} ({}) started: {}", note.kind, note.what),
        ))
    }

    fn end_job(&mut self, origin: &Origin<'_>, id: JobId, state: JobState, detail: &str) -> Result<Note, Refusal> {
        let (kind, verb) = match state {
            JobState::Succeeded => ("job_succeeded", "succeeded"),
            JobState::Failed => ("job_failed", "failed"),
            JobState::Refused => ("job_failed", "was refused"),
            JobState::Cancelled => ("job_cancelled", "was cancelled"),
            JobState::Running | JobState::Cancelling => return Err(Refusal::NoChange),
        };
        let job = self.active_job(id)?;
        (job.state, job.ended) = (state, Some(origin.at));
        detail.clone_into(&mut job.detail);
        if state == JobState::Succeeded {
            job.done = job.done.max(job.total);
        }
        let colon = if detail.is_empty() { "" } else { ": " };
        Ok(Note::new(
            kind,
            format!("job {id} ({}) {verb}{colon}{detail}", job.kind),
        ))
    }

    fn active_job(&mut self, id: JobId) -> Result<&mut Job<E::Job>, Refusal> {
        let job = self.jobs.get_mut(&id).filter(|job| job.state.is_active());
        job.ok_or_else(|| Refusal::WrongPhase {
            why: format!("job {id} is not running"),
        })
    }
}
