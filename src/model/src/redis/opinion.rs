//! What supervisors tell each other about a Redis Cluster: nothing is mended that only one of them sees.

use super::{Examination, Step, Trouble};
use crate::Moment;

/// The steps of every repair that one supervisor has found due for long enough.
pub type Opinion = crate::Opinion<Step>;

/// The repairs that were found necessary again and again, and since when without a break.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Due(Vec<(Vec<Step>, Moment)>);

impl Due {
    /// Takes in the newest examination. What it does not find any more is forgotten.
    pub fn note(&mut self, found: &Examination, now: Moment) {
        let before = std::mem::take(&mut self.0);
        let since = |steps: &[Step]| before.iter().find(|(known, _)| known == steps).map(|(_, since)| *since);
        let repairs = found
            .troubles
            .iter()
            .map(Trouble::steps)
            .filter(|steps| !steps.is_empty());
        self.0 = repairs
            .map(|steps| (steps.to_vec(), since(steps).unwrap_or(now)))
            .collect();
    }

    /// These steps were tried. If they stay necessary, that counts from `from`.
    pub fn postpone(&mut self, steps: &[Step], from: Moment) {
        let tried = self.0.iter_mut().filter(|(known, _)| known == steps);
        tried.for_each(|(_, since)| *since = from);
    }

    /// Since when these very steps have been necessary; none if they are not.
    #[must_use]
    pub fn since(&self, steps: &[Step]) -> Option<Moment> {
        self.0.iter().find(|(known, _)| known == steps).map(|(_, since)| *since)
    }
}
