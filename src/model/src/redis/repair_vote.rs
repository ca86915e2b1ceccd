//! The repair votes that supervisors exchange about a Redis Cluster, so that no repair rests on one supervisor's
//! observation.
//!
//! A supervisor votes for a repair only after the repair's grace period.

use super::{HealthReport, RedisFinding, Step};
use crate::Moment;

/// The steps of every repair whose grace period has ended on one supervisor.
pub type RepairVote = crate::RepairVote<Step>;

/// The repairs that consecutive polls have proposed, each with the time since which it has been proposed without
/// interruption.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PendingRepairs(Vec<(Vec<Step>, Moment)>);

impl PendingRepairs {
    /// Records the latest health report. Repairs that it no longer proposes are dropped.
    pub fn update(&mut self, report: &HealthReport, now: Moment) {
        let before = std::mem::take(&mut self.0);
        let since = |steps: &[Step]| before.iter().find(|(known, _)| known == steps).map(|(_, since)| *since);
        let repairs = report
            .findings
            .iter()
            .map(RedisFinding::steps)
            .filter(|steps| !steps.is_empty());
        self.0 = repairs
            .map(|steps| (steps.to_vec(), since(steps).unwrap_or(now)))
            .collect();
    }

    /// Restarts the grace period of these steps at `from`, after an attempt to execute them.
    pub fn postpone(&mut self, steps: &[Step], from: Moment) {
        let tried = self.0.iter_mut().filter(|(known, _)| known == steps);
        tried.for_each(|(_, since)| *since = from);
    }

    /// The time since which exactly these steps have been proposed, if they are.
    #[must_use]
    pub fn since(&self, steps: &[Step]) -> Option<Moment> {
        self.0.iter().find(|(known, _)| known == steps).map(|(_, since)| *since)
    }
}
