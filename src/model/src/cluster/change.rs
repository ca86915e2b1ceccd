//! Changes of a record.

use serde::{Deserialize, Serialize};

use super::{Engine, JobId, JobState};
use crate::UnixMillis;

/// The content of an event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// A stable name in snake case.
    pub kind: String,
    /// A description for people.
    pub what: String,
}

impl Note {
    /// A note of this kind.
    pub fn new(kind: &str, what: impl Into<String>) -> Self {
        Self {
            kind: kind.to_owned(),
            what: what.into(),
        }
    }

    /// Whether this kind of event reports a fault or a weakened guarantee.
    pub(super) fn is_warning(&self) -> bool {
        self.kind.ends_with("_failed")
            || matches!(
                self.kind.as_str(),
                "paused" | "incident" | "agent_promoted" | "loss_approved" | "outage_began" | "replica_lagging"
            )
    }
}

/// A change of a [`Record`](super::Record).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", bound = "")]
pub enum RecordChange<E: Engine> {
    /// A majority of the supervisors has this spec. The first declaration creates the record.
    Declared {
        /// The spec.
        spec: E::Spec,
    },
    /// The record is deleted.
    Removed,
    /// Automatic actions stop.
    Paused {
        /// When the pause expires, if it does.
        until: Option<UnixMillis>,
    },
    /// Automatic actions continue.
    Resumed,
    /// A node enters or leaves maintenance.
    Maintenance {
        /// The node's identifier, in the form that its engine uses.
        node: String,
        /// Whether it enters.
        on: bool,
        /// When maintenance expires, if it does.
        until: Option<UnixMillis>,
    },
    /// A job starts.
    JobStarted {
        /// Its parameters.
        task: E::Job,
        /// Its kind and description.
        note: Note,
        /// All units of work; 0 if unknown.
        total: u64,
    },
    /// A job has advanced. This creates no event.
    JobProgressed {
        /// The job.
        id: JobId,
        /// Completed units of work.
        done: u64,
        /// All units of work.
        total: u64,
        /// The current step.
        detail: String,
        /// A new checkpoint.
        task: Option<E::Job>,
    },
    /// An operator cancels a job.
    JobCancelRequested {
        /// The job.
        id: JobId,
    },
    /// A job ends.
    JobEnded {
        /// The job.
        id: JobId,
        /// `Succeeded`, `Failed` or `Cancelled`.
        state: JobState,
        /// The result or error.
        detail: String,
    },
    /// The engine's state changes.
    Engine {
        /// The change.
        change: E::Change,
        /// Its event, if operators should see it.
        event: Option<Note>,
    },
    /// An event without another effect.
    Noted(Note),
}
