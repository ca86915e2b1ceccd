//! Collects the controller's effects, and tracks its running actions.

use std::collections::BTreeMap;

use quorate_model::cluster::{JobId, Note, RecordChange};
use quorate_model::seaweedfs::{Change, VolumeId};

use super::{Action, Context, Effect};
use crate::runner::ActionId;

/// The purpose of an action. At most one action runs for each purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    Repair(VolumeId),
    /// Update the filers' settings.
    Configure,
    /// Set or clear the read-only marks of volumes at the leading master.
    Fence,
    /// Create volumes without the masters.
    Allocate,
    /// Make the masters create a volume.
    Grow,
    /// Make the masters skip volume ids that were used.
    SkipIds,
    /// Let the masters create volumes after a loss of their state.
    ResumeGrowth,
    /// Compare the ends of copies' data and index files.
    CheckTails,
    /// Verify the checksums of copies' objects.
    CheckObjects,
    /// Search for objects with missing chunks.
    FindBroken,
    /// Scrub a volume in which an earlier leader found a corrupt copy.
    Verify(VolumeId),
    Scrub(JobId),
    /// Find collections whose bucket or directory no longer exists.
    FindDeleted,
    /// Search for entries that refer to vanished volumes, in one of several slots.
    FindReferences(usize),
    /// Make servers load the copies of lost volumes again.
    Reload,
    /// Write this supervisor's local files.
    Save,
}

/// Collects the effects of one input. At most one background action runs for each `Purpose`.
#[derive(Debug, Default)]
pub(super) struct Effects {
    queued: Vec<Effect>,
    running: BTreeMap<Purpose, ActionId>,
    last_id: ActionId,
}

impl Effects {
    pub(super) fn push(&mut self, effect: Effect) {
        self.queued.push(effect);
    }

    pub(super) fn propose(&mut self, change: Change, event: Option<Note>) {
        self.push(Effect::Propose(RecordChange::Engine { change, event }));
    }

    pub(super) fn is_running(&self, purpose: Purpose) -> bool {
        self.running.contains_key(&purpose)
    }

    /// Starts an action, unless one with this purpose runs.
    pub(super) fn execute(&mut self, purpose: Purpose, action: Action) {
        if self.is_running(purpose) {
            return;
        }
        self.last_id += 1;
        let id = self.last_id;
        self.running.insert(purpose, id);
        let is_local = matches!(purpose, Purpose::Save | Purpose::FindDeleted);
        self.push(if is_local {
            Effect::ExecuteLocal { id, action }
        } else {
            Effect::Execute { id, action }
        });
    }

    pub(super) fn cancel(&mut self, purpose: Purpose) {
        self.queued
            .extend(self.running.get(&purpose).copied().map(Effect::Cancel));
    }

    pub(super) fn finished(&mut self, id: ActionId) -> Option<Purpose> {
        self.running
            .extract_if(.., |_, running| *running == id)
            .next()
            .map(|(purpose, _)| purpose)
    }

    pub(super) fn take(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.queued)
    }
}

/// Whether a change that matches `predicate` has been proposed and is not committed yet.
pub(super) fn is_pending(cx: &Context<'_>, predicate: impl Fn(&Change) -> bool) -> bool {
    cx.pending
        .iter()
        .any(|pending| matches!(pending, RecordChange::Engine { change, .. } if predicate(change)))
}

/// Whether the cluster may be changed without an operator's request.
pub(super) const fn is_automatic(cx: &Context<'_>) -> bool {
    !cx.record.spec.manual && cx.record.paused.is_none()
}
