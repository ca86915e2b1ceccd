//! How long each volume has waited for a copy: a server that only restarts is back before anything is copied.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::seaweedfs::{Examination, Step, VolumeId};

/// Since when volumes have been in need. Each has its own time, or a restart during a long repair would get none.
#[derive(Debug, Clone, Default)]
pub struct Grace(BTreeMap<VolumeId, Moment>);

impl Grace {
    /// Takes in a look.
    pub fn note(&mut self, found: &Examination, now: Moment) {
        let steps = found.troubles.iter().flat_map(|trouble| &trouble.steps);
        let waiting = steps.filter(|step| waits(step)).map(Step::volume);
        self.0 = waiting
            .map(|id| (id, self.0.get(&id).copied().unwrap_or(now)))
            .collect();
    }

    /// Whether a step has waited for `length`, or need not.
    #[must_use]
    pub fn is_over(&self, step: &Step, length: Duration, now: Moment) -> bool {
        !waits(step)
            || self
                .0
                .get(&step.volume())
                .is_some_and(|since| now.since(*since) >= length)
    }
}

fn waits(step: &Step) -> bool {
    match step {
        Step::Copy { .. } => true,
        // Copies that disagree may be somebody's change of which not every server has told yet.
        Step::Raise { to, .. } => to.is_empty(),
        Step::Reconcile { .. } | Step::PutAside { .. } => false,
    }
}
